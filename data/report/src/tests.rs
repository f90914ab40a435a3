//! Tests of the figures with made-up logs, and of files with the proof of a real network.

mod incidents;
mod required;
mod review;
mod sensors;

use std::assert_matches;

use jiff::tz::TimeZone;
use proptest::prelude::*;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    count::{CountedReading, RangeProof},
    digest::KeyId,
    epoch::Trust,
    halt::Halt,
    keys::DeviceVerifier,
    market::batch::{Chunk, Reading, SealLevel, SealedBatch},
    time::Time,
    tx::ContentType,
};

use crate::{
    Choices, Evidence, Figures, Journal, Owner, Period, Report, ReportError, Settings, Signatures,
    file::{self, Draft},
    log::Log,
    report::Annexes,
    text::{Clock, DAY_MS, HOUR_MS, MINUTE_MS, duration},
};

const PROOF: &[u8] = include_bytes!("../../../testing/compat/files/counted.range");
const GENESIS: &str = "../../testing/compat/files/protocol-8.toml";

const START: u64 = 1_796_083_200_000;
const DECEMBER: Period = Period { from: START, to: START + 31 * DAY_MS };
const IMPORTED: u64 = DECEMBER.to + 2 * DAY_MS;

fn trust() -> Trust {
    weft_keys::committee_file::load(GENESIS.as_ref()).unwrap()
}

/// The evidence of the real proof, with other readings that were imported in three seconds.
fn imported<T: ToString>(readings: impl IntoIterator<Item = (u64, T)>) -> (Evidence, Log) {
    let (mut evidence, mut log) = Evidence::verify(PROOF, &trust(), &DeviceVerifier).unwrap();
    let model = log.entries[0].clone();
    let entry = |(time, text): (u64, T)| {
        let mut entry = model.clone();
        entry.committed = Time::from_millis(IMPORTED);
        entry.time = Time::from_millis(time);
        entry.content_type = ContentType::TEXT;
        entry.bytes = text.to_string().into();
        entry
    };
    log.entries = readings.into_iter().map(entry).collect();
    log.span = Period { from: IMPORTED, to: IMPORTED + 3_000 };
    evidence.span = log.span;
    (evidence, log)
}

/// Turns a reading into a private one, in a chunk of its own.
fn seal(entry: &mut CountedReading) {
    let time = entry.time;
    let chunk = Chunk::new(vec![
        Reading { time, content_type: entry.content_type, bytes: entry.bytes.to_vec() },
        Reading { time, content_type: ContentType::BLINDING, bytes: vec![0; 32] },
    ]);
    let batch = SealedBatch {
        level: SealLevel::Gateway,
        chunk: 0,
        first: time,
        last: time,
        count: 2,
        plain_root: [0; 32],
        ciphertext: [0; 32],
        key_commitment: [0; 32],
    };
    entry.content_type = ContentType::SEALED_BATCH;
    entry.bytes = batch.to_bytes().into();
    entry.chunk = Some(chunk.unwrap());
}

/// A reading every ten minutes, a hole of six hours on the 10th, and a warm hour on the 20th.
fn freezer() -> (Evidence, Log) {
    let steps = (0..31 * 144).filter(|step| !(9 * 144 + 1..9 * 144 + 36).contains(step));
    let value = |step| if (19 * 144..19 * 144 + 6).contains(&step) { -6.5 } else { -18.0 };
    imported(steps.map(|step| (START + step * 10 * MINUTE_MS, value(step))))
}

fn at_most(max: f64) -> Choices {
    Choices { max: Some(max), ..Choices::default() }
}

fn december(proof: (Evidence, Log), choices: Choices) -> Result<Report, ReportError> {
    let report = Report::new(proof.0, proof.1, Settings::new(DECEMBER, Clock::default(), choices));
    Ok(report?.reviewed(Annexes::default()))
}

