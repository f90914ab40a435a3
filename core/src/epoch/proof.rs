//! Proofs across epochs: an inclusion proof, and handovers from a trusted committee to its signers.
//!
//! ```text
//! version 1:  proof
//! version 2:  magic 8 | 2 | handovers | proof
//! ```
//!
//! Invariant: a proof without handovers has the bytes of version 1, which every verifier reads.

use alloc::vec::Vec;

use super::{Handover, NetworkConfig};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    commit::CertificateError,
    keys::{PublicKey, Verify},
    proof::{Proof, ProofError, Proven},
    tx::NetworkId,
    units::CommitIndex,
};

const HEADER: [u8; 9] = *b"weft.prf\x02";
/// Maximum number of handovers in a proof. A longer chain needs a newer trusted committee.
pub(crate) const HANDOVERS_MAX: usize = 1_024;

/// A proof for a verifier that trusts the committee of an earlier epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochProof {
    /// Handovers, ascending by epoch. The committee of each one signed the next.
    pub handovers: Vec<Handover>,
    /// The proof, signed by the committee of the last handover.
    pub proof: Proof,
}

/// Error in a proof across epochs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EpochProofError {
    /// The trusted committee did not sign a handover.
    #[error("the committee of epoch {from} did not hand over to epoch {to}: {cause}")]
    Handover {
        /// The trusted epoch.
        from: u32,
        /// The epoch of the handover.
        to: u32,
        /// The error in the certificate.
        cause: CertificateError,
    },
    /// A committee has signed a commit after the recovery that replaced the committee.
    #[error(
        "a recovery replaced the committee after commit {last}, so it cannot prove commit {commit}"
    )]
    Replaced {
        /// The certified commit.
        commit: CommitIndex,
        /// The last commit before the recovery.
        last: CommitIndex,
    },
    /// The inclusion proof is invalid.
    #[error(transparent)]
    Proof(#[from] ProofError),
}

impl EpochProof {
    /// Adapts `proof` to a verifier that knows `trusted`, with few handovers. `later` are all
    /// handovers after `trusted` up to the epoch of the certificate. `None` if signatures do not
    /// connect the two epochs.
    pub fn link(proof: Proof, trusted: &NetworkConfig, later: &[Handover]) -> Option<Self> {
        let committees = || [trusted].into_iter().chain(later.iter().map(|one| &one.config));
        let signed_by = &committees().next_back()?.committee;
        let steps: Vec<_> = later.iter().zip(committees()).collect();
        let mut handovers: Vec<Handover> = Vec::new();
        while handovers.len() <= HANDOVERS_MAX {
            let known = handovers.last().map_or(trusted, |last| &last.config);
            if let Some(certificate) = proof.certificate.reduced(signed_by, &known.committee) {
                return Some(Self { handovers, proof: Proof { certificate, ..proof } });
            }
            let mut open = steps.iter().rev().take_while(|(to, _)| to.config.number > known.number);
            let next = open.find_map(|(to, from)| {
                let signers = from.committee.common_quorum(&to.signers, &known.committee)?;
                Some(Handover { signers, ..Handover::clone(to) })
            });
            handovers.push(next?);
        }
        None
    }

    /// Verifies the handovers after `trusted`, then the proof. Returns the statements of the proof,
    /// and the config under which its certificate is valid. `key` is that of [`Proof::verify`].
    pub fn verify<'a>(
        &'a self,
        trusted: &'a NetworkConfig,
        network: NetworkId,
        verify: &dyn Verify,
        key: Option<&PublicKey>,
    ) -> Result<(Proven, &'a NetworkConfig), EpochProofError> {
        let known = follow(trusted, &self.handovers, network, verify)?;
        Ok((self.proof.verify(&known.committee, network, verify, key)?, known))
    }
}

/// Verifies the `handovers` after `trusted`, and returns the last config.
pub(crate) fn follow<'a>(
    trusted: &'a NetworkConfig,
    handovers: &'a [Handover],
    network: NetworkId,
    verify: &dyn Verify,
) -> Result<&'a NetworkConfig, EpochProofError> {
    let mut known = trusted;
    for handover in handovers.iter().filter(|one| one.config.number > trusted.number) {
        let from = known.number;
        let to = handover.config.number;
        let verdict = handover.verify(&known.committee, network, verify);
        verdict.map_err(|cause| EpochProofError::Handover { from, to, cause })?;
        known = &handover.config;
    }
    Ok(known)
}

impl Encode for EpochProof {
    fn encode(&self, out: &mut Vec<u8>) {
        if !self.handovers.is_empty() {
            out.extend_from_slice(&HEADER);
            encode_list(&self.handovers, out);
        }
        self.proof.encode(out);
    }
}

impl Decode for EpochProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.clone().array() != Ok(HEADER) {
            return Ok(Self { handovers: Vec::new(), proof: Proof::decode(reader)? });
        }
        reader.take("proof version", HEADER.len())?;
        let handovers: Vec<Handover> = reader.list("handovers", HANDOVERS_MAX)?;
        if handovers.is_empty() || !handovers.is_sorted_by(|a, b| a.config.number < b.config.number)
        {
            let rule = "at least one, ascending by epoch";
            return Err(DecodeError::NotCanonical { field: "handovers", rule });
        }
        Ok(Self { handovers, proof: Proof::decode(reader)? })
    }
}
