//! Reach: the events that can apply to goods through containers, where the data leaves that open.
//!
//! Invariant: a reach has each event that applies in some order that the stated times allow.

use std::{collections::BTreeMap, rc::Rc, slice};

use super::{
    DEPTH_MAX, Outcome, Reason, TraceError,
    amount::Amount,
    containment::Towards,
    presence::{Dispute, Presence},
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, Lookup, Order, Scan,
    epcis::{Relation, Role},
    index::{Key, Window},
};

/// One presence of an item in a direct parent, and all containers that can be around that parent.
pub(super) struct Reach {
    inner: Presence,
    outer: Vec<Presence>,
}

/// The fact that an event can apply to an item through a container.
#[derive(Clone)]
pub(super) struct Possibility {
    pub(super) event: Rc<LiveEvent>,
    pub(super) item: Id,
    pub(super) container: Id,
    /// The most that can have been inside.
    pub(super) amount: Option<Amount>,
    pub(super) reason: Reason,
}

impl Reach {
    pub(super) fn all<L: Lookup>(reader: &mut Reader<'_, L>, item: &Id) -> Outcome<Vec<Self>, L> {
        let mut found = Vec::new();
        for inner in direct(reader, item, Towards::Parents, Window::ALL)? {
            let start = Level::of(&inner, Towards::Parents);
            found.push(Self { outer: nested(reader, start, Towards::Parents, 1)?, inner });
        }
        Ok(found)
    }

    pub(super) const fn parent(&self) -> &Id {
        &self.inner.parent
    }

    /// Each container with the time in which the item can have been inside.
    pub(super) fn containers(&self) -> impl Iterator<Item = &Presence> {
        [&self.inner].into_iter().chain(&self.outer).filter(|level| !level.parent.is_product())
    }

    /// The events within `period` that name a container in `role`, each once.
    pub(super) fn events<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        role: Role,
        period: Window,
    ) -> Outcome<Vec<Possibility>, L> {
        let mut found = BTreeMap::new();
        for level in self.containers() {
            let Some(window) = level.window.overlap(period) else { continue };
            for event in reader.during(Key::Named(&level.parent, role), window)? {
                if !found.contains_key(&event.order)
                    && let Some(one) = possibility(&self.inner, level, &level.parent, &event, role)
                {
                    reader.evidence.add(slice::from_ref(&event));
                    found.insert(event.order, one);
                }
            }
        }
        Ok(found.into_values().collect())
    }
}

/// The goods that can have been in a container when it was an input of `event`.
pub(super) fn load<L: Lookup>(
    reader: &mut Reader<'_, L>,
    container: &Id,
    event: &Rc<LiveEvent>,
) -> Outcome<Vec<Possibility>, L> {
    let start = Level { id: container.clone(), window: event.span(), dispute: None };
    let loads = nested(reader, start, Towards::Children, 0)?;
    Ok(loads
        .iter()
        .filter_map(|one| possibility(one, one, container, event, Role::Input))
        .collect())
}

/// `inner` has the item, and `level` has the disputes between the item and the container.
fn possibility(
    inner: &Presence,
    level: &Presence,
    container: &Id,
    event: &Rc<LiveEvent>,
    role: Role,
) -> Option<Possibility> {
    let reason = match level.dispute.as_ref().filter(|one| one.after < event.facts.time) {
        Some(dispute) => {
            let moves_goods = event.facts.is_shipment() || role == Role::Input;
            (moves_goods && !dispute.binds(event)).then(|| dispute.reason.clone())?
        }
        None => inner.reason(event, container),
    };
    let item = inner.child.clone();
    let amount = inner.amount_at(event);
    Some(Possibility { event: event.clone(), item, container: container.clone(), amount, reason })
}

/// The place at which a search through nested containers continues.
#[derive(Clone)]
struct Level {
    id: Id,
    window: Window,
    /// The earliest dispute of the passed levels.
    dispute: Option<Dispute>,
}

impl Level {
    fn of(presence: &Presence, towards: Towards) -> Self {
        let Presence { child, parent, window, dispute, .. } = presence;
        let id = if towards == Towards::Parents { parent } else { child };
        Self { id: id.clone(), window: *window, dispute: dispute.clone() }
    }

    fn covers(&self, other: &Self) -> bool {
        self.window.contains(other.window.from)
            && self.window.contains(other.window.until)
            && undisputed_until(&self.dispute) >= undisputed_until(&other.dispute)
    }
}

fn undisputed_until(dispute: &Option<Dispute>) -> i64 {
    dispute.as_ref().map_or(i64::MAX, |dispute| dispute.after)
}

/// The possible parents or children on all levels. `depth` levels are passed already.
fn nested<L: Lookup>(
    reader: &mut Reader<'_, L>,
    start: Level,
    towards: Towards,
    mut depth: usize,
) -> Outcome<Vec<Presence>, L> {
    let mut found = Vec::new();
    let mut visited = BTreeMap::new();
    visited.insert(start.id.clone(), vec![start.clone()]);
    let mut levels = vec![start];
    while !levels.is_empty() {
        if depth > DEPTH_MAX {
            return Err(TraceError::TooDeep);
        }
        depth += 1;
        for Level { id, window, dispute } in std::mem::take(&mut levels) {
            for mut presence in direct(reader, &id, towards, window)? {
                if undisputed_until(&dispute) < undisputed_until(&presence.dispute) {
                    presence.dispute.clone_from(&dispute);
                }
                let next = Level::of(&presence, towards);
                let seen = visited.entry(next.id.clone()).or_default();
                if !seen.iter().any(|one| one.covers(&next)) {
                    seen.push(next.clone());
                    levels.push(next);
                }
                found.push(presence);
            }
        }
    }
    Ok(found)
}

/// The possible direct parents or children of `id`, with their intervals cut to `window`.
fn direct<L: Lookup>(
    reader: &mut Reader<'_, L>,
    id: &Id,
    towards: Towards,
    window: Window,
) -> Outcome<Vec<Presence>, L> {
    let mut found = Vec::new();
    for relation in Relation::ALL.into_iter().filter(|_| !id.is_product()) {
        let (resets, changes) = towards.keys(id, relation);
        let mark = reader.evidence.mark();
        let mut from = Order::MIN;
        if window.from > from {
            let is_over = |one: &LiveEvent| one.facts.latest < window.from.time;
            let before = Window { from, until: window.from };
            let reset = reader.find(resets, before, Scan::Descending, &is_over)?;
            from = reset.map_or(from, |reset| reset.span().from);
        }
        let events = reader.during(changes, Window { from, ..window })?;
        let known = found.len();
        reader.evidence.add(&events);
        let horizon = window.until.time;
        for ((child, parent), events) in towards.pairs(reader, id, &events)? {
            for mut presence in Presence::replay(reader, child, parent, relation, events, horizon)?
            {
                let Some(shared) = presence.window.overlap(window) else { continue };
                presence.window = shared;
                found.push(presence);
            }
        }
        if !found.iter().skip(known).any(|one| one.is_older(window.from)) {
            reader.evidence.defer(mark, id, towards, window.from);
        }
    }
    Ok(found)
}
