//! True supply chains, and the flawed records that companies keep of them.

use std::collections::BTreeMap;

use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value, json};
use weft_trace::{
    Assessment, Id, Lookup as _, MemoryLookup, Record, ShipmentKind, Trace, assess, format_time,
};

use crate::events::{GTIN, aggregation, entry, lot, object, request, thing, to, with};

pub(crate) const LOTS: [&str; 2] = ["K-47", "B9"];
pub(crate) const MADE: i32 = 1_000;
pub(crate) const DAY_MS: i64 = 86_400_000;
/// The local time of all companies is one hour ahead of UTC.
pub(crate) const OFFSET_MS: i64 = 3_600_000;
const SPELLINGS: [[&str; 2]; 4] = [
    ["k47", "0b9"],
    ["Lot%20K-47", "B9.0"],
    ["K-47%2C%20K-48", "B8%2FB9"],
    ["batch%3Ak47", "L-B9"],
];

/// One use of the crates. Each trip has its own shops.
#[derive(Clone, Debug)]
pub(crate) struct Trip {
    /// Lot and quantity for each crate.
    loads: Vec<(usize, i32)>,
    is_on_pallet: bool,
    /// The quantity of the first crate that stays at a first shop.
    drop: Option<i32>,
    is_unpacked_by_shop: bool,
    /// The number of events after which a stranger states by mistake that all is unpacked.
    mistake: Option<usize>,
}

