//! Doubts, leads and balances: the reason that each kind of flawed data gets.

use serde_json::{Value, json};
use weft_trace::{
    Assessment, Id, MemoryLookup, Record, Request, Trace, assess, vocabulary::CONSIGNMENT,
};

use crate::events::{
    GTIN, MINUTE_MS, aggregation, at, entry, lot, object, request, store, thing, to,
    transformation, with,
};

/// The minute at which the second local day begins.
const MIDNIGHT: i64 = 23 * 60;

fn pack(minute: i64, quantity: i32) -> Value {
    aggregation(minute, "ADD", thing("bin"), &[lot("K47", quantity)])
}

fn ship(minute: i64, shop: &str) -> Value {
    to(shop, object(minute, "shipping", &[thing("bin")]))
}

fn recall(store: &MemoryLookup) -> (Trace, Assessment) {
    assess(store, &request(&format!("(01){GTIN}(10)K47"))).unwrap()
}

/// Quantity, receiver and doubt of each row with a receiver.
fn shipments(store: &MemoryLookup) -> Vec<String> {
    let (trace, assessment) = recall(store);
    let mut rows = Vec::new();
    for (at, event) in trace.events.iter().enumerate() {
        let Some(to) = event.to.as_ref().map(Id::label) else { continue };
        rows.extend(event.goods.iter().enumerate().map(|(index, goods)| {
            let quantity = goods.quantity.map_or("?".to_owned(), |quantity| quantity.to_string());
            let doubt = assessment.doubt(at, index).unwrap_or_default();
            format!("{quantity} {to} {doubt:.19}").trim().to_owned()
        }));
    }
    rows
}

#[test]
fn each_doubt_lists_the_receiver_with_its_reason() {
    let unpack = |minute, goods| aggregation(minute, "DELETE", thing("bin"), &[goods]);
    let direct = |goods| to("a", object(9, "shipping", &[goods]));
    let numbered = |id: &str, event| with(event, json!({"eventID": id}));
    let local = json!({"epcClass": Id::local_lot("shop", "jam", "K47").uri(), "quantity": 3});
    let other = json!({"epcClass": "urn:epc:class:lgtin:9521321.010002.K47", "quantity": 3});
    for (events, expected) in [
        (vec![pack(MIDNIGHT + 570, 40), ship(MIDNIGHT, "a")], &["40 a the times leave ope"][..]),
        (vec![pack(MIDNIGHT + 1_441, 40), ship(MIDNIGHT, "a")], &[]),
        (vec![ship(5, "a"), pack(5, 40)], &["40 a the times leave ope"]),
        (vec![pack(5, 40), ship(5, "a")], &["40 a"]),
        (
            vec![pack(1, 20), pack(MIDNIGHT + 9, 40), ship(MIDNIGHT, "a")],
            &["20 a", "40 a the times leave ope"],
        ),
        (vec![pack(1, 60), unpack(2, lot("K47", ())), ship(3, "a")], &["? a an unknown quantity"]),
        (
            vec![
                pack(1, 60),
                numbered("event:1", unpack(2, lot("K47", 30))),
                numbered("event:2", unpack(2, lot("K47", 30))),
                ship(3, "a"),
            ],
            &["30 a two equal events ca"],
        ),
        (
            vec![pack(1, 6), numbered("event:1", ship(2, "a")), numbered("event:2", ship(2, "a"))],
            &["6 a", "6 a an event equals an"],
        ),
        (vec![pack(1, 6), direct(lot("k 47", 8))], &["8 a k 47 probably means"]),
        (vec![pack(1, 6), direct(local)], &["3 a urn:weft:shop:lot:j"]),
        (vec![pack(1, 6), direct(other)], &[]),
        (
            vec![
                pack(MIDNIGHT + 9, 6),
                transformation(MIDNIGHT, &[thing("bin")], &[lot("jam", 2)]),
                to("a", object(3_000, "shipping", &[lot("jam", 2)])),
            ],
            &["2 a the times leave ope"],
        ),
    ] {
        assert_eq!(shipments(&store(events.clone())), expected, "{events:?}");
    }
}

#[test]
fn the_unpacking_of_a_partner_hides_no_own_shipment_and_joins_no_two_loads() {
    let next = |minute| aggregation(minute, "ADD", thing("bin"), &[lot("B", 9)]);
    for (own, expected) in [
        (vec![ship(11, "a")], &["6 a only shop states th"][..]),
        (vec![next(11), ship(12, "a")], &["6 a only shop states th"]),
        (vec![ship(2, "a"), ship(11, "b")], &["6 a", "6 b only shop states th"]),
        (vec![ship(2, "a"), next(11), ship(12, "b")], &["6 a"]),
    ] {
        let mut store = store(own.into_iter().chain([pack(1, 6)]));
        for event in [aggregation(10, "DELETE", thing("bin"), &[]), ship(13, "farm")] {
            store.push(entry("shop", 9, Record::from_event(event).unwrap()));
        }
        assert_eq!(shipments(&store), expected);
    }
}

