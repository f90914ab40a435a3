//! Tests of the selection of incidents and notes, with a made-up journal.

use serde_json::{Value, json};

use super::*;
use crate::{
    Journal,
    journal::{Entry, INCIDENT, NOTE},
};

const fn day(number: u64) -> u64 {
    START + number * DAY_MS
}

/// A step of an incident of the field `air.t`, which is above 5 from `start` on.
fn step(id: u64, action: &str, start: u64, changes: Value) -> Entry {
    let mut facts = json!({
        "incident": id, "cause": "above", "limit": 5, "stream": "shop/air", "field": "air.t",
        "start": start, "reading": { "time": start, "index": 0 },
    });
    facts.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let time = facts["end"].as_u64().unwrap_or(start);
    let [kind, action, subject] = [INCIDENT, action, "warm"].map(str::to_owned);
    Entry { time, kind, action, subject, new: Some(facts), ..Entry::default() }
}

fn entries() -> Vec<Entry> {
    let note = |time, text: &str| Entry {
        time,
        kind: NOTE.to_owned(),
        note: Some(text.to_owned()),
        ..Entry::default()
    };
    let acknowledged = Entry {
        time: day(33),
        by: Some("night".to_owned()),
        note: Some("Door\nclosed".to_owned()),
        ..step(3, "acknowledged", day(2), json!({ "end": day(3), "ending": "rule_removed" }))
    };
    vec![
        step(1, "closed", START - 9 * DAY_MS, json!({ "end": START - 8 * DAY_MS })),
        step(2, "opened", START - DAY_MS, json!({})),
        step(3, "opened", day(2), json!({})),
        // Of the other room, another field, and another stream.
        step(4, "opened", day(4), json!({})),
        step(5, "opened", day(2), json!({ "field": "h" })),
        step(6, "opened", day(2), json!({ "stream": "shop/door" })),
        note(day(5), "Calibrated"),
        note(day(32), "Moved"),
        acknowledged,
        step(7, "opened", day(34), json!({})),
    ]
}

/// The report of room `a`, with a journal in which the entry `withheld` is not opened.
fn report(withheld: Option<usize>) -> Report {
    let (mut evidence, log) = imported([
        (day(2), "air,room=a t=9"),
        (day(4), "air,room=a t=1"),
        (day(4), "air,room=b t=9"),
    ]);
    evidence.stream = "shop/air".to_owned();
    let choices = Choices { tags: "room=a".parse().unwrap(), ..at_most(5.0) };
    let report = december((evidence, log), choices).unwrap();
    let (evidence, mut log) = imported(entries().iter().map(|entry| (entry.time, json!(entry))));
    log.entries.iter_mut().for_each(seal);
    if let Some(index) = withheld {
        log.entries[index].chunk = None;
    }
    let journal = Some(Journal::new(&evidence, &log, &report));
    report.reviewed(Annexes { journal, ..Annexes::default() })
}

#[test]
fn a_report_shows_the_incidents_of_its_series_and_period_with_their_later_notes() {
    let report = report(None);
    let journal = report.journal.as_ref().unwrap();
    assert_eq!(Vec::from_iter(journal.incidents.iter().map(|incident| incident.id)), [2, 3]);
    assert_eq!((journal.notes.len(), journal.revealed_others, journal.complete), (1, 6, true));
    let (when, sentences) = &report.journal_entries()[1];
    assert_eq!(when, "2026-12-03 00:00 to 2026-12-04 00:00");
    assert_eq!(sentences[0], r#"Alarm "warm": above 5; ended as "rule removed"."#);
    assert!(sentences[1].starts_with("Acknowledged by night,"));
    assert!(sentences[1].ends_with(r#""Door closed""#));
}

#[test]
fn a_withheld_entry_of_the_period_is_stated() {
    let page = |withheld| report(Some(withheld)).document().to_string();
    assert!(page(6).contains("leaves out a part of the journal"));
    assert!(!page(7).contains("leaves out a part of the journal"));
}

#[test]
fn a_proof_needs_the_journal_from_the_first_to_the_last_step_of_those_incidents() {
    let needed = Journal::needed(&entries(), "shop/air", DECEMBER);
    assert_eq!(needed, Period { from: START - DAY_MS, to: day(33) + 1 });
}

#[test]
fn the_report_of_a_partner_says_what_it_omits() {
    let mut report = report(None);
    report.settings.by_partner = true;
    let report = report.reviewed(Annexes::default());
    assert!(report.findings().iter().any(|it| it.text.contains("omits the incidents")));
}
