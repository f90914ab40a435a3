//! True supply chains with further rows: own rows in other words, and wrong events of a partner.

use proptest::{collection::vec, option, prelude::*, sample::select};
use serde_json::{Value, json};
use weft_trace::{Lookup as _, MemoryLookup, Record, ShipmentKind, format_time};

use crate::{
    chains::{Chain, DAY_MS, LOTS, MADE, OFFSET_MS, Trip, recall, trip},
    events::{aggregation, at, entry, lot, thing, to, with},
};

const HOUR_MS: i64 = 3_600_000;

/// The way in which a company states an event again.
#[derive(Clone, Copy, Debug)]
enum Wording {
    DateOnly,
    WithLocation,
    ReceiverInCapitals,
    /// A row for the lot beside the row for its container.
    ForTheLot,
}

/// The claim of a partner about a crate that the packer has just filled.
#[derive(Clone, Copy, Debug)]
enum Claim {
    PacksOneAndEmpties,
    Unpacks(i32),
    PacksToo,
    PacksMore(i32),
}

/// Company and event, in the order of capture.
type Rows = Vec<(&'static str, Value)>;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn restated_rows_double_no_quantity(
        trips in vec(trip(), 1..3),
        wordings in vec(option::weighted(0.4, wording()), 32),
        has_other_zone in prop::bool::weighted(0.2),
    ) {
        let chain = Chain::of(&trips, false);
        let mut rows = exact_rows(&chain);
        for ((company, event), wording) in rows.clone().into_iter().zip(wordings) {
            let copy = match wording {
                _ if has_other_zone => Some(in_other_zone(event)),
                Some(wording) => restated(&chain, event, wording),
                None => None,
            };
            rows.extend(copy.map(|copy| (company, copy)));
        }
        check(&chain, rows, false);
    }

    #[test]
    fn a_partner_removes_and_changes_no_own_shipment(
        trips in vec(trip(), 1..3),
        claims in vec((option::of(claim()), -1..2_i64), 32),
    ) {
        let trips = Vec::from_iter(trips.into_iter().map(Trip::unpacked_by_packer));
        let chain = Chain::of(&trips, false);
        let mut rows = exact_rows(&chain);
        for ((_, event), (claim, delay_s)) in rows.clone().into_iter().zip(claims) {
            let is_packing = event["action"] == "ADD" && event["childQuantityList"][0].is_object();
            let claimed = claim.filter(|_| is_packing).map(|claim| claimed(&event, claim));
            for (step, one) in (0..).zip(claimed.unwrap_or_default()) {
                rows.push(("partner", timed(one, time_of(&event) + (delay_s + step) * 1_000)));
            }
        }
        check(&chain, rows, true);
    }
}

/// For each receiver, the stated quantity has no load twice, and the whole list has at least the
/// true quantity. With `is_exact`, the stated quantity is the true one, or has a doubt beside it.
fn check(chain: &Chain, rows: Rows, is_exact: bool) {
    let mut store = MemoryLookup::default();
    for (recorded, (company, event)) in (0..).zip(rows) {
        store.push(entry(company, recorded, Record::from_event(event).unwrap()));
    }
    for (number, code) in LOTS.into_iter().enumerate() {
        let (trace, assessment) = recall(&store, code);
        let balance = &assessment.balances[0];
        assert_eq!(balance.made.as_ref().unwrap().quantity, Some(f64::from(MADE)));
        for ((_, shop), count) in chain.shipped.iter().filter(|((lot, _), _)| *lot == number) {
            let sum = |is_possible: bool| -> f64 {
                let all = balance.shipped.iter();
                all.filter(|one| one.to.as_ref().unwrap().label().eq_ignore_ascii_case(shop))
                    .filter(|one| (one.kind == ShipmentKind::Possible) == is_possible)
                    .map(|one| one.quantity.quantity.unwrap())
                    .sum()
            };
            let (count, stated, possible) = (f64::from(*count), sum(false), sum(true));
            let found = format!("{shop} got {count} of {code}: {:?}", trace.recall_rows());
            // A date leaves open whether the kiosk got the goods before the shop took its part.
            let loaded = chain.shipped[&(number, shop.replace("kiosk", "shop"))];
            let most = if is_exact { count } else { f64::from(loaded) };
            assert!(stated <= most && count <= stated + possible, "{found}");
            assert!(!is_exact || stated == count || possible > 0.0, "{found}");
            assert!(possible == 0.0 || !trace.warnings.is_empty(), "{found}");
        }
        let mut evidence = MemoryLookup::default();
        trace.evidence.iter().for_each(|at| evidence.push(store.entry(*at).unwrap().unwrap()));
        assert_eq!(json!(recall(&evidence, code).1), json!(assessment));
    }
}

