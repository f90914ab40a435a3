//! Pending checkpoints: received, but not accepted yet.
//!
//! A checkpoint is pending while a reference or a cited transaction is missing, or while its slot
//! has an accepted version and no checkpoint needs another one.
//!
//! Invariant: pending checkpoints do not count for any rule. Their number per author and their
//! bytes are limited. The highest rounds are evicted first, because low rounds arrive sooner and
//! others depend on them. All state at or below the gc round is removed. So a checkpoint that waits
//! for a lost or invalid one becomes complete then (docs/spec/consensus.md).
//!
//! Left out on purpose: requests for missing checkpoints (the caller), and the rules of acceptance
//! (`accept`).

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};

use super::dag::slot_start;
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::Author,
    digest::TxId,
    params::RoundTime,
    units::Round,
};

/// Limit of all pending checkpoints, in bytes.
const BYTES_MAX: usize = 64 << 20;

/// Reasons why a checkpoint is not accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Blockers {
    pub(super) refs: BTreeSet<CheckpointRef>,
    pub(super) tips: BTreeSet<TxId>,
    /// The checkpoint breaks a rule of acceptance that no longer applies when this round is
    /// garbage-collected.
    pub(super) blocked_until: Option<Round>,
    /// The slot has an accepted version, and no checkpoint needs another one.
    pub(super) is_redundant: bool,
}

impl Blockers {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Debug)]
struct PendingCheckpoint {
    checkpoint: Arc<VerifiedCheckpoint>,
    blockers: Blockers,
}

/// Pending checkpoints with indexes of their missing dependencies.
#[derive(Debug, Default)]
pub(super) struct Pending {
    checkpoints: BTreeMap<CheckpointRef, PendingCheckpoint>,
    by_author: BTreeMap<Author, BTreeSet<CheckpointRef>>,
    by_ref: BTreeMap<CheckpointRef, BTreeSet<CheckpointRef>>,
    by_tip: BTreeMap<TxId, BTreeSet<CheckpointRef>>,
    bytes: usize,
    /// Limit of pending checkpoints per author. An honest author has one in each round that counts,
    /// and may be as many rounds ahead.
    per_author_max: u64,
}

impl Pending {
    pub(super) fn new(round_time: RoundTime) -> Self {
        Self { per_author_max: 2 * round_time.gc_depth(), ..Self::default() }
    }

    pub(super) fn get(&self, reference: &CheckpointRef) -> Option<&Arc<VerifiedCheckpoint>> {
        self.checkpoints.get(reference).map(|entry| &entry.checkpoint)
    }

