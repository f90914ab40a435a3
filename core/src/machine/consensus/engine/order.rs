//! Linearizer: orders the checkpoints of a committed leader, then the transactions that they cite.
//!
//! The rule is that of Mysticeti (arXiv 2310.14821, section 3.3; docs/spec/consensus.md).
//!
//! Invariant: every checkpoint and every transaction is ordered once, after its ancestors. The
//! order depends on the leader and its causal history alone, so it is the same on all nodes.
//!
//! Left out on purpose: executing transactions (the ledger), and storing them (the caller).

use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

use super::dag::{Dag, slot_end, slot_start};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::{Author, Committee},
    digest::TxId,
    epoch::Horizon,
    machine::dag::Orderable,
    time::Time,
    units::Round,
};

/// Checkpoints that a committed leader adds to the order.
#[derive(Debug)]
pub(super) struct Subdag {
    /// Checkpoints in their order.
    pub(super) checkpoints: Vec<Arc<VerifiedCheckpoint>>,
    /// Slots without an earlier sequenced version.
    pub(super) slots: Vec<(Round, Author)>,
}

/// Sequenced checkpoints above the gc round.
#[derive(Debug, Default)]
pub(super) struct Linearizer(BTreeSet<CheckpointRef>);

impl Linearizer {
    pub(super) fn contains(&self, reference: &CheckpointRef) -> bool {
        self.0.contains(reference)
    }

    /// Orders the ancestors of `leader` above `floor` that no earlier leader sequenced. The order
    /// is by round, then by author, beginning with the leader, so that no author is always first.
    pub(super) fn linearize(&mut self, dag: &Dag, leader: &CheckpointRef, floor: Round) -> Subdag {
        let mut checkpoints = Vec::new();
        let mut slots = Vec::new();
        let mut open = Vec::from([*leader]);
        while let Some(reference) = open.pop() {
            if reference.round <= floor || self.contains(&reference) {
                continue;
            }
            let CheckpointRef { round, author, .. } = reference;
            let versions = slot_start(round, author)..=slot_end(round, author);
            if self.0.range(versions).next().is_none() {
                slots.push((round, author));
            }
            self.0.insert(reference);
            let checkpoint = &dag.present(&reference).checkpoint;
            open.extend(&checkpoint.checkpoint().refs);
            checkpoints.push(checkpoint.clone());
        }
        let from = leader.author;
        checkpoints.sort_unstable_by_key(|checkpoint| {
            let CheckpointRef { round, author, id } = checkpoint.reference();
            (round, distance(from, author, dag.committee()), id)
        });
        Subdag { checkpoints, slots }
    }

    /// Removes the checkpoints at or below `gc_round`.
    pub(super) fn forget(&mut self, gc_round: Round) {
        self.0 = self.0.split_off(&slot_start(Round(gc_round.0 + 1), Author(0)));
    }
}

fn distance(from: Author, author: Author, committee: &Committee) -> usize {
    (author.index() + committee.len()).saturating_sub(from.index()) % committee.len()
}

/// Transactions that `checkpoints` cite, with their ancestors, parents first. Stale transactions
/// and those of earlier leaders are left out. `lookup` returns `None` for an unknown transaction:
/// by the rule of acceptance, only stale parents may be missing.
pub(super) fn transactions(
    checkpoints: &[Arc<VerifiedCheckpoint>],
    leader_round: Round,
    horizon: Horizon,
    lookup: &dyn Fn(&TxId) -> Option<Orderable>,
) -> Vec<TxId> {
    let mut seen = BTreeSet::new();
    let mut order = Vec::new();
    // Each transaction is pushed twice: before its parents, to visit them, and then to be ordered.
    let mut stack: Vec<(TxId, bool)> = Vec::new();
    for tip in checkpoints.iter().flat_map(|checkpoint| &checkpoint.checkpoint().tips) {
        stack.push((*tip, false));
        while let Some((id, has_parents)) = stack.pop() {
            if has_parents {
                order.push(id);
                continue;
            }
            let Some(vertex) = lookup(&id).filter(|vertex| !vertex.ordered) else { continue };
            let is_stale = horizon.is_stale(vertex.anchor_round, leader_round);
            if is_stale || !seen.insert(id) {
                continue;
            }
            stack.push((id, true));
            let parents = vertex.parents.iter().rev().filter(|parent| !parent.is_zero());
            stack.extend(parents.map(|parent| (*parent, false)));
        }
    }
    order
}

/// Commit time: the lower median, by weight, of the references of `leader` to the round before. At
/// most f of a quorum are faulty, so the median lies between honest clocks. The leader's own time
/// does not count. `None` in the first round of an epoch, which has no references.
pub(super) fn median_time(dag: &Dag, leader: &VerifiedCheckpoint) -> Option<Time> {
    let before = |to: &&CheckpointRef| to.round.0 + 1 == leader.round().0;
    let mut times: Vec<(Time, u64)> = Vec::new();
    for to in leader.checkpoint().refs.iter().filter(before) {
        let time = dag.present(to).checkpoint.checkpoint().core.time;
        times.push((time, dag.committee().weight(to.author)));
    }
    times.sort_unstable();
    let total: u64 = times.iter().map(|(_, weight)| weight).sum();
    let mut below = 0;
    let median = times.iter().find(|(_, weight)| {
        below += weight;
        below * 2 >= total
    });
    median.map(|(time, _)| *time)
}