/// Each trip has its own day, and each shipment its own delivery note.
fn exact_rows(chain: &Chain) -> Rows {
    let (mut rows, mut time, mut was_removal) = (Rows::new(), 20_000 * DAY_MS + 8 * HOUR_MS, true);
    for (index, (company, event)) in chain.events.iter().enumerate() {
        time += if was_removal && event["action"] == "ADD" { 3 * DAY_MS } else { 60_001 };
        was_removal = event["action"] == "DELETE";
        let mut event = timed(event.clone(), time);
        if event["bizStep"] == "shipping" {
            event["bizTransactionList"] = json!([{"bizTransaction": thing(&format!("D{index}"))}]);
        }
        rows.push((company, event));
    }
    rows
}

fn restated(chain: &Chain, event: Value, wording: Wording) -> Option<Value> {
    let time = time_of(&event);
    let receiver = event["destinationList"][0]["destination"].as_str();
    let shop = receiver.map(|uri| weft_trace::Id::parse(uri).unwrap().label());
    Some(match wording {
        Wording::DateOnly => timed(event, time - (time + OFFSET_MS) % DAY_MS),
        Wording::WithLocation => at("plant", event),
        Wording::ReceiverInCapitals => to(&shop?.to_uppercase(), event),
        Wording::ForTheLot => {
            let loads = chain.shipped.iter().filter(|((_, to), _)| Some(to) == shop.as_ref());
            let goods = Vec::from_iter(loads.map(|((code, _), count)| lot(LOTS[*code], *count)));
            shop.as_ref()?;
            with(event, json!({"epcList": [], "quantityList": goods}))
        }
    })
}

fn in_other_zone(event: Value) -> Value {
    let time = time_of(&event) - HOUR_MS;
    with(timed(event, time), json!({"eventTimeZoneOffset": "+02:00"}))
}

fn claimed(packing: &Value, claim: Claim) -> Vec<Value> {
    let (parent, line) = (&packing["parentID"], &packing["childQuantityList"][0]);
    let change = |action, count: i32| {
        aggregation(0, action, parent.clone(), &[with(line.clone(), json!({"quantity": count}))])
    };
    match claim {
        Claim::PacksOneAndEmpties => {
            vec![change("ADD", 1), aggregation(0, "DELETE", parent.clone(), &[])]
        }
        Claim::Unpacks(count) => vec![change("DELETE", count)],
        Claim::PacksToo => vec![packing.clone()],
        Claim::PacksMore(count) => vec![change("ADD", count)],
    }
}

fn timed(event: Value, time: i64) -> Value {
    with(event, json!({"eventTime": format_time(time)}))
}

fn time_of(event: &Value) -> i64 {
    weft_trace::parse_time(event["eventTime"].as_str().unwrap()).unwrap()
}

fn wording() -> impl Strategy<Value = Wording> {
    use Wording::{DateOnly, ForTheLot, ReceiverInCapitals, WithLocation};
    select(&[DateOnly, WithLocation, ReceiverInCapitals, ForTheLot][..])
}

fn claim() -> impl Strategy<Value = Claim> {
    prop_oneof![
        Just(Claim::PacksOneAndEmpties),
        (1..70).prop_map(Claim::Unpacks),
        Just(Claim::PacksToo),
        (1..70).prop_map(Claim::PacksMore),
    ]
}
