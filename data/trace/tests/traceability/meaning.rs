//! Spellings of one event, and the forms in which the food trade writes documents.

use serde_json::{Value, json};
use weft_trace::{CONTEXT, MemoryLookup, Record, find_original, parse_document};

use crate::events::{entry, lot, object, store, trace, transformation, with};

fn shipping(fields: Value) -> Record {
    let event = object(60, "shipping", &[lot("A", 60), lot("B", 5)]);
    Record::from_event(with(with(event, json!({"x:path": [1, 2]})), fields)).unwrap()
}

#[test]
fn only_another_meaning_makes_another_event() {
    let urn = json!({"epcClass": "urn:epc:class:lgtin:9521321.010001.A", "quantity": 60.0});
    for (fields, is_equal) in [
        (json!({"eventTime": "1970-01-01T03:00:00.000+02:00"}), true),
        (json!({"quantityList": [lot("B", 5), urn]}), true),
        (json!({"bizStep": "https://ref.gs1.org/cbv/BizStep-shipping"}), true),
        (json!({"epcList": null, "sourceList": [], "disposition": null}), true),
        (json!({"eventTime": "1970-01-01T01:00:00.001Z"}), false),
        (json!({"quantityList": [lot("A", 5), lot("B", 60)]}), false),
        (json!({"x:path": [2, 1]}), false),
    ] {
        let (mut store, other) = (MemoryLookup::default(), shipping(fields.clone()));
        store.push(entry("farm", 0, shipping(json!({}))));
        let original = find_original(&store, "gateway/farm", other.event().unwrap()).unwrap();
        assert_eq!(original.is_some(), is_equal, "{fields}");

        let mut both = store.clone();
        both.push(entry("farm", 1, other.clone()));
        assert_eq!(trace(&both, "A").events.len(), if is_equal { 1 } else { 2 }, "{fields}");

        store.push(entry("farm", 1, other.declaration(0, None, &[]).unwrap()));
        let traced = weft_trace::trace(&store, &crate::events::request("A"));
        assert_eq!(traced.is_err(), is_equal, "{fields}");
    }
}

#[test]
fn the_lot_number_finds_and_labels_any_lot() {
    for class in [
        "urn:gdst:fish.example:product:lot:class:boat.tuna.ln-7",
        "https://fish.example/lots/4711",
        "urn:epc:idpat:sgtin:9521321.010001.*",
    ] {
        let event = object(1, "commissioning", &[json!({"epcClass": class, "quantity": 3})]);
        let store = store([with(event, json!({"ilmd": {"cbvmda:lotNumber": "LN-7"}}))]);
        assert_eq!(trace(&store, "LN-7").recall_rows()[0][1], "LN-7", "{class}");
    }
}

#[test]
fn a_uuid_joins_transformations_and_an_empty_id_does_not() {
    let uuid = "3f2b8c1e-5a70-4c1d-9e55-0b6d2a7c4e19";
    for (ids, count) in [([uuid, &format!("urn:uuid:{uuid}")], 2), (["", ""], 1)] {
        let events = [("A", "B"), ("C", "D")].into_iter().zip(ids).map(|((input, output), id)| {
            let event = transformation(1, &[lot(input, 1)], &[lot(output, 1)]);
            with(event, json!({"transformationID": id}))
        });
        assert_eq!(trace(&store(events), "A").events.len(), count);
    }
}

#[test]
fn the_header_of_a_query_document_names_products() {
    let goods = json!({"epcClass": "urn:gdst:fish.example:product:lot:class:boat.tuna.7.b"});
    let attributes = json!([{"id": "urn:epcglobal:cbv:mda#descriptionShort", "attribute": "Tuna"}]);
    let product =
        json!({"id": "urn:gdst:fish.example:product:class:boat.tuna", "attributes": attributes});
    let kind = "urn:epcglobal:epcis:vtype:EPCClass";
    let list = json!([{"type": kind, "vocabularyElementList": [{"id": ""}, product]}]);
    let results = json!({"resultsBody": {"eventList": [object(1, "shipping", &[goods])]}});
    for name in ["epcisMasterData", "EPCISMasterData"] {
        let document = json!({
            "@context": CONTEXT, "type": "EPCISQueryDocument",
            "epcisHeader": {name: {"vocabularyList": list}}, "epcisBody": {"queryResults": results},
        });
        let mut store = MemoryLookup::default();
        for record in parse_document(document.to_string().as_bytes()).unwrap() {
            store.push(entry("farm", 0, record));
        }
        assert_eq!(trace(&store, "7.b").recall_rows()[0][1..3], ["7.b", "Tuna"]);
    }
}