    /// All pending checkpoints, lower rounds first.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        self.checkpoints.values().map(|entry| &entry.checkpoint)
    }

    /// A pending version of a slot.
    pub(super) fn slot(&self, round: Round, author: Author) -> Option<CheckpointRef> {
        let of_author = self.by_author.get(&author)?.range(slot_start(round, author)..);
        of_author.copied().next().filter(|reference| reference.round == round)
    }

    /// Whether a needed checkpoint references `reference`.
    pub(super) fn needs(&self, reference: &CheckpointRef) -> bool {
        let is_needed =
            |waiter| self.checkpoints.get(waiter).is_some_and(|entry| !entry.blockers.is_redundant);
        self.by_ref.get(reference).is_some_and(|waiters| waiters.iter().any(is_needed))
    }

    /// Whether a pending checkpoint cites the missing transaction `tip`.
    pub(super) fn awaits(&self, tip: &TxId) -> bool {
        self.by_tip.contains_key(tip)
    }

    /// Missing checkpoints that needed ones reference.
    pub(super) fn missing(&self) -> Vec<CheckpointRef> {
        let refs =
            self.by_ref.keys().filter(|to| !self.checkpoints.contains_key(to) && self.needs(to));
        refs.copied().collect()
    }

    /// Missing transactions that pending checkpoints cite.
    pub(super) fn tips(&self) -> impl Iterator<Item = &TxId> {
        self.by_tip.keys()
    }

    /// Adds a checkpoint. Returns the checkpoints that become complete because this one needs them.
    pub(super) fn insert(
        &mut self,
        checkpoint: Arc<VerifiedCheckpoint>,
        blockers: Blockers,
    ) -> Vec<Arc<VerifiedCheckpoint>> {
        assert!(!blockers.is_empty(), "a checkpoint without blockers is not pending");
        let reference = checkpoint.reference();
        for to in &blockers.refs {
            self.by_ref.entry(*to).or_default().insert(reference);
        }
        for tip in &blockers.tips {
            self.by_tip.entry(*tip).or_default().insert(reference);
        }
        self.bytes += checkpoint.bytes().len();
        self.by_author.entry(reference.author).or_default().insert(reference);
        let is_redundant = blockers.is_redundant;
        self.checkpoints.insert(reference, PendingCheckpoint { checkpoint, blockers });
        let complete = if is_redundant { Vec::new() } else { self.mark_needed(reference) };
        self.enforce_limits(reference.author);
        complete
    }

    /// Marks the ancestors of `reference` as needed. Returns those that become complete.
    fn mark_needed(&mut self, reference: CheckpointRef) -> Vec<Arc<VerifiedCheckpoint>> {
        let mut complete = Vec::new();
        let mut open = Vec::from([reference]);
        while let Some(reference) = open.pop() {
            let refs = self.checkpoints.get(&reference).map(|entry| entry.blockers.refs.clone());
            for to in refs.unwrap_or_default() {
                let Some(entry) =
                    self.checkpoints.get_mut(&to).filter(|entry| entry.blockers.is_redundant)
                else {
                    continue;
                };
                entry.blockers.is_redundant = false;
                open.push(to);
                complete.extend(self.take_complete(&to));
            }
        }
        complete
    }

    fn enforce_limits(&mut self, author: Author) {
        while let Some(of_author) = self.by_author.get(&author)
            && of_author.len() as u64 > self.per_author_max
        {
            let highest = of_author.iter().rev().copied();
            let Some(dropped) = self.least_needed(highest) else { break };
            self.remove(&dropped);
        }
        while self.bytes > BYTES_MAX {
            let Some(dropped) = self.least_needed(self.checkpoints.keys().rev().copied()) else {
                break;
            };
            self.remove(&dropped);
        }
    }

    /// The highest checkpoint that no needed one references, or else the highest.
    fn least_needed(
        &self,
        mut highest_first: impl Iterator<Item = CheckpointRef> + Clone,
    ) -> Option<CheckpointRef> {
        let highest = highest_first.clone().next();
        highest_first.find(|reference| !self.needs(reference)).or(highest)
    }

    /// Removes and returns `reference` if it has no blockers.
    fn take_complete(&mut self, reference: &CheckpointRef) -> Option<Arc<VerifiedCheckpoint>> {
        let is_complete =
            self.checkpoints.get(reference).is_some_and(|entry| entry.blockers.is_empty());
        if is_complete { self.remove(reference) } else { None }
    }

    fn remove(&mut self, reference: &CheckpointRef) -> Option<Arc<VerifiedCheckpoint>> {
        let PendingCheckpoint { checkpoint, blockers } = self.checkpoints.remove(reference)?;
        self.bytes -= checkpoint.bytes().len();
        unlink(&mut self.by_author, &reference.author, reference);
        for to in &blockers.refs {
            unlink(&mut self.by_ref, to, reference);
        }
        for tip in &blockers.tips {
            unlink(&mut self.by_tip, tip, reference);
        }
        Some(checkpoint)
    }

    /// Notes that `reference` was accepted. Returns the checkpoints that become complete.
    pub(super) fn handle_accepted(
        &mut self,
        reference: &CheckpointRef,
    ) -> Vec<Arc<VerifiedCheckpoint>> {
        let mut complete = Vec::new();
        for waiter in self.by_ref.remove(reference).unwrap_or_default() {
            if let Some(entry) = self.checkpoints.get_mut(&waiter) {
                entry.blockers.refs.remove(reference);
                complete.extend(self.take_complete(&waiter));
            }
        }
        complete
    }

    /// Notes that `tip` was attached. Checkpoints of a round that it does not `fit` stay blocked.
    /// Returns those that become complete.
    pub(super) fn handle_tip(
        &mut self,
        tip: &TxId,
        fits: impl Fn(Round) -> bool,
    ) -> Vec<Arc<VerifiedCheckpoint>> {
        let mut complete = Vec::new();
        for waiter in self.by_tip.remove(tip).unwrap_or_default() {
            if let Some(entry) = self.checkpoints.get_mut(&waiter) {
                entry.blockers.tips.remove(tip);
                if !fits(waiter.round) {
                    entry.blockers.blocked_until = Some(waiter.round);
                }
                complete.extend(self.take_complete(&waiter));
            }
        }
        complete
    }

    /// Removes the checkpoints at or below `gc_round`. Returns those that become complete, lower
    /// rounds first.
    pub(super) fn forget(&mut self, gc_round: Round) -> Vec<Arc<VerifiedCheckpoint>> {
        let kept = slot_start(Round(gc_round.0 + 1), Author(0));
        let old: Vec<CheckpointRef> = self.checkpoints.range(..kept).map(|(key, _)| *key).collect();
        for reference in old {
            self.remove(&reference);
        }
        let kept_refs = self.by_ref.split_off(&kept);
        let old_refs = core::mem::replace(&mut self.by_ref, kept_refs);
        for (to, waiters) in old_refs {
            for waiter in waiters {
                if let Some(entry) = self.checkpoints.get_mut(&waiter) {
                    entry.blockers.refs.remove(&to);
                }
            }
        }
        for entry in self.checkpoints.values_mut() {
            entry.blockers.blocked_until =
                entry.blockers.blocked_until.filter(|until| *until > gc_round);
        }
        self.take_all_complete()
    }

    /// Removes the mark of redundancy from all checkpoints. Returns those that become complete.
    pub(super) fn release_redundant(&mut self) -> Vec<Arc<VerifiedCheckpoint>> {
        self.checkpoints.values_mut().for_each(|entry| entry.blockers.is_redundant = false);
        self.take_all_complete()
    }

    fn take_all_complete(&mut self) -> Vec<Arc<VerifiedCheckpoint>> {
        let all: Vec<CheckpointRef> = self.checkpoints.keys().copied().collect();
        all.iter().filter_map(|reference| self.take_complete(reference)).collect()
    }
}

fn unlink<K: Ord>(
    index: &mut BTreeMap<K, BTreeSet<CheckpointRef>>,
    key: &K,
    member: &CheckpointRef,
) {
    if let Some(members) = index.get_mut(key) {
        members.remove(member);
        if members.is_empty() {
            index.remove(key);
        }
    }
}
