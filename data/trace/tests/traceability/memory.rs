//! Small texts with large trees: each holder of records has a bound.

use serde_json::{Value, json};
use weft_trace::{CONTEXT, MemoryLookup, Query, Record, find_by_id, parse_document};

use crate::events::{entry, lot, object, with};

fn shipping(fields: Value) -> Value {
    with(object(1, "shipping", &[lot("A", 60)]), fields)
}

/// A document with further `fields`, which replace earlier ones of the same name.
fn document(fields: &str) -> String {
    let text = weft_trace::document(&[Record::from_event(shipping(json!({}))).unwrap()], 0);
    format!("{},{fields}}}", text.to_string().strip_suffix('}').unwrap())
}

#[test]
fn no_part_of_a_document_becomes_a_large_tree() {
    let many = format!("[{}1]", r#"{"a":1},"#.repeat(12_000));
    let hidden = json!({"$serde_json::private::RawValue": many}).to_string();
    let events = |event: &str| document(&format!(r#""epcisBody":{{"eventList":[{event}]}}"#));
    for (text, pointer, is_too_large) in [
        (many.clone(), "", false),
        (document(&format!(r#""type":{many}"#)), "/type", false),
        (document(&format!(r#""@context":{many}"#)), "/epcisBody/eventList/0", true),
        (events(&format!(r#"{{"x":{many}}}"#)), "/epcisBody/eventList/0", true),
        (document(&format!(r#""eventTime":1,"x":{many}"#)), "", true),
    ] {
        let invalid = parse_document(text.as_bytes()).unwrap_err();
        assert_eq!((&*invalid.faults[0].pointer, invalid.is_too_large), (pointer, is_too_large));
    }
    let invalid = parse_document(events(&hidden).as_bytes()).unwrap_err();
    assert!(invalid.to_string().contains("is reserved"), "{invalid}");
    let reading = format!(r#"{{"salt":"","context":{many},"event":{}}}"#, shipping(json!({})));
    assert!(Record::from_reading(reading.as_bytes()).unwrap_err().is_too_large);
    // A query could not copy such an event into its answer.
    let named = Record::from_event(shipping(json!({"x:y": {"a": 1, "b": 1}}))).unwrap();
    let reading = String::from_utf8(named.to_reading([0; 16])).unwrap();
    let reading = reading.replace(r#""b":"#, r#""$serde_json::private::RawValue":"#);
    assert!(Record::from_reading(reading.as_bytes()).is_err());
    let extended = document(&format!(r#""x:extension":{many}"#));
    assert_eq!(parse_document(extended.as_bytes()).unwrap().len(), 1);
}

#[test]
fn the_spelling_of_a_document_changes_no_record() {
    let event = shipping(json!({"eventID": "event:1", "x:dense": vec![0; 30_000]}));
    let spaced = serde_json::to_string_pretty(&event).unwrap();
    let text = document(&format!(r#" "epcis\u0042ody" : {{ "eventList" : [ {spaced} ] }} "#));
    let records = parse_document(format!("\n{text}\n").as_bytes()).unwrap();
    assert_eq!(Vec::from_iter(records.iter().map(|one| one.event().unwrap().json())), [&event]);
    for skipped in ["1e999", r#""\ud800""#, &format!("{}{}", "[".repeat(200), "]".repeat(200))] {
        let invalid = parse_document(document(&format!(r#""x":{skipped}"#)).as_bytes());
        assert!(invalid.unwrap_err().to_string().starts_with("invalid JSON"), "{skipped}");
    }
}

#[test]
fn answers_with_large_trees_end_early_and_pages_lose_no_event() {
    let mut store = MemoryLookup::default();
    let nested = (0..100).fold(json!(1), |inner, _| json!({"": inner}));
    let fields = json!({"@context": CONTEXT, "eventID": "event:1", "x:y": vec![nested; 110]});
    let record = Record::from_event(shipping(fields)).unwrap();
    (0..12).for_each(|number| store.push(entry("farm", number, record.clone())));
    let page = |token: &str| Query::parse([("nextPageToken", token)]).unwrap().run(&store).unwrap();
    let first = page("");
    let last = page(&first.next.unwrap());
    assert_eq!((first.entries.len() + last.entries.len(), last.next), (12, None));
    assert_eq!(find_by_id(&store, "event:1").unwrap().len(), first.entries.len());
}