fn written(choices: Choices) -> String {
    let draft = Draft::new(PROOF.into(), &trust(), &DeviceVerifier).unwrap();
    let settings = Settings::new(draft.log.whole_period(), Clock::default(), choices);
    draft.write(settings, b"verifier", &DeviceVerifier).unwrap().1
}

fn verify(file: impl AsRef<[u8]>) -> Result<Report, ReportError> {
    file::verify(file.as_ref(), &trust(), &DeviceVerifier)
}

#[test]
fn an_imported_month_shows_its_hole_its_thaw_and_its_import() {
    let report = december(freezer(), at_most(-15.0)).unwrap();
    assert_eq!(report.verdict, "Limits exceeded; the imported record has gaps");
    let findings = Vec::from_iter(report.findings().iter().map(|finding| finding.text.as_str()));
    assert_eq!(
        findings[0],
        "1 h outside the limits, from 2026-12-20 00:00 to 01:00, reaching -6.5."
    );
    assert_eq!(findings[1], "6 h without a reading, from 2026-12-10 00:00 to 06:00.");
    assert!(findings[2].starts_with("4,429 of 4,429 readings reached the ledger over 1 h"));
    let bare = Figures::of_whole(&freezer().1);
    assert_eq!(bare.continuity, report.figures.continuity);
}

#[test]
fn the_finding_names_the_worst_value_and_an_open_end() {
    let proof = imported([(START, 5), (START + 1, -18), (START + DAY_MS, -2)]);
    let report = december(proof, at_most(-15.0)).unwrap();
    let text = &report.findings()[0].text;
    assert!(text.contains("reaching -2. The worst value was 5,") && text.ends_with("outside."));
}

#[test]
fn a_silent_span_after_an_import_is_a_gap() {
    let (_, mut log) = freezer();
    log.span.to += DAY_MS;
    assert_eq!(Figures::of_whole(&log).continuity.longest_gap.to, log.span.to);
}

#[test]
fn each_way_to_leave_out_the_thaw_makes_the_evidence_incomplete() {
    let omissions: [fn(&mut Evidence, &mut Log); 5] = [
        |evidence, _| evidence.span.to = DECEMBER.to - 1,
        |_, log| {
            let mut pack = imported([(DECEMBER.to + MINUTE_MS, 0)]).1.entries.remove(0);
            seal(&mut pack);
            pack.chunk = None;
            log.entries.push(pack);
        },
        |_, log| log.entries[19 * 144 - 35].chunk = None,
        |evidence, _| evidence.earlier_until = Some(START),
        |evidence, _| {
            evidence.later = 1;
            evidence.span.to = DECEMBER.to + MINUTE_MS;
        },
    ];
    let mut whole = freezer();
    whole.1.entries.iter_mut().for_each(seal);
    assert!(december(whole.clone(), at_most(0.0)).unwrap().complete);
    for omit in omissions {
        let (mut evidence, mut log) = whole.clone();
        omit(&mut evidence, &mut log);
        let report = december((evidence, log), at_most(0.0)).unwrap();
        assert!(report.verdict.starts_with("Incomplete evidence"));
        assert_eq!(report.findings()[0].topic, "Incomplete");
    }
}

#[test]
fn a_reading_of_a_halt_is_late_by_the_end_of_the_halt() {
    let (_, mut log) = imported([(IMPORTED + 2 * HOUR_MS, 1)]);
    let [from, to] = [IMPORTED, IMPORTED + DAY_MS].map(Time::from_millis);
    log.halts.push(Halt { from, to });
    assert_eq!(Figures::of_whole(&log).largest_delay_ms, 22 * HOUR_MS);
}

