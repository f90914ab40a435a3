//! Retention controller: alternates between pruning and compaction until the store fits its limit.
//!
//! ```text
//! idle --above the limit--> compacting --still too large--> pruning
//!   ^                         |    ^                           |
//!   '------small enough-------'    '------the floor rests------'
//! ```
//! Invariant: each pruning request follows a successful compaction and a measurement after it. So
//! space that has not returned yet never causes more pruning.

use weft_core::{
    time::{Span, Time},
    units::{CommitIndex, Position},
};
use weft_storage::Space;

use super::{RetentionState, policy::Policy, target::StoredHistory};

/// One request covers at most one part in this many of the store: its size is an estimate.
const REQUEST_PART: u64 = 4;

/// Commits without progress after which the machine has pruned all that it can.
const RESTING_COMMITS: u64 = 4;

/// Pause after a cycle that failed or freed nothing, in seconds. Doubles with each further one.
const BACKOFF_SECS: u64 = 5;

/// Limit of doublings: about six hours.
const DOUBLINGS_MAX: u32 = 12;

/// Lowest commit and position of the store.
type Floor = (CommitIndex, Position);

#[derive(Clone, Copy, Debug)]
enum Phase {
    /// No cycle starts before this time.
    Idle(Time),
    /// A compaction is due. Contains the request before it, if any.
    Compacting(Option<PruneRequest>),
    Pruning(PruneRequest),
}

#[derive(Clone, Copy, Debug)]
struct PruneRequest {
    below: CommitIndex,
    /// Size of the store when the request began, or ended if that is more.
    used_bytes: u64,
    floor: Floor,
    /// Last commit when the floor last rose.
    rose_at: Option<CommitIndex>,
}

/// State of the pruning cycles of one node. Does no I/O.
#[derive(Debug)]
pub(super) struct Controller {
    policy: Policy,
    phase: Phase,
    /// Consecutive cycles that failed or freed nothing.
    failures: u32,
    /// Whether the node has pruned at the limit of its operator.
    has_pruned: bool,
    /// Size of the store when it became full, for as long as it is.
    full_at_bytes: Option<u64>,
}

impl Controller {
    pub(super) const fn new(policy: Policy) -> Self {
        let phase = Phase::Idle(Time::ZERO);
        Self { policy, phase, failures: 0, has_pruned: false, full_at_bytes: None }
    }

    /// Handles a measurement. `target` maps bytes to the commit below which they lie. The caller
    /// completes a due compaction before the next measurement.
    pub(super) fn advance(
        &mut self,
        now: Time,
        space: &Space,
        history: &StoredHistory,
        target: impl FnOnce(u64) -> CommitIndex,
    ) {
        let used_bytes = space.used_bytes;
        let policy = if self.policy.is_exceeded(space) {
            let full_at_bytes = *self.full_at_bytes.get_or_insert(used_bytes);
            self.policy.last_resort(full_at_bytes, space)
        } else {
            self.full_at_bytes = None;
            self.policy
        };
        let excess = policy.excess_bytes(space);
        let floor = (history.lowest, history.first);
        let is_exceeded = policy.prunes(space);
        // Pruning only writes tombstones, so without a compaction it would delete readings and free
        // nothing.
        let can_compact = !self.policy.archive && space.free_bytes >= space.compaction_bytes;
        self.phase = match self.phase {
            _ if excess == 0 || !can_compact => self.finish(),
            // A cycle compacts first, because dead data alone can explain the excess.
            Phase::Idle(until) if is_exceeded && until <= now => Phase::Compacting(None),
            Phase::Compacting(Some(_)) if !is_exceeded => self.finish(),
            // The last request has freed nothing, so further ones could delete the whole history in
            // vain.
            Phase::Compacting(Some(request)) if used_bytes >= request.used_bytes => {
                return self.handle_failure(now);
            }
            Phase::Compacting(before) => {
                if before.is_some() {
                    self.failures = 0;
                }
                self.has_pruned |= policy.disk_max_bytes == self.policy.disk_max_bytes;
                let below = target(excess.min(used_bytes / REQUEST_PART));
                Phase::Pruning(PruneRequest { below, used_bytes, floor, rose_at: None })
            }
            Phase::Pruning(request) if request.floor != floor => {
                Phase::Pruning(PruneRequest { floor, rose_at: Some(history.committed), ..request })
            }
            Phase::Pruning(request) if request.is_resting(history.committed) => {
                // The store grows during the request, which must not make a useful compaction look
                // like a failure.
                let used_bytes = used_bytes.max(request.used_bytes);
                Phase::Compacting(Some(PruneRequest { used_bytes, ..request }))
            }
            unchanged => unchanged,
        };
    }

