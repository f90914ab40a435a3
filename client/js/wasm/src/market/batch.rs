//! Sealed batches, from their proofs.
//!
//! Invariants:
//! - A returned batch is certified, took effect, and has the offer's stream and source.
//! - The proof of a seller counts only under the trusted committee or one of its verified
//!   successors, and only for a commit below the history of the buyer's node.

use serde_json::Value;
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    epoch::{Handover, InclusionProof, Trust},
    keys::DeviceVerifier,
    market::{batch::SealedBatch, objects::Listing},
    outcome::Outcome,
};
use weft_market::purchase::{batch_id, is_valid_kept_proof};

use super::listing;
use crate::{
    Answer,
    json::{Argument, hex, object},
    proof::read_trust,
};

/// Reads the trusted committee of a request, which must belong to its `genesis`.
pub(super) fn trust(request: Argument<'_>) -> Answer<Trust> {
    let trust = read_trust(&request.field("trust").bytes()?)?;
    if trust.genesis != request.field("genesis").decode()? {
        return Err("the committee belongs to another network than the node; check both".into());
    }
    Ok(trust)
}

/// Returns the batch in `body`: from the `proof` of a node, whose handovers `trust` follows, or the
/// `kept` one of [`verify_kept`].
pub(super) fn proven(
    body: BodyId,
    evidence: Argument<'_>,
    listing: &Listing,
    trust: &mut Trust,
) -> Answer<Option<SealedBatch>> {
    let Some(proof) = evidence.field("proof").optional() else {
        return evidence.field("kept").optional().map(Argument::decode).transpose();
    };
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
    Ok(if proven.outcome == Outcome::Applied { offered(&inclusion, listing) } else { None })
}

/// Returns whether `body` has a batch of the offer.
pub(super) fn is_proven(request: Argument<'_>) -> Answer {
    let (listing, _) = listing(request.field("offer"))?;
    let body = request.field("body").decode()?;
    Ok(proven(body, request, &listing, &mut trust(request)?)?.is_some().into())
}

/// Returns the body and the batch that a seller's proof shows for `chunk`, or null.
pub(super) fn verify_kept(request: Argument<'_>) -> Answer {
    let Ok(proof) = request.field("proof").decode::<InclusionProof>() else {
        return Ok(Value::Null);
    };
    let mut trust = trust(request)?;
    let mut newest = trust.clone();
    // Also beyond the epoch of the proof, because a recovery ends the power of a committee.
    for handover in request.field("handovers").items()? {
        let handover: Handover = handover.decode()?;
        newest.advance(&handover, &DeviceVerifier)?;
        if newest.config.number <= proof.linked.proof.certificate.epoch() {
            trust.clone_from(&newest);
        }
    }
    if !is_valid_kept_proof(&proof, &trust, request.field("lowest").number()?, &DeviceVerifier) {
        return Ok(Value::Null);
    }
    let (listing, _) = listing(request.field("offer"))?;
    let chunk = request.field("chunk").number()?;
    let batch = offered(&proof, &listing).filter(|batch| batch.chunk == chunk);
    let Some(body) = batch_id(&proof) else { return Ok(Value::Null) };
    Ok(batch.map(|batch| object(vec![("body", hex(&body)), ("kept", hex(&batch))])).into())
}

fn offered(proof: &InclusionProof, listing: &Listing) -> Option<SealedBatch> {
    let body = &proof.linked.proof.body;
    let data = body.payload.reading()?;
    let is_offered = body.issuer == listing.offer.source && data.stream == listing.offer.stream;
    if is_offered { data.sealed_batch() } else { None }
}

/// The request for the batch in `body`, which the seller has named for `chunk`.
pub(super) fn lookup_view(body: BodyId, chunk: Option<u64>) -> Value {
    object(vec![("body", hex(&body)), ("chunk", chunk.into())])
}

/// Returns the sequence of the chunk that a batch seals, or null for other content.
pub(crate) fn sequence(content: Argument<'_>) -> Answer {
    Ok(SealedBatch::from_bytes(&content.bytes()?).ok().map(|batch| batch.chunk).into())
}
