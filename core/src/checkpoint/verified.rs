//! Stateless validation of checkpoints: from bytes to [`VerifiedCheckpoint`], cheapest check first.
//!
//! ```text
//! length -> decode -> network -> author and scheme -> references      ::parse
//!        -> (slot or id seen before: the caller's filter) -> signature ::verify
//! ```
//!
//! The rules on references are in docs/spec/consensus.md. The rule of one quorum per round
//! comes from Mysticeti (arXiv 2310.14821); the rules on the own reference and on lag are specific
//! to Weft.
//!
//! Invariant: a [`VerifiedCheckpoint`] passed all checks, or this node created it. The value keeps
//! its id and bytes, so no later stage hashes or encodes it again.
//!
//! Left out on purpose: rules that depend on the referenced objects (`machine/consensus`). The
//! verdict is the same on every node at any time.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Checkpoint, CheckpointRef, weight_of};
use crate::{
    codec::{Decode as _, DecodeError, Encode as _},
    committee::{Author, Committee},
    digest::CheckpointId,
    keys::{PublicKey, Scheme, SignatureError, Verify},
    params::{CHECKPOINT_BYTES_MAX, JUMP_MIN, RoundTime},
    tx::NetworkId,
    units::Round,
};

/// Reason why a checkpoint is rejected. Always caused by its sender.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointRefusal {
    /// The bytes are longer than any checkpoint.
    #[error("too long: at most {CHECKPOINT_BYTES_MAX} bytes, actual {actual}")]
    TooLong {
        /// Length found, in bytes.
        actual: usize,
    },
    /// The bytes are not the canonical encoding of a checkpoint.
    #[error("malformed checkpoint: {0}")]
    Malformed(#[from] DecodeError),
    /// The checkpoint belongs to another network.
    #[error("another network: expected {expected}, actual {actual}")]
    Network {
        /// This network.
        expected: NetworkId,
        /// The one in the core.
        actual: NetworkId,
    },
    /// The author is not in the committee.
    #[error("validator {} does not exist", .actual.0)]
    Stranger {
        /// The author found.
        actual: Author,
    },
    /// The signature scheme differs from that of the author's key.
    #[error("wrong signature scheme: expected {expected}, actual {actual}")]
    Scheme {
        /// The scheme of the author's key.
        expected: Scheme,
        /// The scheme of the signature.
        actual: Scheme,
    },
    /// The references violate a rule.
    #[error("invalid references: {rule}")]
    References {
        /// The rule.
        rule: &'static str,
    },
    /// The signature over the core is invalid.
    #[error("invalid signature: {0}")]
    Signature(#[from] SignatureError),
}

/// A checkpoint that passed every check but the signature.
#[derive(Clone, Debug)]
pub struct CheckpointCandidate {
    checkpoint: Checkpoint,
    id: CheckpointId,
    bytes: Bytes,
    key: PublicKey,
}

impl CheckpointCandidate {
    /// Runs all checks of a checkpoint of epoch 0 except that of the signature.
    pub fn parse(
        bytes: Bytes,
        network: NetworkId,
        committee: &Committee,
    ) -> Result<Self, CheckpointRefusal> {
        Self::parse_after(bytes, network, committee, Round::ZERO)
    }

    /// Runs the same checks for an epoch with rounds of 50 ms, whose first round follows `start`.
    pub fn parse_after(
        bytes: Bytes,
        network: NetworkId,
        committee: &Committee,
        start: Round,
    ) -> Result<Self, CheckpointRefusal> {
        Self::parse_in(bytes, network, committee, start, RoundTime::MAX)
    }

    /// Runs the same checks for an epoch with any round time.
    pub fn parse_in(
        bytes: Bytes,
        network: NetworkId,
        committee: &Committee,
        start: Round,
        round_time: RoundTime,
    ) -> Result<Self, CheckpointRefusal> {
        if bytes.len() > CHECKPOINT_BYTES_MAX {
            return Err(CheckpointRefusal::TooLong { actual: bytes.len() });
        }
        let checkpoint = Checkpoint::from_shared(&bytes)?;
        let expected = network;
        let actual = checkpoint.core.network;
        if expected != actual {
            return Err(CheckpointRefusal::Network { expected, actual });
        }
        let key = author_key(&checkpoint, committee)?;
        check_references(&checkpoint, committee, start, round_time)?;
        let id = checkpoint.id();
        Ok(Self { checkpoint, id, bytes, key })
    }

    /// The reference with the slot.
    pub const fn reference(&self) -> CheckpointRef {
        let core = &self.checkpoint.core;
        CheckpointRef { round: core.round, author: core.author, id: self.id }
    }

    /// Checks the signature.
    pub fn verify(self, verify: &dyn Verify) -> Result<VerifiedCheckpoint, CheckpointRefusal> {
        let Self { checkpoint, id, bytes, key } = self;
        verify.verify(&key, &checkpoint.core.to_bytes(), &checkpoint.signature)?;
        Ok(VerifiedCheckpoint { checkpoint, id, bytes })
    }
}

fn author_key(
    checkpoint: &Checkpoint,
    committee: &Committee,
) -> Result<PublicKey, CheckpointRefusal> {
    let author = checkpoint.core.author;
    let validator =
        committee.validator(author).ok_or(CheckpointRefusal::Stranger { actual: author })?;
    let expected = validator.key.scheme();
    let actual = checkpoint.signature.scheme();
    if expected != actual {
        return Err(CheckpointRefusal::Scheme { expected, actual });
    }
    Ok(validator.key.clone())
}

/// Checks the rules on references of docs/spec/consensus.md. A checkpoint without a reference
/// to its own author counts as the author's first, since a validator may start at any round. A
/// false first checkpoint counts among the f faults, like any other equivocation.
fn check_references(
    checkpoint: &Checkpoint,
    committee: &Committee,
    start: Round,
    round_time: RoundTime,
) -> Result<(), CheckpointRefusal> {
    let broken = |rule| Err(CheckpointRefusal::References { rule });
    let round = checkpoint.core.round;
    let author = checkpoint.core.author;
    if start.checked_add(1) == Some(round) {
        return match checkpoint.refs.as_slice() {
            [] => Ok(()),
            _ => broken("a checkpoint of round 1 has none"),
        };
    }
    for reference in &checkpoint.refs {
        if committee.validator(reference.author).is_none() {
            return broken("authors are in the committee");
        }
        if reference.round <= start || reference.round >= round {
            return broken("rounds are earlier and start at 1");
        }
        let lag = round.0 - reference.round.0;
        if reference.author == author && lag != 1 && lag < JUMP_MIN {
            return broken("the reference to the own author is one round back, or at least a jump");
        }
        if reference.author != author && lag > round_time.ref_lag() {
            return broken("references to other authors are within the lag limit");
        }
    }
    let before = |reference: &&CheckpointRef| reference.round.0 + 1 == round.0;
    let before: Vec<CheckpointRef> = checkpoint.refs.iter().filter(before).copied().collect();
    if weight_of(&before, committee) < committee.quorum() {
        return broken("a quorum of the previous round");
    }
    Ok(())
}

/// A checkpoint that passed every check on its own bytes. [`CheckpointCandidate::verify`] and
/// [`VerifiedCheckpoint::own`] are the only ways to get one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedCheckpoint {
    checkpoint: Checkpoint,
    id: CheckpointId,
    bytes: Bytes,
}

