//! Leads: warnings of shipments that can contain traced goods, although no event links the two.
//!
//! Invariant: a lead adds no evidence, so a trace file has it only as a note.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    Outcome,
    consignments::Consignments,
    lineage::{Lineage, TracedItem},
    lookalikes,
    reader::{LiveEvent, Reader},
    summary,
};
use crate::{
    Direction, Id, Lookup, Order, Scan, Trace,
    epcis::{Relation, Role},
    format_time,
    id::{UNKNOWN_LOT, folded},
    index::{Key, Window},
};

/// Maximum number of events without a lot that are examined for one product. The warning says so.
const UNLOTTED_MAX: usize = 200;

/// The leads of all goods that were followed forward, and the declarations without an event.
pub(super) fn all<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lineage: &Lineage,
    trace: &Trace,
) -> Outcome<BTreeSet<String>, L> {
    let mut leads = BTreeSet::new();
    for (company, facts) in &reader.unmatched {
        leads.insert(format!(
            "an error declaration of {} matches no event, and withdraws nothing: {} at {}",
            company.name,
            summary::step(facts),
            format_time(facts.time),
        ));
    }
    let mut first_seen = BTreeMap::new();
    let mut shipped = BTreeSet::new();
    let mut reached = BTreeSet::new();
    for event in &trace.events {
        for goods in &event.goods {
            reached.extend(event.to.iter().chain(&event.location).map(|at| (&goods.item, at)));
            first_seen.entry(&goods.item).or_insert(event.time);
            shipped.extend(
                (event.step == "shipping").then_some(&goods.container).into_iter().flatten(),
            );
        }
    }
    let mut products = BTreeMap::new();
    let consignments = Consignments::new(reader, &reached);
    for (id, item) in &lineage.items {
        if item.handled == Direction::Backward && *id != lineage.root {
            continue;
        }
        leads.extend(of_containers(reader, item, &shipped)?);
        leads.extend(consignments.leads(reader, id, item)?);
        if let Some(time) = first_seen.get(id).filter(|_| id.is_class() && !id.is_product()) {
            let first = products.entry(id.article()).or_insert((*time, id));
            *first = (*time, id).min(*first);
        }
    }
    for (since, lot) in products.into_values() {
        leads.extend(without_lot(reader, lot, since)?);
    }
    Ok(leads)
}

/// Shipments of a container with a similar code, and shipments before the first load.
fn of_containers<L: Lookup>(
    reader: &mut Reader<'_, L>,
    item: &TracedItem,
    shipped: &BTreeSet<&Id>,
) -> Outcome<Vec<String>, L> {
    let mut leads = Vec::new();
    for level in item.reaches.iter().flat_map(|reach| reach.containers()) {
        let container = &level.parent;
        let label = level.parent.label();
        if let Some(code) = container.code() {
            let mut events = reader.during(Key::ArticleCode(None, &code, false), level.window)?;
            events.retain(|event| event.facts.identifiers().any(|id| id.resembles(container)));
            let other = events.iter().flat_map(|event| event.facts.identifiers());
            if let Some(other) = other.into_iter().find(|id| id.resembles(container)) {
                let other =
                    Some(other.label()).filter(|it| *it != label).unwrap_or(other.to_string());
                let advice = advice(reader, &events)?;
                leads.push(format!("{other} probably means the container {label}{advice}"));
            }
        }
        if shipped.contains(container) {
            continue;
        }
        let before = Window { from: Order::MIN, until: level.window.from };
        let last =
            reader
                .find(Key::Named(container, Role::Subject), before, Scan::Descending, &|_| true)?;
        if let Some(early) =
            last.filter(|event| event.facts.is_shipment() && event.span().until < before.until)
            && reader
                .first(Key::Parent(container, Relation::Aggregation))?
                .is_some_and(|load| load.order > early.order)
        {
            let time = format_time(early.facts.time);
            let advice = advice(reader, &[early])?;
            leads.push(format!("{label} was shipped at {time}, before its first packing{advice}"));
        }
    }
    Ok(leads)
}

/// Events that move the product of `lot` with no lot or an unknown one, after `lot` began to exist.
fn without_lot<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lot: &Id,
    since: i64,
) -> Outcome<Option<String>, L> {
    let product = lot.global_article();
    let unknown = folded(UNKNOWN_LOT);
    let named = product.as_ref().map(|product| Key::Named(product, Role::Subject));
    let mut events = Vec::new();
    for key in lookalikes::keys_of(product.as_ref(), &unknown, false).into_iter().chain(named) {
        events.extend(reader.during(key, Window::between(since, since))?);
        events.extend(reader.sample(key, Window::between(since + 1, i64::MAX), UNLOTTED_MAX)?);
    }
    let is_unlotted = |id: &Id| {
        let mut codes = id.lot().map(folded).into_iter().chain(id.mentions());
        id != lot && codes.any(|code| code == unknown) && id.can_share_product(lot)
    };
    let more = if events.len() >= UNLOTTED_MAX { "; later events were not examined" } else { "" };
    events.retain(|event| {
        let facts = &event.facts;
        let moves = facts.is_shipment() || facts.is_arrival() || facts.parent.is_some();
        let is_named = || product.as_ref().is_some_and(|id| facts.lines_of(id).next().is_some());
        moves && (is_named() || facts.lines.iter().any(|line| is_unlotted(&line.id)))
    });
    if events.is_empty() && more.is_empty() {
        return Ok(None);
    }
    let advice = advice(reader, &events)?;
    let product = lot.article().map_or_else(|| "goods".to_owned(), |product| product.label());
    Ok(Some(format!(
        "events name {product} without a lot, and can mean a traced lot{advice}{more}"
    )))
}

/// The end of a lead, with the receivers or else the places and containers of `events`.
pub(super) fn advice<L: Lookup>(
    reader: &mut Reader<'_, L>,
    events: &[Rc<LiveEvent>],
) -> Outcome<String, L> {
    let mut names = BTreeSet::new();
    for facts in events.iter().map(|event| &event.facts) {
        if let Some(place) =
            facts.destination.as_ref().or(facts.location()).or(facts.parent.as_ref())
        {
            names.insert(reader.description(place)?.unwrap_or_else(|| place.label()));
        }
    }
    let names = Vec::from_iter(names).join(", ");
    Ok(if names.is_empty() { names } else { format!("; check {names}") })
}
