//! The parts of a trace that the model lacks: texts, loggers, warnings, limits and cost.

use std::{assert_matches, cell::Cell, ops::RangeInclusive};

use serde_json::{Value, json};
use weft_trace::{
    Entry, Id, IndexKey, Lookup, MemoryLookup, Order, Record, Request, Scan, Trace, TraceError,
    TraceFile, withdrawn_by,
};

use crate::events::{
    GTIN, MINUTE_MS, aggregation, at, entry, lot, object, request, store, thing, trace,
    transformation, with,
};

fn lines(trace: &Trace) -> Vec<String> {
    let events = trace.events.iter();
    events.map(|one| format!("{} {} {}", one.direction, one.step, one.summary)).collect()
}

fn kilograms(quantity: f64) -> Value {
    with(lot("F", quantity), json!({"uom": "KGM"}))
}

fn logger(minute: i64, action: &str, host: &str) -> Value {
    let event = aggregation(minute, action, thing(host), &[thing(&format!("logger of {host}"))]);
    let sensors = json!([{"sensorMetadata": {"rawData": format!("weft:gateway/{host}/temp")}}]);
    with(event, json!({"type": "AssociationEvent", "sensorElementList": sensors}))
}

fn delivery() -> Vec<Value> {
    let papers = json!({
        "destinationList": [{"type": "location", "destination": thing("north")}],
        "bizTransactionList": [{"type": "desadv", "bizTransaction": thing("D-1")}],
    });
    vec![
        at("field", object(1, "commissioning", &[kilograms(480.0)])),
        at("hall", transformation(2, &[kilograms(480.0)], &[lot("B", 96), lot("juice", 5)])),
        aggregation(3, "ADD", thing("c1"), &[lot("B", 40)]),
        aggregation(4, "ADD", thing("c2"), &[lot("B", 20)]),
        aggregation(5, "ADD", thing("pallet"), &[thing("c1"), thing("c2")]),
        with(at("hall", object(6, "shipping", &[thing("pallet")])), papers),
        at("north", object(7, "receiving", &[thing("pallet")])),
        aggregation(8, "DELETE", thing("pallet"), &[]),
        object(9, "shipping", &[thing("pallet")]),
    ]
}

#[test]
fn lines_and_recall_rows_have_the_quantities_in_containers() {
    let mut store = store(delivery());
    let north = Id::parse(thing("north").as_str().unwrap()).unwrap();
    let product = Id::product(GTIN, None, None).unwrap();
    for (id, text) in [(&north, "Kiosk"), (&north, "Shop"), (&product, "berries")] {
        store.push(entry("farm", 0, Record::description(id, text)));
    }
    let whole = trace(&store, "B");
    let expected = [
        "backward commissioning 480 KGM of F at field",
        "backward transformation 480 KGM of F -> 96 of B at hall",
        "forward aggregation 40 into c1",
        "forward aggregation 20 into c2",
        "forward aggregation 60 into pallet",
        "forward shipping 60 to Shop",
        "forward receiving 60 at Shop",
        "forward aggregation 60 out of pallet",
    ];
    assert_eq!(lines(&whole), expected);
    assert!(whole.warnings.is_empty());
    let (since, until) = (Some(6 * MINUTE_MS), Some(7 * MINUTE_MS));
    let rows =
        weft_trace::trace(&store, &Request { since, until, ..request("F") }).unwrap().recall_rows();
    let expected = format!(
        "(01){GTIN}(10)B,B,berries,60,,shipping,1970-01-01T00:06:00Z,hall,,Shop (north),hall,\
         desadv,D-1,pallet,farm,{},true",
        whole.events[5].id,
    );
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.join(","))), [expected]);
}

#[test]
fn a_process_stands_for_the_missing_side_of_a_transformation() {
    let parts = [transformation(1, &[lot("F", 2)], &[]), transformation(2, &[], &[lot("B", 3)])];
    let store = store(parts.map(|part| with(part, json!({"transformationID": thing("run")}))));
    let summaries = trace(&store, "B").events.into_iter().map(|event| event.summary);
    assert_eq!(Vec::from_iter(summaries), ["2 of F -> run", "run -> 3 of B"]);
}

#[test]
fn loggers_apply_only_while_the_goods_are_there() {
    let links = ["pallet", "field", "hall", "elsewhere"].map(|host| logger(0, "ADD", host));
    let later = [logger(6, "ADD", "c1"), logger(7, "DELETE", "c1"), logger(20, "ADD", "north")];
    let mut store = store(delivery().into_iter().chain(links).chain(later));
    let other = at("south", object(30, "receiving", &[lot("B", 36)]));
    store.push(entry("south", 0, Record::from_event(other).unwrap()));
    let trace = trace(&store, "B");
    let minute = |ms| ms / MINUTE_MS;
    let spans =
        trace.loggers.iter().map(|one| (&*one.stream, minute(one.from), one.until.map(minute)));
    let expected = [
        ("field/temp", 1, Some(2)),
        ("hall/temp", 2, Some(6)),
        ("pallet/temp", 5, Some(8)),
        ("c1/temp", 6, Some(7)),
        ("north/temp", 20, None),
    ];
    assert_eq!(Vec::from_iter(spans), expected);
}

