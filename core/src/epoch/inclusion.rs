//! Inclusion proof of any version: of a whole body, or of one member of a bundle.
//!
//! ```text
//! version 3:  magic 8 | 3 | opening | proof of version 1 or 2, with the member as its body
//! ```
//!
//! Invariant: a proof of a whole body has the bytes of version 1 or 2.

use alloc::vec::Vec;

use super::{EpochProof, EpochProofError, NetworkConfig, Trust, proof::follow};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{BodyId, TxId},
    keys::Verify,
    proof::{ProofError, Proven},
    tx::Opening,
};

const HEADER: [u8; 9] = *b"weft.prf\x03";

/// The content of a proof file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InclusionProof {
    /// The proof. With an opening, its body is the [member](crate::tx::Body::member).
    pub linked: EpochProof,
    /// The link from a member to its bundle.
    pub opening: Option<Opening>,
}

impl InclusionProof {
    /// Reduces the proof of a bundle to one member. `None` if the body has no such member.
    pub fn of_member(mut linked: EpochProof, index: u16) -> Option<Self> {
        let opening = linked.proof.body.opening(index)?;
        linked.proof.body = linked.proof.body.member(index)?;
        Some(Self { linked, opening: Some(opening) })
    }

    /// The index of the member, in a proof of a member.
    pub fn member(&self) -> Option<u16> {
        self.opening.as_ref().map(Opening::index)
    }

    /// Verifies the proof. Returns its statements, and the config under which its certificate is
    /// valid. For a member, the ids in the statements are [those of the member](TxId::member).
    pub fn verify<'a>(
        &'a self,
        trust: &'a Trust,
        verify: &dyn Verify,
    ) -> Result<(Proven, &'a NetworkConfig), EpochProofError> {
        let EpochProof { handovers, proof } = &self.linked;
        let network = trust.network();
        let known = follow(trust.config_for(&proof.certificate)?, handovers, network, verify)?;
        let signed = self.signed_id().ok_or(ProofError::NotOrdered { tx: TxId::ZERO })?;
        let proven = proof.verify_as(signed, &known.committee, network, verify, None)?;
        let member = self.member();
        Ok((Proven { tx: proven.tx.member(member), body: signed.member(member), ..proven }, known))
    }

    /// The ids of transaction and body that [`Self::verify`] would state. They are not verified.
    pub fn claimed_ids(&self) -> Option<(TxId, BodyId)> {
        let signed = self.signed_id()?;
        let tx = self.linked.proof.attachment.id(&signed);
        Some((tx.member(self.member()), signed.member(self.member())))
    }

    fn signed_id(&self) -> Option<BodyId> {
        let body = &self.linked.proof.body;
        self.opening.as_ref().map_or_else(|| Some(body.id()), |opening| opening.bundle_id(body))
    }
}

impl From<EpochProof> for InclusionProof {
    fn from(linked: EpochProof) -> Self {
        Self { linked, opening: None }
    }
}

impl Encode for InclusionProof {
    fn encode(&self, out: &mut Vec<u8>) {
        if let Some(opening) = &self.opening {
            HEADER.encode(out);
            opening.encode(out);
        }
        self.linked.encode(out);
    }
}

impl Decode for InclusionProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.clone().array() != Ok(HEADER) {
            return EpochProof::decode(reader).map(Self::from);
        }
        reader.take("proof version", HEADER.len())?;
        let opening = Some(Opening::decode(reader)?);
        Ok(Self { opening, linked: EpochProof::decode(reader)? })
    }
}
