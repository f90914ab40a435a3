//! Tests of the alarms: examples of each rule, and properties of generated histories.

use std::collections::BTreeMap;

use proptest::prelude::*;
use weft_core::tx::ContentType;
use weft_formats::{
    NamedValue,
    series::{Selector, Tags},
};

use super::*;
use crate::{
    report::Sensor,
    sensors::{NAME_BYTES_MAX, SERIES_MAX},
};

/// Ledger time of the start, in seconds. The ledger has one commit per second.
const START: u64 = 1_000_000;

const RULES: Rules = Rules {
    above: Some(-15.0),
    below: Some(-30.0),
    is: Vec::new(),
    is_not: Vec::new(),
    silence_ms: Some(600_000),
    raise_after_ms: 0,
    recover_after_ms: 300_000,
};

/// `second` counts from the start, and can be negative.
fn at(second: i64) -> LedgerTime {
    let commit = START.checked_add_signed(second).unwrap();
    LedgerTime { commit, time: commit * 1_000 }
}

fn sample(room: &str, second: i64, value: f64) -> Sample {
    let sensor = Sensor { stream: "air".into(), tags: [("room", room)].into_iter().collect() };
    let values = vec![("t".into(), NamedValue { value: Some(value), ..NamedValue::default() })];
    let time = at(second).time;
    Sample {
        sensor,
        time,
        values,
        named: Vec::new(),
        is_usable: true,
        arrived: None,
        stored_by: None,
        probe: None,
        evidence: None,
    }
}

/// Watches `fields` in payloads that arrive 400 s apart. Returns each event with the first part of
/// its message.
fn watch(rules: &Rules, fields: &[&str], payloads: &[&str]) -> Vec<String> {
    let selector = Selector::new(Tags::default(), fields.iter().map(|it| (*it).into()).collect());
    let inputs = (0..).zip(payloads).map(|(index, payload)| {
        let now = at(index * 400);
        let decoded = weft_formats::decode("a/t", ContentType::TEXT, payload.as_bytes(), now.time);
        match Sample::new("a/t", now.time, &decoded[0].series(), &selector, rules) {
            sample if index == 0 => Input::Start(now, Vec::from_iter(sample)),
            Some(sample) => Input::Reading(now, sample.with_evidence(&decoded[0])),
            None => Input::Progress(now),
        }
    });
    let text = |report: &Report| {
        let message = report.message("all").replace(" since", ";").replace(" a reading w", ";");
        format!("{:?} {}", report.event, message.split(';').next().unwrap())
    };
    run(rules, &Vec::from_iter(inputs)).iter().map(text).collect()
}

fn reading(second: i64, value: f64) -> Input {
    late(second, second, value)
}

fn late(arrival: i64, second: i64, value: f64) -> Input {
    Input::Reading(at(arrival), sample("a", second, value))
}

fn start() -> Input {
    Input::Start(at(0), vec![sample("a", 0, -20.0)])
}

fn run(rules: &Rules, inputs: &[Input]) -> Vec<Report> {
    let mut alarms = Alarms::default();
    inputs.iter().flat_map(|input| alarms.handle(input, rules)).collect()
}

fn subject(report: &Report) -> String {
    let room = |sensor: &Sensor| sensor.tags.get("room").unwrap().to_owned();
    match &report.finding {
        Finding::Limit { sensor, side, .. } => format!("{side:?} {}", room(sensor)),
        Finding::Silence { sensor, .. } => format!("Silence {}", room(sensor)),
        Finding::Outage { .. } => "Outage".into(),
        Finding::Gap { .. } => "Gap".into(),
        other => format!("{other:?}"),
    }
}

/// Each report with its second, its event and its subject.
fn told(rules: &Rules, inputs: &[Input]) -> Vec<String> {
    let text = |report: &Report| {
        let second = i128::from(report.time / 1_000) - i128::from(START);
        format!("{second} {:?} {}", report.event, subject(report))
    };
    run(rules, inputs).iter().map(text).collect()
}

#[test]
fn the_start_reports_each_sensor_that_is_beyond_a_limit_or_silent() {
    let newest = vec![sample("a", -5, -3.0), sample("b", -700, -20.0), sample("c", -9, -15.0)];
    let reports = told(&RULES, &[Input::Start(at(0), newest)]);
    assert_eq!(reports, ["-5 Alarm Above a", "-100 Alarm Silence b"]);
    let reports = told(&RULES, &[Input::Start(at(0), Vec::new()), reading(4, -31.0)]);
    assert_eq!(reports, ["0 Alarm NoMatch", "4 Recovery NoMatch", "4 Alarm Below a"]);
}

