//! Reached rounds: the newest round of each validator since the start of this node.
//!
//! Invariant: at least one honest validator has reached the round that this module reports. The f
//! validators that may be faulty cannot make a node believe that it is behind.

use alloc::{vec, vec::Vec};

use crate::{
    checkpoint::CheckpointRef,
    committee::{Author, Committee},
    units::Round,
};

/// The newest round of each author of which a checkpoint arrived. Zero means none.
#[derive(Debug)]
pub(crate) struct ReachedRounds {
    newest: Vec<Round>,
}

impl ReachedRounds {
    pub(crate) fn new(validators: usize) -> Self {
        Self { newest: vec![Round::ZERO; validators] }
    }

    /// Notes that all validators have reached the start of an epoch.
    pub(crate) fn start_at(&mut self, start: Round) {
        self.newest.fill(start);
    }

    /// Notes a verified checkpoint.
    pub(crate) fn note(&mut self, reference: CheckpointRef) {
        if let Some(newest) = self.newest.get_mut(reference.author.index()) {
            *newest = reference.round.max(*newest);
        }
    }

    /// The newest round of a validator.
    pub(crate) fn newest(&self, author: Author) -> Round {
        self.newest.get(author.index()).copied().unwrap_or(Round::ZERO)
    }

    /// The highest round that validators with more than f weight have reached. `None` if too few
    /// validators sent a checkpoint.
    pub(crate) fn round(&self, committee: &Committee) -> Option<Round> {
        let mut rounds: Vec<(Round, Author)> =
            self.newest.iter().copied().zip(committee.authors()).collect();
        rounds.sort_unstable_by(|a, b| b.cmp(a));
        let mut weight = 0;
        let reached = rounds.into_iter().find(|(_, author)| {
            weight += committee.weight(*author);
            weight > committee.faulty()
        });
        reached.map(|(round, _)| round).filter(|round| *round > Round::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        digest::CheckpointId,
        keys::{PublicKey, Scheme},
    };

    #[test]
    fn one_faulty_validator_of_four_does_not_raise_the_round() {
        let key = |byte| PublicKey::new(Scheme::MlDsa44, vec![byte; 1_312].into()).unwrap();
        let committee = Committee::of((0..4).map(key)).unwrap();
        let mut reached = ReachedRounds::new(committee.len());
        let mut note = |author, round| {
            let id = CheckpointId([0; 32]);
            reached.note(CheckpointRef { round: Round(round), author: Author(author), id });
            reached.round(&committee)
        };
        assert_eq!(note(3, 1_000_000), None);
        assert_eq!(note(0, 7), Some(Round(7)));
        assert_eq!(note(0, 5), Some(Round(7)), "an older checkpoint changes nothing");
        assert_eq!(note(1, 9), Some(Round(9)));
        assert_eq!(note(9, 9), Some(Round(9)), "the committee has no validator 9");
    }
}
