//! Free disk space check for the queue.
//!
//! A reserve is kept free: the queue refuses messages before the disk is full, so that queued
//! messages can still be sent, which frees space.

use std::{fmt, path::Path};

use weft_durable::{DiskSpace, FREE_BYTES_MIN};

/// Largest memtable, in bytes. Its small records take twice as much memory.
const MEMTABLE_BYTES_MAX: u64 = 16 << 20;
/// Largest flush, in bytes: the journal that a start reads into one memtable.
const FLUSH_BYTES_MAX: u64 = 64 << 20;
/// Largest flush on a small disk, as a fraction of its size.
const FLUSH_PART: u64 = 16;
/// Copies of a new message that can exist at once: journal, table, signed body and merge.
const COPIES: u64 = 4;

/// Size of a memtable for the disk that contains `dir`.
pub(super) fn memtable_bytes(dir: &Path) -> u64 {
    let flush = DiskSpace::of(dir).map_or(FLUSH_BYTES_MAX, |space| flush_on(space.total));
    flush.min(MEMTABLE_BYTES_MAX)
}

fn flush_on(total: u64) -> u64 {
    (total / FLUSH_PART).min(FLUSH_BYTES_MAX)
}

/// Free space and reserve of a disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreeSpace {
    free: u64,
    reserve: u64,
}

impl FreeSpace {
    /// Measures the disk of a queue with `queued` bytes; `None` if the system reports nothing.
    pub(crate) fn of(dir: &Path, queued: u64) -> Option<Self> {
        DiskSpace::of(dir).map(|space| Self::new(space.free, space.total, queued))
    }

    /// The reserve holds a flush, as much again for the writes of the sender, and a merge, which
    /// copies the queued messages.
    fn new(free: u64, total: u64, queued: u64) -> Self {
        Self { free, reserve: 2 * flush_on(total) + queued.min(FREE_BYTES_MIN) }
    }

    /// Whether the free space is below the reserve.
    pub(crate) fn is_short(&self) -> bool {
        self.free < self.reserve
    }

    /// Bytes of new messages that leave the reserve free.
    pub(crate) const fn allowance(&self) -> u64 {
        self.free.saturating_sub(self.reserve).div_ceil(COPIES)
    }
}

impl fmt::Display for FreeSpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [free, reserve] = [self.free, self.reserve].map(|bytes| bytes / 1_024);
        write!(f, "disk full: {free} KiB are free, {reserve} KiB are required; delete files")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_disk_has_a_reserve() {
        for (free, total, queued, is_short) in [
            (4, 40, 0, true),
            (5, 40, 0, false),
            (14, 40, 10, true),
            (383, 1 << 20, 9_000, true),
            (384, 1 << 20, 9_000, false),
        ] {
            let space = FreeSpace::new(free << 20, total << 20, queued << 20);
            assert_eq!(space.is_short(), is_short, "{free} of {total} MiB");
            assert!(space.allowance() <= (free << 20) / COPIES);
            assert!(!is_short || space.allowance() == 0);
        }
        let text = FreeSpace::new(0, 1 << 30, 0).to_string();
        assert!(text.contains("disk full") && text.contains("131072 KiB"), "{text}");
    }
}
