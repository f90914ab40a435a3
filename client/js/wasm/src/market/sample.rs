//! Free samples: the batches that they name, and their verified readings.

use serde_json::Value;
use weft_core::{digest::BodyId, market::batch::SealLevel};
use weft_market::{buyer::TermsRequest, frame::ToBuyer};

use super::{batch, chunk_view, listing, split};
use crate::{Answer, json::Argument};

const MALFORMED: &str = "the seller has sent a malformed frame";

/// Returns the bodies whose proofs [`verify`] needs.
pub(crate) fn batches(request: Argument<'_>) -> Answer {
    let (_, bodies) = read(request)?;
    Ok(bodies.into_iter().map(|(body, chunk)| batch::lookup_view(body, Some(chunk))).collect())
}

/// Returns the chunks of a sample that have one of `proofs`, which have the order of [`batches`].
pub(crate) fn verify(request: Argument<'_>) -> Answer {
    let (mut terms, bodies) = read(request)?;
    let mut chunks = Vec::new();
    let (listing, _) = listing(request.field("offer"))?;
    let trust = batch::trust(request)?;
    for ((body, _), proof) in bodies.into_iter().zip(request.field("proofs").items()?) {
        let Some(batch) = batch::proven(body, proof, &listing, &mut trust.clone())? else {
            continue;
        };
        let opened = terms.handle_batch(body, Some(&batch))?;
        chunks.extend(opened.map(|(sequence, chunk)| chunk_view(sequence, body, &chunk)));
    }
    Ok(Value::Array(chunks))
}

fn read(request: Argument<'_>) -> Answer<(TermsRequest, Vec<(BodyId, u64)>)> {
    let frames: Vec<ToBuyer> = split(request.field("frames").bytes()?).ok_or(MALFORMED)?;
    let mut terms = TermsRequest::new(listing(request.field("offer"))?.0, SealLevel::Gateway);
    let mut bodies = Vec::new();
    for frame in frames {
        if let ToBuyer::Sample(sample) = &frame {
            bodies.push((sample.batch, sample.sequence));
        }
        terms.handle_frame(frame)?;
    }
    Ok((terms, bodies))
}
