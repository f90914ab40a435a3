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
    /// The limit at the last request, in bytes.
    pruned_at_limit: Option<u64>,
}

impl Controller {
    pub(super) const fn new(policy: Policy) -> Self {
        Self { policy, phase: Phase::Idle(Time::ZERO), failures: 0, pruned_at_limit: None }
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
        let excess = self.policy.excess_bytes(space);
        let floor = (history.lowest, history.first);
        let is_exceeded = self.policy.is_exceeded(space);
        let used_bytes = space.used_bytes;
        let can_compact = !self.policy.archive && space.free_bytes >= space.compaction_bytes;
        self.phase = match self.phase {
            _ if excess == 0 || !can_compact => self.finish(),
            Phase::Idle(until) if is_exceeded && until <= now => Phase::Compacting(None),
            Phase::Compacting(Some(_)) if !is_exceeded => self.finish(),
            Phase::Compacting(Some(request)) if used_bytes >= request.used_bytes => {
                return self.handle_failure(now);
            }
            Phase::Compacting(before) => {
                if before.is_some() {
                    self.failures = 0;
                }
                self.pruned_at_limit = Some(self.policy.limit_bytes(space));
                let below = target(excess.min(used_bytes / REQUEST_PART));
                Phase::Pruning(PruneRequest { below, used_bytes, floor, rose_at: None })
            }
            Phase::Pruning(request) if request.floor != floor => {
                Phase::Pruning(PruneRequest { floor, rose_at: Some(history.committed), ..request })
            }
            Phase::Pruning(request) if request.is_resting(history.committed) => {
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

    /// A node counts as pruning between its cycles too, until its limit has risen by a tenth.
    pub(super) fn state(&self, space: &Space) -> RetentionState {
        let limit = self.policy.limit_bytes(space);
        if self.policy.refuses(space) {
            RetentionState::Refusing
        } else if self.pruned_at_limit.is_some_and(|before| limit <= before + before / 10) {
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

#[cfg(test)]
mod tests;
