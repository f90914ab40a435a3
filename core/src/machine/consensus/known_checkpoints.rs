//! Known checkpoints: tracks which checkpoints each validator has, so that only missing ones are
//! sent.
//!
//! An own checkpoint goes to every validator directly. Checkpoints of others reach peers that are
//! no validators along the broadcast tree. A validator gets them only if its own checkpoints do not
//! show that it has them: this node may be its only connection to their author.
//!
//! Invariant: all remembered checkpoints lie above the gc round.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    checkpoint::{Checkpoint, CheckpointRef},
    committee::Author,
    units::Round,
};

/// Checkpoints that each validator is known to have.
#[derive(Debug, Default)]
pub(crate) struct KnownCheckpoints(BTreeMap<Author, BTreeSet<CheckpointRef>>);

impl KnownCheckpoints {
    /// Notes an accepted checkpoint: its author has it and all its references.
    pub(crate) fn note_accepted(&mut self, reference: CheckpointRef, checkpoint: &Checkpoint) {
        let known = self.0.entry(reference.author).or_default();
        known.insert(reference);
        known.extend(&checkpoint.refs);
    }

    /// Notes a checkpoint that was sent to the node of a validator, or received from it.
    pub(crate) fn note(&mut self, author: Author, reference: CheckpointRef) {
        self.0.entry(author).or_default().insert(reference);
    }

    /// The checkpoints of `recent` that a validator is not known to have. From now on they count as
    /// sent.
    pub(crate) fn take_missing(
        &mut self,
        author: Author,
        recent: &[CheckpointRef],
    ) -> Vec<CheckpointRef> {
        let known = self.0.entry(author).or_default();
        let of_others = recent.iter().filter(|reference| reference.author != author);
        of_others.copied().filter(|reference| known.insert(*reference)).collect()
    }

    /// Removes the checkpoints at or below `gc_round`.
    pub(crate) fn forget(&mut self, gc_round: Round) {
        for known in self.0.values_mut() {
            while known.first().is_some_and(|oldest| oldest.round <= gc_round) {
                known.pop_first();
            }
        }
    }
}
