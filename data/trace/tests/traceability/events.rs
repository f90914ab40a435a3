//! Builders of events and stores. Times are minutes since 1970.

use serde_json::{Value, json};
use weft_trace::{
    Company, Entry, Id, LocalKind, MemoryLookup, Record, Request, Trace, format_time,
};

pub(crate) const MINUTE_MS: i64 = 60_000;
pub(crate) const GTIN: &str = "09521321100015";

pub(crate) fn lot(code: &str, quantity: impl Into<Value>) -> Value {
    let class = Id::product(GTIN, Some(code), None).unwrap().uri();
    json!({"epcClass": class, "quantity": quantity.into()})
}

pub(crate) fn thing(code: &str) -> Value {
    Id::local("farm", LocalKind::Thing, code).uri().into()
}

pub(crate) fn with(mut event: Value, fields: Value) -> Value {
    event.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    event
}

pub(crate) fn object(minute: i64, step: &str, goods: &[Value]) -> Value {
    let action = if step == "commissioning" { "ADD" } else { "OBSERVE" };
    let event = with(base("ObjectEvent", minute), json!({"action": action, "bizStep": step}));
    with(event, lists("epcList", "quantityList", goods))
}

pub(crate) fn aggregation(minute: i64, action: &str, parent: Value, goods: &[Value]) -> Value {
    let event =
        with(base("AggregationEvent", minute), json!({"action": action, "parentID": parent}));
    with(event, lists("childEPCs", "childQuantityList", goods))
}

pub(crate) fn transformation(minute: i64, inputs: &[Value], outputs: &[Value]) -> Value {
    let event = base("TransformationEvent", minute);
    let event = with(event, lists("inputEPCList", "inputQuantityList", inputs));
    with(event, lists("outputEPCList", "outputQuantityList", outputs))
}

pub(crate) fn at(place: &str, event: Value) -> Value {
    with(event, json!({"bizLocation": {"id": thing(place)}}))
}

pub(crate) fn to(place: &str, event: Value) -> Value {
    with(event, json!({"destinationList": [{"type": "location", "destination": thing(place)}]}))
}

pub(crate) fn entry(company: &str, recorded: i64, record: Record) -> Entry {
    let company = Company { id: format!("gateway/{company}"), name: company.to_owned() };
    Entry { record, company, recorded, proved: true }
}

pub(crate) fn store(events: impl IntoIterator<Item = Value>) -> MemoryLookup {
    let mut store = MemoryLookup::default();
    for (recorded, event) in (0..).zip(events) {
        store.push(entry("farm", recorded, Record::from_event(event).unwrap()));
    }
    store
}

pub(crate) fn request(item: &str) -> Request {
    Request { item: item.to_owned(), ..Request::default() }
}

pub(crate) fn trace(store: &MemoryLookup, item: &str) -> Trace {
    weft_trace::trace(store, &Request { sensors: true, ..request(item) }).unwrap()
}

fn base(kind: &str, minute: i64) -> Value {
    let time = format_time(minute * MINUTE_MS);
    json!({"type": kind, "eventTime": time, "eventTimeZoneOffset": "+01:00"})
}

fn lists(instances: &str, quantities: &str, goods: &[Value]) -> Value {
    let (single, counted): (Vec<_>, Vec<_>) = goods.iter().partition(|one| one.is_string());
    json!({instances: single, quantities: counted})
}
