//! Evidence of equivocation: two contradicting signed statements of one validator.
//!
//! Either two checkpoints of one round, or votes for two commits of one index. No honest validator
//! signs such a pair, even after crashes. The pair therefore proves the violation to anyone who
//! knows the validator's key, offline and at any later time.
//!
//! Invariant of evidence that [`Evidence::verify`] accepts: both signatures belong to the validator
//! at [`Evidence::author`].
//!
//! Left out on purpose: the consequences. Checkpoints of a convicted validator are no longer
//! referenced; consensus does not halt and no balance is locked (docs/spec/consensus.md).

use alloc::vec::Vec;

use super::{CertificateError, Signer};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    committee::{Author, Committee},
    keys::Verify,
    tx::NetworkId,
    units::{CommitIndex, Round},
};

/// Two contradicting signed statements of one validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    first: Signer,
    second: Signer,
    of: Offence,
}

/// The kind of equivocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offence {
    /// The validator signed two checkpoints of this round.
    TwoCheckpoints(Round),
    /// The validator voted for two commits of this index.
    TwoVotes(CommitIndex),
}

impl Evidence {
    /// Creates evidence from two statements, if they contradict each other.
    pub fn new(first: Signer, second: Signer) -> Option<Self> {
        // A validator signs the reserved round again after a recovery that did not complete.
        if first.core.author != second.core.author || first.core.round.count() == Round::COUNT_MAX {
            return None;
        }
        let is_twice = first.core.round == second.core.round && first.core != second.core;
        let of = if is_twice {
            Offence::TwoCheckpoints(first.core.round)
        } else {
            let other = |index| second.votes.iter().find(move |vote| vote.index == index);
            let excluded = first
                .votes
                .iter()
                .filter(|vote| !vote.is_signal())
                .find(|vote| other(vote.index).is_some_and(|other| other.id != vote.id));
            Offence::TwoVotes(excluded?.index)
        };
        Some(Self { first, second, of })
    }

    /// The equivocating validator.
    pub const fn author(&self) -> Author {
        self.first.core.author
    }

    /// The epoch whose committee has the validator at [`Self::author`].
    pub const fn epoch(&self) -> u32 {
        self.first.core.round.epoch()
    }

    /// The kind of equivocation.
    pub const fn offence(&self) -> Offence {
        self.of
    }

    /// Checks that the validator of `committee` signed both statements.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> Result<(), CertificateError> {
        let both = [&self.first, &self.second];
        both.into_iter().try_for_each(|signer| signer.verify(committee, network, verify))
    }
}

impl Encode for Evidence {
    fn encode(&self, out: &mut Vec<u8>) {
        self.first.encode(out);
        self.second.encode(out);
    }
}

impl Decode for Evidence {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let first = Signer::decode(reader)?;
        let second = Signer::decode(reader)?;
        let rule = "two contradicting statements of one validator";
        Self::new(first, second).ok_or(DecodeError::NotCanonical { field: "evidence", rule })
    }
}

#[cfg(feature = "machine")]
impl Evidence {
    /// The time that the earlier of both statements names.
    pub(crate) fn time(&self) -> crate::time::Time {
        self.first.core.time.min(self.second.core.time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        commit::certificate_tests::{NETWORK, committee, key, signer, vote},
        keys::DeviceVerifier,
    };

    fn at(round: u64, votes: &[crate::checkpoint::Vote]) -> Signer {
        let mut signer = signer(1, &key(1), votes);
        signer.core.round = Round(round);
        signer
    }

    #[test]
    fn only_contradicting_statements_are_evidence() {
        let (one, other) = (signer(1, &key(1), &[vote(1, 1)]), signer(1, &key(1), &[vote(2, 2)]));
        let twice = Evidence::new(one.clone(), other.clone()).unwrap();
        assert_eq!(
            (twice.author(), twice.offence()),
            (Author(1), Offence::TwoCheckpoints(Round(9)))
        );
        assert_eq!(Evidence::new(one.clone(), one.clone()), None, "one statement twice");
        assert_eq!(Evidence::new(one.clone(), at(8, &[vote(1, 1), vote(2, 2)])), None);
        assert_eq!(Evidence::new(one.clone(), signer(2, &key(2), &[vote(1, 7)])), None);
        let votes = Evidence::new(one, at(8, &[vote(0, 1), vote(1, 7)])).unwrap();
        assert_eq!(votes.offence(), Offence::TwoVotes(CommitIndex(1)));
    }

    #[test]
    fn changing_any_byte_invalidates_evidence() {
        let (committee, keys) = committee(4);
        let word = |id| signer(1, &keys[1], &[vote(1, id)]);
        let good = Evidence::new(word(1), word(2)).unwrap();
        let holds =
            |evidence: &Evidence| evidence.verify(&committee, NETWORK, &DeviceVerifier).is_ok();
        assert!(holds(&good));
        let bytes = good.to_bytes();
        assert_eq!(Evidence::from_bytes(&bytes).as_ref(), Ok(&good));
        for at in 0..bytes.len() {
            let mut bent = bytes.clone();
            bent[at] ^= 1;
            assert!(!Evidence::from_bytes(&bent).is_ok_and(|bent| holds(&bent)), "byte {at}");
        }
    }
}
