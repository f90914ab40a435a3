//! Sealed batches, from their proofs.
//!
//! Invariant: a returned batch is certified, took effect, and has the offer's stream and source.

use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    epoch::{InclusionProof, Trust},
    keys::DeviceVerifier,
    market::{batch::SealedBatch, objects::Listing},
    outcome::Outcome,
    tx::ContentType,
};

use crate::{Answer, json::Argument, proof::read_trust};

/// Reads the trusted committee of a request, which must belong to its `genesis`.
pub(super) fn trust(request: Argument<'_>) -> Answer<Trust> {
    let trust = read_trust(&request.field("trust").bytes()?)?;
    if trust.genesis != request.field("genesis").decode()? {
        return Err("the committee belongs to another network than the node; check both".into());
    }
    Ok(trust)
}

/// Returns the batch in `body`, or `None` without a proof. `trust` follows the proof's handovers.
pub(super) fn proven(
    body: BodyId,
    proof: Argument<'_>,
    Listing { offer, .. }: &Listing,
    trust: &mut Trust,
) -> Answer<Option<SealedBatch>> {
    let Some(proof) = proof.optional() else { return Ok(None) };
    let inclusion: InclusionProof = proof.decode()?;
    let (proven, _) = inclusion.verify(trust, &DeviceVerifier)?;
    let linked = &inclusion.linked;
    if proven.body != body {
        return Err(format!("the node sent the proof of {}, not of {body}", proven.body).into());
    }
    // The handovers of a replaced committee do not lead to the trusted one.
    let is_current = trust.config_for(&linked.proof.certificate) == Ok(&trust.config);
    let last = linked.handovers.last().filter(|_| is_current);
    if let Some(handover) = last.filter(|it| it.config.number > trust.config.number) {
        trust.assume(handover);
    }
    let body = &linked.proof.body;
    let data = body.payload.reading().filter(|data| {
        let is_offered = body.issuer == offer.source && data.stream == offer.stream;
        is_offered
            && proven.outcome == Outcome::Applied
            && data.content_type == ContentType::SEALED_BATCH
    });
    Ok(data.and_then(|data| SealedBatch::from_bytes(&data.bytes).ok()))
}

/// Returns the sequence of the chunk that a batch seals, or null for other content.
pub(crate) fn sequence(content: Argument<'_>) -> Answer {
    Ok(SealedBatch::from_bytes(&content.bytes()?).ok().map(|batch| batch.chunk).into())
}
