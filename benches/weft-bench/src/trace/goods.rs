//! Workload of the trace benchmark: harvests, each with 5,000 events that its trace must find.
//!
//! A harvest becomes 1,000 lots. Each lot is packed into a crate, shipped, received and unpacked.
//! All harvests use the same crates, so a trace must tell their loads apart by time.

use std::ops::Range;

use serde_json::{Value, json};
use weft_trace::{CONTEXT, format_time};

pub(super) const LOT_EVENTS: u32 = 5;
pub(super) const HARVEST_EVENTS: u32 = 5_000;
/// Time of event 0: the start of 2026.
const START_MS: i64 = 1_767_225_600_000;

/// The harvest to which event `number` belongs.
pub(super) fn harvest(number: u32) -> String {
    format!("urn:epc:class:lgtin:9521321.010002.H{}", number / HARVEST_EVENTS)
}

/// The lot to which event `number` belongs.
pub(super) fn lot(number: u32) -> String {
    format!("urn:epc:class:lgtin:9521321.010001.L{}", number / LOT_EVENTS)
}

pub(super) fn id(number: u32) -> String {
    format!("urn:uuid:00000000-0000-4000-8000-{number:012}")
}

pub(super) fn time(number: u32) -> String {
    format_time(START_MS + i64::from(number) * 1_000)
}

pub(super) fn document(numbers: Range<u32>) -> Value {
    json!({
        "@context": [CONTEXT], "type": "EPCISDocument", "schemaVersion": "2.0",
        "creationDate": time(numbers.end),
        "epcisBody": { "eventList": Value::from_iter(numbers.map(event)) },
    })
}

fn event(number: u32) -> Value {
    let container =
        format!("urn:epc:id:grai:9521321.00001.{}", number % HARVEST_EVENTS / LOT_EVENTS);
    let goods = json!([{ "epcClass": lot(number), "quantity": 60 }]);
    let mut event = match number % LOT_EVENTS {
        0 => json!({
            "type": "TransformationEvent", "outputQuantityList": goods,
            "inputQuantityList": [{ "epcClass": harvest(number), "quantity": 7.5, "uom": "KGM" }],
        }),
        1 => json!({
            "type": "AggregationEvent", "action": "ADD", "bizStep": "packing",
            "parentID": container, "childQuantityList": goods,
        }),
        step @ (2 | 3) => json!({
            "type": "ObjectEvent", "action": "OBSERVE", "epcList": [container],
            "bizStep": if step == 2 { "shipping" } else { "receiving" },
        }),
        _ => json!({
            "type": "AggregationEvent", "action": "DELETE", "bizStep": "unpacking",
            "parentID": container,
        }),
    };
    let members = [
        ("eventID", json!(id(number))),
        ("eventTime", json!(time(number))),
        ("eventTimeZoneOffset", json!("+00:00")),
        ("bizLocation", json!({ "id": "urn:epc:id:sgln:9521321.00001.0" })),
    ];
    if let Some(event) = event.as_object_mut() {
        event.extend(members.map(|(name, value)| (name.to_owned(), value)));
    }
    event
}