impl VerifiedCheckpoint {
    /// Wraps a checkpoint that this node has just signed or reads from its own store. Nothing is
    /// checked again.
    pub fn own(checkpoint: Checkpoint) -> Self {
        let id = checkpoint.id();
        let bytes = checkpoint.to_bytes().into();
        Self { checkpoint, id, bytes }
    }

    /// The checkpoint.
    pub const fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// The id.
    pub const fn id(&self) -> CheckpointId {
        self.id
    }

    /// The encoded checkpoint.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The round.
    pub const fn round(&self) -> Round {
        self.checkpoint.core.round
    }

    /// The author.
    pub const fn author(&self) -> Author {
        self.checkpoint.core.author
    }

    /// The reference with the slot.
    pub const fn reference(&self) -> CheckpointRef {
        CheckpointRef { round: self.round(), author: self.author(), id: self.id }
    }
}

#[cfg(test)]
mod tests {
    use alloc::{vec, vec::Vec};
    use core::assert_matches;

    use super::*;
    use crate::{
        checkpoint::Content,
        keys::{DeviceKey, DeviceVerifier, Sign as _},
        time::Time,
    };

    const NETWORK: NetworkId = NetworkId([1; 4]);

    fn keys() -> Vec<DeviceKey> {
        let key = |seed| DeviceKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap();
        (0..4).map(key).collect()
    }

