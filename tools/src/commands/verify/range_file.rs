//! Verification of a range proof: prints its readings, its figures and its statement.

use std::path::Path;

use serde::Serialize;
use weft_client::host::time_text::{self, TimeZone};
use weft_core::time::Time;
use weft_sdk::{Period, RangeCheck, RangeReading, VerifiedRange};
use weft_text::{
    format::{date, span, values},
    labels::labelled,
};

use super::content::Comparison;
use crate::{failure::Failure, output::Output};

/// Size of the lines that are printed together, in bytes.
const PRINTED_BYTES: usize = 1 << 16;

#[derive(Serialize)]
struct Verdict<'a> {
    ok: bool,
    statement: String,
    #[serde(flatten)]
    range: &'a VerifiedRange,
    #[serde(skip_serializing_if = "Option::is_none")]
    readings: Option<Vec<RangeReading>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<serde_json::Value>,
}

/// `is_summary` omits the readings. So does a comparison with the files at `content`.
pub(super) fn verify(
    bytes: &[u8],
    check: &RangeCheck,
    is_summary: bool,
    content: Option<&Path>,
    output: Output,
) -> Result<(), Failure> {
    let range = &weft_sdk::verify_range(bytes, check)?;
    let files = content.map(|path| Comparison::of_range(path, range)).transpose()?;
    print(range, is_summary || files.is_some(), files.as_ref(), output)?;
    files.iter().try_for_each(Comparison::require)
}

fn print(
    range: &VerifiedRange,
    is_summary: bool,
    files: Option<&Comparison>,
    output: Output,
) -> Result<(), Failure> {
    let statement =
        |issuer| format!("all that {issuer} committed to {} in this span", range.stream);
    if output.is_json() {
        let readings = (!is_summary).then(|| range.readings().collect());
        let statement = statement(range.issuer.clone());
        let ok = files.is_none_or(Comparison::is_ok);
        let content = files.map(Comparison::value);
        return output.value(&Verdict { ok, statement, range, readings, content });
    }
    let mut lines = String::new();
    for reading in range.readings().take_while(|_| !is_summary) {
        let time = time_text::format(Time::from_millis(reading.decoded.time), &TimeZone::UTC);
        lines += &format!("{time}  {}\n", values(&reading.decoded));
        if lines.len() > PRINTED_BYTES {
            output.line(&std::mem::take(&mut lines))?;
        }
    }
    let files = files.map(Comparison::text).unwrap_or_default();
    let statement = statement(labelled(&range.issuer));
    output.line(&format!("{lines}proved       {statement}\n{}{files}", figures(range)))
}

fn figures(range: &VerifiedRange) -> String {
    let VerifiedRange { count, unopened, later, commit, .. } = range;
    let period = |Period { from, to, .. }: &Period| {
        format!("{}, from {} to {}", span(to.saturating_sub(*from)), date(*from), date(*to))
    };
    let mut halts = Vec::from_iter(range.halts.iter().map(period));
    if range.halts_since > range.since {
        halts.insert(0, format!("unknown before {}", date(range.halts_since)));
    }
    let halts = if halts.is_empty() { "none".to_owned() } else { halts.join("; ") };
    let pause = range.longest_pause.map(|it| format!("{}, between two readings", period(&it)));
    format!(
        "span         {} until {}, in ledger time\n\
         readings     {count}\n\
         longest gap  {}, by the clock of the device\n\
         pause        {}\n\
         delay        at most {} from a reading to its commit\n\
         unopened     {unopened} sealed batches\n\
         halts        {halts}\n\
         later        {later} readings or batches after the span, as of commit {commit} at {}\n\
         not proved   that the issuer has committed each reading of its sensor\n",
        date(range.since),
        date(range.until),
        period(&range.longest_gap),
        pause.unwrap_or_else(|| "none, with fewer than two readings".to_owned()),
        span(range.largest_delay_ms),
        date(range.commit_time),
    )
}
