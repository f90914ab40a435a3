//! Random histories with few lots and crates, so that crates are reused and cycles arise.

use proptest::{
    collection::{btree_map, btree_set, vec},
    option,
    prelude::*,
    sample::{Index, select},
};
use serde_json::{Value, json};
use weft_trace::{Lookup as _, MemoryLookup, Record, Request, Stay, TraceError, assess, trace};

use crate::{
    events::{GTIN, MINUTE_MS, aggregation, at, entry, object, request, transformation, with},
    model::{Deed, Interval, Model, Statement, Thing, Things},
};

const THINGS: [Thing; 11] = {
    use Thing::{Crate, Lot, Product, Serial};
    [
        Product,
        Lot(0),
        Lot(1),
        Lot(2),
        Lot(3),
        Serial(0),
        Serial(1),
        Crate(0),
        Crate(1),
        Crate(2),
        Crate(3),
    ]
};

proptest! {
    #[test]
    fn traces_equal_the_model_in_any_order_of_arrival(
        (history, arrival) in history(),
        root in select(&THINGS[1..]),
    ) {
        let (model, store) = (Model::new(&history), store(&history, &arrival));
        for directions in [&[false][..], &[true], &[false, true]] {
            compare(&model, &store, root, directions);
        }
    }

    #[test]
    fn the_evidence_alone_gives_the_same_trace(
        (history, arrival) in history(),
        root in select(&THINGS[..]),
        [backward, forward, contact, sensors] in any::<[bool; 4]>(),
        since in option::of(0..10 * MINUTE_MS),
        until in option::of(0..20 * MINUTE_MS),
    ) {
        let store = store(&history, &arrival);
        let item = spell(root, 0);
        let request = Request { item, backward, forward, contact, sensors, since, until };
        let Ok(whole) = trace(&store, &request) else { return Ok(()) };
        let mut part = MemoryLookup::default();
        for position in &whole.evidence {
            part.push(store.entry(*position).unwrap().unwrap());
        }
        prop_assert_eq!(json!(trace(&part, &whole.request).unwrap()), json!(whole));
    }
}

fn compare(model: &Model, store: &MemoryLookup, root: Thing, directions: &[bool]) {
    let (backward, forward) = (directions.contains(&false), directions.contains(&true));
    let request = Request { backward, forward, contact: true, ..request(&spell(root, 0)) };
    let expected = model.trace(root, directions);
    let (mut actual, assessment) = match assess(store, &request) {
        Err(TraceError::Unknown(_)) if expected.is_empty() => return,
        result => result.unwrap(),
    };
    // The model takes all events as stated, also equal ones and those of two companies.
    let is_questioned = |at: usize| {
        assessment.doubts.iter().any(|one| one.event == at && one.reason.contains("quantity can"))
    };
    let questioned = actual.events.iter().enumerate().filter(|(at, _)| is_questioned(*at));
    let questioned = Vec::from_iter(questioned.map(|(_, event)| event.id.clone()));
    for (at, event) in actual.events.iter_mut().enumerate() {
        let mut doubts = (0..).map(|goods| assessment.doubt(at, goods));
        let is_stated = |reason: &str| reason.contains("quantity can be");
        event.goods.retain(|_| doubts.next().unwrap().is_none_or(is_stated));
    }
    actual.events.retain(|event| !event.goods.is_empty());
    let ids = actual.events.iter().map(|event| event.id["event:".len()..].parse().unwrap());
    assert_eq!(ids.collect::<Vec<usize>>(), expected, "{request:?}");
    let traced: Things = directions.iter().flat_map(|one| model.relatives(root, *one)).collect();
    assert_eq!(intervals(&actual.contents), model.contents(root));
    assert_eq!(intervals(&actual.contacts), model.contacts(&traced));
    for (event, id) in actual.events.iter().zip(expected) {
        if let (Thing::Lot(_), Some(quantity)) = (root, model.seen_quantity(id, root))
            && !questioned.contains(&event.id)
        {
            let own = event.goods.iter().filter(|goods| goods.item == actual.item);
            assert_eq!(own.filter_map(|goods| goods.quantity).sum::<f64>(), f64::from(quantity));
        }
    }
}

fn intervals(stays: &[Stay]) -> Vec<Interval> {
    let thing = |text: String| THINGS.into_iter().find(|one| spell(*one, 0) == text).unwrap();
    let minute = |ms| ms / MINUTE_MS;
    let mut all = Vec::from_iter(stays.iter().map(|Stay { item, container, from, until }| {
        (thing(item.to_string()), thing(container.to_string()), minute(*from), until.map(minute))
    }));
    all.sort();
    all
}

