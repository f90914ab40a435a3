//! Tests of the rules of described values, on the messages of real firmware.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serde_json::{Value, json};
use weft_api::content::{NamedValue, decode};
use weft_core::tx::ContentType;
use weft_gateway::hosted::FieldVisitor as _;
use weft_sdk::{SellOptions, Tags};

use super::{
    Descriptions,
    api::Description,
    offer,
    partners::{PartnerValues, SharedDescriptions},
    sensors::{self, NewestReading},
    stored::StoredValues,
    switches,
    timeline::TimelineBuilder,
};

const HOUR_MS: u64 = 3_600_000;
const NOW: u64 = 1_000 * HOUR_MS;

/// Streams with their payloads.
type Messages = &'static [(&'static str, &'static str)];

fn parse<T: serde::de::DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn described(descriptions: Value) -> Descriptions {
    Descriptions::new(parse(descriptions))
}

fn reading(stream: &str, payload: &str, time: u64) -> NewestReading {
    let content_type = if payload.starts_with('{') { ContentType::JSON } else { ContentType::TEXT };
    let decoded = decode(stream, content_type, payload.as_bytes(), time).remove(0);
    let series = decoded.series();
    let values =
        series.fields.into_iter().map(|it| NamedValue { name: it.name, ..it.value.clone() });
    NewestReading::new(stream.to_owned(), series.tags, time, values)
}

/// Each message is newer than the one before.
fn device(descriptions: &Descriptions, messages: &[(&str, &str)]) -> Vec<NewestReading> {
    let convert = |((stream, payload), time): (&(&str, &str), u64)| reading(stream, payload, time);
    let mut readings = Vec::from_iter(messages.iter().zip(NOW..).map(convert));
    sensors::describe(descriptions, &mut readings, NOW);
    readings
}

/// The values on Home, each after its sensor.
fn home(descriptions: &Descriptions, messages: &[(&str, &str)]) -> String {
    let mut shown = Vec::new();
    for reading in device(descriptions, messages) {
        let sensor = reading.sensor.as_ref().map(|it| format!("{it}: ")).unwrap_or_default();
        let values = reading.listed().filter(|value| value.home);
        shown.extend(values.map(|value| format!("{sensor}{} {}", value.name, value.text)));
    }
    shown.join(", ")
}

