//! Levels of free space: what a site gives up, step by step, as its disk fills.
//!
//! Invariant: no level deletes anything. Private readings come last: the queue of the gateway takes
//! them down to a reserve of its own, which lies between the last two levels.

use std::path::Path;

use weft_durable::DiskSpace;

const MIB: u64 = 1 << 20;

/// How full the disk of a site is. Each level includes the effects of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskLevel {
    /// The disk has room.
    Ample,
    /// The owner gets an alarm.
    Low,
    /// Imports, large backups and the history of shared devices are refused. They stop ahead of the
    /// next level, so that none of them shuts out a sensor.
    NoBulk,
    /// Public posts are refused.
    NoPublicPosts,
    /// The site's own batches wait too. The rest is for commits, payments and the state of alarms.
    Reserve,
}

impl DiskLevel {
    /// The level of a disk with these sizes, in bytes. A disk of unknown size has room.
    pub fn of(free_bytes: u64, total_bytes: u64) -> Self {
        let fullest_first = [Self::Reserve, Self::NoPublicPosts, Self::NoBulk, Self::Low];
        let reached = fullest_first.into_iter().find(|it| free_bytes < it.threshold(total_bytes));
        reached.unwrap_or(Self::Ample)
    }

    /// Measures the disk that contains `path`.
    pub fn at(path: &Path) -> Self {
        DiskSpace::of(path).map_or(Self::Ample, |space| Self::of(space.free, space.total))
    }

    /// The free space below which a disk of `total_bytes` has this level, in bytes.
    pub fn threshold(self, total_bytes: u64) -> u64 {
        // A share alone would waste much of a large disk, and a fixed size all of a small one.
        match self {
            Self::Ample => u64::MAX,
            Self::Low => {
                (total_bytes / 100 * 15).clamp((1_024 * MIB).min(total_bytes / 2), 16_384 * MIB)
            }
            Self::NoBulk => Self::NoPublicPosts.threshold(total_bytes) / 4 * 5,
            Self::NoPublicPosts => {
                (total_bytes / 10).clamp((512 * MIB).min(total_bytes / 4), 2_048 * MIB)
            }
            Self::Reserve => (64 * MIB).min(total_bytes / 16),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskLevel::*, *};

    #[test]
    fn each_disk_passes_through_all_levels_in_their_order() {
        for total in (20..50).flat_map(|bits| [1 << bits, 3 << bits]) {
            let mut before = Ample;
            for level in [Low, NoBulk, NoPublicPosts, Reserve] {
                let threshold = level.threshold(total);
                assert!(threshold <= total / 2, "{level:?} of {total}");
                assert_eq!(DiskLevel::of(threshold, total), before, "{level:?} of {total}");
                assert_eq!(DiskLevel::of(threshold - 1, total), level, "{level:?} of {total}");
                before = level;
            }
        }
        assert_eq!(DiskLevel::of(0, 0), Ample);
    }
}
