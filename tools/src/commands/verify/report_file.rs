//! Verification of a report: computes the whole file again from its proof, and prints the result.

use serde::Serialize;
use weft_client::host::{
    content::Decoded,
    machine_time,
    time_text::{TimeZone, parse_past},
};
use weft_core::epoch::Trust;
use weft_report::{Format, Report};
use weft_text::format::date;

use super::{Args, LABEL_WIDTH, range_file::print_readings, witness::Witness};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::report::{line, summary},
};

#[derive(Serialize)]
struct Verdict<'a> {
    ok: bool,
    /// Whether a certificate of `--stamp-authority` vouches for each stamp.
    stamps_trusted: bool,
    #[serde(flatten)]
    report: &'a Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    readings: Option<Vec<Decoded>>,
}

pub(super) fn verify(
    bytes: &[u8],
    trust: &Trust,
    args: &Args,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    args.check_no_reading("a report")?;
    if args.content.is_some() {
        return Err(Failure::usage("--content does not work with a report")
            .next("ask for a file of `weft proof STREAM --out FILE.range`"));
    }
    let zone = args.zone.clone().unwrap_or(TimeZone::UTC);
    let cut_off = args.cut_off.as_ref().map(|text| parse_past(text, machine_time(), &zone));
    let cut_off = cut_off.transpose().map_err(|error| Failure::usage(error).during("--cut-off"))?;
    let cut_off = cut_off.map(|time| time.as_millis());
    let mut check = args.range_check();
    args.stamps.require(&mut check, cut_off);
    let report = &check.verify_report(bytes, trust)?;
    witness.require()?;
    args.required.check(report)?;
    if cut_off.is_some_and(|required| report.evidence.span.to < required) {
        let cause = format!("the proof ends at {}", date(report.evidence.span.to));
        return Err(Failure::new(Exit::NotProven, cause)
            .next("ask for a report that `weft proof` has written with this --cut-off"));
    }
    let readings = args.list.then(|| report.rows().map(|row| row.decoded));
    if output.is_json() {
        let verdict = Verdict {
            ok: true,
            stamps_trusted: args.stamps.is_used(),
            report,
            readings: readings.map(Vec::from_iter),
        };
        return witness.show_value(output, &verdict);
    }
    print_readings(readings.into_iter().flatten(), output)?;
    let lines = [
        line("verified", "all that the file shows follows from its proof and its stated settings"),
        old_format(report).unwrap_or_default(),
        summary(report),
        args.stamps.line(report).unwrap_or_default(),
        line("covers", &report.coverage()),
        line("certified by", &report.certifiers()),
        line("genesis", &report.evidence.genesis),
        line("report id", report.id.as_deref().unwrap_or_default()),
    ];
    witness.show_text(output, &lines.concat(), LABEL_WIDTH)
}

fn old_format(report: &Report) -> Option<String> {
    let text = "1; the findings below follow later rules, so the file can lack some of them";
    (report.format == Some(Format::V1)).then(|| line("format", text))
}
