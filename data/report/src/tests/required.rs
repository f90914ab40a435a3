//! Tests of gaps and probes, in files of each age, and of the limits of an auditor.

use super::*;
use crate::{RequiredLimits, Shortfall, Tone};

fn of_release_0_4(choices: Choices) -> Settings {
    let settings = Settings::new(DECEMBER, Clock::default(), choices);
    let mut json = serde_json::to_value(settings).unwrap();
    json["versions"]["series"] = 1.into();
    json["versions"]["findings"] = 2.into();
    serde_json::from_value(json).unwrap()
}

/// The report that a page of 0.4.0 shows, and the result of its verification.
fn old_report(proof: (Evidence, Log), choices: Choices) -> (Report, Report) {
    let shown = Report::new(proof.0, proof.1, of_release_0_4(choices)).unwrap();
    let shown = shown.reviewed(Annexes::default());
    (shown.clone(), shown.updated().unwrap())
}

fn required(max: f64) -> RequiredLimits {
    RequiredLimits { max: Some(max), ..RequiredLimits::default() }
}

/// Each half hour, probe 1 sends -2, and probe 2 sends -19 a second later.
fn probes() -> (Evidence, Log) {
    let message = |time, id, temp| (time, format!(r#"{{"id":{id},"temp":{temp}}}"#));
    let times = (0..31 * 48).map(|step| START + step * 30 * MINUTE_MS);
    let readings = times.flat_map(|time| [message(time, 1, -2), message(time + 1_000, 2, -19)]);
    imported([message(START - 1, 2, -19)].into_iter().chain(readings))
}

fn temperature() -> Choices {
    Choices { fields: vec!["temp".to_owned()], ..at_most(-15.0) }
}

#[test]
fn weeks_without_a_reading_are_a_gap_in_a_file_of_any_age() {
    let proof = || imported([(START, -18), (START + 24 * DAY_MS, -18)]);
    let (shown, verified) = old_report(proof(), at_most(-15.0));
    assert!(shown.verdict.ends_with("no gap over 60 d"), "{}", shown.verdict);
    let excused = Choices { max_gap_ms: Some(40 * DAY_MS), ..at_most(-15.0) };
    let excused = december(proof(), excused).unwrap();
    let new = december(proof(), at_most(-15.0)).unwrap();
    assert!(new.verdict.ends_with("has gaps") && verified.verdict == new.verdict);
    for report in [shown, verified, new, excused] {
        let shortfall = report.under(required(-15.0)).unwrap().shortfall();
        assert_eq!(shortfall, Some(Shortfall::Gap(24 * DAY_MS)));
        let rare = RequiredLimits { max_gap_ms: Some(24 * DAY_MS), ..required(-15.0) };
        assert_eq!(report.under(rare).unwrap().shortfall(), None);
    }
    let daily = imported((0..31).map(|day| (START + day * DAY_MS, -18)));
    assert_eq!(december(daily, at_most(-15.0)).unwrap().figures.continuity.gaps, []);
}

#[test]
fn the_limits_of_the_auditor_decide() {
    let report = december(freezer(), at_most(-20.0)).unwrap();
    let shortfall = |required| report.under(required).unwrap().shortfall();
    let required = |max| RequiredLimits { max_gap_ms: Some(DAY_MS), ..required(max) };
    assert_eq!(shortfall(required(-6.5)), None);
    assert_eq!(shortfall(required(-7.0)), Some(Shortfall::Exceeded("at most -7".to_owned())));
    let tolerant = |ms| RequiredLimits { tolerance_ms: Some(ms), ..required(-15.0) };
    assert_eq!(shortfall(tolerant(HOUR_MS)), None);
    assert_matches!(shortfall(tolerant(HOUR_MS - 1)), Some(Shortfall::Exceeded(_)));
    let hourly = RequiredLimits { max_gap_ms: Some(HOUR_MS), ..RequiredLimits::default() };
    assert_matches!(shortfall(hourly), Some(Shortfall::Exceeded(_)));
    let hourly = RequiredLimits { max: Some(0.0), ..hourly };
    assert_eq!(shortfall(hourly), Some(Shortfall::Gap(6 * HOUR_MS)));
}

#[test]
fn without_a_required_gap_that_of_the_report_counts() {
    for (lost, max_gap_ms, is_kept) in [(5, None, true), (6, None, false), (3, Some(30), false)] {
        let steps = (0..31 * 144).filter(|step| !(1..=lost).contains(step));
        let proof = imported(steps.map(|step| (START + step * 10 * MINUTE_MS, -18)));
        let max_gap_ms = max_gap_ms.map(|minutes| minutes * MINUTE_MS);
        let report = december(proof, Choices { max_gap_ms, ..at_most(-15.0) }).unwrap();
        assert_eq!(report.under(required(-15.0)).unwrap().shortfall().is_none(), is_kept, "{lost}");
    }
}

#[test]
fn limits_that_nothing_was_compared_with_are_not_kept() {
    let shortfall =
        |proof| december(proof, at_most(0.0)).unwrap().under(required(0.0)).unwrap().shortfall();
    let errors = imported((0..31).map(|day| (START + day * DAY_MS, "error")));
    assert_eq!(shortfall(errors), Some(Shortfall::NoNumber));
    let (mut evidence, log) = freezer();
    evidence.earlier_until = Some(START);
    assert_eq!(shortfall((evidence, log)), Some(Shortfall::Evidence));
}

#[test]
fn a_warm_probe_does_not_hide_behind_a_cold_one() {
    let tolerant = Choices { tolerance_ms: Some(15 * MINUTE_MS), ..temperature() };
    assert_matches!(december(probes(), tolerant.clone()), Err(ReportError::SeveralSeries(_)));
    for (tags, is_warm) in [("id=1", true), ("id=2", false)] {
        let choices = Choices { tags: tags.parse().unwrap(), ..tolerant.clone() };
        let report = december(probes(), choices).unwrap();
        assert_eq!((report.exceeds_limits(), report.figures.readings), (is_warm, 31 * 48));
    }

    let (shown, verified) = old_report(probes(), tolerant);
    assert!(!shown.exceeds_limits());
    assert_eq!(verified.tone, Tone::Warning);
    let names_probes = |report: &Report| report.findings().iter().any(|it| it.topic == "Probes");
    assert!(names_probes(&verified) && !names_probes(&shown));
    assert_matches!(verified.under(required(-15.0)), Err(ReportError::SeveralSeries(_)));
}

#[test]
fn a_message_counter_leaves_one_series() {
    let message = |step| format!(r#"{{"id":{},"temp":-1{}}}"#, step % 16, step % 7);
    let proof = imported((0..744).map(|step| (START + step * HOUR_MS, message(step))));
    assert_eq!(december(proof, temperature()).unwrap().figures.readings, 744);
}

#[test]
fn a_probe_keeps_its_readings_from_before_the_gateway_declared_its_id() {
    let early = r#"{"id":1,"temp":-2}"#;
    let late = r#"{"id":1,"temp":-18,"_weft":"tag:id"}"#;
    let report = december(imported([(START, early), (START + 1, late)]), temperature()).unwrap();
    assert!(report.exceeds_limits() && report.figures.readings == 2);
}
