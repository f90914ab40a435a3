//! Inventory: the newest signatures of a validator that a peer holds, also those it cannot use yet.
//!
//! The request is a `GetCommits` under the commit 2^64 - 2. Earlier programs give an empty answer
//! to it, whereas they ban the sender of an unknown message.

use alloc::vec::Vec;

use super::CommitProof;
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    commit::Signer,
    committee::Author,
    message::{GetCheckpoints, GetCommits},
    units::{CommitIndex, Round},
};

const RESERVED: CommitIndex = CommitIndex(u64::MAX - 1);

/// Added to the round in a request, so that the request names no commit.
const ROUND_OFFSET: u64 = 1 << 63;

/// Rounds whose checkpoints precede an inventory. Each peer that has them thus brings progress,
/// also while another peer delays the request for all missing checkpoints.
const NEXT_ROUNDS: u64 = 2;

/// Request for an inventory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InventoryRequest {
    /// The place of the requester in the committee.
    pub(crate) author: Author,
    /// The highest round of which the requester has accepted a quorum.
    pub(crate) round: Round,
}

impl InventoryRequest {
    /// `None` for a request of another kind.
    pub(crate) fn parse(request: &GetCommits) -> Option<Self> {
        if request.under != RESERVED {
            return None;
        }
        let round = Round(request.from.0.checked_sub(ROUND_OFFSET)?);
        let author = Author(request.to.0.checked_sub(request.from.0)?.try_into().ok()?);
        Some(Self { author, round })
    }

    pub(crate) fn message(self) -> GetCommits {
        let from = self.round.0.saturating_add(ROUND_OFFSET).min(RESERVED.0);
        let to = from.saturating_add(self.author.0.into()).min(RESERVED.0);
        GetCommits { from: CommitIndex(from), to: CommitIndex(to), under: RESERVED }
    }

    /// The checkpoints that the answer begins with.
    pub(crate) fn next_checkpoints(self) -> GetCheckpoints {
        GetCheckpoints { above: Vec::from([self.round]), to: Round(self.round.0 + NEXT_ROUNDS) }
    }
}

/// The answer to an [`InventoryRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Inventory {
    /// The requester's signature of the highest round: of an accepted or pending checkpoint, or in
    /// a certificate.
    pub(crate) newest: Option<Signer>,
    /// The newest commit that the peer has executed and can prove without checkpoints.
    pub(crate) proof: Option<CommitProof>,
}

impl Encode for Inventory {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_option(self.newest.as_ref(), out);
        encode_option(self.proof.as_ref(), out);
    }
}

impl Decode for Inventory {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { newest: reader.option("signature")?, proof: reader.option("commit proof")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        commit::certificate_tests::{NETWORK, key, signer},
        fuzz,
        keys::DeviceVerifier,
        machine::{
            execution::snapshot_tests::offer,
            sync::{Commit, Page},
        },
    };

    #[test]
    fn a_request_has_its_golden_numbers() {
        let request = InventoryRequest { author: Author(3), round: Round(9) };
        let message = request.message();
        let numbers = [message.from.0, message.to.0, message.under.0];
        assert_eq!(numbers, [(1 << 63) + 9, (1 << 63) + 12, u64::MAX - 1]);
        assert_eq!(GetCommits::from_bytes(&message.to_bytes()), Ok(message));
        assert_eq!(InventoryRequest::parse(&message), Some(request));
        let for_keys = GetCommits { under: CommitIndex(u64::MAX), ..message };
        assert_eq!(InventoryRequest::parse(&for_keys), None);
    }

    #[test]
    fn a_stored_proof_stays_valid() {
        let (_, _, committee) = offer();
        let stored = include_bytes!("../../../../testing/compat/files/synced-commits.record");
        let proof = CommitProof::from_bytes(stored).unwrap();
        assert!(proof.is_valid(&committee, NETWORK, &DeviceVerifier));
    }

    #[test]
    fn an_inventory_has_one_encoding_and_no_changed_byte_keeps_its_proof_valid() {
        let (_, offer, committee) = offer();
        let commits = Vec::from([Commit { record: offer.record.clone(), leaves: Vec::new() }]);
        let proof = CommitProof::of_page(&offer, &Page { path: None, commits });
        let is_valid = |proof: &CommitProof| proof.is_valid(&committee, NETWORK, &DeviceVerifier);
        assert!(is_valid(&proof));
        assert_eq!(proof.record(), &offer.record);
        assert_eq!(proof.clone().up_to(CommitIndex(offer.record.index.0 - 1)), None);
        let bytes = proof.to_bytes();
        for at in proof.certificate.to_bytes().len()..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(!CommitProof::from_bytes(&changed).is_ok_and(|it| is_valid(&it)), "byte {at}");
        }
        let inventory = Inventory { newest: Some(signer(0, &key(0), &[])), proof: Some(proof) };
        let bytes = inventory.to_bytes();
        assert_eq!(Inventory::from_bytes(&bytes), Ok(inventory));
        fuzz::run_changed(&[("inventory", fuzz::round_trip::<Inventory>)], &[("", bytes)], 100);
    }
}
