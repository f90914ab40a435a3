//! Reference selection: chooses the references of an own checkpoint (docs/spec/consensus.md).
//!
//! References are the last own checkpoint, the first accepted version of every author of the round
//! before, and for other authors the newest checkpoint that the own causal history lacks. Late
//! checkpoints are thus included too. Convicted authors are left out if a quorum of the round
//! before exists without them. Otherwise they are referenced: a validator that jumped over that
//! round will never sign it, and the others would wait forever.
//!
//! Invariant: the selection passes the rules of `CheckpointCandidate`. No two own checkpoints
//! reference different versions of one slot, because a slot in the own causal history is never
//! referenced again.
//!
//! Left out on purpose: witnesses of rule L2 of the pacemaker. They belong to the round before, of
//! which everything is referenced, and the rule counts no others.

use alloc::{collections::BTreeSet, vec::Vec};

use super::dag::{Dag, Node};
use crate::{checkpoint::CheckpointRef, committee::Author, units::Round};

static NO_AUTHORS: BTreeSet<Author> = BTreeSet::new();

/// Authors that a checkpoint of `round` leaves out.
pub(super) fn left_out<'a>(
    dag: &Dag,
    round: Round,
    convicted: &'a BTreeSet<Author>,
) -> &'a BTreeSet<Author> {
    if has_quorum(dag, round, convicted) { convicted } else { &NO_AUTHORS }
}

/// Whether a checkpoint that leaves out the authors `left_out` may reference this one.
pub(super) fn is_referable(node: &Node, left_out: &BTreeSet<Author>) -> bool {
    node.is_first() && !left_out.contains(&node.checkpoint.author())
}

/// Whether a checkpoint of `round` that leaves out the authors `left_out` has a quorum to
/// reference.
pub(super) fn has_quorum(dag: &Dag, round: Round, left_out: &BTreeSet<Author>) -> bool {
    let before = Round(round.0.saturating_sub(1));
    let weight = dag.weight_where(before, |node| is_referable(node, left_out));
    before == dag.start() || weight >= dag.committee().quorum()
}

/// The references of an own checkpoint of `round`. Those to other authors reach back at most `lag`
/// rounds.
pub(super) fn references(
    dag: &Dag,
    round: Round,
    lag: u64,
    convicted: &BTreeSet<Author>,
) -> Vec<CheckpointRef> {
    let own_last = dag.own_last().map(|(last, _)| last).filter(|last| last.round < round);
    if round.0 <= dag.start().0 + 1 {
        return Vec::new();
    }
    let left_out = left_out(dag, round, convicted);
    let others = dag
        .committee()
        .authors()
        .filter(|author| Some(*author) != dag.own() && !left_out.contains(author));
    own_last
        .into_iter()
        .chain(others.filter_map(|author| newest(dag, round, lag, author)))
        .collect()
}

/// The newest checkpoint below `round` that the own causal history lacks.
fn newest(dag: &Dag, round: Round, lag: u64, author: Author) -> Option<CheckpointRef> {
    let lowest = round.0.saturating_sub(lag).max(dag.newest_ancestor(author).0 + 1);
    let rounds = lowest.max(dag.gc_round().0 + 1)..round.0;
    rounds.rev().find_map(|round| dag.first(Round(round), author))
}