fn deed() -> impl Strategy<Value = Deed> {
    let thing = || select(&THINGS[..]);
    let children = btree_map(thing(), option::weighted(0.8, 1..4), 1..3);
    let action = select(&["ADD", "ADD", "ADD", "OBSERVE", "DELETE", "DELETE", "EMPTY"][..]);
    let contain = (prop::bool::weighted(0.2), action, select(&THINGS[7..]), children);
    let contain = contain.prop_map(|(is_part, action, parent, mut children)| {
        children.retain(|child, quantity| {
            quantity.take_if(|_| matches!(child, Thing::Serial(_) | Thing::Crate(_)));
            action != "EMPTY"
        });
        let action = if children.is_empty() { "DELETE" } else { action };
        Deed::Contain { is_part, action, parent, children }
    });
    let side = || btree_set(thing(), 1..3);
    let transform = (side(), side(), option::of(0..2_u8), 0..3);
    let transform = transform.prop_map(|(mut inputs, mut outputs, process, omitted)| {
        inputs.retain(|_| process.is_none() || omitted != 0);
        outputs.retain(|_| process.is_none() || omitted != 1);
        Deed::Transform { inputs, outputs, process }
    });
    let create = (select(&THINGS[3..8]), option::of(0..4_u8));
    let create = create.prop_map(|(thing, lot)| Deed::Create { thing, lot });
    prop_oneof![8 => contain, 4 => thing().prop_map(Deed::See), 2 => transform, 1 => create]
}

/// Statements in the order of capture, and the order of their arrival.
fn history() -> impl Strategy<Value = (Vec<Statement>, Vec<usize>)> {
    let company = || select(&["farm", "packer"][..]);
    let events = vec((company(), 0..20_i64, deed()), 1..36);
    let copies = vec((any::<Index>(), company(), 0..3), 0..8);
    (events, copies).prop_flat_map(|(events, copies)| {
        let mut history = Vec::new();
        for (id, (company, minute, deed)) in events.into_iter().enumerate() {
            history.push(Statement { id, company, minute, deed, is_declaration: false });
        }
        // An equal event, a declaration by content, or a declaration by id.
        for (original, company, kind) in copies {
            let original = original.get(&history).clone();
            let id = if kind == 2 { original.id } else { history.len() };
            history.push(Statement { id, company, is_declaration: kind > 0, ..original });
        }
        let arrival = Just(Vec::from_iter(0..history.len())).prop_shuffle();
        (Just(history), arrival)
    })
}

fn store(history: &[Statement], arrival: &[usize]) -> MemoryLookup {
    let mut store = MemoryLookup::default();
    for &index in arrival {
        let Statement { id, company, minute, deed, is_declaration } = &history[index];
        let event = with(event(*minute, deed), json!({"eventID": format!("event:{id}")}));
        let mut record = Record::from_event(event).unwrap();
        if *is_declaration {
            record = record.declaration(0, None, &[]).unwrap();
        }
        store.push(entry(company, index.try_into().unwrap(), record));
    }
    store
}

fn event(minute: i64, deed: &Deed) -> Value {
    let line = |thing: &Thing, quantity: Option<i32>| match thing {
        Thing::Product | Thing::Lot(_) => {
            json!({"epcClass": spell(*thing, minute), "quantity": quantity})
        }
        _ => spell(*thing, minute).into(),
    };
    let lines = |things: &Things| Vec::from_iter(things.iter().map(|thing| line(thing, None)));
    match deed {
        Deed::See(thing) => object(minute, "receiving", &[line(thing, None)]),
        Deed::Create { thing, lot } => with(
            at("field", object(minute, "commissioning", &[line(thing, None)])),
            json!({"ilmd": {"cbvmda:lotNumber": lot.map(|lot| lot.to_string())}}),
        ),
        Deed::Contain { is_part, action, parent, children } => {
            let children =
                Vec::from_iter(children.iter().map(|(child, count)| line(child, *count)));
            let event = aggregation(minute, action, line(parent, None), &children);
            let sensors = json!([{"sensorMetadata": {"rawData": "weft:gateway/temp"}}]);
            let part = json!({"type": "AssociationEvent", "sensorElementList": sensors});
            if *is_part { with(event, part) } else { event }
        }
        Deed::Transform { inputs, outputs, process } => with(
            transformation(minute, &lines(inputs), &lines(outputs)),
            json!({"transformationID": process.map(|number| format!("process:{number}"))}),
        ),
    }
}

/// The element string, Digital Link or URN.
fn spell(thing: Thing, variant: i64) -> String {
    let (elements, urn) = match thing {
        Thing::Product => (format!("(01){GTIN}"), "idpat:sgtin:9521321.010001.*".to_owned()),
        Thing::Lot(n) => (format!("(01){GTIN}(10){n}"), format!("class:lgtin:9521321.010001.{n}")),
        Thing::Serial(n) => (format!("(01){GTIN}(21){n}"), format!("id:sgtin:952132.0110001.{n}")),
        Thing::Crate(n) => (format!("(8004)9521321{n}"), format!("id:giai:9521321.{n}")),
    };
    match variant % 3 {
        0 => elements,
        1 => format!("https://example.org/id{}", elements.replace(['(', ')'], "/")),
        _ => format!("urn:epc:{urn}"),
    }
}