#[test]
fn a_flapping_value_gives_one_alarm_and_one_recovery() {
    let mut inputs = vec![start()];
    let value = |minute| if minute % 2 == 1 { -14.9 } else { -15.1 };
    inputs.extend((1..=100).map(|minute| reading(minute * 60, value(minute))));
    inputs.push(Input::Progress(at(6_300)));
    assert_eq!(told(&RULES, &inputs), ["60 Alarm Above a"]);
    inputs.push(Input::Progress(at(6_301)));
    assert_eq!(told(&RULES, &inputs), ["60 Alarm Above a", "6000 Recovery Above a"]);
}

#[test]
fn a_minimum_duration_passes_by_the_clock_or_inside_a_backlog() {
    let rules = Rules { raise_after_ms: 120_000, ..RULES };
    let spike = [start(), reading(10, 0.0), reading(129, -20.0), Input::Progress(at(500))];
    assert_eq!(told(&rules, &spike), [""; 0]);
    let lasting = [start(), reading(10, 0.0), Input::Progress(at(131))];
    assert_eq!(told(&rules, &lasting), ["10 Alarm Above a"]);
    let backlog = [(10, 0.0), (130, -20.0), (430, -20.0)].map(|(it, value)| late(500, it, value));
    let reports = told(&rules, &[&[start()], &backlog[..]].concat());
    assert_eq!(reports, ["10 Alarm Above a", "130 Recovery Above a"]);
}

