//! Verification of a report: computes the whole file again from its proof, and prints the result.

use serde::Serialize;
use weft_api::{
    content::Decoded,
    machine_time,
    time_text::{TimeZone, parse_past},
};
use weft_core::epoch::Trust;
use weft_report::{Report, Shortfall, text::duration};
use weft_text::format::date;

use super::{
    Args, LABEL_WIDTH, range_file::print_readings, requirements::not_kept, witness::Witness,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::report::{line, summary},
};

#[derive(Serialize)]
struct Verdict<'a> {
    /// Whether the required limits, if any, were kept.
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
    let required = args.required.apply(report)?;
    if let Some(required) = &required {
        // Other limits can rest on readings up to a later time.
        check.stamps.check(required)?;
    }
    let shortfall = required.as_ref().and_then(Report::shortfall);
    let result = shortfall.as_ref().map_or(Ok(()), |shortfall| Err(not_kept(shortfall)));
    let readings = args.list.then(|| report.rows().map(|row| row.decoded));
    if output.is_json() {
        let verdict = Verdict {
            ok: result.is_ok(),
            stamps_trusted: args.stamps.is_used(),
            report,
            readings: readings.map(Vec::from_iter),
        };
        return result.and(witness.show_value(output, &verdict));
    }
    let listed = print_readings(readings.into_iter().flatten(), output);
    let lines = [
        line("verified", "all that the file shows follows from its proof and its stated settings"),
        earlier_rules(report).unwrap_or_default(),
        required.map(|it| required_line(&it, shortfall.as_ref())).unwrap_or_default(),
        summary(report),
        args.stamps.line(report).unwrap_or_default(),
        line("covers", &report.coverage()),
        line("certified by", &report.certifiers()),
        line("genesis", &report.evidence.genesis),
        line("report id", report.id.as_deref().unwrap_or_default()),
    ];
    // A closed output counts as a success, and must not replace the shortfall.
    result.and(listed.and_then(|()| witness.show_text(output, &lines.concat(), LABEL_WIDTH)))
}

fn required_line(required: &Report, shortfall: Option<&Shortfall>) -> String {
    if let Some(shortfall) = shortfall {
        return line("required", &format!("NOT KEPT: {shortfall}"));
    }
    let mut kept = format!("no gap over {}", duration(required.figures.continuity.max_gap_ms));
    if required.settings.choices.has_limits() {
        kept = format!("{}; {kept}", required.limits());
    }
    line("required", &format!("kept: {kept}"))
}

fn earlier_rules(report: &Report) -> Option<String> {
    if !report.has_earlier_page() {
        return None;
    }
    let format = report.format? as u8;
    let text = "the findings below follow later rules, so the file can lack some of them";
    Some(line("format", &format!("{format}; {text}")))
}
