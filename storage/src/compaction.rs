//! Compaction schedule: compacts a store when a fifth of its database is dead.
//!
//! The database flushes nothing during a compaction, so writes wait once its memtables are full.
//! Validators store the same bytes, and would all wait at the same time. So a compaction starts
//! only if the current writes leave time for it, unless the store is at its disk limit.
//!
//! Invariant: a compaction deletes no record, so archives follow this schedule too.

use std::{
    io,
    time::{Duration, Instant},
};

use weft_core::time::Backoff;
use weft_durable::FREE_BYTES_MIN;

use crate::{Space, Store};

/// A compaction is due when one part in this many of the database is dead.
const DEAD_PART: u64 = 5;

/// Dead bytes that are not worth a compaction: the size of a journal.
const DEAD_BYTES_MIN: u64 = 64_000_000;

/// Bytes per second that a compaction copies on a slow disk.
const COPIED_PER_SECOND: u64 = 20_000_000;

/// Bytes that fit into the memtables while a compaction runs.
const BUFFERED_BYTES_MAX: u64 = 64_000_000;

/// Interval of decisions, over which the rate of writes is measured.
const PAUSE: Duration = Duration::from_secs(10);

/// Longest interval. It doubles after each compaction that failed or freed nothing.
const PAUSE_MAX: Duration = Duration::from_secs(6 * 3_600);

/// Dead data of a store, in bytes. All zero in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeadSpace {
    /// Estimate of the deleted data that compactions can free.
    pub dead_bytes: u64,
    /// Tables and blob files, with that data.
    pub database_bytes: u64,
    /// Transactions and records that were written since the store was opened.
    pub written_bytes: u64,
}

/// Compacts one store by its dead bytes.
#[derive(Debug)]
pub struct CompactionSchedule {
    /// Start of the current interval, and the written bytes at that time.
    start: Option<(Instant, u64)>,
    pause: Duration,
    backoff: Backoff,
}

impl Default for CompactionSchedule {
    fn default() -> Self {
        Self { start: None, pause: PAUSE, backoff: Backoff::new(2 * PAUSE, PAUSE_MAX) }
    }
}

impl CompactionSchedule {
    /// Compacts `store` if that is due, and blocks meanwhile. `space` is the current measurement of
    /// the store. Call it every few seconds.
    pub fn run(
        &mut self,
        now: Instant,
        store: &dyn Store,
        space: &Space,
        is_at_limit: bool,
    ) -> io::Result<()> {
        if self.start.is_some_and(|(start, _)| now < start + self.pause) {
            return Ok(());
        }
        let dead = store.dead_space();
        if !self.is_due(now, &dead, space, is_at_limit) {
            return Ok(());
        }
        let used_bytes = space.used_bytes;
        let dead_bytes = dead.dead_bytes;
        tracing::info!(used_bytes, dead_bytes, "compacting the store");
        let compacted = store.compact();
        self.finish(compacted.is_ok() && store.dead_space().dead_bytes < dead_bytes);
        compacted
    }

    /// Ends an interval.
    fn is_due(&mut self, now: Instant, dead: &DeadSpace, space: &Space, is_at_limit: bool) -> bool {
        let Some((start, written)) = self.start.replace((now, dead.written_bytes)) else {
            return false;
        };
        let rate = dead.written_bytes.saturating_sub(written) / (now - start).as_secs().max(1);
        let buffered_bytes = rate.saturating_mul(space.compaction_bytes) / COPIED_PER_SECOND;
        dead.dead_bytes >= DEAD_BYTES_MIN.max(dead.database_bytes / DEAD_PART)
            && space.free_bytes >= space.compaction_bytes / 4 * 5 + FREE_BYTES_MIN
            && (is_at_limit || buffered_bytes <= BUFFERED_BYTES_MAX)
    }

    /// The next interval begins after the compaction, which may have slowed the writes.
    fn finish(&mut self, has_freed: bool) {
        if has_freed {
            *self = Self::default();
        } else {
            self.start = None;
            self.pause = self.backoff.next_pause();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// The decision for a database with a tenth in keys.
    fn is_due([database_mb, dead_mb, free_mb, kb_per_second]: [u64; 4], is_at_limit: bool) -> bool {
        let (mut schedule, start) = (CompactionSchedule::default(), Instant::now());
        let (database_bytes, free_bytes) = (database_mb * MB, free_mb * MB);
        let space = Space { free_bytes, compaction_bytes: database_bytes / 10, ..Space::default() };
        let dead = DeadSpace { dead_bytes: dead_mb * MB, database_bytes, written_bytes: MB };
        assert!(!schedule.is_due(start, &dead, &space, is_at_limit), "the rate is unknown");
        let dead = DeadSpace { written_bytes: MB + kb_per_second * 10_000, ..dead };
        schedule.is_due(start + PAUSE, &dead, &space, is_at_limit)
    }

    #[test]
    fn a_compaction_needs_dead_bytes_and_room() {
        for is_at_limit in [false, true] {
            assert!(is_due([10_000, 2_000, 1_600, 70], is_at_limit));
            assert!(!is_due([10_000, 1_999, 1_600, 70], is_at_limit));
            assert!(!is_due([10_000, 2_000, 1_500, 70], is_at_limit));
            assert!(!is_due([100, 63, 1_600, 70], is_at_limit));
        }
    }

    #[test]
    fn writes_wait_for_a_compaction_only_at_the_disk_limit() {
        assert!(is_due([10_000, 9_000, 50_000, 1_280], false));
        assert!(!is_due([10_000, 9_000, 50_000, 1_281], false));
        assert!(is_due([10_000, 9_000, 50_000, 50_000], true));
    }

    #[test]
    fn compactions_that_free_nothing_become_rare() {
        let mut schedule = CompactionSchedule::default();
        (0..12).for_each(|_| schedule.finish(false));
        assert_eq!(schedule.pause, PAUSE_MAX);
        schedule.finish(true);
        assert_eq!(schedule.pause, PAUSE);
    }
}