#[test]
fn limits_need_one_series_whose_gaps_no_other_reading_fills() {
    let proof = imported([
        (START - 1, "air,room=a t=9"),
        (START, "air,room=a t=1,h=50"),
        (START + DAY_MS, "air,room=b t=2"),
        (START + 2 * DAY_MS, "air,room=a t=\"error\""),
        (DECEMBER.to, "air,room=a t=9"),
    ]);
    assert_matches!(december(proof.clone(), at_most(5.0)), Err(ReportError::SeveralSeries(_)));
    let tags = "room=a".parse().unwrap();
    let choices = Choices { fields: vec!["air.t".to_owned()], tags, ..at_most(5.0) };
    let figures = december(proof, choices).unwrap().figures;
    assert_eq!(figures.continuity.gaps, [DECEMBER]);
    assert_eq!([figures.readings, figures.without_number, figures.revealed_others], [2, 1, 3]);
    assert_eq!([figures.revealed_before.readings, figures.revealed_after.readings], [1, 1]);
}

#[test]
fn each_sensor_of_a_stream_has_its_own_gaps() {
    let room = |name, hour| (START + hour * HOUR_MS + name, format!("air,room={name} t=1"));
    let hours = 0..31 * 24;
    let silent = hours.clone().filter(|hour| !(1..6).contains(hour)).map(|hour| room(0, hour));
    let others = hours.flat_map(|hour: u64| [room(1, hour), room(2, hour)]);
    let report = december(imported(others.chain(silent)), Choices::default()).unwrap();
    assert_eq!(report.figures.continuity.gaps, [Period { from: START, to: START + 6 * HOUR_MS }]);
    assert!(report.findings()[0].text.contains("(room=0)"));
}

#[test]
fn the_inside_of_a_sealed_batch_is_no_gap() {
    let (_, mut log) = imported([(START, 1), (START + HOUR_MS, 1)]);
    let entry = &mut log.entries[0];
    seal(entry);
    let last = Time::from_millis(START + 59 * MINUTE_MS);
    entry.bytes = SealedBatch { last, ..entry.sealed_batch().unwrap() }.to_bytes().into();
    entry.chunk = None;
    assert_eq!(Figures::of_whole(&log).continuity.longest_gap.length_ms(), MINUTE_MS);
}

#[test]
fn a_long_permitted_gap_does_not_hide_a_late_start() {
    let choices = Choices { max_gap_ms: Some(40 * DAY_MS), ..at_most(5.0) };
    let report = december(imported([(START + 8 * HOUR_MS, 1)]), choices).unwrap();
    assert!(report.verdict.ends_with("no gap over 40 d"));
    assert_eq!(report.findings()[0].text, "The first 8 h of the period have no reading.");
}

#[test]
fn settings_that_would_mislead_are_refused() {
    let settings = Settings::new(DECEMBER, Clock::default(), at_most(5.0));
    for (place, value) in [
        ("/rules", serde_json::json!(1)),
        ("/clock/changes", serde_json::json!([[DECEMBER.to, 600]])),
        ("/choices/fields", serde_json::json!(["x".repeat(300)])),
        ("/choices/fields", serde_json::json!(["temp", "absent"])),
        ("/choices/min", serde_json::json!(6)),
        ("/choices/tolerance_ms", serde_json::json!(DAY_MS + 1)),
        ("/versions/findings", serde_json::json!(4)),
    ] {
        let mut json = serde_json::to_value(&settings).unwrap();
        *json.pointer_mut(place).unwrap() = value;
        assert!(serde_json::from_value::<Settings>(json).unwrap().check().is_err(), "{place}");
    }
}

/// Auditors keep their files. If this test fails after a release, the change needs a new format.
#[test]
fn the_samples_of_format_1_stay_valid() {
    let read =
        |name| std::fs::read_to_string(format!("../../testing/compat/files/{name}")).unwrap();
    let trust = read("report.toml").parse().unwrap();
    for name in ["report.html", "report-series.html"] {
        file::verify(read(name).as_bytes(), &trust, &DeviceVerifier).unwrap();
    }
}