    fn committee() -> Committee {
        Committee::of(keys().iter().map(|key| key.public_key().clone())).unwrap()
    }

    /// A checkpoint of validator 0 with references `(author, round)`.
    fn signed(round: u64, refs: &[(u16, u64)]) -> Checkpoint {
        let reference = |(author, round): &(u16, u64)| CheckpointRef {
            round: Round(*round),
            author: Author(*author),
            id: CheckpointId([9; 32]),
        };
        let refs = refs.iter().map(reference).collect();
        let content = Content { refs, ..Content::default() };
        let slot = (Round(round), Author(0));
        Checkpoint::sign(NETWORK, slot, Time::from_millis(5), content, &keys()[0]).unwrap()
    }

    fn verdict(round: u64, refs: &[(u16, u64)]) -> Result<(), &'static str> {
        let bytes = signed(round, refs).to_bytes().into();
        match CheckpointCandidate::parse(bytes, NETWORK, &committee()) {
            Ok(_) => Ok(()),
            Err(CheckpointRefusal::References { rule }) => Err(rule),
            Err(other) => panic!("{other}"),
        }
    }

    #[test]
    fn accepts_valid_references() {
        assert_eq!(verdict(1, &[]), Ok(()));
        assert_eq!(verdict(2, &[(0, 1), (1, 1), (2, 1)]), Ok(()));
        assert_eq!(verdict(100, &[(0, 99), (1, 99), (2, 99), (3, 40)]), Ok(()), "a late one");
        assert_eq!(verdict(100, &[(0, 36), (1, 99), (2, 99), (3, 99)]), Ok(()), "a jump");
        assert_eq!(verdict(100, &[(1, 99), (2, 99), (3, 99)]), Ok(()), "its first ever");
    }

    #[test]
    fn rejects_invalid_references() {
        for (round, refs) in [
            (1, vec![(1, 1)]),
            (2, vec![]),
            (2, vec![(0, 1), (1, 1)]),
            (3, vec![(0, 2), (1, 2), (2, 1)]),
            (3, vec![(0, 1), (1, 2), (2, 2), (3, 2)]),
            (100, vec![(0, 37), (1, 99), (2, 99), (3, 99)]),
            (100, vec![(0, 36), (1, 99), (2, 99)]),
            (100, vec![(0, 99), (1, 99), (2, 99), (3, 39)]),
            (2, vec![(0, 1), (1, 1), (2, 1), (3, 2)]),
            (2, vec![(0, 1), (1, 1), (2, 1), (3, 0)]),
            (2, vec![(0, 1), (1, 1), (2, 1), (4, 1)]),
        ] {
            assert!(verdict(round, &refs).is_err(), "{round} {refs:?}");
        }
    }

    #[test]
    fn verifies_only_the_authors_signature() {
        let checkpoint = signed(1, &[]);
        let parse = |checkpoint: &Checkpoint, network| {
            CheckpointCandidate::parse(checkpoint.to_bytes().into(), network, &committee())
        };
        let verified = parse(&checkpoint, NETWORK).unwrap().verify(&DeviceVerifier).unwrap();
        assert_eq!(verified, VerifiedCheckpoint::own(checkpoint.clone()));
        assert_eq!(verified.reference(), checkpoint.reference());
        let other = parse(&checkpoint, NetworkId([2; 4]));
        assert_matches!(other, Err(CheckpointRefusal::Network { .. }));
        let mut stolen = checkpoint.clone();
        stolen.core.author = Author(1);
        let verdict = parse(&stolen, NETWORK).unwrap().verify(&DeviceVerifier);
        assert_matches!(verdict, Err(CheckpointRefusal::Signature(_)));
        stolen.core.author = Author(4);
        let stranger = parse(&stolen, NETWORK).unwrap_err();
        assert_eq!(stranger, CheckpointRefusal::Stranger { actual: Author(4) });
        let long = CheckpointCandidate::parse(vec![0; 33_000].into(), NETWORK, &committee());
        assert_matches!(long, Err(CheckpointRefusal::TooLong { actual: 33_000 }));
    }
}