#[test]
fn home_has_the_measurements_of_each_sensor_without_a_description() {
    let cases: [(Messages, &str); 8] = [
        (&[("freezer/temp", "-18.5")], "temp -18.5"),
        (
            &[
                ("z/zigbee2mqtt/fish", r#"{"battery":81,"temperature":1.5,"voltage":2900}"#),
                ("z/zigbee2mqtt/hall/door", r#"{"battery":8,"contact":false,"tamper":false}"#),
            ],
            "fish: temperature 1.5, hall/door: battery 8, hall/door: contact no",
        ),
        (
            &[("h/home/bath/temp", "21"), ("h/home/bath/hum", "70"), ("h/home/hall/temp", "18")],
            "bath: temp 21, bath: hum 70, hall: temp 18",
        ),
        (
            &[("r/air", r#"{"room":"bath","t":21}"#), ("r/air", r#"{"room":"hall","t":18}"#)],
            "bath: t 21, hall: t 18",
        ),
        (
            &[("p/tele/x/LWT", "Online"), ("p/tele/x/STATE", r#"{"Heap":25,"POWER":"ON"}"#)],
            "POWER ON",
        ),
        (&[("box/env", r#"{"lux":3}"#), ("box/gps", r#"{"speed":9}"#)], "lux 3, speed 9"),
        (&[("d/up", r#"{"at":"2026-01-01T00:00:00Z","rssi":-70,"rain":2}"#)], "rain 2"),
        (&[("d/up", r#"{"rssi":-70}"#)], "rssi -70"),
    ];
    for (messages, expected) in cases {
        assert_eq!(home(&Descriptions::default(), messages), expected);
    }
}

#[test]
fn each_property_comes_from_the_most_specific_description_in_any_order() {
    let mut all = vec![
        json!({"stream": "#", "field": "t", "name": "Any", "unit": "K"}),
        json!({"stream": "z/#", "field": "t", "name": "Air", "unit": "°C", "home": true}),
        json!({"stream": "z/fish", "field": "t", "name": "Core"}),
        json!({"stream": "z/fish", "sensor": "Fish", "unit": "bare only"}),
        json!({"stream": "z/old", "home": false}),
        json!({"stream": "z/#", "tags": {"room": "lab"}, "field": "t", "unit": "°F"}),
    ];
    let messages = [
        ("z/fish", r#"{"t":1,"u":2}"#),
        ("z/ice", r#"{"t":-20}"#),
        ("z/old", r#"{"t":5}"#),
        ("z/lab", r#"{"room":"lab","t":70}"#),
    ];
    for _ in 0..all.len() {
        all.rotate_left(1);
        assert_eq!(
            home(&described(json!(all)), &messages),
            "Fish: Core 1 °C, Fish: u 2, ice: Air -20 °C, lab: Air 70 °F"
        );
    }
}

#[test]
fn a_name_brings_a_measurement_to_home_but_no_battery() {
    let all = described(json!([
        {"stream": "d/#", "field": "t", "name": "Load"},
        {"stream": "d/#", "field": "battery", "unit": "%"},
    ]));
    let messages = [("d/air", r#"{"t":4,"u":5,"battery":90,"contact":true}"#)];
    assert_eq!(home(&all, &messages), "Load 4, contact yes");
}

#[test]
fn a_partner_describes_only_its_own_devices_and_yields_to_the_owner() {
    let mut all = described(json!([
        {"stream": "#", "field": "t", "name": "Own", "unit": "K"},
        {"stream": "acme/van/air", "field": "t", "name": "Load"},
    ]));
    let stated = json!([
        {"stream": "#", "field": "t", "name": "Theirs", "unit": "°C"},
        {"stream": "van/air", "sensor": "Van"},
    ]);
    all.add(Some("acme"), parse(stated));
    all.add(Some("bolt"), Vec::new());
    let shown = |stream| {
        let value = all.value(stream, &Tags::default(), "t");
        format!("{} {}", value.title(), value.number(4.0))
    };
    assert_eq!(shown("acme/van/air"), "Van (acme): Load 4 °C");
    assert_eq!(shown("bolt/van/air"), "bolt/van · air: t 4");
    assert_eq!(shown("van/air"), "van · air: Own 4 K");
}

#[test]
fn the_answer_of_a_partner_loses_what_no_owner_could_write() {
    let answer: SharedDescriptions = parse(json!({
        "devices": {"van": "Van 7", "bus": "Not shared", "car": "\u{1b}[2J"},
        "descriptions": [{"stream": "#", "name": "a\nb"}, {"stream": "van/t", "unit": "°C"}],
    }));
    let kept = answer.checked(&BTreeSet::from(["van/t".to_owned(), "car/t".to_owned()]));
    let expected = json!([{"stream": "van/t", "unit": "°C"}]);
    assert_eq!(json!(kept), json!({"devices": {"van": "Van 7"}, "descriptions": expected}));
}

#[test]
fn a_state_has_its_word_in_each_spelling_and_a_number_its_unit() {
    let all = described(json!([
        {"stream": "d/#", "field": "v", "words": {"true": "closed", "OFF": "open"}},
    ]));
    let door = all.value("d/state", &Tags::default(), "v");
    let words = ["1", "ON", " True", "0", "false", "jammed"].map(|state| door.state(state));
    assert_eq!(words, ["closed", "closed", "closed", "open", "open", "jammed"]);
    assert_eq!(door.number(0.0), "open");
    let senml = all.value("d/state", &Tags::default(), "t (Cel)");
    assert_eq!((senml.name.as_str(), senml.number(f64::from(21.3_f32))), ("t", "21.3 °C".into()));
    assert_eq!(senml.number(1_234.567_891), "1234.567891 °C");
}

#[test]
fn a_sensor_is_overdue_by_its_own_rhythm_unless_the_owner_sets_a_limit() {
    let limits = described(json!([
        {"stream": "d/strict", "overdue_after_ms": HOUR_MS},
        {"stream": "d/never", "overdue_after_ms": 0},
    ]));
    for (stream, usual_h, limit_h) in [
        ("d/a", Some(2), Some(2)),
        ("d/a", None, None),
        ("d/strict", None, Some(1)),
        ("d/never", Some(2), None),
    ] {
        let is_overdue = |age_ms: u64| {
            let mut readings = [reading(stream, "21", NOW)];
            readings[0].usual_limit_ms = usual_h.map(|hours| hours * HOUR_MS);
            sensors::describe(&limits, &mut readings, NOW + age_ms);
            readings[0].listed().all(|value| value.overdue)
        };
        let last_good = limit_h.unwrap_or(10_000) * HOUR_MS;
        assert!(!is_overdue(last_good), "{stream} {usual_h:?}");
        assert_eq!(is_overdue(last_good + 1), limit_h.is_some(), "{stream} {usual_h:?}");
    }
}

#[test]
fn a_switch_has_the_newest_state_of_its_own_relay() {
    let chosen = described(json!([{"stream": "d/io", "field": "k2", "switch": "power"}]));
    let cases: [(&str, Messages, Option<&str>); 7] = [
        (
            "cmnd/a/POWER",
            &[
                ("d/tele/a/STATE", r#"{"POWER":"ON"}"#),
                ("d/stat/a/POWER", "OFF"),
                ("d/stat/ab/POWER", "ON"),
            ],
            Some("off"),
        ),
        (
            "zigbee2mqtt/a/set",
            &[
                ("d/zigbee2mqtt/a", r#"{"state":"ON"}"#),
                ("d/zigbee2mqtt/a/availability", r#"{"state":"online"}"#),
            ],
            Some("on"),
        ),
        ("s/command/switch:0", &[("d/s/status/switch:0", r#"{"output":true}"#)], Some("on")),
        ("shellies/s/relay/0/command", &[("d/shellies/s/relay/0", "off")], Some("off")),
        ("own", &[("d/power", "on"), ("d/io", r#"{"k2":0}"#), ("d/power", "on")], Some("off")),
        ("own", &[("d/meter", r#"{"power":1}"#)], None),
        ("zigbee2mqtt/a/set", &[("d/zigbee2mqtt/b", r#"{"state":"ON","power":"on"}"#)], None),
    ];
    for (topic, messages, expected) in cases {
        let commands = parse(json!({"power": {"topic": topic, "values": ["on", "off"]}}));
        let states = switches::states(&commands, &device(&chosen, messages));
        let value = states.get("power").map(|state| state.value.as_deref());
        assert_eq!(value, expected.map(Some), "{topic} {messages:?}");
    }
}

#[test]
fn a_patch_changes_only_its_properties_and_holds_only_for_its_device() {
    let first = |_: &str| "1".to_owned();
    let mut stored = StoredValues::default();
    let mut apply = |patch: Value| {
        let result = stored.clone().apply(parse(json!([patch])), first);
        if result.is_ok() {
            stored.apply(parse(json!([patch])), first).unwrap();
        }
        result.map(|_| json!(stored.in_force(first)))
    };
    apply(json!({"stream": "a/t", "name": "Air", "unit": "K"})).unwrap();
    let changed = apply(json!({"stream": "a/t", "tags": {}, "name": null, "home": false})).unwrap();
    assert_eq!(changed, json!([{"stream": "a/t", "unit": "K", "home": false}]));
    for invalid in [
        json!({"name": "no stream"}),
        json!({"stream": "a/t", "colour": "red"}),
        json!({"stream": "a/t", "name": "\u{1b}[2J"}),
        json!({"stream": "a/t", "unit": "x".repeat(17)}),
        json!({"stream": "a/t", "field": "t", "sensor": "Hall"}),
        json!({"stream": "a/t", "kind": "number", "words": {"1": "on"}}),
    ] {
        assert!(apply(invalid.clone()).is_err(), "{invalid}");
    }
    assert_eq!(apply(json!({"stream": "a/t", "unit": null, "home": null})).unwrap(), json!([]));
    apply(json!({"stream": "a/t", "unit": "K"})).unwrap();
    assert!(stored.in_force(|_| "2".to_owned()).is_empty());
}

#[test]
fn an_offer_states_the_fields_that_its_stream_has() {
    let all: Vec<Description> = parse(json!([
        {"stream": "z/#", "field": "t", "name": "Air", "unit": "°C", "home": false},
        {"stream": "z/#", "field": "contact", "words": {"0": "open"}},
        {"stream": "z/fish", "sensor": "Fish counter"},
        {"stream": "z/safe", "sensor": "Secret"},
        {"stream": "z/#", "overdue_after_ms": 5},
    ]));
    let stated = offer::published(&all, "z/fish");
    assert_eq!(stated.len(), 3);
    let mut options = SellOptions::new(1);
    options.description = Some("Calibrated.".to_owned());
    offer::describe(&mut options, stated, &[reading("z/fish", r#"{"t":1,"u":2}"#, 0)]);
    assert_eq!(options.title.as_deref(), Some("Fish counter"));
    assert_eq!(options.description.as_deref(), Some("Calibrated. t: Air, in °C."));
}

#[test]
fn the_samples_are_read() {
    let own = include_str!("../../../testing/compat/files/values.toml");
    let own: StoredValues = toml::from_str(own).unwrap();
    assert_eq!(own.time_zone.as_deref(), Some("Europe/Berlin"));
    assert_eq!(toml::from_str(&toml::to_string_pretty(&own).unwrap()), Ok(own.clone()));
    let all = Descriptions::new(own.in_force(|_| "1799079990000".to_owned()));
    let messages = [("hall/door", r#"{"room":"dock","contact":false}"#)];
    assert_eq!(home(&all, &messages), "Dock: Door open");
    let shared = include_str!("../../../testing/compat/files/descriptions.toml");
    assert!(toml::from_str::<PartnerValues>(shared).unwrap() != PartnerValues::default());
}

proptest! {
    /// The model asks for the state at each single millisecond.
    #[test]
    fn a_timeline_has_the_state_of_each_moment(
        readings in prop::collection::btree_map(0..60_u64, 0..3_u8, 0..20),
        erasures in prop::collection::btree_set(0..60_u64, 0..3),
        since in 0..30_u64,
    ) {
        let period = since..50;
        let value = Descriptions::default().value("d/s", &Tags::default(), "s");
        let mut builder = TimelineBuilder::new(value, &period);
        for start in &erasures {
            builder.erase_from(*start);
        }
        let before = readings.range(..since).next_back();
        for (time, state) in before.into_iter().chain(readings.range(since..)) {
            let value = Some(f64::from(*state));
            builder.add(*time, &NamedValue { value, ..NamedValue::default() });
        }
        let timeline = builder.finish();

        let mut totals = BTreeMap::<String, u64>::new();
        for moment in period {
            let last = readings.range(..=moment).next_back();
            let is_erased = |time: u64| erasures.iter().any(|it| (time + 1..=moment).contains(it));
            let held = last.filter(|(time, _)| !is_erased(**time));
            let expected = held.map(|(_, state)| state.to_string());
            let span = timeline.spans.iter().rfind(|span| span.since <= moment);
            prop_assert_eq!(span.and_then(|span| span.state.clone()), expected.clone());
            if let Some(state) = expected {
                *totals.entry(state).or_default() += 1;
            }
        }
        let mut found = timeline.totals;
        found.retain(|_, ms| *ms > 0);
        prop_assert_eq!(found, totals);
    }
}
