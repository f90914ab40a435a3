//! Kept proofs: the rule by which the proof of a seller replaces that of the buyer's node.

use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    epoch::{InclusionProof, Trust},
    keys::Verify,
    outcome::Outcome,
};

/// Whether `proof` shows that its body has taken effect, under the committee of its epoch in
/// `trust`. From its `lowest` commit on, only the buyer's node decides whether a batch exists.
pub fn is_valid_kept_proof(
    proof: &InclusionProof,
    trust: &Trust,
    lowest: u64,
    verifier: &dyn Verify,
) -> bool {
    let proven = proof.verify(trust, verifier);
    proven.is_ok_and(|(proven, _)| proven.outcome == Outcome::Applied && proven.commit.0 < lowest)
}

/// The batch that a proof `file` names. Nothing verifies it, so it must decide no payment.
pub fn stated_batch(file: &[u8]) -> Option<BodyId> {
    Some(InclusionProof::from_bytes(file).ok()?.linked.proof.body.id())
}