#[test]
fn probes_whose_id_becomes_a_tag_leave_no_silent_sensor_behind() {
    let rules = Rules { silence_ms: Some(900_000), raise_after_ms: 500_000, ..RULES };
    let early = [r#"{"id":1,"t":-2}"#, r#"{"id":2,"t":-19}"#];
    let late = [r#"{"id":1,"t":-2,"_weft":"tag:id"}"#, r#"{"id":2,"t":-19,"_weft":"tag:id"}"#];
    let reports = watch(&rules, &["t"], &[early, late, late, late].concat());
    let [alarm] = reports.as_slice() else { panic!("{reports:?}") };
    assert!(alarm.starts_with("Alarm") && alarm.contains("id=1"), "{alarm}");

    // A sensor without an id is no probe.
    let reports = watch(&rules, &["t"], &[r#"{"t":-19}"#, late[1], late[1], late[1]]);
    assert_eq!(reports.len(), 1, "{reports:?}");
}

#[test]
fn an_unmarked_probe_stays_in_alarm_until_its_own_value_is_good() {
    let round = |first: i32| [format!(r#"{{"id":1,"t":{first}}}"#), r#"{"id":2,"t":-19}"#.into()];
    for raise_after_ms in [0, 500_000] {
        let rules = Rules { silence_ms: None, raise_after_ms, ..RULES };
        let events = |values: &[i32]| {
            let payloads = Vec::from_iter(values.iter().flat_map(|value| round(*value)));
            let payloads = Vec::from_iter(payloads.iter().map(String::as_str));
            let reports = watch(&rules, &["t"], &payloads);
            Vec::from_iter(reports.iter().map(|it| it.split(' ').next().unwrap().to_owned()))
        };
        let thaw = [[-22; 4], [-2; 4]].concat();
        assert_eq!(events(&thaw), ["Alarm"]);
        assert_eq!(events(&[&thaw[..], &[-22; 2]].concat()), ["Alarm", "Recovery"]);
    }
}

#[test]
fn a_probe_that_has_died_warm_hides_no_later_thaw() {
    let reading = |id: u8, value: i32| format!(r#"{{"id":{id},"t":{value}}}"#);
    let mut payloads = Vec::new();
    for first in [-22, -22, -22, -22, -2] {
        payloads.extend([reading(1, first), reading(2, -19)]);
    }
    payloads.extend([[-19; 10], [-3; 10], [-19; 10]].concat().iter().map(|it| reading(2, *it)));
    let rules = Rules { silence_ms: None, ..RULES };
    let reports = watch(&rules, &["t"], &Vec::from_iter(payloads.iter().map(String::as_str)));
    let events = Vec::from_iter(reports.iter().map(|it| it.split(' ').next().unwrap()));
    assert_eq!(events, ["Alarm", "Alarm", "Recovery"]);
}

#[test]
fn a_limit_applies_to_an_id_only_if_the_rule_can_mean_it() {
    let count = |fields, payload| watch(&RULES, fields, &[payload, payload]).len();
    assert_eq!(count(&[], r#"{"id":1,"t":-19}"#), 0);
    assert_eq!(count(&[], r#"{"id":1,"t":-2}"#), 1);
    assert_eq!(count(&["id"], r#"{"id":1,"t":-19}"#), 1);
    assert_eq!(count(&[], r#"{"id":1}"#), 1);
}

#[test]
fn an_id_that_counts_messages_holds_no_alarm() {
    let value = |id| if id == 20 { -2 } else { -19 };
    let payloads =
        Vec::from_iter((0..23).map(|id| format!(r#"{{"id":{},"t":{}}}"#, id % 8, value(id))));
    let reports = watch(&RULES, &["t"], &Vec::from_iter(payloads.iter().map(String::as_str)));
    assert!(reports.len() == 2 && reports[1].starts_with("Recovery"), "{reports:?}");
}

#[test]
fn late_readings_end_no_alarm() {
    let inputs = [start(), reading(100, 0.0), late(101, 50, -20.0), late(2_000, 1_000, 0.0)];
    assert_eq!(told(&RULES, &inputs), ["100 Alarm Above a", "700 Alarm Silence a"]);
}

#[test]
fn a_backlog_that_comes_newest_first_gives_one_notice() {
    let inputs = [start(), reading(500, -20.0), late(500, 400, 0.0), late(500, 300, 1.0)];
    assert_eq!(told(&RULES, &inputs), ["400 Notice Above a"]);
}

#[test]
fn a_time_in_the_future_hides_no_later_value_and_no_silence() {
    let inputs = [start(), late(10, 3_000, -20.0), reading(11, 0.0), Input::Progress(at(612))];
    assert_eq!(told(&RULES, &inputs), ["11 Alarm Above a", "611 Alarm Silence a"]);
}

#[test]
fn a_restated_reading_ends_no_silence_and_a_stopped_clock_hides_no_thaw() {
    let findings = |value| {
        let mut inputs = vec![Input::Start(at(0), vec![sample("a", 0, -18.0)])];
        inputs.extend((1..3_600).map(|second| Input::Progress(at(second))));
        inputs.extend((3_600..3_630).map(|second| late(second, 0, value)));
        Vec::from_iter(run(&RULES, &inputs).into_iter().map(|report| report.finding))
    };
    assert!(matches!(findings(-18.0).as_slice(), [Finding::Silence { .. }]));
    assert!(findings(-2.0).iter().any(|it| matches!(it, Finding::Limit { .. })));
    assert!(findings(-2.0).iter().any(|it| matches!(it, Finding::Clock { .. })));
}

#[test]
fn outages_and_standstills_do_not_count_as_silence() {
    let hour = [start(), Input::Wait(600_000), Input::Wait(3_000_000), Input::Progress(at(0))];
    assert_eq!(told(&RULES, &hour), ["3600 Alarm Outage"]);
    let halted = |second: i64| LedgerTime { commit: at(second).commit, ..at(3_600 + second) };
    // The ledger ran on, or stood still. The watch waited, or was stopped too.
    type Ledger<'a> = &'a dyn Fn(i64) -> LedgerTime;
    let cases: [(&[Input], Ledger<'_>); 3] =
        [(&hour, &|second| at(3_600 + second)), (&hour, &halted), (&[start()], &halted)];
    for (before, after) in cases {
        let count = |second| {
            let later = [1, second].map(|second| Input::Progress(after(second)));
            let reports = told(&RULES, &[before, &later].concat());
            assert_eq!(reports.contains(&"3600 Recovery Outage".into()), before.len() > 1);
            reports.iter().filter(|report| report.contains("Silence")).count()
        };
        assert_eq!([count(595), count(605)], [0, 1]);
    }
}

#[test]
fn the_rests_of_a_site_before_a_restart_count_as_silence() {
    let mut alarms = Alarms::default();
    alarms.follow_site();
    alarms.handle(&start(), &RULES);
    let rested =
        |second| Input::Progress(LedgerTime { commit: at(second / 10).commit, ..at(second) });
    assert_eq!([590, 610].map(|second| alarms.handle(&rested(second), &RULES).len()), [0, 1]);
}

#[test]
fn a_gap_keeps_the_alarms_and_makes_no_working_sensor_silent() {
    let inputs = [
        Input::Start(at(0), vec![sample("a", 0, 0.0), sample("b", 0, -20.0)]),
        Input::Start(at(9_000), vec![sample("a", 8_990, 0.0)]),
    ];
    let reports = told(&RULES, &inputs);
    assert_eq!(reports, ["0 Alarm Above a", "9000 Notice Gap", "600 Alarm Silence b"]);
}

#[test]
fn series_beyond_the_limits_are_excluded_with_one_notice() {
    let full = (0..SERIES_MAX).map(|room| sample(&room.to_string(), 0, -20.0)).collect();
    let known = Input::Reading(at(3), sample("7", 3, 0.0));
    let inputs = [Input::Start(at(0), full), reading(1, 0.0), reading(2, 0.0), known];
    assert_eq!(told(&RULES, &inputs), ["1 Notice Overflow", "3 Alarm Above 7"]);
    let long = Input::Reading(at(1), sample(&"x".repeat(NAME_BYTES_MAX), 1, 0.0));
    assert_eq!(told(&RULES, &[start(), long]), ["1 Notice Overflow"]);
}

#[test]
fn a_named_field_that_vanishes_or_is_null_is_silent() {
    let rules = Rules { silence_ms: Some(600_000), ..Rules::default() };
    let both = r#"{"t":1,"u":2}"#;
    let one = r#"{"u":2}"#;
    let null = r#"{"t":null,"u":2}"#;
    let expected = ["Notice a/t t: skipped", "Alarm a/t t: silent", "Recovery a/t t: sends again"];
    for fields in [&["t"][..], &["t", "u"]] {
        assert_eq!(watch(&rules, fields, &[both, one, one, one, both]), expected[1..]);
        assert_eq!(watch(&rules, fields, &[both, null, null, null, both]), expected);
    }
    assert_eq!(watch(&rules, &["t", "u"], &[null, null, null, both]), expected);
    assert_eq!(watch(&rules, &[], &[both, null, null, null]), [""; 0]);
}

#[test]
fn fields_that_stop_together_give_one_alarm_and_can_return_apart() {
    let rules = Rules { silence_ms: Some(600_000), ..Rules::default() };
    let other = r#"{"x":0}"#;
    let payloads = [r#"{"t":1,"u":2}"#, other, other, r#"{"t":1}"#, r#"{"u":2}"#];
    let reports = watch(&rules, &["t", "u"], &payloads);
    assert_eq!(reports, ["Alarm a/t: silent", "Recovery a/t: sends again"]);
}

#[test]
fn a_state_matches_in_each_spelling() {
    let at_once = Rules { recover_after_ms: 0, ..Rules::default() };
    let bad = Rules { is: vec!["on".into()], ..at_once.clone() };
    let good = Rules { is_not: vec!["Off".into()], ..at_once };
    for rules in [bad, good] {
        for wet in [r#"{"t":"ON"}"#, r#"{"t":true}"#, "True", "on\n", "1.0"] {
            let reports = watch(&rules, &["t"], &["OFF", wet, wet, "OFF"]);
            assert!(reports[0].starts_with("Alarm a/t: t is"), "{wet}: {reports:?}");
            assert_eq!(reports[1..], [r#"Recovery a/t: t is now "OFF""#], "{wet}");
        }
    }
}

#[test]
fn a_placeholder_is_no_sign_of_life_and_an_empty_message_is_no_state() {
    let rules = Rules { silence_ms: Some(600_000), ..Rules::default() };
    for word in ["unavailable", "NaN", r#"{"t":"Unknown"}"#, r#"{"t":""}"#] {
        let reports = watch(&rules, &["t"], &["4", word, word]);
        assert_eq!(reports.last().unwrap(), "Alarm a/t t: silent", "{word}");
    }
    let rules = Rules { is_not: vec!["online".into()], ..Rules::default() };
    assert_eq!(watch(&rules, &[], &["online", "", "online"]), ["Notice a/t: skipped"]);
    let rules = Rules { is: vec!["on".into()], recover_after_ms: 0, ..Rules::default() };
    assert_eq!(watch(&rules, &[], &["ON", "unavailable"])[1..], ["Notice a/t: skipped"]);
}

#[test]
fn a_reading_from_the_future_makes_none_late_that_was_on_its_way() {
    let reports = run(&RULES, &[start(), late(10, 1_800, -20.0), late(10, 9, -1.0)]);
    assert_eq!(Vec::from_iter(reports.iter().map(|report| report.event)), [Event::Alarm]);
}

#[test]
fn a_limit_names_a_sensor_without_numbers_once() {
    let rules = Rules { above: Some(0.0), ..Rules::default() };
    assert_eq!(watch(&rules, &[], &["0", "ON", "0", "ON"]), ["Notice a/t: skipped"]);
}

fn rules() -> impl Strategy<Value = Rules> {
    let span = || prop::sample::select(&[0, 100_000, 300_000][..]);
    (span(), span()).prop_map(|(raise_after_ms, recover_after_ms)| Rules {
        raise_after_ms,
        recover_after_ms,
        ..RULES
    })
}

/// Readings of three rooms, of which some are late or ahead, between progress and waits.
fn history() -> impl Strategy<Value = Vec<Input>> {
    let age = prop_oneof![3 => Just(0), 1 => -200..1_000_i64];
    let room = prop::sample::select(&["a", "b", "c"][..]);
    let step = (0..6_u8, 0..300_i64, room, age, -35.0..-5.0);
    prop::collection::vec(step, 0..60).prop_map(|steps| {
        let mut now = 0;
        let inputs = steps.into_iter().map(|(kind, pause, room, age, value)| {
            now += pause;
            match kind {
                0 => Input::Wait(pause.unsigned_abs() * 3_000),
                1 | 2 => Input::Progress(at(now)),
                _ => Input::Reading(at(now), sample(room, now - age, value)),
            }
        });
        [Input::Start(at(0), Vec::new())].into_iter().chain(inputs).collect()
    })
}

fn without_waits(mut inputs: Vec<Input>) -> Vec<Input> {
    inputs.retain(|input| !matches!(input, Input::Wait(_)));
    inputs
}

proptest! {
    #[test]
    fn each_restart_point_gives_the_same_reports(
        rules in rules(),
        inputs in history(),
        restarts in prop::collection::vec(prop::bool::weighted(0.2), 61),
    ) {
        let (mut alarms, mut reports) = (Alarms::default(), Vec::new());
        for (input, is_restarted) in inputs.iter().zip(restarts) {
            reports.extend(alarms.handle(input, &rules));
            if is_restarted {
                let stored = serde_json::to_string(&(alarms, reports)).unwrap();
                (alarms, reports) = serde_json::from_str(&stored).unwrap();
            }
        }
        prop_assert_eq!(reports, run(&rules, &inputs));
    }

    /// A watch that catches up after a restart gets the readings, but only the last progress.
    #[test]
    fn a_replay_gives_the_reports_of_a_live_watch(rules in rules(), inputs in history()) {
        let mut live = without_waits(inputs);
        let mut replay = live.clone();
        replay.retain(|input| !matches!(input, Input::Progress(_)));
        live.push(Input::Progress(at(20_000)));
        replay.push(Input::Progress(at(20_000)));
        prop_assert_eq!(run(&rules, &live), run(&rules, &replay));
    }

    #[test]
    fn alarms_and_recoveries_alternate(rules in rules(), inputs in history()) {
        let mut raised = BTreeMap::new();
        for report in run(&rules, &inputs).iter().filter(|it| it.event != Event::Notice) {
            let is_alarm = report.event == Event::Alarm;
            let was_raised = raised.insert(subject(report), is_alarm).unwrap_or(false);
            prop_assert_ne!(was_raised, is_alarm, "{:?}", report);
        }
    }

    #[test]
    fn a_sensor_does_not_affect_another(rules in rules(), inputs in history()) {
        let all = without_waits(inputs);
        let alone = Vec::from_iter(all.iter().map(|input| match input {
            Input::Reading(at, one) if one.sensor.tags.get("room") != Some("a") => {
                Input::Progress(*at)
            }
            input => input.clone(),
        }));
        let [all, alone] = [all, alone].map(|inputs| {
            Vec::from_iter(told(&rules, &inputs).into_iter().filter(|it| it.ends_with(" a")))
        });
        prop_assert_eq!(all, alone);
    }

    #[test]
    fn the_last_report_fits_the_newest_value_in_each_order(
        rules in rules(),
        values in prop::collection::vec(-25.0..-5.0, 1..20),
        order in Just(Vec::from_iter(0..20_u8)).prop_shuffle(),
    ) {
        let point = |index: &u8| {
            Some(late(2_000, 1 + i64::from(*index) * 90, *values.get(usize::from(*index))?))
        };
        let readings = Vec::from_iter(order.iter().filter_map(point));
        let inputs = [&[start()], &readings[..], &[Input::Progress(at(3_000))]].concat();
        let reports = told(&rules, &inputs);
        let last = reports.iter().rfind(|it| it.contains("Above") && !it.contains("Notice"));
        let is_raised = last.is_some_and(|report| report.contains("Alarm"));
        prop_assert_eq!(is_raised, *values.last().unwrap() > -15.0);
    }
}
