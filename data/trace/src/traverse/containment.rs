//! Containment: the intervals in which a child is in a parent, if the events are taken as stated.
//!
//! The events that name both child and parent are replayed. Between two such events, an interval
//! ends when the parent is emptied, or when a serial is placed elsewhere. A replay begins at the
//! last such reset before its window, so earlier uses of a container are not read.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    DEPTH_MAX, Outcome, TraceError,
    amount::Amount,
    loads::{Discord, Loads},
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, Lookup, Order, Scan,
    epcis::{Action, Facts, Line, Relation},
    index::{Key, Window},
};

/// Direction of a search through nested containers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Towards {
    Parents,
    Children,
}

/// One interval of a child in a parent.
pub(super) struct Containment {
    pub(super) child: Id,
    pub(super) parent: Id,
    pub(super) window: Window,
    /// The events after which the child was inside, each with the amount from then on.
    pub(super) changes: Vec<(Rc<LiveEvent>, Option<Amount>)>,
    loads: Loads,
}

impl Containment {
    /// The amount to which `event` applies.
    pub(super) fn amount_for(&self, event: &LiveEvent) -> (Option<Amount>, Option<Discord>) {
        let count = self.changes.partition_point(|(change, _)| change.order <= event.order);
        let joint = count.checked_sub(1).and_then(|last| self.changes.get(last)?.1.clone());
        self.loads.amount_for(event, &self.parent, joint)
    }

    /// Applies an event that names the child. Returns whether the child is inside afterwards.
    fn apply(&mut self, event: &Rc<LiveEvent>) -> bool {
        let held = self.changes.last().map(|(_, amount)| amount.clone());
        let Some(amount) = held_after(held, &event.facts, &self.child) else { return false };
        self.changes.push((event.clone(), amount));
        true
    }
}

/// The load of a child in a parent: `None` if the child is outside, else its amount if known.
pub(super) type Held = Option<Option<Amount>>;

/// Applies an event that names the child to its load.
pub(super) fn held_after(held: Held, facts: &Facts, child: &Id) -> Held {
    let lines = || facts.lines_of(child);
    let named = Amount::total(lines().map(Amount::of));
    let is_serial = lines().any(Line::is_serial);
    Some(match (facts.action, held) {
        (Action::Delete, None) => return None,
        (Action::Delete, _) if lines().any(|line| line.quantity.is_none()) => return None,
        (Action::Delete, Some(held)) => {
            match Amount::combine(held, named, |held, out| held - out) {
                Some(rest) if rest.quantity <= 0.0 => return None,
                rest => rest,
            }
        }
        (Action::Add, Some(held)) if !is_serial => Amount::total([held, named]),
        // An observation can miss a part of the load, so it never lowers the amount.
        (Action::Observe, Some(held)) if !is_serial => {
            Amount::combine(held.clone(), named.clone(), f64::max).or(held).or(named)
        }
        _ => named,
    })
}

/// The events of each pair of a child and a parent.
pub(super) type Pairs<'a> = BTreeMap<(&'a Id, &'a Id), Vec<&'a Rc<LiveEvent>>>;

impl Towards {
    /// The key of the events that end all earlier intervals, and the key of the other changes.
    pub(super) const fn keys(self, id: &Id, relation: Relation) -> (Key<'_>, Key<'_>) {
        match self {
            Self::Parents => (Key::Placed(id, relation), Key::Child(id, relation)),
            Self::Children => (Key::Emptied(id, relation), Key::Parent(id, relation)),
        }
    }

    /// Groups the changes that a search from `id` has found.
    pub(super) fn pairs<'a, L: Lookup>(
        self,
        reader: &mut Reader<'_, L>,
        id: &'a Id,
        events: &'a [Rc<LiveEvent>],
    ) -> Outcome<Pairs<'a>, L> {
        let mut pairs = Pairs::new();
        for event in events {
            let Some(parent) = &event.facts.parent else { continue };
            let mut children = match self {
                Self::Parents => vec![id],
                Self::Children => event.facts.lines.iter().map(|line| &line.id).collect(),
            };
            children.dedup();
            reader.charge(children.len())?;
            for child in children {
                pairs.entry((child, parent)).or_default().push(event);
            }
        }
        Ok(pairs)
    }
}