/// The sample has a starting value, an insertion, a tolerance, an owner, a journal, and an
/// invisible character. If this test fails after a release, the changed rule needs a new version.
#[test]
fn the_sample_of_format_2_stays_valid() {
    let trust = include_str!("../../../testing/compat/files/report-2.toml").parse().unwrap();
    let html = std::fs::read_to_string("../../testing/compat/files/report-2.html").unwrap();
    let report = file::verify(html.as_bytes(), &trust, &DeviceVerifier).unwrap();
    assert!(report.owner.is_some() && report.figures.series[0].held.is_some());
    assert_eq!(report.journal.unwrap().incidents.len(), 3);
    assert!(html.starts_with(&file::self_check(&html, &DeviceVerifier).unwrap()));
}

#[test]
fn the_owner_and_the_journal_must_be_of_the_stream() {
    let trust = include_str!("../../../testing/compat/files/report-2.toml").parse().unwrap();
    let html = include_str!("../../../testing/compat/files/report-2.html");
    let attachment = |name| {
        let digits = html.split(&format!("id=\"{name}\">")).nth(1).unwrap().split('<').next();
        data_encoding::BASE64.decode(digits.unwrap().as_bytes()).unwrap()
    };
    let owner = attachment("owner");
    let report = file::verify(html.as_bytes(), &trust, &DeviceVerifier).unwrap();
    let read = |change: fn(&mut Evidence)| {
        let mut report = report.clone();
        change(&mut report.evidence);
        Owner::read(&owner, &report, &trust, &DeviceVerifier).map(|owner| owner.is_some())
    };
    assert_eq!(read(|_| ()), Ok(true));
    assert!(read(|evidence| evidence.stream.insert(0, 'x')).is_err());
    assert!(read(|evidence| evidence.issuer.push('x')).is_err());
    assert_eq!(read(|evidence| evidence.payer = Address::of(KeyId([1; 32]))), Ok(false));

    let journal = |name| {
        Journal::read(&attachment(name), &report, report.owner.as_ref(), &trust, &DeviceVerifier)
    };
    assert!(journal("journal").is_ok() && journal("proof").is_err());
}

