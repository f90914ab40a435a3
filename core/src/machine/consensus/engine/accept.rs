//! Acceptance: decides when a checkpoint counts for consensus.
//!
//! Conditions: all references are accepted or garbage-collected; all cited transactions are
//! attached, with an anchor in range; and the time is above that of the author's checkpoint before
//! (docs/spec/consensus.md).
//!
//! Invariant: a checkpoint is accepted after its ancestors. A slot has one accepted version, and
//! others only if a needed checkpoint references them, or during a standstill.
//!
//! Left out on purpose: rules on the bytes of one checkpoint (`CheckpointCandidate`).

use alloc::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    vec::Vec,
};

use super::{Engine, pending::Blockers};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    digest::TxId,
    epoch::Horizon,
    units::Round,
};

/// Status of an added checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CheckpointStatus {
    /// Counts for consensus.
    Accepted,
    /// Pending. The lists name dependencies that are neither accepted nor pending.
    Waiting {
        /// Missing checkpoints that it references.
        refs: Vec<CheckpointRef>,
        /// Missing transactions that it cites.
        tips: Vec<TxId>,
    },
    /// A further version of its slot that no checkpoint needs.
    Redundant,
    /// Accepted or pending before.
    Known,
    /// At or below the gc round.
    Old,
    /// Evicted: a limit of pending checkpoints was reached.
    Dropped,
}

/// Result of adding a checkpoint.
#[derive(Debug)]
pub(crate) struct Added {
    /// Status of the added checkpoint.
    pub(crate) status: CheckpointStatus,
    /// Checkpoints that are accepted now, the added one included, ancestors first.
    pub(crate) accepted: Vec<Arc<VerifiedCheckpoint>>,
    /// Two versions of one slot, if the equivocation is new.
    pub(crate) evidence: Option<[CheckpointRef; 2]>,
}

impl Engine {
    /// Adds a checkpoint. `anchor_of` returns the anchor round of an attached or ordered
    /// transaction, and `None` for any other.
    pub(crate) fn add(
        &mut self,
        checkpoint: Arc<VerifiedCheckpoint>,
        anchor_of: &dyn Fn(&TxId) -> Option<Round>,
    ) -> Added {
        let reference = checkpoint.reference();
        let done = |status| Added { status, accepted: Vec::new(), evidence: None };
        if self.checkpoint(&reference).is_some() {
            return done(CheckpointStatus::Known);
        }
        if reference.round <= self.gc_round() {
            return done(CheckpointStatus::Old);
        }
        let evidence = self.convict(reference);
        let mut blockers = Blockers { refs: self.unaccepted(&checkpoint), ..Blockers::default() };
        for tip in &checkpoint.checkpoint().tips {
            match anchor_of(tip) {
                None => drop(blockers.tips.insert(*tip)),
                Some(anchor) if is_fitting(anchor, reference.round, self.horizon) => {}
                Some(_) => blockers.blocked_until = Some(reference.round),
            }
        }
        blockers.is_redundant = self.is_redundant(&reference);
        let accepted = if blockers.is_empty() {
            self.accept(Vec::from([checkpoint]))
        } else {
            let needed = self.pending.insert(checkpoint, blockers.clone());
            self.accept(needed)
        };
        let status = self.status(&reference, blockers);
        Added { status, accepted, evidence }
    }

    fn status(&self, reference: &CheckpointRef, blockers: Blockers) -> CheckpointStatus {
        if self.dag.contains(reference) {
            return CheckpointStatus::Accepted;
        }
        if self.pending.get(reference).is_none() {
            return CheckpointStatus::Dropped;
        }
        if blockers.is_redundant {
            return CheckpointStatus::Redundant;
        }
        let missing = |to: &CheckpointRef| self.checkpoint(to).is_none();
        let refs = blockers.refs.into_iter().filter(missing).collect();
        CheckpointStatus::Waiting { refs, tips: blockers.tips.into_iter().collect() }
    }