/// The direct parents or children of `id`, with their intervals cut to `window`.
pub(super) fn direct<L: Lookup>(
    reader: &mut Reader<'_, L>,
    id: &Id,
    towards: Towards,
    relation: Relation,
    window: Window,
) -> Outcome<Vec<Containment>, L> {
    if id.is_product() {
        return Ok(Vec::new());
    }
    let (resets, changes) = towards.keys(id, relation);
    let mark = reader.evidence.mark();
    let mut from = Order::MIN;
    if window.from > from {
        let before = Window { from, until: window.from };
        let reset = reader.find(resets, before, Scan::Descending, &|_| true)?;
        from = reset.map_or(from, |event| event.order);
    }
    let events = reader.all(changes, Window { from, ..window })?;
    let mut found = Vec::new();
    for ((child, parent), events) in towards.pairs(reader, id, &events)? {
        for whole in replay(reader, child, parent, relation, &events, window.until)? {
            found
                .extend(whole.window.overlap(window).map(|window| Containment { window, ..whole }));
        }
    }
    let is_older =
        |one: &Containment| one.changes.iter().any(|(event, _)| event.order < window.from);
    if !found.iter().any(is_older) {
        reader.evidence.defer(mark, id, towards, window.from);
    }
    Ok(found)
}

/// The parents or children of `id` on all levels, the nearest first. Nested intervals intersect.
/// `depth` is the number of levels that the caller has passed.
pub(super) fn nested<L: Lookup>(
    reader: &mut Reader<'_, L>,
    id: &Id,
    towards: Towards,
    window: Window,
    mut depth: usize,
) -> Outcome<Vec<Containment>, L> {
    let mut found = Vec::new();
    let mut visited = BTreeMap::new();
    visited.insert(id.clone(), vec![window]);
    let mut level = vec![(id.clone(), window)];
    while !level.is_empty() {
        if depth > DEPTH_MAX {
            return Err(TraceError::TooDeep);
        }
        depth += 1;
        let known = found.len();
        for (id, window) in level.drain(..) {
            for relation in Relation::ALL {
                found.extend(direct(reader, &id, towards, relation, window)?);
            }
        }
        for Containment { child, parent, window, .. } in found.iter().skip(known) {
            let next = if towards == Towards::Parents { parent } else { child };
            let seen = visited.entry(next.clone()).or_default();
            // Wrong events can put two containers into each other.
            if !seen.iter().any(|one| one.contains(window.from) && one.contains(window.until)) {
                seen.push(*window);
                level.push((next.clone(), *window));
            }
        }
    }
    Ok(found)
}

/// The intervals of one child in one parent. An interval that outlasts `horizon` stays open.
fn replay<L: Lookup>(
    reader: &mut Reader<'_, L>,
    child: &Id,
    parent: &Id,
    relation: Relation,
    events: &[&Rc<LiveEvent>],
    horizon: Order,
) -> Outcome<Vec<Containment>, L> {
    let placed = (!child.is_class()).then_some(Key::Placed(child, relation));
    let resets = [Some(Key::Emptied(parent, relation)), placed];
    let mut intervals = Vec::new();
    let mut open = None;
    for (index, event) in events.iter().enumerate() {
        let current = open.get_or_insert_with(|| Containment {
            child: child.clone(),
            parent: parent.clone(),
            window: Window { from: event.order, until: Order::MAX },
            changes: Vec::new(),
            loads: Loads::default(),
        });
        if current.apply(event) {
            let next = events.get(index + 1).map(|next| next.order);
            let is_other = |one: &LiveEvent| one.order != event.order && Some(one.order) != next;
            let mut gap = Window { from: event.order, until: next.unwrap_or(horizon) };
            for key in resets.into_iter().flatten() {
                if let Some(reset) = reader.find(key, gap, Scan::Ascending, &is_other)? {
                    gap.until = reset.order;
                    current.window.until = reset.order;
                }
            }
        } else {
            current.window.until = event.order;
        }
        let ended = open.take_if(|current| current.window.until != Order::MAX);
        intervals.extend(ended.filter(|interval| !interval.changes.is_empty()));
    }
    intervals.extend(open);
    for interval in &mut intervals {
        interval.loads = Loads::of(child, &interval.changes);
    }
    Ok(intervals)
}