#[test]
fn a_chosen_unit_cannot_replace_that_of_the_readings() {
    let report = |unit: &str| {
        let choices = Choices { unit: Some(unit.to_owned()), ..at_most(5.0) };
        december(imported([(START, r#"{"temp_f": 4}"#)]), choices)
    };
    assert_eq!(report("degF").unwrap().limits(), "at most 5 °F");
    assert_matches!(report("°C"), Err(ReportError::Setting(_)));
}

#[test]
fn times_follow_summer_time_and_durations_round() {
    let period = Period { from: START, to: START + 150 * DAY_MS };
    let clock = Clock::of(&TimeZone::get("Europe/Berlin").unwrap(), period);
    assert_eq!(clock.name(), "UTC+01:00, from 2027-03-28 03:00 UTC+02:00");
    assert_eq!(clock.period(period), "2026-12-01 01:00 to 2027-04-30 02:00");
    assert_eq!(
        [61_000, HOUR_MS - 1, DAY_MS + 90_000].map(duration),
        ["1 min 1 s", "1 h", "1 d 2 min"]
    );
}

#[test]
fn a_month_of_private_minutes_leaves_a_megabyte_of_18_for_the_verifier() {
    let value = |minute| format!(r#"{{"temperature":-1{}.25,"battery":"ok"}}"#, minute % 2 * 8);
    let (evidence, mut log) = imported((0..43_200).map(|at| (START + at * MINUTE_MS, value(at))));
    log.entries.iter_mut().for_each(seal);
    let proof_bytes: usize = log.entries.iter().map(|entry| entry.to_bytes().len()).sum();
    let page = december((evidence, log), at_most(-15.0)).unwrap().document().to_string();
    assert!(page.contains("Excursions: the 12 longest of 21,600") && page.len() < 50_000);
    assert!(proof_bytes * 4 / 3 + page.len() + written(at_most(0.0)).len() < 16_950_000);
}

#[test]
fn a_file_survives_other_line_ends_but_no_addition() {
    let html = written(at_most(5.0));
    for same in [html.replace('\n', "\r\n"), format!("\u{feff}{html}\n"), html.trim().to_owned()] {
        assert!(file::is_html(same.as_bytes()));
        assert_eq!(verify(same).unwrap().figures.readings, 5);
    }
    assert!(html.starts_with(&file::self_check(&html, &DeviceVerifier).unwrap()));
    assert_matches!(verify(html + "<style></style>"), Err(ReportError::Changed { .. }));
}

#[test]
fn a_changed_reading_gives_no_report() {
    let mut proof = RangeProof::from_bytes(PROOF).unwrap();
    proof.readings_mut().next().unwrap().bytes = "0".into();
    let digits = |bytes: &[u8]| data_encoding::BASE64.encode(bytes);
    let html = written(at_most(5.0)).replace(&digits(PROOF), &digits(&proof.to_bytes()));
    assert_matches!(verify(html), Err(ReportError::Proof(_)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn each_changed_byte_fails(place: prop::sample::Index, bit in 0..8_u8) {
        let mut file = written(at_most(5.0)).trim_end().as_bytes().to_vec();
        *place.get_mut(&mut file) ^= 1_u8 << bit;
        prop_assert!(verify(file).is_err());
    }

    #[test]
    fn foreign_text_adds_no_markup(text in "[<>&\"'/=a \n\u{202e}é]{1,16}") {
        let page = |text: &str| {
            let (mut evidence, log) = imported([(START, serde_json::json!({ text: 1 }))]);
            evidence.stream = text.to_owned();
            evidence.network = text.to_owned();
            let text = Some(text.to_owned());
            let choices = Choices { title: text.clone(), unit: text, ..at_most(0.0) };
            december((evidence, log), choices).unwrap().document().to_string()
        };
        let markup = |page: &str| String::from_iter(page.matches(['<', '>', '"', '\n']));
        let shown = page(&text);
        prop_assert_eq!(markup(&shown), markup(&page("x")));
        prop_assert!(shown.is_ascii() && !shown.contains("&#8238;"));
    }

    /// The readings come in any order, and can have equal times.
    #[test]
    fn figures_agree_with_a_walk_through_each_day(
        readings in prop::collection::vec((0..31u64, -3..4), 1..40),
    ) {
        let proof = imported(readings.iter().map(|(day, value)| (START + day * DAY_MS, value)));
        let figures = december(proof, Choices { min: Some(-2.0), ..at_most(1.0) }).unwrap().figures;
        let newest = |day| readings.iter().map(|one| one.0).filter(|own| *own <= day).max();
        let is_outside = |day: &u64| {
            readings.iter().any(|one| Some(one.0) == newest(*day) && !(-2..=1).contains(&one.1))
        };
        let outside_days = (0..31).filter(is_outside).count() as u64;
        let gap_days = (0..31).map(|day| day + 1 - newest(day).unwrap_or(0)).max().unwrap();
        let highest = readings.iter().map(|one| one.1).max().unwrap();
        prop_assert_eq!(figures.series[0].outside_ms, outside_days * DAY_MS);
        prop_assert_eq!(figures.series[0].maximum.value, f64::from(highest));
        prop_assert_eq!(figures.continuity.longest_gap.length_ms(), gap_days * DAY_MS);
    }

    #[test]
    fn any_times_and_values_give_a_chart(
        readings in prop::collection::vec((
            prop_oneof![any::<u64>(), Just(u64::MAX), 0..9u64],
            prop_oneof![any::<f64>(), Just(f64::MAX), Just(f64::MIN)],
        ), 0..4),
    ) {
        let (evidence, mut log) = imported(readings);
        log.entries.iter_mut().for_each(seal);
        let page = Report::of_range(evidence, log, Signatures::default()).document().to_string();
        prop_assert!(!page.contains("NaN") && !page.contains("inf"), "{page}");
    }
}
