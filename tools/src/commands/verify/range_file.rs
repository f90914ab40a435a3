//! Verification of a range proof: prints its readings, its figures and its statement.

use serde::Serialize;
use weft_api::{
    content::{Decoded, foreign},
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_report::{Figures, text::Clock};
use weft_sdk::{Period, RangeReading, VerifiedRange};
use weft_text::{
    format::{date, span, values},
    labels::labelled,
};

use super::{Args, LABEL_WIDTH, content::Comparison, witness::Witness};
use crate::{
    failure::Failure,
    output::Output,
    print::report::{figure_lines, line},
};

/// Size of the lines that are printed together, in bytes.
const PRINTED_BYTES: usize = 1 << 16;

#[derive(Serialize)]
struct Verdict<'a> {
    ok: bool,
    statement: String,
    #[serde(flatten)]
    range: &'a VerifiedRange,
    figures: Figures,
    #[serde(skip_serializing_if = "Option::is_none")]
    readings: Option<Vec<RangeReading>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<serde_json::Value>,
}

/// A comparison with the files of `--content` omits the readings, as `--summary` does.
pub(super) fn verify(
    bytes: &[u8],
    args: &Args,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let range = &weft_sdk::verify_range(bytes, &args.range_check())?;
    witness.require()?;
    let files =
        args.content.as_deref().map(|path| Comparison::of_range(path, range)).transpose()?;
    print(range, args.summary || files.is_some(), files.as_ref(), witness, output)?;
    files.iter().try_for_each(Comparison::require)
}

/// Prints a line for each reading.
pub(super) fn print_readings(
    readings: impl Iterator<Item = Decoded>,
    output: Output,
) -> Result<(), Failure> {
    let mut readings = readings.peekable();
    let mut lines = String::new();
    while let Some(reading) = readings.next() {
        let time = time_text::format(Time::from_millis(reading.time), &TimeZone::UTC);
        lines += &format!("{time}  {}\n", values(&reading));
        if lines.len() > PRINTED_BYTES || readings.peek().is_none() {
            output.line(&std::mem::take(&mut lines))?;
        }
    }
    Ok(())
}

fn print(
    range: &VerifiedRange,
    is_summary: bool,
    files: Option<&Comparison>,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let stream = foreign::name(&range.stream);
    let statement = |issuer| format!("all that {issuer} committed to {stream} in this span");
    if output.is_json() {
        let readings = (!is_summary).then(|| range.readings().collect());
        let statement = statement(range.issuer.clone());
        let ok = files.is_none_or(Comparison::is_ok);
        let content = files.map(Comparison::value);
        let figures = range.figures();
        let verdict = Verdict { ok, statement, range, figures, readings, content };
        return witness.show_value(output, &verdict);
    }
    if !is_summary {
        print_readings(range.readings().map(|reading| reading.decoded), output)?;
    }
    let files = files.map(Comparison::text).unwrap_or_default();
    let statement = statement(labelled(&range.issuer));
    let signatures = range.describe_signatures().map(|text| line("signatures", &text));
    let signatures = signatures.unwrap_or_default();
    let text = format!("proved       {statement}\n{}{signatures}{files}", figures(range));
    witness.show_text(output, &text, LABEL_WIDTH)
}

fn figures(range: &VerifiedRange) -> String {
    let VerifiedRange { unopened, later, commit, .. } = range;
    let period = |Period { from, to, .. }: &Period| {
        format!("{}, from {} to {}", span(to.saturating_sub(*from)), date(*from), date(*to))
    };
    let mut halts = Vec::from_iter(range.halts.iter().map(period));
    if range.halts_since > range.since {
        halts.insert(0, format!("unknown before {}", date(range.halts_since)));
    }
    let halts = if halts.is_empty() { "none".to_owned() } else { halts.join("; ") };
    format!(
        "span         {} until {}, in ledger time\n\
         {}\
         unopened     {unopened} sealed batches\n\
         halts        {halts}\n\
         later        {later} readings or batches after the span, as of commit {commit} at {}\n\
         not proved   that the issuer has committed each reading of its sensor\n",
        date(range.since),
        date(range.until),
        figure_lines(&range.figures(), &Clock::default()),
        date(range.commit_time),
    )
}
