//! Consignments: leads from rows that moved goods with a container, without stating a packing.
//!
//! Invariant: such an event adds no goods to a trace, since a truck carries other goods each day.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    Outcome,
    leads::advice,
    lineage::TracedItem,
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, Lookup,
    epcis::{Relation, Role},
    index::{Key, Window},
};

/// Maximum number of later events of a container that are examined.
const LATER_MAX: usize = 200;

/// The consignments that a trace has met, under each identifier that they name.
pub(super) struct Consignments<'a> {
    named: BTreeMap<Id, Vec<Rc<LiveEvent>>>,
    /// The places to which the trace follows each item anyway.
    reached: &'a BTreeSet<(&'a Id, &'a Id)>,
}

impl<'a> Consignments<'a> {
    pub(super) fn new<L>(reader: &Reader<'_, L>, reached: &'a BTreeSet<(&Id, &Id)>) -> Self {
        let mut named = BTreeMap::<_, Vec<_>>::new();
        for event in &reader.consignments {
            for line in &event.facts.lines {
                named.entry(line.id.clone()).or_default().push(event.clone());
            }
        }
        Self { named, reached }
    }

    /// The places to which a container of the item went with other goods, or at a later time.
    pub(super) fn leads<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        id: &Id,
        item: &TracedItem,
    ) -> Outcome<Vec<String>, L> {
        let mut trips = BTreeMap::<_, Vec<_>>::new();
        for level in item.reaches.iter().flat_map(|reach| reach.containers()) {
            let events = self.named.get(&level.parent).map_or([].as_slice(), Vec::as_slice);
            reader.charge(events.len())?;
            let during = events.iter().filter(|one| one.span().overlap(level.window).is_some());
            trips.entry(&level.parent).or_default().extend(during.cloned());
        }
        for event in self.named.get(id).into_iter().flatten() {
            for line in event.facts.lines.iter().filter(|one| one.is_serial() && one.id != *id) {
                trips.entry(&line.id).or_default().extend(later(reader, &line.id, event)?);
            }
        }
        let mut leads = Vec::new();
        for (container, mut events) in trips {
            events.retain(|event| {
                let place = event.facts.destination.as_ref().or(event.facts.location());
                event.facts.lines_of(id).next().is_none()
                    && place.is_none_or(|place| !self.reached.contains(&(id, place)))
            });
            if !events.is_empty() {
                let container = container.label();
                let advice = advice(reader, &events)?;
                leads.push(format!("{container} can have taken {} along{advice}", id.label()));
            }
        }
        Ok(leads)
    }
}

/// The moves of a container from a consignment on, until its company empties the container.
fn later<L: Lookup>(
    reader: &mut Reader<'_, L>,
    container: &Id,
    start: &LiveEvent,
) -> Outcome<Vec<Rc<LiveEvent>>, L> {
    let is_own = |event: &LiveEvent| event.company.id == start.company.id;
    let after = Window::between(start.facts.latest + 1, i64::MAX);
    let emptyings = reader.sample(Key::Emptied(container, Relation::Aggregation), after, 1)?;
    let end = emptyings.iter().find(|one| is_own(one)).map_or(i64::MAX, |one| one.facts.latest);
    let window = Window::between(start.facts.time, end);
    let mut events = reader.sample(Key::Named(container, Role::Subject), window, LATER_MAX)?;
    // A later row of the same company names the goods of that trip.
    events.retain(|one| one.facts.is_shipment() || (one.facts.is_consignment() && !is_own(one)));
    Ok(events)
}
