//! Sensor signatures of purchases: the demand on an offer, and the marks of a chunk.

use serde_json::Value;
use weft_core::{address::NetworkKind, keys::DeviceVerifier, market::batch::Chunk};
use weft_formats::{
    offer::Sensor,
    signed::{self, Mark, SignatureFault},
};
use weft_market::buyer::SignatureTerms;

use crate::{
    Answer,
    json::{Argument, object},
    key::parse_address,
    range::wanted_demand,
};

/// The terms from the `sensor` of an offer, and from the user's `sensorSignature` and `period`.
pub(super) fn terms(request: Argument<'_>) -> Answer<Result<SignatureTerms, SignatureFault>> {
    let named = match request.field("sensor").optional() {
        Some(it) => Some(Sensor::new(it.field("address").text()?.to_owned(), it.has("partial"))),
        None => None,
    };
    let period = match request.field("period").optional() {
        Some(it) => Some(it.field("since").time()?..it.field("until").time()?),
        None => None,
    };
    Ok(SignatureTerms::new(named.as_ref(), wanted_demand(request)?, period))
}

/// Returns why an offer cannot meet the demand of the user, or null.
pub(super) fn offer_fault(request: Argument<'_>) -> Answer {
    let Err(fault) = terms(request)? else { return Ok(Value::Null) };
    let named = request.field("sensor").optional();
    let signer = named.and_then(|it| parse_address(it.field("address").text().ok()?).ok());
    Ok(wanted_demand(request)?.map_or(fault.to_string(), |it| it.explain(fault, signer)).into())
}

/// Returns why a kept reading does not meet the demand of the user, and whether that
/// ends a purchase. Null for a reading that meets it.
pub(super) fn reading_fault(request: Argument<'_>) -> Answer {
    let sensor = || parse_address(request.field("sensor").text()?);
    let mark = match request.field("signature").text()? {
        "signed" => Mark::Signed(sensor()?),
        "undated" => Mark::Undated(sensor()?),
        _ => Mark::Unsigned,
    };
    let Some(demand) = wanted_demand(request)? else { return Ok(Value::Null) };
    let Err(fault) = demand.check(mark) else { return Ok(Value::Null) };
    let ends_purchase = demand.ends_purchase(mark);
    let text = demand.explain(fault, mark.sensor());
    Ok(object(vec![("text", text.into()), ("endsPurchase", ends_purchase.into())]))
}

/// The sensor of a chunk with the mark of each reading. `None` without signatures.
pub(super) fn marks_view(stream: &str, chunk: &Chunk, kind: NetworkKind) -> Option<Value> {
    let marks = signed::check_chunk(stream, chunk, &DeviceVerifier).ok()?;
    let sensor = marks.iter().find_map(|mark| mark.sensor())?;
    let names = marks.iter().map(|mark| mark.name()).collect();
    Some(object(vec![("sensor", sensor.text(kind).into()), ("marks", names)]))
}
