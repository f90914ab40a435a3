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
    batch_id(&InclusionProof::from_bytes(file).ok()?)
}

/// The id by which sellers and buyers name the batch in `proof`. For a member of a bundle, that is
/// not the id of the body in the proof.
pub fn batch_id(proof: &InclusionProof) -> Option<BodyId> {
    proof.claimed_ids().map(|(_, body)| body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_a_bundle_has_the_id_by_which_its_seller_names_it() {
        let file = include_bytes!("../../../testing/compat/files/member.proof");
        let proof = InclusionProof::from_bytes(file).unwrap();
        let bundle = proof.opening.unwrap().bundle_id(&proof.linked.proof.body).unwrap();
        assert_eq!(stated_batch(file), Some(bundle.member(1)));
    }
}