#[test]
fn a_doubtful_unpacking_hides_no_shipping_and_gives_a_warning() {
    let change = |minute, action, goods| aggregation(minute, action, thing("bin"), &[goods]);
    for (event, warning) in [
        (change(4, "DELETE", kilograms(0.3)), None),
        (change(4, "DELETE", lot("F", 3)), Some("not comparable")),
        (change(4, "ADD", lot("other", 3)), Some("loaded again")),
    ] {
        let store = store([
            change(1, "ADD", kilograms(0.1)),
            change(2, "ADD", kilograms(0.2)),
            object(3, "receiving", &[thing("bin")]),
            event,
            object(5, "shipping", &[thing("bin")]),
        ]);
        let Trace { events, warnings, .. } = trace(&store, "F");
        assert_eq!(events.last().unwrap().step == "shipping", warning.is_some());
        assert_eq!(warnings.len(), warning.iter().len());
        assert!(warnings.concat().contains(warning.unwrap_or_default()));
    }
}

#[test]
fn a_correction_replaces_its_event_and_keeps_it_out_of_the_evidence() {
    let shipping =
        |id, count| with(object(1, "shipping", &[lot("B", count)]), json!({"eventID": id}));
    let mut store = store([shipping("event:wrong", 69), shipping("event:right", 96)]);
    let copy = Record::from_event(shipping("event:copy", 69)).unwrap();
    let declaration = copy.declaration(0, Some("incorrect_data"), &["event:right".into()]).unwrap();
    let withdrawn = |company| withdrawn_by(&store, company, declaration.event().unwrap()).unwrap();
    assert_eq!((withdrawn("gateway/farm").len(), withdrawn("gateway/other").len()), (1, 0));
    store.push(entry("farm", 9, declaration));
    let trace = trace(&store, "B");
    assert_eq!(lines(&trace), ["forward shipping 96"]);
    let file = serde_json::to_value(TraceFile::new(&trace)).unwrap();
    assert_eq!(file["notes"], json!(["corrected: shipping at 1970-01-01T00:01:00Z, event:right"]));
    assert_eq!((trace.events[0].corrected, trace.evidence), (true, vec![1]));
}

#[test]
fn a_code_must_name_one_item() {
    let local = json!({"epcClass": Id::local_lot("farm", "jam", "B").uri()});
    let goods = [lot("B", 1), local, lot("A:7", 1), "(00)095213210000000032".into()];
    let store = store([object(1, "storing", &goods)]);
    let result = |item| weft_trace::trace(&store, &request(item)).map(|trace| trace.item.label());
    assert_eq!(result(" A:7 ").unwrap(), "A:7");
    assert_eq!(result("00095213210000000032").unwrap(), "(00)095213210000000032");
    let Err(TraceError::Ambiguous { candidates, .. }) = result("B") else { panic!("one item") };
    assert_eq!(candidates.len(), 2);
    assert_matches!(result("C"), Err(TraceError::Unknown(_)));
    assert_matches!(result("(01)1"), Err(TraceError::BadIdentifier(_)));
}

#[test]
fn sixteen_containers_can_be_nested() {
    let level = |number: i64| thing(&number.to_string());
    for (depth, expected) in [(16, None), (17, Some(TraceError::TooDeep))] {
        let store = store((0..depth).map(|at| aggregation(at, "ADD", level(at + 1), &[level(at)])));
        for item in [0, depth] {
            assert_eq!(weft_trace::trace(&store, &request(&item.to_string())).err(), expected);
        }
    }
}

/// Counts scans, their results, and records.
struct CountingLookup(MemoryLookup, Cell<usize>);

impl Lookup for CountingLookup {
    type Error = !;

    fn scan(
        &self,
        key: IndexKey,
        range: RangeInclusive<Order>,
        scan: Scan,
        limit: usize,
    ) -> Result<Vec<Order>, !> {
        self.0
            .scan(key, range, scan, limit)
            .inspect(|found| self.1.update(|sum| sum + 1 + found.len()))
    }

    fn entry(&self, position: u64) -> Result<Option<Entry>, !> {
        self.1.update(|sum| sum + 1);
        self.0.entry(position)
    }
}

#[test]
fn the_cost_of_a_trace_does_not_grow_with_the_other_uses_of_an_ingredient() {
    let run =
        |number: i64| transformation(number, &[lot("salt", 1)], &[lot(&format!("R{number}"), 1)]);
    let [few, many] = [10, 100].map(|runs| {
        let store = CountingLookup(store((0..runs).map(run)), Cell::new(0));
        weft_trace::assess(&store, &request("R5")).unwrap();
        store.1.get()
    });
    assert_eq!(few, many);
}

#[test]
fn the_cost_of_a_trace_does_not_grow_with_the_reuse_of_containers() {
    let trip = |number: i64| {
        let (start, load) = (10 * number, [lot(&number.to_string(), 6)]);
        let events = [
            aggregation(start, "ADD", thing("crate"), &load),
            aggregation(start + 1, "ADD", thing("pallet"), &[thing("crate")]),
            object(start + 2, "receiving", &[thing("pallet")]),
            aggregation(start + 3, "DELETE", thing("pallet"), &[thing("crate")]),
            aggregation(start + 4, "DELETE", thing("crate"), &load),
        ];
        events.map(|event| at("hall", event))
    };
    let [few, many] = [10, 100].map(|trips| {
        let store = CountingLookup(store((-trips..trips).flat_map(trip)), Cell::new(0));
        let trace = weft_trace::trace(&store, &request("0")).unwrap();
        assert_eq!((trace.events.len(), trace.evidence.len()), (5, 5), "no other trip");
        store.1.get()
    });
    assert_eq!(few, many);
}
