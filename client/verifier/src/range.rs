//! Range proofs against a trusted committee, with the result as JSON for the explorer.
//!
//! Left out on purpose: fields and units of readings. `weft-formats` would add 160 kB.

use data_encoding::BASE64;
use serde::Serialize;
use weft_core::{
    codec::{Decode as _, Encode as _},
    count::{CountedReading, RangeProof},
    keys::DeviceVerifier,
    time::Time,
};

use crate::{
    agreement::ReadingView,
    check::read_trust,
    verdict::{Refusal, to_json},
};

/// The verified statements. Times are milliseconds since the Unix epoch.
#[derive(Serialize)]
struct RangeView {
    genesis: String,
    label: String,
    issuer: String,
    stream: String,
    /// The first ledger time of the span, and the first after it.
    span: (u64, u64),
    /// The commit whose state the proof has.
    commit: u64,
    /// Number of readings and batches that follow the span, up to that commit.
    later: u64,
    unopened: u64,
    longest_gap: (u64, u64),
    largest_delay_ms: u64,
    halts: Vec<(u64, u64)>,
    halts_since: u64,
    /// Time of the commit and readings of each leaf. An unopened batch has no readings.
    leaves: Vec<(u64, Vec<ReadingView>)>,
}

/// Verifies a range proof against a genesis or a committee file.
pub(crate) fn verify([trusted, file]: [&[u8]; 2]) -> String {
    to_json(view(trusted, file))
}

/// Appends the proof of the next span to a file, which can be empty. Verifies nothing. The result
/// is the new file in Base64, and the end of its span.
pub(crate) fn append([file, next]: [&[u8]; 2]) -> String {
    to_json(decode(next).and_then(|mut proof| {
        if !file.is_empty() {
            let next = std::mem::replace(&mut proof, decode(file)?);
            proof.append(next);
        }
        Ok((BASE64.encode(&proof.to_bytes()), proof.claimed_span().1.as_millis()))
    }))
}

fn view(trusted: &[u8], file: &[u8]) -> Result<RangeView, Refusal> {
    let trust = read_trust(trusted).map_err(Refusal::argument)?;
    let proof = decode(file)?;
    let range = proof.verify(&trust, &DeviceVerifier)?;
    let summary = range.summary();
    Ok(RangeView {
        genesis: trust.genesis.to_string(),
        issuer: range.issuer.text(trust.kind),
        stream: range.stream.to_string(),
        span: millis((range.since, range.until)),
        commit: range.commit.0,
        later: range.later,
        unopened: summary.unopened,
        longest_gap: millis(summary.longest_gap),
        largest_delay_ms: summary.largest_delay.as_millis(),
        halts: range.halts.iter().map(|halt| millis((halt.from, halt.to))).collect(),
        halts_since: range.halts_since.as_millis(),
        leaves: range.readings.iter().copied().map(leaf).collect(),
        label: trust.label,
    })
}

fn decode(file: &[u8]) -> Result<RangeProof, Refusal> {
    RangeProof::from_bytes(file)
        .map_err(|error| Refusal::argument(format_args!("no valid range proof: {error}")))
}

fn leaf(counted: &CountedReading) -> (u64, Vec<ReadingView>) {
    let readings = counted.opened().unwrap_or_default();
    (counted.committed.as_millis(), readings.iter().map(ReadingView::of).collect())
}

const fn millis((from, to): (Time, Time)) -> (u64, u64) {
    (from.as_millis(), to.as_millis())
}
