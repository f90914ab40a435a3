//! Known checkpoints: tracks which checkpoints each validator has, so that only missing ones are
//! sent.
//!
//! An own checkpoint goes to every validator directly. Checkpoints of others reach peers that are
//! no validators along the broadcast tree. A validator gets them only if its own checkpoints do not
//! show that it has them: this node may be its only connection to their author. Most of those are
//! merely late, so only two validators forward each, unless a leader timeout shows a fault.
//!
//! Invariant: all remembered checkpoints lie above the gc round.

use alloc::collections::BTreeMap;

use crate::{
    checkpoint::{Checkpoint, CheckpointRef},
    committee::{Author, VALIDATORS_MAX},
    units::Round,
};

const _: () = assert!(VALIDATORS_MAX <= u128::BITS as usize, "each validator has one bit");

/// Per checkpoint, one bit for each validator that is known to have it.
#[derive(Debug, Default)]
pub(crate) struct KnownCheckpoints(BTreeMap<CheckpointRef, u128>);

impl KnownCheckpoints {
    /// Notes an accepted checkpoint: its author has it and all its references.
    pub(crate) fn note_accepted(&mut self, reference: CheckpointRef, checkpoint: &Checkpoint) {
        for known in checkpoint.refs.iter().chain([&reference]) {
            self.note(reference.author, *known);
        }
    }

    /// Notes a checkpoint that was sent to the node of a validator, or received from it. Returns
    /// whether that is news.
    pub(crate) fn note(&mut self, author: Author, reference: CheckpointRef) -> bool {
        let holders = self.0.entry(reference).or_default();
        let before = *holders;
        *holders |= 1 << author.0;
        *holders != before
    }

    /// Removes the checkpoints at or below `round`.
    pub(crate) fn forget(&mut self, round: Round) {
        while let Some(oldest) = self.0.first_entry().filter(|oldest| oldest.key().round <= round) {
            oldest.remove();
        }
    }
}

/// Whether `own` is one of the two validators out of `count` that forward a checkpoint of a third
/// one to `peer`. They change with each round.
pub(super) fn is_forwarder(own: Author, of: &CheckpointRef, peer: Author, count: usize) -> bool {
    let candidates = (count as u64).saturating_sub(2).max(1);
    let rank = u64::from(own.0) - u64::from(own > of.author) - u64::from(own > peer);
    let first = (of.round.count() + u64::from(of.author.0) + u64::from(peer.0)) % candidates;
    rank == first || rank == (first + candidates / 2) % candidates
}

#[cfg(test)]
mod tests {
    use alloc::{collections::BTreeSet, vec::Vec};

    use super::*;
    use crate::digest::CheckpointId;

    fn checkpoint(round: u64, author: u16) -> CheckpointRef {
        CheckpointRef { round: Round(round), author: Author(author), id: CheckpointId::ZERO }
    }

    #[test]
    fn each_checkpoint_has_two_forwarders_per_peer_and_all_take_turns() {
        for count in 3..=u16::try_from(VALIDATORS_MAX).unwrap() {
            for (author, peer) in [(0, 1), (count - 1, 0), (count / 2, count - 1)] {
                let mut all = BTreeSet::new();
                for round in 1..=count {
                    let of = checkpoint(round.into(), author);
                    let others = (0..count).filter(|own| ![author, peer].contains(own));
                    let forwards =
                        |own: &u16| is_forwarder(Author(*own), &of, Author(peer), count.into());
                    let forwarders: Vec<u16> = others.filter(forwards).collect();
                    assert_eq!(forwarders.len(), usize::from(count - 2).min(2));
                    all.extend(forwarders);
                }
                assert_eq!(all.len(), usize::from(count - 2));
            }
        }
    }

    #[test]
    fn checkpoint_is_news_once_per_validator_until_it_is_forgotten() {
        let mut known = KnownCheckpoints::default();
        let mut is_news = |author, round| known.note(Author(author), checkpoint(round, 0));
        assert!(is_news(99, 5) && is_news(1, 5) && is_news(99, 6) && !is_news(99, 5));
        known.forget(Round(5));
        assert!(known.note(Author(99), checkpoint(5, 0)));
        assert!(!known.note(Author(99), checkpoint(6, 0)));
    }
}