#[test]
fn a_period_includes_a_date_that_overlaps_it() {
    let store = store([to("a", object(MIDNIGHT, "shipping", &[lot("K47", 1)]))]);
    let count = |since: i64| {
        let request = Request { since: Some(since * MINUTE_MS), ..request("K47") };
        assess(&store, &request).unwrap().0.events.len()
    };
    assert_eq!([count(MIDNIGHT + 1_439), count(MIDNIGHT + 1_440)], [1, 0]);
}

#[test]
fn shipments_without_a_link_to_the_lot_are_named_in_a_warning() {
    let product = json!({"epcClass": Id::product(GTIN, None, None).unwrap().uri()});
    let declaration = json!({"errorDeclaration": {"declarationTime": "2026-06-01T10:00:00Z"}});
    for (event, warning) in [
        (
            ship(1, "a"),
            "bin was shipped at 1970-01-01T00:01:00Z, before its first packing; check a",
        ),
        (
            to("a", object(9, "shipping", &[thing("BIN")])),
            "BIN probably means the container bin; check a",
        ),
        (to("a", object(9, "shipping", &[product])), "can mean a traced lot; check a"),
        (with(pack(5, 7), declaration), "declaration of farm matches no event"),
    ] {
        let (trace, _) = recall(&store([pack(5, 6), event]));
        assert!(trace.warnings.concat().contains(warning), "{:?}", trace.warnings);
        assert_eq!(trace.evidence, [0]);
    }
    let (guessed, _) = assess(&store([pack(5, 6)]), &request("k-47")).unwrap();
    assert_eq!(guessed.warnings, ["no event names \"k-47\"; this is the trace of K47"]);
}

#[test]
fn a_balance_counts_goods_once() {
    let goods = |count| [lot("K47", count)];
    let mut store = store([
        object(1, "commissioning", &goods(100)),
        transformation(2, &goods(10), &[lot("jam", 4)]),
        to("depot", object(3, "shipping", &goods(50))),
        at("depot", to("a", object(4, "shipping", &goods(20)))),
        pack(MIDNIGHT + 5, 30),
        ship(MIDNIGHT, "b"),
    ]);
    let onward = to("c", object(5, "shipping", &goods(5)));
    store.push(entry("a", 9, Record::from_event(onward).unwrap()));
    let (_, Assessment { balances, .. }) = recall(&store);
    let shipped = balances[0].shipped.iter();
    let shipped = shipped
        .map(|one| format!("{:?} {} {}", one.kind, one.quantity, one.to.as_ref().unwrap().label()));
    assert_eq!(
        Vec::from_iter(shipped),
        ["Direct 50 depot", "Onward 20 a", "Onward 5 c", "Possible 30 b"]
    );
    let rests = balances.iter().map(|one| format!("{} {}", one.lot.label(), one.unaccounted));
    assert_eq!(Vec::from_iter(rests), ["K47 40", "jam 4"]);
}

#[test]
fn a_shipment_has_the_load_that_its_own_company_packed() {
    let unpack = |minute, goods: &[Value]| aggregation(minute, "DELETE", thing("bin"), goods);
    for (claims, expected) in [
        (vec![pack(2, 1), unpack(3, &[])], &["60 a only shop states th"][..]),
        (vec![unpack(2, &[lot("K47", 50)])], &["60 a the quantity can be"]),
        (vec![pack(1, 60)], &["60 a", "60 a the quantity can be"]),
    ] {
        let mut store = store([pack(1, 60), ship(9, "a")]);
        for event in claims {
            store.push(entry("shop", 9, Record::from_event(event).unwrap()));
        }
        assert_eq!(shipments(&store), expected);
    }
}

