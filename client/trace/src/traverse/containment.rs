//! Containment: the intervals in which a child is in a parent.
//!
//! The events that name both child and parent are replayed. Between two such events, an interval
//! ends when the parent is emptied, or when a serial is placed elsewhere. A replay begins at the
//! last such reset before its window, so earlier uses of a container are not read.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    DEPTH_MAX, Outcome, TraceError,
    amount::Amount,
    reader::{LiveEvent, Reader},
};
use crate::{
    Id, Lookup, Order, Scan,
    epcis::{Action, Line, Relation},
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
}

impl Containment {
    pub(super) fn amount_at(&self, order: Order) -> Option<Amount> {
        let count = self.changes.partition_point(|(event, _)| event.order <= order);
        self.changes.get(count.checked_sub(1)?)?.1.clone()
    }

    /// Applies an event that names the child. Returns whether the child is inside afterwards.
    fn apply(&mut self, event: &Rc<LiveEvent>) -> bool {
        let lines = || event.facts.lines_of(&self.child);
        let (named, is_serial) =
            (Amount::total(lines().map(Amount::of)), lines().any(Line::is_serial));
        let held = self.changes.last().map(|(_, amount)| amount.clone());
        let amount = match (event.facts.action, held) {
            (Action::Delete, None) => return false,
            (Action::Delete, _) if lines().any(|line| line.quantity.is_none()) => return false,
            (Action::Delete, Some(held)) => {
                match Amount::combine(held, named, |held, out| held - out) {
                    Some(rest) if rest.quantity <= 0.0 => return false,
                    rest => rest,
                }
            }
            (Action::Add, Some(held)) if !is_serial => Amount::total([held, named]),
            // An observation can miss a part of the load, so it never lowers the amount.
            (Action::Observe, Some(held)) if !is_serial => {
                Amount::combine(held.clone(), named.clone(), f64::max).or(held).or(named)
            }
            _ => named,
        };
        self.changes.push((event.clone(), amount));
        true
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
    let (resets, changes) = match towards {
        _ if id.is_product() => return Ok(Vec::new()),
        Towards::Parents => (Key::Placed(id, relation), Key::Child(id, relation)),
        Towards::Children => (Key::Emptied(id, relation), Key::Parent(id, relation)),
    };
    let mark = reader.evidence.mark();
    let mut from = Order::MIN;
    if window.from > from {
        let before = Window { from, until: window.from };
        let reset = reader.find(resets, before, Scan::Descending, &|_| true)?;
        from = reset.map_or(from, |event| event.order);
    }
    let events = reader.all(changes, Window { from, ..window })?;
    let mut pairs = BTreeMap::<_, Vec<_>>::new();
    for event in &events {
        let Some(parent) = &event.facts.parent else { continue };
        let mut children = match towards {
            Towards::Parents => vec![id],
            Towards::Children => event.facts.lines.iter().map(|line| &line.id).collect(),
        };
        children.dedup();
        reader.charge(children.len())?;
        for child in children {
            pairs.entry((child, parent)).or_default().push(event);
        }
    }
    let mut found = Vec::new();
    for ((child, parent), events) in pairs {
        for whole in replay(reader, (child, parent), relation, &events, window.until)? {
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
    let mut visited = BTreeMap::from([(id.clone(), vec![window])]);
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
    (child, parent): (&Id, &Id),
    relation: Relation,
    events: &[&Rc<LiveEvent>],
    horizon: Order,
) -> Outcome<Vec<Containment>, L> {
    let placed = (!child.is_class()).then_some(Key::Placed(child, relation));
    let resets = [Some(Key::Emptied(parent, relation)), placed];
    let (mut intervals, mut open) = (Vec::new(), None);
    for (index, event) in events.iter().enumerate() {
        let current = open.get_or_insert_with(|| Containment {
            child: child.clone(),
            parent: parent.clone(),
            window: Window { from: event.order, until: Order::MAX },
            changes: Vec::new(),
        });
        if current.apply(event) {
            let next = events.get(index + 1).map(|next| next.order);
            let is_other = |one: &LiveEvent| one.order != event.order && Some(one.order) != next;
            let mut gap = Window { from: event.order, until: next.unwrap_or(horizon) };
            for key in resets.into_iter().flatten() {
                if let Some(reset) = reader.find(key, gap, Scan::Ascending, &is_other)? {
                    (gap.until, current.window.until) = (reset.order, reset.order);
                }
            }
        } else {
            current.window.until = event.order;
        }
        let ended = open.take_if(|current| current.window.until != Order::MAX);
        intervals.extend(ended.filter(|interval| !interval.changes.is_empty()));
    }
    intervals.extend(open);
    Ok(intervals)
}
