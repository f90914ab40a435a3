//! Range proofs: their verification, and the assembly of a file from the answers of a node.

use serde_json::Value;
use weft_core::{
    address::NetworkKind,
    count::{CountedReading, ProvenRange, RangeProof},
    keys::DeviceVerifier,
    time::Time,
};
use weft_formats::signed::{self, Demand, Mark};
use weft_views::RangeFigures;

use crate::{
    Answer,
    json::{Argument, hex, object},
    proof::read_trust,
};

/// Returns the statements of a valid proof.
pub(crate) fn verify(request: Argument<'_>) -> Answer {
    let trust = read_trust(&request.field("trust").bytes()?)?;
    let proof: RangeProof = request.field("proof").decode()?;
    let range = proof.verify(&trust, &DeviceVerifier)?;
    let mut times = Vec::new();
    let leaves = range.readings.iter().map(|it| leaf(range.stream.as_str(), it, &mut times));
    let leaves = leaves.collect::<Answer>()?;
    let sensors = sensors(&range, wanted_demand(request)?, trust.kind)?;
    let summary = RangeFigures::new(&range, times);
    Ok(object(vec![
        ("genesis", hex(&trust.genesis)),
        ("issuer", range.issuer.text(trust.kind).into()),
        ("stream", range.stream.as_str().into()),
        ("span", span((range.since, range.until))),
        ("commit", range.commit.0.into()),
        ("later", range.later.into()),
        ("unopened", summary.unopened.into()),
        ("longestGap", span(summary.longest_gap)),
        ("longestPause", summary.longest_pause.map_or(Value::Null, span)),
        ("largestDelayMs", summary.largest_delay.as_millis().into()),
        ("halts", range.halts.iter().map(|halt| span((halt.from, halt.to))).collect()),
        ("haltsSince", range.halts_since.as_millis().into()),
        ("leaves", leaves),
        ("sensors", sensors),
    ]))
}

/// The user's `sensorSignature` in a request.
pub(crate) fn wanted_demand(request: Argument<'_>) -> Answer<Option<Demand>> {
    let Some(text) = request.field("sensorSignature").optional() else { return Ok(None) };
    let invalid = |cause| format!("invalid sensorSignature: {cause}");
    Ok(Some(text.text()?.parse().map_err(invalid)?))
}

/// Verifies each signature of a sensor, and returns the addresses of these sensors.
fn sensors(range: &ProvenRange<'_>, demand: Option<Demand>, kind: NetworkKind) -> Answer {
    let mut sensors = Vec::new();
    for entry in &range.readings {
        let marks = signed::check_entry(range.stream.as_str(), entry, &DeviceVerifier)?;
        if let Some(demand) = demand {
            for mark in &marks {
                demand.check(*mark).map_err(|fault| demand.explain(fault, mark.sensor()))?;
            }
        }
        if let Some(sensor) = marks.into_iter().find_map(Mark::sensor)
            && !sensors.contains(&sensor)
        {
            sensors.push(sensor);
        }
    }
    Ok(sensors.iter().map(|sensor| sensor.text(kind)).collect())
}

/// Returns the span that a proof states, without verification.
pub(crate) fn claimed_span(proof: Argument<'_>) -> Answer {
    Ok(span(proof.decode::<RangeProof>()?.claimed_span()))
}

/// Returns one file with the proofs of consecutive spans.
pub(crate) fn join(proofs: Argument<'_>) -> Answer {
    let mut proofs = proofs.items()?.map(Argument::decode::<RangeProof>);
    let mut file = proofs.next().ok_or("the list of range proofs is empty")??;
    for next in proofs {
        file.append(next?);
    }
    Ok(hex(&file))
}

/// Returns the time of the commit, and the rows of its readings.
/// Adds the device time and the commit time of each row to `times`.
fn leaf(stream: &str, counted: &CountedReading, times: &mut Vec<(Time, Time)>) -> Answer {
    let mut rows = Vec::new();
    for one in counted.opened().unwrap_or_default() {
        let time = one.time.as_millis();
        rows.extend(weft_formats::decode(stream, one.content_type, &one.bytes, time));
    }
    times.extend(rows.iter().map(|row| (Time::from_millis(row.time), counted.committed)));
    Ok(Value::Array(vec![counted.committed.as_millis().into(), serde_json::to_value(rows)?]))
}

fn span((from, to): (Time, Time)) -> Value {
    Value::Array(vec![from.as_millis().into(), to.as_millis().into()])
}
