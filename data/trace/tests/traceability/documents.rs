//! Validation of documents, event ids and readings.

use serde_json::{Value, json};
use weft_trace::{CONTEXT, Id, Invalid, Record, document, parse_document, query_document};

use crate::events::{GTIN, entry, lot, object, thing, with};

fn shipping() -> Value {
    object(1, "shipping", &[lot("A", 60)])
}

fn parse(context: Value, events: &[Value]) -> Result<Vec<Record>, Invalid> {
    let fields = json!({"@context": context, "epcisBody": {"eventList": events}});
    parse_document(format!("\u{feff}{}", with(document(&[], 0), fields)).as_bytes())
}

#[test]
fn valid_events_stay_unchanged_in_a_reading() {
    for fields in [
        json!({"bizStep": "urn:epcglobal:cbv:bizstep:shipping", "disposition": null}),
        json!({"bizStep": "https://example.org/washing", "x:y": [{"z": 0.1}]}),
        json!({"eventTime": "1969-12-31t23:59:60.12345678901z", "eventTimeZoneOffset": "-14:00"}),
        json!({"type": "https://example.org/Weighing", "action": 7}),
        json!({"eventTime": "2026-06-01T10:00:00.5-23:59"}),
        json!({"quantityList": []}),
        json!({"sensorElementList": [{"sensorMetadata": {"endTime": "9999-12-31T23:59:59Z"}}]}),
        json!({"type": "TransactionEvent", "bizTransactionList": [{"bizTransaction": "po:1"}]}),
    ] {
        let event = with(with(shipping(), json!({"eventID": "event:1"})), fields);
        let reading = Record::from_event(event.clone()).unwrap().to_reading([7; 16]);
        assert_eq!(Record::from_reading(&reading).unwrap().event().unwrap().json(), &event);
    }
}

#[test]
fn a_single_event_with_a_context_is_a_document() {
    let event = with(shipping(), json!({"@context": CONTEXT}));
    assert_eq!(parse_document(event.to_string().as_bytes()).unwrap().len(), 1);
}

#[test]
fn each_fault_has_its_pointer() {
    for (pointer, fields) in [
        ("eventTime", json!({"eventTime": "2026-06-01T10:00:00"})),
        ("eventTime", json!({"eventTime": "2026-02-30T10:00:00Z"})),
        ("eventTime", json!({"eventTime": "20260601T10+02"})),
        ("eventTime", json!({"eventTime": "2026-06-01 10:00:00Z"})),
        ("eventTime", json!({"eventTime": "2026-06-01T10:00:00,5Z"})),
        ("eventTime", json!({"eventTime": "2026-06-01T10:00:00.Z"})),
        ("eventTime", json!({"eventTime": "+002026-06-01T10:00Z"})),
        ("eventTime", json!({"eventTime": "2026-06-01T10:00:00+24:00"})),
        ("eventTimeZoneOffset", json!({"eventTimeZoneOffset": "+14:30"})),
        ("action", json!({"action": null})),
        ("type", json!({"type": "objectEvent"})),
        ("bizStep", json!({"bizStep": "shiping"})),
        ("sourceList", json!({"sourceList": {}})),
        ("epcList", json!({"epcList": null, "quantityList": []})),
        ("epcList/0", json!({"epcList": ["https://example.org/00/095213210000000033"]})),
        ("childEPCs", json!({"childEPCs": [thing("crate")]})),
        ("quantityList/0/quantity", json!({"quantityList": [lot("A", "60")]})),
        ("errorDeclaration/declarationTime", json!({"errorDeclaration": {}})),
    ] {
        let invalid = parse(CONTEXT.into(), &[shipping(), with(shipping(), fields)]).unwrap_err();
        let pointers = Vec::from_iter(invalid.faults.into_iter().map(|fault| fault.pointer));
        assert_eq!(pointers, [format!("/epcisBody/eventList/1/{pointer}")]);
    }
}

#[test]
fn large_events_and_repeated_large_contexts_are_refused() {
    let padded = |bytes| with(shipping(), json!({"x:pad": "x".repeat(bytes)}));
    assert!(parse(CONTEXT.into(), &[padded(61_000)]).unwrap()[0].declaration(0, None, &[]).is_ok());
    assert!(parse(CONTEXT.into(), &[padded(61_440)]).unwrap_err().is_too_large);
    assert!(parse("x".repeat(50_000).into(), &vec![json!({}); 700]).unwrap_err().is_too_large);
}

#[test]
fn the_id_follows_from_the_content_alone() {
    let id = |fields| {
        let record = Record::from_event(with(shipping(), fields)).unwrap();
        record.event().unwrap().id().to_owned()
    };
    let time = "2026-06-01T10:00:00Z";
    for fields in [
        json!({"recordTime": time, "@context": CONTEXT}),
        json!({"errorDeclaration": {"declarationTime": time}}),
        json!({"quantityList": [lot("A", 60.0)]}),
    ] {
        assert_eq!(id(fields), "urn:uuid:f2b5d367-e734-873c-9497-b67393048e50");
    }
    assert_ne!(id(json!({"quantityList": [lot("A", 61)]})), id(json!({})));
}

#[test]
fn joined_documents_keep_records_and_the_meaning_of_prefixes() {
    let context = |uri| json!([CONTEXT, {"x": uri}]);
    let mut records = vec![Record::description(&Id::product(GTIN, None, None).unwrap(), "jam")];
    records.extend(["a:", "b:"].map(|uri| parse(context(uri), &[shipping()]).unwrap().remove(0)));
    let prints = |records: &[Record]| Vec::from_iter(records.iter().map(Record::fingerprint));
    let again =
        |document: &Value| prints(&parse_document(document.to_string().as_bytes()).unwrap());
    let joined = document(&records, 0);
    assert_eq!(again(&joined), prints(&records));
    assert_eq!(joined["@context"], context("a:"));
    assert_eq!(joined["epcisBody"]["eventList"][1]["@context"], context("b:"));
    let entries = Vec::from_iter(records.iter().map(|one| entry("farm", 5, one.clone())));
    assert_eq!(again(&query_document(&entries, 0)), prints(&records[1..]));
}
