//! Journey of an item: its containers over time, and the events that apply through them.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    Outcome,
    containment::{self, Containment, Towards},
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, Lookup, Order, Scan,
    epcis::{Action, Relation, Role},
    format_time,
    index::{Key, Window},
};

/// One interval of an item in a direct parent. A lot can have several portions at once.
pub(super) struct Portion {
    pub(super) inner: Containment,
    /// The containers around the parent, the nearest first.
    outer: Vec<Containment>,
}

/// Event of a container, with that container.
pub(super) type Carried = (Rc<LiveEvent>, Id);

impl Portion {
    pub(super) fn all<L: Lookup>(reader: &mut Reader<'_, L>, item: &Id) -> Outcome<Vec<Self>, L> {
        let mut portions = Vec::new();
        for relation in Relation::ALL {
            for inner in containment::direct(reader, item, Towards::Parents, relation, Window::ALL)?
            {
                let outer =
                    containment::nested(reader, &inner.parent, Towards::Parents, inner.window, 1)?;
                portions.push(Self { inner, outer });
            }
        }
        Ok(portions)
    }

    /// Each container with the part of `period` in which the portion was inside.
    pub(super) fn containers(&self, period: Window) -> impl Iterator<Item = (&Id, Window)> {
        let levels = [&self.inner].into_iter().chain(&self.outer);
        let levels = levels.filter(|level| !level.parent.is_product());
        levels.filter_map(move |level| Some((&level.parent, level.window.overlap(period)?)))
    }

    /// The events that name a container in `role`, ascending and each once.
    pub(super) fn events<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        role: Role,
        period: Window,
    ) -> Outcome<Vec<Carried>, L> {
        let mut events = BTreeMap::new();
        for (container, window) in self.containers(period) {
            for event in reader.all(Key::Named(container, role), window)? {
                events.entry(event.order).or_insert_with(|| (event, container.clone()));
            }
        }
        Ok(events.into_values().collect())
    }

    /// The packing from which the amount can be the sum of two loads, since the times allow an
    /// emptying of the container between its packings.
    pub(super) fn mixed_since<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
    ) -> Outcome<Option<Order>, L> {
        let changes = self.inner.changes.iter().map(|(event, _)| event);
        let packings = Vec::from_iter(changes.filter(|event| event.facts.action == Action::Add));
        let [first, second, ..] = packings.as_slice() else { return Ok(None) };
        let latest = packings.iter().map(|event| event.facts.latest).fold(i64::MIN, i64::max);
        let key = Key::Emptied(&self.inner.parent, Relation::Aggregation);
        let emptyings = reader.during(key, Window::between(first.facts.time, latest))?;
        reader.evidence.add(&emptyings);
        Ok((self.inner.child.is_class() && !emptyings.is_empty()).then_some(second.order))
    }

    /// Signs that the portion left its container without an event that says so. `received` is
    /// the first receiving of the portion.
    pub(super) fn warnings<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        received: Option<&LiveEvent>,
    ) -> Outcome<Vec<String>, L> {
        let mut warnings = Vec::new();
        let Containment { child, parent, changes, .. } = &self.inner;
        if changes
            .last()
            .is_some_and(|(last, rest)| last.facts.action == Action::Delete && rest.is_none())
        {
            warnings.push(format!(
                "{} counts as still in {}, because the packed and unpacked quantities are not \
                 comparable; capture an unpacking of the whole container",
                child.label(),
                parent.label(),
            ));
        }
        let Some(received) = received else { return Ok(warnings) };
        let is_load =
            |one: &LiveEvent| one.facts.action == Action::Add && one.order > received.order;
        let inside = self.containers(Window::ALL).filter(|(_, one)| one.contains(received.order));
        for (container, window) in inside {
            let key = Key::Parent(container, Relation::Aggregation);
            let later = Window { from: received.order, ..window };
            if let Some(load) = reader.find(key, later, Scan::Ascending, &is_load)? {
                warnings.push(format!(
                    "{} was loaded again at {}, after a receiving and without an unpacking; its \
                     later events can belong to other goods",
                    container.label(),
                    format_time(load.order.time),
                ));
            }
        }
        Ok(warnings)
    }
}