/// The flaws in the record of one event.
#[derive(Clone, Copy, Debug, Default)]
struct Flaws {
    /// Unit of the stated time, in ms.
    precision_ms: i64,
    is_blank: bool,
    /// Other spellings of the two lots, as parts of a URI.
    spelling: Option<[&'static str; 2]>,
    is_repeated: bool,
    /// Place in the order of capture.
    rank: u8,
}

#[derive(Default)]
pub(crate) struct Chain {
    /// Company and event, in their true order.
    pub(crate) events: Vec<(&'static str, Value)>,
    /// The quantity that left for each receiver, by lot and receiver.
    pub(crate) shipped: BTreeMap<(usize, String), i32>,
    /// The quantity that left the packer, by lot.
    sold: [i32; 2],
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn flawed_records_lose_no_receiver_and_double_no_quantity(
        trips in vec(trip(), 1..4),
        gaps_s in vec(prop_oneof![1..40_i64, 60..9_000_i64, 9_000..90_000_i64], 64),
        flaws in vec(flaws(), 64),
    ) {
        let chain = Chain::of(&trips, true);
        let once = Vec::from_iter(flaws.iter().map(|one| Flaws { is_repeated: false, ..*one }));
        let (store, without_repeats) = (chain.store(&gaps_s, &flaws), chain.store(&gaps_s, &once));
        for (number, code) in LOTS.into_iter().enumerate() {
            let (trace, assessment) = recall(&store, code);
            let rows = trace.recall_rows();
            for (_, shop) in chain.shipped.keys().filter(|(lot, _)| *lot == number) {
                prop_assert!(rows.iter().any(|row| row[9] == *shop), "{} lacks {}", code, shop);
            }
            let (plain, expected) = recall(&without_repeats, code);
            prop_assert_eq!(json!([&rows, &assessment]), json!([plain.recall_rows(), expected]));
            check_quantities(&trips, number, &trace, &assessment);

            let mut evidence = MemoryLookup::default();
            trace.evidence.iter().for_each(|at| evidence.push(store.entry(*at).unwrap().unwrap()));
            let (proved, reassessed) = recall(&evidence, code);
            prop_assert_eq!(json!([rows, assessment]), json!([proved.recall_rows(), reassessed]));
        }
    }

    #[test]
    fn exact_records_leave_no_doubt_and_balance(
        trips in vec(trip(), 1..4),
        flaws in vec(flaws(), 64),
    ) {
        let chain = Chain::of(&trips, false);
        let exact = |Flaws { is_repeated, rank, .. }| {
            Flaws { precision_ms: 1, is_repeated, rank, ..Flaws::default() }
        };
        let store = chain.store(&[600; 64], &Vec::from_iter(flaws.into_iter().map(exact)));
        for (number, code) in LOTS.into_iter().enumerate() {
            let (trace, Assessment { doubts, balances, .. }) = recall(&store, code);
            prop_assert_eq!((doubts, trace.warnings), (vec![], vec![]));
            let mut shipped = BTreeMap::new();
            for one in &balances[0].shipped {
                prop_assert_ne!(one.kind, ShipmentKind::Possible);
                shipped.insert(one.to.as_ref().unwrap().label(), one.quantity.quantity.unwrap());
            }
            let own = chain.shipped.iter().filter(|((lot, _), _)| *lot == number);
            let expected = own.map(|((_, shop), count)| (shop.clone(), f64::from(*count)));
            prop_assert_eq!(shipped, BTreeMap::from_iter(expected));
            let rest = f64::from(MADE - chain.sold[number]);
            prop_assert_eq!(balances[0].unaccounted.quantity, Some(rest));
        }
    }
}

/// Without a doubt, no row has two loads of one crate, and no balance counts a load twice.
fn check_quantities(trips: &[Trip], lot: usize, trace: &Trace, assessment: &Assessment) {
    let loads = |at: usize| {
        let loads = trips.iter().filter_map(move |trip| trip.loads.get(at));
        loads.filter(move |load| load.0 == lot).map(|load| f64::from(load.1))
    };
    let most: f64 = (0..2).map(|at| loads(at).fold(0.0, f64::max)).sum();
    for (at, event) in trace.events.iter().enumerate().filter(|(_, event)| event.to.is_some()) {
        let certain =
            (0..).zip(&event.goods).filter(|(goods, _)| assessment.doubt(at, *goods).is_none());
        assert!(certain.filter_map(|(_, goods)| goods.quantity).sum::<f64>() <= most);
    }
    let balance = &assessment.balances[0];
    let direct = balance.shipped.iter().filter(|one| one.kind == ShipmentKind::Direct);
    assert!(
        direct.filter_map(|one| one.quantity.quantity).sum::<f64>() <= (0..2).flat_map(loads).sum()
    );
    assert!(balance.made.as_ref().unwrap().quantity.is_none_or(|made| made == f64::from(MADE)));
}

pub(crate) fn recall(store: &MemoryLookup, code: &str) -> (Trace, Assessment) {
    assess(store, &request(&Id::product(GTIN, Some(code), None).unwrap().uri())).unwrap()
}

pub(crate) fn trip() -> impl Strategy<Value = Trip> {
    let loads = vec((0..LOTS.len(), 10..60), 1..3);
    let mistake = option::weighted(0.3, 1..5_usize);
    (loads, any::<[bool; 2]>(), option::of(1..10), mistake).prop_map(
        |(loads, [is_on_pallet, is_unpacked_by_shop], drop, mistake)| {
            let is_on_pallet = is_on_pallet || loads.len() > 1;
            Trip { loads, is_on_pallet, drop, is_unpacked_by_shop, mistake }
        },
    )
}

fn flaws() -> impl Strategy<Value = Flaws> {
    let precision_ms = prop::sample::select(&[1, 60_000, DAY_MS][..]);
    let rarely = || prop::bool::weighted(0.2);
    let spelling = option::weighted(0.2, prop::sample::select(&SPELLINGS[..]));
    (precision_ms, rarely(), spelling, rarely(), any::<u8>()).prop_map(
        |(precision_ms, is_blank, spelling, is_repeated, rank)| Flaws {
            precision_ms,
            is_blank,
            spelling,
            is_repeated,
            rank,
        },
    )
}

impl Trip {
    pub(crate) fn unpacked_by_packer(self) -> Self {
        Self { is_unpacked_by_shop: false, ..self }
    }
}

impl Chain {
    pub(crate) fn of(trips: &[Trip], has_mistakes: bool) -> Self {
        let mut chain = Self::default();
        chain.add(object(0, "commissioning", &LOTS.map(|code| lot(code, MADE))));
        for (number, trip) in trips.iter().enumerate() {
            let start = chain.events.len();
            let outer = chain.add_trip(number, trip);
            if let Some(after) = trip.mistake.filter(|_| has_mistakes) {
                let at = chain.events.len().min(start + after);
                chain.events.insert(at, ("stranger", aggregation(0, "DELETE", outer, &[])));
            }
        }
        chain
    }

