//! Retention policy: the size that a store may reach on its disk.
//!
//! Invariant: other files never make a node delete, because it can have the only copy of its
//! ledger. On a disk that fills, it refuses readings; a site does so by its [`DiskLevel`]. Without
//! a limit of its operator, only a separate node deletes, and only as a last resort.

use weft_core::time::Span;
use weft_storage::Space;

use super::DiskLevel;
use crate::ops::config::{Config, Retention};

/// One part in this many of the disk stays free.
const RESERVE_PART: u64 = 10;

/// Size that a store may reach on a disk that other files have filled, in bytes. A development
/// network must work on a full laptop.
const ALLOWANCE_BYTES: u64 = 1_000_000_000;

/// Room for sudden growth, in bytes: a flush writes a memtable while its journals still exist.
const BURST_BYTES: u64 = 250_000_000;

/// One pruning cycle ends one part in this many below the limit.
const STEP_PART: u64 = 20;

/// Smallest useful step, in bytes: space returns in blob files of half this size.
const STEP_BYTES_MIN: u64 = 64 << 20;

/// Limits that the operator chose.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Policy {
    pub(crate) archive: bool,
    pub(crate) max_age: Option<Span>,
    pub(crate) disk_max_bytes: Option<u64>,
    pub(crate) is_site: bool,
}

impl Policy {
    pub(super) fn of(settings: &Config) -> Self {
        let config = &settings.node;
        let expires = !config.archive && config.retention != Retention::UNLIMITED;
        Self {
            archive: config.archive,
            max_age: expires.then(|| config.retention.span()),
            disk_max_bytes: config.disk_max.map(|size| size.0),
            is_site: settings.site.is_some(),
        }
    }

    /// Whether the operator has set no limit.
    pub(crate) const fn keeps_all(&self) -> bool {
        self.max_age.is_none() && self.disk_max_bytes.is_none()
    }

    /// The policy of a node that has been full since its store had `full_at_bytes`.
    ///
    /// A node cannot refuse the bodies that its peers relay, and strangers must not be able to stop
    /// a validator. So the store may take half of the spare room, and then stays at that size.
    pub(super) fn last_resort(&self, full_at_bytes: u64, space: &Space) -> Self {
        if self.is_site {
            return *self;
        }
        let available = space.used_bytes.saturating_add(space.free_bytes);
        let halfway = full_at_bytes.midpoint(available.saturating_sub(space.compaction_bytes));
        let ceiling = halfway.max(full_at_bytes.saturating_add(BURST_BYTES));
        Self { disk_max_bytes: Some(ceiling.min(self.disk_max_bytes.unwrap_or(u64::MAX))), ..*self }
    }

    /// Whether the node must delete its oldest readings.
    pub(super) fn prunes(&self, space: &Space) -> bool {
        !self.archive && self.disk_max_bytes.is_some_and(|max| space.used_bytes > max)
    }

    /// Size above which the store counts as full, in bytes. A site ignores its disk here.
    pub(super) fn limit_bytes(&self, space: &Space) -> u64 {
        if self.is_site {
            return self.disk_max_bytes.unwrap_or(u64::MAX);
        }
        self.capacity_bytes(space)
    }

    /// Size that the store can reach before the node prunes or refuses readings, in bytes.
    pub(super) fn capacity_bytes(&self, space: &Space) -> u64 {
        let available = space.used_bytes.saturating_add(space.free_bytes);
        let of_disk = available.saturating_sub(self.reserve_bytes(space));
        of_disk.min(self.disk_max_bytes.unwrap_or(u64::MAX))
    }

    /// Bytes by which the store exceeds the size at which a pruning cycle ends.
    pub(super) fn excess_bytes(&self, space: &Space) -> u64 {
        let Some(limit) = self.disk_max_bytes else { return 0 };
        let step = (limit / STEP_PART).max(STEP_BYTES_MIN).min(limit / 4);
        space.used_bytes.saturating_sub(limit - step)
    }

    pub(super) fn is_exceeded(&self, space: &Space) -> bool {
        space.used_bytes > self.limit_bytes(space)
    }