#[test]
fn only_rows_that_can_be_one_delivery_are_in_doubt() {
    let noted = |note: &str, event| {
        with(event, json!({"bizTransactionList": [{"bizTransaction": thing(note)}]}))
    };
    let direct = |minute, shop| to(shop, object(minute, "shipping", &[lot("K47", 30)]));
    let pieces = json!({"quantityList": [with(lot("K47", 30), json!({"uom": "H87"}))]});
    for (second, is_doubted) in [
        (noted("dn 1", direct(65, "A")), true),
        (with(direct(5, "a"), pieces), true),
        (direct(65, "a"), false),
        (noted("DN-2", direct(5, "a")), false),
        (noted("DN-1", direct(5, "b")), false),
        (noted("DN-1", direct(5 + 1_440, "a")), false),
    ] {
        let (_, assessment) = recall(&store([noted("DN-1", direct(5, "a")), second.clone()]));
        assert_eq!(assessment.doubts.len(), usize::from(is_doubted), "{second}");
    }
    let pallets = ["p", "q"].map(|pallet| {
        let shipping = noted("DN-1", to("a", object(5, "shipping", &[thing(pallet)])));
        [aggregation(1, "ADD", thing(pallet), &[lot("K47", 30)]), shipping]
    });
    assert_eq!(shipments(&store(pallets.concat())), ["30 a", "30 a"]);
}

#[test]
fn each_cell_that_can_mean_the_lot_names_its_receiver() {
    let is_named = |traced: &str, cell: &str| {
        let shipping = to("kiosk", object(2, "shipping", &[lot(cell, 1)]));
        let store = store([object(1, "commissioning", &[lot(traced, 9)]), shipping]);
        let (trace, _) = assess(&store, &request(&format!("(01){GTIN}(10){traced}"))).unwrap();
        (trace.recall_rows().concat().concat() + &trace.warnings.concat()).contains("kiosk")
    };
    for cell in ["4711.0", "4712, 4711", "4711/4712", "Lot 4711", "L4711", "Unknown", "?"] {
        assert!(is_named("4711", cell), "{cell}");
    }
    assert!(is_named("L4711", "4711"));
    for (traced, cell) in [("4711", "47110"), ("4711", "A4711"), ("6", "01/06/2026")] {
        assert!(!is_named(traced, cell), "{cell}");
    }
}

#[test]
fn further_receivers_and_the_trips_of_a_named_container_are_in_a_warning() {
    let consign = |code| to("a", object(6, CONSIGNMENT, &[thing("bin"), lot(code, ())]));
    let direct = to("a", object(6, "shipping", &[lot("K47", 6)]));
    let places = ["a", "b"].map(|shop| json!({"type": "location", "destination": thing(shop)}));
    for (events, expected) in [
        (vec![pack(5, 6), consign("B")], "bin can have taken K47 along; check a"),
        (
            vec![direct.clone(), consign("K47"), ship(9, "b")],
            "bin can have taken K47 along; check b",
        ),
        (vec![direct.clone(), consign("K47"), pack(5, 6), consign("B")], ""),
        (
            vec![with(direct, json!({"destinationList": places}))],
            "in doubt: a shipment names 2 receivers; check a, b",
        ),
    ] {
        let (trace, _) = recall(&store(events));
        assert_eq!(trace.warnings.concat(), expected);
        assert!(!trace.evidence.contains(&1));
    }
}

#[test]
fn returns_reworks_and_spellings_of_units_leave_no_rest() {
    let goods = |count| [lot("K47", count)];
    let cases = |count, unit| [with(lot("K47", count), json!({"uom": unit}))];
    let made = object(1, "commissioning", &goods(100));
    let sent = |minute, shop, count| to(shop, object(minute, "shipping", &goods(count)));
    let received = |minute, count| object(minute, "receiving", &goods(count));
    for events in [
        vec![made.clone(), sent(2, "a", 100), received(3, 40), sent(4, "b", 40)],
        vec![made.clone(), sent(2, "a", 100), at("a", received(3, 100))],
        vec![made.clone(), received(2, 50), sent(3, "a", 50), received(4, 50), sent(5, "b", 50)],
        vec![made.clone(), transformation(2, &goods(100), &goods(95)), sent(3, "a", 95)],
        vec![made, transformation(2, &goods(10), &goods(15)), sent(3, "a", 105)],
        vec![object(1, "commissioning", &cases(5, "XCS")), object(2, "shipping", &cases(5, "CS"))],
    ] {
        let (_, Assessment { balances, .. }) = recall(&store(events.clone()));
        assert_eq!(balances[0].unaccounted.quantity, Some(0.0), "{events:?}");
    }
}

#[test]
fn the_text_of_a_scanner_finds_its_lot() {
    let store = store([pack(1, 6)]);
    for text in ["01G10K47", "]C101G10K47", "]d201G1727010110K47", "01G10K47\u{1d}3712"] {
        let (trace, _) = assess(&store, &request(&text.replace('G', GTIN))).unwrap();
        assert_eq!((trace.item.label(), trace.warnings), ("K47".to_owned(), vec![]), "{text}");
    }
}