    fn add(&mut self, event: Value) {
        self.events.push(("packer", event));
    }

    /// Returns the outermost container.
    fn add_trip(&mut self, number: usize, trip: &Trip) -> Value {
        let crates = Vec::from_iter((0..trip.loads.len()).map(|at| thing(&format!("crate {at}"))));
        for (container, (code, count)) in crates.iter().zip(&trip.loads) {
            self.add(aggregation(0, "ADD", container.clone(), &[lot(LOTS[*code], *count)]));
            self.sold[*code] += count;
        }
        let outer = if trip.is_on_pallet { thing("pallet") } else { crates[0].clone() };
        if trip.is_on_pallet {
            self.add(aggregation(0, "ADD", outer.clone(), &crates));
        }
        let mut loads = trip.loads.clone();
        self.ship(&outer, &loads, &format!("shop {number}"));
        if let Some(count) = trip.drop {
            self.add(aggregation(0, "DELETE", crates[0].clone(), &[lot(LOTS[loads[0].0], count)]));
            loads[0].1 -= count;
            self.ship(&outer, &loads, &format!("kiosk {number}"));
        }
        let company = if trip.is_unpacked_by_shop { "shop" } else { "packer" };
        for container in trip.is_on_pallet.then_some(&outer).into_iter().chain(&crates) {
            self.events.push((company, aggregation(0, "DELETE", container.clone(), &[])));
        }
        outer
    }

    fn ship(&mut self, container: &Value, loads: &[(usize, i32)], shop: &str) {
        self.add(to(shop, object(0, "shipping", std::slice::from_ref(container))));
        for (code, count) in loads {
            *self.shipped.entry((*code, shop.to_owned())).or_default() += count;
        }
    }

    /// The records of all events. A repeat comes last, and in another spelling.
    fn store(&self, gaps_s: &[i64], flaws: &[Flaws]) -> MemoryLookup {
        let (mut rows, mut time) = (Vec::new(), 20_000 * DAY_MS + 1);
        for (index, (company, event)) in self.events.iter().enumerate() {
            time += gaps_s[index] * 1_000;
            let flaws =
                Flaws { spelling: flaws[index].spelling.filter(|_| index > 0), ..flaws[index] };
            let stated = time - (time + OFFSET_MS) % flaws.precision_ms;
            // Each row has its own line number, since two true events can else be equal.
            let fields = json!({"eventTime": format_time(stated), "x:line": index});
            let event = with(flawed(event, flaws), fields);
            rows.extend(
                flaws.is_repeated.then(|| ((true, 0), *company, respelled(&event, stated))),
            );
            rows.push(((false, flaws.rank), *company, event));
        }
        rows.sort_by_key(|(rank, ..)| *rank);
        let mut store = MemoryLookup::default();
        for (recorded, (_, company, event)) in (0..).zip(rows) {
            store.push(entry(company, recorded, Record::from_event(event).unwrap()));
        }
        store
    }
}

fn flawed(event: &Value, Flaws { is_blank, spelling, .. }: Flaws) -> Value {
    let mut text = event.to_string();
    for (code, other) in LOTS.into_iter().zip(spelling.into_iter().flatten()) {
        text = text.replace(&format!("/{code}"), &format!("/{other}"));
    }
    let mut event: Value = serde_json::from_str(&text).unwrap();
    for list in ["quantityList", "childQuantityList"].into_iter().filter(|_| is_blank) {
        let lines = event.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        lines.for_each(|line| line["quantity"] = Value::Null);
    }
    event
}

fn respelled(event: &Value, time: i64) -> Value {
    let link = format!("https://id.gs1.org/01/{GTIN}/10/");
    let text = event.to_string().replace(&link, "urn:epc:class:lgtin:9521321.010001.");
    let text = text.replace("\"shipping\"", "\"urn:epcglobal:cbv:bizstep:shipping\"");
    let mut event: Value = serde_json::from_str(&text).unwrap();
    let lists = event.as_object_mut().unwrap().values_mut().filter_map(Value::as_array_mut);
    lists.for_each(|list| list.reverse());
    with(event, json!({"eventTime": format_time(time + OFFSET_MS).replace('Z', "+01:00")}))
}
