//! Sensor signatures of purchases: the demand on an offer, and the marks of a chunk.

use serde_json::Value;
use weft_core::{address::NetworkKind, keys::DeviceVerifier, market::batch::Chunk};
use weft_formats::{
    offer::Sensor,
    signed::{self, Demand, Mark, SignatureFault},
};

use crate::{
    Answer,
    json::{Argument, object},
    key::parse_address,
    range::wanted_demand,
};

/// The demand on each chunk, from the `sensor` of an offer and the user's `sensorSignature`.
pub(super) fn demand(request: Argument<'_>) -> Answer<Result<Option<Demand>, SignatureFault>> {
    let named = match request.field("sensor").optional() {
        Some(it) => Some(Sensor::new(it.field("address").text()?.to_owned(), it.has("partial"))),
        None => None,
    };
    Ok(Demand::of_purchase(named.as_ref(), wanted_demand(request)?))
}

/// Returns why an offer cannot meet the demand of the user, or null.
pub(super) fn offer_fault(request: Argument<'_>) -> Answer {
    Ok(demand(request)?.err().map(SignatureFault::text).into())
}

/// Returns why a kept reading does not meet the demand of the user, or null.
pub(super) fn reading_fault(request: Argument<'_>) -> Answer {
    let sensor = || parse_address(request.field("sensor").text()?);
    let mark = match request.field("signature").text()? {
        "signed" => Mark::Signed(sensor()?),
        "undated" => Mark::Undated(sensor()?),
        _ => Mark::Unsigned,
    };
    let fault = wanted_demand(request)?.and_then(|demand| demand.check(mark).err());
    Ok(fault.map(SignatureFault::text).into())
}

/// The sensor of a chunk with the mark of each reading. `None` without signatures.
pub(super) fn marks_view(stream: &str, chunk: &Chunk, kind: NetworkKind) -> Option<Value> {
    let marks = signed::check_chunk(stream, chunk, &DeviceVerifier).ok()?;
    let sensor = marks.iter().find_map(|mark| mark.sensor())?;
    let names = marks.iter().map(|mark| mark.name()).collect();
    Some(object(vec![("sensor", sensor.text(kind).into()), ("marks", names)]))
}
