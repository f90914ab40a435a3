//! Handover: proof that a config follows a commit, signed by a quorum of the committee before.
//!
//! ```text
//! config | record of the last commit | signers
//! ```
//!
//! Invariant: the signed vote is computed from config and record, so signatures cover both.

use alloc::vec::Vec;

use super::{NetworkConfig, Signal};
use crate::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    commit::{Certificate, CertificateError, CommitRecord, Signer},
    committee::{Committee, VALIDATORS_MAX},
    keys::Verify,
    tx::NetworkId,
    units::{CommitIndex, Round},
};

/// The start of an epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    /// The config of the new epoch.
    pub config: NetworkConfig,
    /// The last commit before the new epoch.
    pub last: CommitRecord,
    /// Handover votes of the committee before, ascending by author. Empty if operators started the
    /// epoch with a recovery file.
    pub signers: Vec<Signer>,
}

impl Handover {
    /// The handover vote.
    pub fn vote(&self) -> Vote {
        let id = self.config.id(self.last.network);
        Signal::Handover(self.config.number, id, self.last.id()).vote()
    }

    /// The handover certificate.
    pub fn certificate(&self) -> Certificate {
        Certificate { vote: self.vote(), signers: self.signers.clone() }
    }

    /// The round before the first round of the new epoch.
    pub const fn start(&self) -> Round {
        Round::new(self.config.number, self.last.leader.round.count())
    }

    /// The index of the first commit of the new epoch.
    pub const fn first_commit(&self) -> CommitIndex {
        CommitIndex(self.last.index.0.saturating_add(1))
    }

    /// Checks that a quorum of `committee` signed the handover.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> Result<(), CertificateError> {
        self.certificate().verify(committee, network, verify).map(drop)
    }
}

impl Certificate {
    /// The epoch in which the first signer signed.
    pub fn epoch(&self) -> u32 {
        self.signers.first().map_or(0, |signer| signer.core.round.epoch())
    }

    /// The certificate for a verifier that knows `trusted` instead of the committee `signed_by`:
    /// the signers with the same place and key in both. `None` if they are no quorum of `trusted`.
    pub fn reduced(&self, signed_by: &Committee, trusted: &Committee) -> Option<Self> {
        Some(Self { vote: self.vote, signers: signed_by.common_quorum(&self.signers, trusted)? })
    }
}

impl Committee {
    /// The `signers` of this committee with the same place and key in `other`, if they are a quorum
    /// of `other`.
    pub(super) fn common_quorum(&self, signers: &[Signer], other: &Self) -> Option<Vec<Signer>> {
        let stays = |one: &&Signer| other.node(one.core.author) == self.node(one.core.author);
        let common = || signers.iter().filter(stays);
        let weight = other.weigh(common().map(|signer| signer.core.author));
        (weight >= other.quorum()).then(|| common().cloned().collect())
    }
}

impl Encode for Handover {
    fn encode(&self, out: &mut Vec<u8>) {
        self.config.encode(out);
        self.last.encode(out);
        encode_list(&self.signers, out);
    }
}

impl Decode for Handover {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let config = NetworkConfig::decode(reader)?;
        let last = CommitRecord::decode(reader)?;
        if !last.last || last.leader.round.epoch() >= config.number {
            let rule = "follows the last record of a leader of an earlier epoch";
            return Err(DecodeError::NotCanonical { field: "handover", rule });
        }
        Ok(Self { config, last, signers: reader.list("signers", VALIDATORS_MAX)? })
    }
}