    /// Ends the cycle and delays the next one.
    pub(super) fn handle_failure(&mut self, now: Time) {
        self.phase = Phase::Idle(now + Span::from_secs(BACKOFF_SECS << self.failures));
        self.failures = (self.failures + 1).min(DOUBLINGS_MAX);
    }

    pub(super) const fn is_compaction_due(&self) -> bool {
        matches!(self.phase, Phase::Compacting(_))
    }

    /// The request to the machine; zero for none.
    pub(super) const fn prune_below(&self) -> CommitIndex {
        match self.phase {
            Phase::Pruning(request) => request.below,
            Phase::Idle(_) | Phase::Compacting(_) => CommitIndex::ZERO,
        }
    }

    /// A node counts as pruning between its cycles too.
    pub(super) fn state(&self, space: &Space) -> RetentionState {
        if self.policy.refuses(space) {
            RetentionState::Refusing
        } else if self.has_pruned {
            RetentionState::Pruning
        } else {
            RetentionState::Keeping
        }
    }

    const fn finish(&mut self) -> Phase {
        self.failures = 0;
        Phase::Idle(Time::ZERO)
    }
}

impl PruneRequest {
    fn is_resting(&self, committed: CommitIndex) -> bool {
        self.rose_at.is_some_and(|rose_at| rose_at.0 + RESTING_COMMITS <= committed.0)
    }
}