    /// Whether to refuse new readings, apart from the batches of a site. A pruning node does so
    /// only if pruning falls behind, and early enough that a compaction still fits.
    pub(super) fn refuses(&self, space: &Space) -> bool {
        if self.is_site {
            return level(space) >= DiskLevel::NoPublicPosts || self.refuses_own_batches(space);
        }
        let free_min = self.reserve_bytes(space).midpoint(space.compaction_bytes);
        self.is_exceeded(space) && (!self.prunes(space) || space.free_bytes < free_min)
    }

    /// Whether a site refuses even the batches that prove its own readings.
    pub(crate) fn refuses_own_batches(&self, space: &Space) -> bool {
        level(space) == DiskLevel::Reserve || (self.archive && self.is_exceeded(space))
    }

    /// Space that stays free, in bytes. Pruning frees nothing without room for a compaction.
    fn reserve_bytes(&self, space: &Space) -> u64 {
        if self.is_site {
            return DiskLevel::NoPublicPosts.threshold(space.total_bytes);
        }
        let available = space.used_bytes.saturating_add(space.free_bytes);
        let compaction =
            if self.archive { 0 } else { space.compaction_bytes / 4 * 5 + BURST_BYTES };
        let reserve = (space.total_bytes / RESERVE_PART).max(compaction);
        reserve.min(available - ALLOWANCE_BYTES.min(available / 2))
    }
}

fn level(space: &Space) -> DiskLevel {
    DiskLevel::of(space.free_bytes, space.total_bytes)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) const MB: u64 = 1_000_000;

    /// A disk of 100 GB.
    pub(crate) const fn space(used_mb: u64, free_mb: u64) -> Space {
        let (used_bytes, free_bytes) = (used_mb * MB, free_mb * MB);
        let compaction_bytes = used_bytes / 20;
        Space { used_bytes, free_bytes, total_bytes: 100_000 * MB, compaction_bytes }
    }

    #[test]
    fn the_limit_leaves_a_tenth_of_the_disk_and_room_for_a_compaction() {
        let policy = Policy::default();
        assert!(!policy.is_exceeded(&space(60_000, 10_000)));
        assert!(policy.is_exceeded(&space(60_001, 9_999)));
        let many_keys = Space { compaction_bytes: 12_000 * MB, ..space(80_000, 20_000) };
        assert_eq!(policy.limit_bytes(&many_keys), 84_750 * MB);
        assert_eq!(Policy { archive: true, ..policy }.limit_bytes(&many_keys), 90_000 * MB);
        for (max_mb, limit_mb) in [(600, 600), (500_000, 84_750)] {
            let policy = Policy { disk_max_bytes: Some(max_mb * MB), ..policy };
            assert_eq!(policy.limit_bytes(&many_keys), limit_mb * MB);
        }
    }

    #[test]
    fn a_small_store_works_on_a_nearly_full_disk() {
        for archive in [false, true] {
            let policy = Policy { archive, ..Policy::default() };
            assert_eq!(policy.limit_bytes(&space(100, 3_000)), 1_000 * MB);
            assert_eq!(policy.limit_bytes(&space(100, 500)), 300 * MB);
            assert!(!policy.refuses(&space(100, 500)) && !policy.refuses(&Space::default()));
        }
    }

    #[test]
    fn a_node_refuses_at_the_limit_unless_pruning_keeps_up() {
        assert!(!Policy::default().refuses(&space(60_000, 10_000)));
        assert!(Policy::default().refuses(&space(60_001, 9_999)));
        let policy = Policy { disk_max_bytes: Some(60_000 * MB), ..Policy::default() };
        assert!(Policy { archive: true, ..policy }.refuses(&space(60_001, 9_999)));
        assert!(!policy.refuses(&space(62_000, 8_000)));
        assert!(policy.refuses(&space(64_000, 6_000)));
    }

    #[test]
    fn a_node_without_a_limit_holds_its_history_against_a_snapshot() {
        let mut settings = Config::default();
        assert!(Policy::of(&settings).keeps_all());
        settings.node.retention = "90d".parse().unwrap();
        assert!(!Policy::of(&settings).keeps_all());
    }
}