    /// Notes that `tip` was attached with an anchor of round `anchor`. Returns the checkpoints that
    /// are accepted now.
    pub(crate) fn handle_tip(&mut self, tip: &TxId, anchor: Round) -> Vec<Arc<VerifiedCheckpoint>> {
        let complete =
            self.pending.handle_tip(tip, |round| is_fitting(anchor, round, self.horizon));
        self.accept(complete)
    }

    /// Convicts the author of two versions of a slot. Returns both versions if the author is new.
    fn convict(&mut self, reference: CheckpointRef) -> Option<[CheckpointRef; 2]> {
        let CheckpointRef { round, author, .. } = reference;
        let other = self.dag.first(round, author).or_else(|| self.pending.slot(round, author))?;
        self.state.convicted.insert(author).then_some([other, reference])
    }

    fn unaccepted(&self, checkpoint: &VerifiedCheckpoint) -> BTreeSet<CheckpointRef> {
        let refs = checkpoint.checkpoint().refs.iter();
        let open = |to: &&CheckpointRef| to.round > self.gc_round() && !self.dag.contains(to);
        refs.filter(open).copied().collect()
    }

    /// Whether no checkpoint needs this further version of a slot. Without this check an
    /// equivocator could fill memory with versions.
    fn is_redundant(&self, reference: &CheckpointRef) -> bool {
        let versions = self.dag.slot(reference.round, reference.author).count();
        versions >= self.versions_max && !self.pending.needs(reference)
    }

    /// Accepts as many versions of a slot as there are validators, until the next commit. Each
    /// validator can have decided with another version. Returns the checkpoints that count now.
    pub(crate) fn accept_further_versions(&mut self) -> Vec<Arc<VerifiedCheckpoint>> {
        self.versions_max = self.dag.committee().len();
        let complete = self.pending.release_redundant();
        self.accept(complete)
    }

    /// Accepts complete checkpoints, and all pending ones that become complete.
    pub(super) fn accept(
        &mut self,
        complete: Vec<Arc<VerifiedCheckpoint>>,
    ) -> Vec<Arc<VerifiedCheckpoint>> {
        let mut open = VecDeque::from(complete);
        let mut accepted = Vec::new();
        while let Some(checkpoint) = open.pop_front() {
            let reference = checkpoint.reference();
            let blocked_until = self.blocked_until(&checkpoint);
            let is_redundant = self.is_redundant(&reference);
            let blockers = Blockers { blocked_until, is_redundant, ..Blockers::default() };
            if !blockers.is_empty() {
                open.extend(self.pending.insert(checkpoint, blockers));
                continue;
            }
            if !checkpoint.checkpoint().tips.is_empty() {
                self.unsequenced.insert(reference);
            }
            self.dag.accept(checkpoint.clone(), &self.schedule);
            self.decider.touch();
            accepted.push(checkpoint);
            open.extend(self.pending.handle_accepted(&reference));
        }
        accepted
    }

    /// The round until which a checkpoint is blocked because its time is not above that of the
    /// author's checkpoint before (docs/spec/consensus.md). Afterwards no node can check the
    /// rule.
    fn blocked_until(&self, checkpoint: &VerifiedCheckpoint) -> Option<Round> {
        let before = checkpoint.checkpoint().self_reference()?;
        let node = self.dag.node(&before).filter(|_| before.round.0 + 1 == checkpoint.round().0)?;
        let earlier = node.checkpoint.checkpoint().core.time;
        let time = checkpoint.checkpoint().core;
        (time.time <= earlier).then_some(before.round)
    }
}

/// Whether a checkpoint of `round` may cite a transaction with an anchor of round `anchor`
/// (docs/spec/consensus.md).
fn is_fitting(anchor: Round, round: Round, horizon: Horizon) -> bool {
    anchor.is_within(horizon.anchor_lag(round), round)
}