/// The controller against a model of a store in which only compaction frees space.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::retention::policy::tests::{MB, space};

    /// An operator's limit at the size of [`Model::full`].
    const RING: Policy =
        Policy { archive: false, max_age: None, disk_max_bytes: Some(60_000 * MB), is_site: false };

    #[derive(Clone, Copy)]
    enum Compaction {
        Frees,
        FreesNothing,
        Fails,
    }

    /// A node that makes one commit of 1 MB per second, and prunes at most 100 commits with each.
    struct Model {
        controller: Controller,
        history: StoredHistory,
        used_mb: u64,
        available_mb: u64,
        compactions: u64,
    }

    impl Model {
        /// A node at its limit of 60 GB.
        fn full(policy: Policy) -> Self {
            let history =
                StoredHistory { committed: CommitIndex(60_000), ..StoredHistory::default() };
            let controller = Controller::new(policy);
            Self { controller, history, used_mb: 60_000, available_mb: 70_000, compactions: 0 }
        }

        fn space(&self) -> Space {
            space(self.used_mb, self.available_mb - self.used_mb)
        }

        fn kept_mb(&self) -> u64 {
            self.history.committed.0 - self.history.lowest.0
        }

        fn run(&mut self, seconds: u64, compaction: Compaction) -> RetentionState {
            for _ in 0..seconds {
                let before = self.history.lowest.0;
                let lowest = self.controller.prune_below().0.clamp(before, before + 100);
                self.history.lowest.0 = lowest;
                self.history.committed.0 += 1;
                self.used_mb += 1;
                let (now, space) =
                    (Time::from_millis(self.history.committed.0 * 1_000), self.space());
                let target = |bytes| CommitIndex(lowest + bytes / MB);
                self.controller.advance(now, &space, &self.history, target);
                if self.controller.is_compaction_due() {
                    self.compactions += 1;
                    match compaction {
                        Compaction::Frees => self.used_mb = self.kept_mb(),
                        Compaction::FreesNothing => {}
                        Compaction::Fails => self.controller.handle_failure(now),
                    }
                }
            }
            self.controller.state(&self.space())
        }
    }

    #[test]
    fn a_full_node_stays_within_a_step_of_its_limit() {
        let mut node = Model::full(RING);
        for _ in 0..1_000 {
            assert_eq!(node.run(10, Compaction::Frees), RetentionState::Pruning);
            assert!(node.kept_mb() >= 57_000 && node.used_mb < 60_100, "{}", node.kept_mb());
        }
        assert_eq!(node.compactions, 8, "two for each of four cycles");
    }

    #[test]
    fn other_files_make_a_node_refuse_and_delete_nothing() {
        for disk_max_bytes in [None, Some(80_000 * MB)] {
            let mut node = Model::full(Policy { disk_max_bytes, ..RING });
            assert_eq!(node.run(3_000, Compaction::Frees), RetentionState::Refusing);
            node.available_mb = 90_000;
            assert_eq!(node.run(1, Compaction::Frees), RetentionState::Keeping);
            for free_mb in (1..=90).rev().map(|hundreds| hundreds * 100) {
                node.available_mb = node.used_mb + free_mb;
                assert_eq!(node.run(1, Compaction::Frees), RetentionState::Refusing);
            }
            assert_eq!((node.history.lowest, node.compactions), (CommitIndex::ZERO, 0));
        }
    }

    /// The model grows while it refuses, as a node does by the bodies of its peers.
    #[test]
    fn peers_cannot_fill_the_disk_of_a_node_without_a_fitting_limit() {
        let week = Some(Span::from_secs(7 * 86_400));
        for (max_age, disk_max_bytes) in [(None, None), (week, None), (None, Some(80_000 * MB))] {
            let mut node = Model::full(Policy { max_age, disk_max_bytes, ..RING });
            for _ in 0..3_000 {
                assert_eq!(node.run(10, Compaction::Frees), RetentionState::Refusing);
                assert!(node.kept_mb() >= 60_000 && node.used_mb < 64_000, "{}", node.kept_mb());
            }
            node.available_mb = 90_000;
            assert_eq!(node.run(1, Compaction::Frees), RetentionState::Keeping);
        }
    }

    #[test]
    fn a_site_deletes_only_above_the_limit_of_its_owner() {
        let site = Policy { is_site: true, ..Policy::default() };
        let week = Some(Span::from_secs(7 * 86_400));
        let above_disk = Policy { disk_max_bytes: Some(80_000 * MB), ..site };
        for policy in [site, Policy { max_age: week, ..site }, above_disk] {
            let mut node = Model::full(policy);
            assert_eq!(node.run(7_000, Compaction::Frees), RetentionState::Keeping);
            assert_eq!(node.run(3_000, Compaction::Frees), RetentionState::Refusing);
            assert_eq!((node.history.lowest, node.compactions), (CommitIndex::ZERO, 0));
        }
        let mut ring = Model::full(Policy { disk_max_bytes: Some(20_000 * MB), ..site });
        assert_eq!(ring.run(600, Compaction::Frees), RetentionState::Pruning);
        assert!(ring.kept_mb() >= 19_000 && ring.used_mb <= 20_000, "{}", ring.kept_mb());
    }

    #[test]
    fn a_lower_limit_is_reached_without_deleting_more() {
        let mut node =
            Model::full(Policy { disk_max_bytes: Some(20_000 * MB), ..Policy::default() });
        node.run(600, Compaction::Frees);
        assert!(node.kept_mb() >= 19_000 && node.used_mb <= 20_000, "{}", node.kept_mb());
    }

    #[test]
    fn space_that_was_pruned_before_a_restart_is_not_pruned_again() {
        let mut node = Model::full(RING);
        node.history.lowest = CommitIndex(4_000);
        assert_eq!(node.run(100, Compaction::Frees), RetentionState::Keeping);
        assert_eq!((node.history.lowest.0, node.used_mb), (4_000, 56_100));
    }

    #[test]
    fn pruning_slows_down_if_no_space_returns() {
        let mut node = Model::full(RING);
        assert_eq!(node.run(4_000, Compaction::FreesNothing), RetentionState::Refusing);
        assert!(node.compactions <= 20 && node.kept_mb() > 20_000, "{}", node.kept_mb());
    }

    #[test]
    fn nothing_is_deleted_by_an_archive_or_without_a_compaction() {
        let archive = Model::full(Policy { archive: true, ..RING });
        let whole = Model::full(Policy { archive: true, ..Policy::default() });
        let no_room = Model { available_mb: 62_000, ..Model::full(RING) };
        for (mut node, seconds, compaction) in [
            (archive, 100, Compaction::Frees),
            (whole, 9_000, Compaction::Frees),
            (no_room, 100, Compaction::Frees),
            (Model::full(RING), 4_000, Compaction::Fails),
        ] {
            assert_eq!(node.run(seconds, compaction), RetentionState::Refusing);
            assert_eq!(node.history.lowest, CommitIndex::ZERO);
        }
    }
}
