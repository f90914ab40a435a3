//! Surroundings of traced goods: loads, contacts and loggers. A trace lists and never follows them.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    Outcome,
    containment::{self, Containment, Towards},
    lineage::Lineage,
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, LoggerSpan, Lookup, Order, Stay,
    epcis::{Action, Kind, Relation, Role},
    index::{Key, Window},
};

/// The loads and parts of a container or machine.
pub(super) fn contents<L: Lookup>(
    reader: &mut Reader<'_, L>,
    item: &Id,
    period: Window,
) -> Outcome<Vec<Stay>, L> {
    Ok(stays(containment::nested(reader, item, Towards::Children, period, 0)?))
}

/// The items that were in a container of traced goods at the same time.
pub(super) fn contacts<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lineage: &Lineage,
    period: Window,
) -> Outcome<Vec<Stay>, L> {
    let containers = merge(containers(lineage, period));
    let mut found = Vec::new();
    for (container, windows) in &containers {
        for window in windows {
            found.extend(containment::nested(reader, container, Towards::Children, *window, 0)?);
        }
    }
    found.retain(|one| {
        !lineage.items.contains_key(&one.child) && !containers.contains_key(&one.child)
    });
    Ok(stays(found))
}

/// The loggers on traced goods, in their containers and at their locations.
pub(super) fn loggers<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lineage: &Lineage,
    period: Window,
) -> Outcome<Vec<LoggerSpan>, L> {
    let mut hosts = containers(lineage, period);
    hosts.extend(lineage.items.keys().map(|item| (item.clone(), period)));
    let visits = locations(reader, lineage)?.into_iter();
    hosts.extend(visits.filter_map(|(location, visit)| Some((location, visit.overlap(period)?))));

    let mut found = Vec::new();
    for (host, windows) in merge(hosts) {
        let Some((first, last)) = windows.first().zip(windows.last()) else { continue };
        let hull = Window { from: first.from, until: last.until };
        for link in
            containment::direct(reader, &host, Towards::Children, Relation::Association, hull)?
        {
            for (address, stream, linked) in streams(&link) {
                let key = (address.to_owned(), stream.to_owned(), host.clone(), link.child.clone());
                let earlier = windows.partition_point(|window| window.until <= linked.from);
                let shared = windows.iter().skip(earlier).map_while(|one| one.overlap(linked));
                let known = found.len();
                found.extend(shared.map(|window| (key.clone(), window)));
                reader.charge(found.len() - known)?;
            }
        }
    }
    let spans = timeline(found).map(|((address, stream, container, logger), from, until)| {
        LoggerSpan { logger, address, stream, container, from, until }
    });
    Ok(spans.collect())
}

/// Address and name of each stream of a logger, from the event on that names the stream.
fn streams(link: &Containment) -> impl Iterator<Item = (&str, &str, Window)> {
    link.changes.iter().flat_map(move |(event, _)| {
        let is_sibling = |id: &Id| *id != link.child && event.facts.lines_of(id).next().is_some();
        let window = link.window.overlap(Window { from: event.order, ..Window::ALL });
        let own = event.facts.streams.iter().filter(move |one| !one.device.iter().any(is_sibling));
        own.filter_map(move |one| Some((one.address.as_str(), one.stream.as_str(), window?)))
    })
}

fn containers(lineage: &Lineage, period: Window) -> Vec<(Id, Window)> {
    let portions = lineage.items.values().flat_map(|item| &item.portions);
    let containers = portions.flat_map(|portion| portion.containers(period));
    containers.map(|(container, window)| (container.clone(), window)).collect()
}

/// The locations of each item as a whole, and of each portion, since portions travel apart.
fn locations<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lineage: &Lineage,
) -> Outcome<Vec<(Id, Window)>, L> {
    let mut found = Vec::new();
    for (id, item) in lineage.items.iter().filter(|(id, _)| !id.is_product()) {
        let mut all = Vec::new();
        for role in [Role::Subject, Role::Input, Role::Output] {
            all.extend(reader.all(Key::Named(id, role), Window::ALL)?);
        }
        for portion in &item.portions {
            let carried = portion.events(reader, Role::Subject, Window::ALL)?;
            let mut events: Vec<_> = carried.into_iter().map(|(event, _)| event).collect();
            all.extend(events.iter().cloned());
            events.extend(portion.inner.changes.iter().map(|(event, _)| event.clone()));
            found.extend(visits(id, events, portion.inner.window.until));
        }
        if id.is_class() {
            // The part of a lot at one receiver does not move when another receiver gets a part.
            let mut receivers = Vec::new();
            for event in all.iter().filter(|event| event.facts.is_receiving()) {
                if !receivers.contains(&&event.company) {
                    receivers.push(&event.company);
                    let own = all.iter().filter(|other| other.company == event.company);
                    found.extend(visits(id, own.cloned().collect(), Order::MAX));
                }
            }
        }
        found.extend(visits(id, all, Order::MAX));
    }
    Ok(found)
}

/// An item is at the location of an event until it leaves, ends, or is seen elsewhere.
fn visits(item: &Id, mut events: Vec<Rc<LiveEvent>>, end: Order) -> Vec<(Id, Window)> {
    events.sort_by_key(|event| event.order);
    let mut visits = Vec::new();
    let mut open = None::<(&Id, Order)>;
    for LiveEvent { order, facts, .. } in events.iter().map(Rc::as_ref) {
        let leaves = matches!(facts.step.as_deref(), Some("shipping" | "departing"))
            || (facts.kind == Kind::Object && facts.action == Action::Delete)
            || facts.lines_of(item).any(|line| line.role == Role::Input);
        if leaves || facts.location().is_some() {
            visits
                .extend(open.map(|(place, from)| (place.clone(), Window { from, until: *order })));
            open = facts.location().filter(|_| !leaves).map(|place| (place, *order));
        }
    }
    visits.extend(open.map(|(place, from)| (place.clone(), Window { from, until: end })));
    visits.retain(|(_, visit)| visit.from < visit.until);
    visits
}

fn stays(found: Vec<Containment>) -> Vec<Stay> {
    let intervals = found.into_iter().map(|one| ((one.child, one.parent), one.window)).collect();
    let stay = |((item, container), from, until)| Stay { item, container, from, until };
    timeline(intervals).map(stay).collect()
}

/// Merged intervals as times, ascending by their start.
fn timeline<K: Ord + Clone>(
    intervals: Vec<(K, Window)>,
) -> impl Iterator<Item = (K, i64, Option<i64>)> {
    let mut sorted = Vec::new();
    for (key, windows) in merge(intervals) {
        sorted.extend(windows.into_iter().map(|window| (window, key.clone())));
    }
    sorted.sort_unstable();
    sorted.into_iter().map(|(Window { from, until }, key)| {
        (key, from.time, (until != Order::MAX).then_some(until.time))
    })
}

/// The union of the windows of each key, as disjoint windows in ascending order.
fn merge<K: Ord>(mut intervals: Vec<(K, Window)>) -> BTreeMap<K, Vec<Window>> {
    intervals.sort_unstable_by_key(|(_, window)| *window);
    let mut merged = BTreeMap::<_, Vec<Window>>::new();
    for (key, window) in intervals {
        let windows = merged.entry(key).or_default();
        match windows.last_mut() {
            Some(last) if window.from <= last.until => last.until = last.until.max(window.until),
            _ => windows.push(window),
        }
    }
    merged
}
