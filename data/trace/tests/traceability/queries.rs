//! Filters and pages of event queries.

use proptest::prelude::*;
use serde_json::json;
use weft_trace::{MemoryLookup, Order, Query};

use crate::events::{MINUTE_MS, aggregation, at, lot, object, store, thing, transformation, with};

/// The minutes of the events on all pages.
fn minutes(store: &MemoryLookup, query: &str) -> Vec<i64> {
    let (mut found, mut next) = (Vec::new(), Some(String::new()));
    while let Some(token) = next {
        let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap());
        let page =
            Query::parse(pairs.chain([("nextPageToken", &*token)])).unwrap().run(store).unwrap();
        assert!(token.is_empty() || !page.entries.is_empty(), "an empty last page");
        found.extend(page.entries.iter().map(|one| one.record.event().unwrap().time() / MINUTE_MS));
        next = page.next;
    }
    found
}

#[test]
fn filters_match_each_spelling() {
    let serial = || json!("https://example.org/01/09521321100015/21/7");
    let declaration = json!({"errorDeclaration": {"declarationTime": "2026-06-01T10:00:00Z"}});
    let store = store([
        at("field", object(0, "commissioning", &[lot("A", 9)])),
        with(transformation(1, &[lot("A", 9)], &[serial()]), json!({"transformationID": "run:1"})),
        aggregation(2, "ADD", "urn:epc:id:sscc:9521321.0000000003".into(), &[serial()]),
        with(object(3, "shipping", &[serial()]), json!({"eventID": "event:3"})),
        with(object(4, "urn:epcglobal:cbv:bizstep:shipping", &[lot("B", 1)]), declaration),
    ]);
    for (query, expected) in [
        ("eventType=AggregationEvent|TransformationEvent", &[1, 2][..]),
        ("EQ_bizStep=https://ref.gs1.org/cbv/BizStep-shipping", &[3, 4]),
        ("EQ_action=ADD&EQ_action=DELETE&eventTypes=ObjectEvent", &[0]),
        ("GE_eventTime=1970-01-01T01:01:00 01:00&LT_eventTime=1970-01-01T00:03:00Z", &[1, 2]),
        ("LT_eventTime=1970-01-01T00:01:00Z&GE_eventTime=1970-01-01T00:03:00Z", &[]),
        ("LE_recordTime=1970-01-01T00:00:00.001Z", &[0, 1]),
        ("MATCH_epc=urn:epc:id:sgtin:9521321.010001.7", &[2, 3]),
        ("MATCH_anyEPC=urn:epc:idpat:sgtin:9521321.*.*", &[1, 2, 3]),
        ("MATCH_anyEPC=urn:epc:idpat:sgtin:9521322.*.*", &[]),
        ("MATCH_parentID=https://id.gs1.org/00/095213210000000032", &[2]),
        ("MATCH_outputEPC=urn:epc:idpat:sgtin:9521321.010001.*", &[1]),
        ("MATCH_inputEPCClass=(01)09521321100015(10)A", &[1]),
        ("MATCH_epcClass=https://id.gs1.org/01/09521321100015/10/*", &[0, 4]),
        ("EQ_bizLocation=urn:weft:farm:id:field", &[0]),
        ("EQ_readPoint=urn:weft:farm:id:field", &[]),
        ("EQ_transformationID=run:1", &[1]),
        ("EQ_eventID=event:3", &[3]),
        ("EXISTS_errorDeclaration=true", &[4]),
    ] {
        assert_eq!(minutes(&store, query), expected, "{query}");
    }
    for name in
        ["WD_readPoint", "perPage", "GE_eventTime", "EQ_action", "nextPageToken", "MATCH_epc"]
    {
        assert!(Query::parse([(name, "0")]).unwrap_err().to_string().contains(name));
    }
}

#[test]
fn pages_return_each_event_once() {
    let store =
        store((0..60).rev().map(|minute| object(minute, "storing", &[thing("a"), thing("b")])));
    for size in [1, 7, 60, 5_000] {
        let query = format!("MATCH_epc=urn:weft:farm:id:a|urn:weft:farm:id:b&perPage={size}");
        assert_eq!(minutes(&store, &query), Vec::from_iter(0..60));
    }
}

proptest! {
    #[test]
    fn bytes_of_an_order_sort_like_the_order(pair in any::<[(bool, i64, u64); 2]>()) {
        let [one, other] = pair.map(|(is_early, recorded, position)| {
            Order { time: -i64::from(is_early), recorded, position }
        });
        prop_assert_eq!(one.to_bytes().cmp(&other.to_bytes()), one.cmp(&other));
        prop_assert_eq!(Order::from_bytes(one.to_bytes()), one);
    }
}
