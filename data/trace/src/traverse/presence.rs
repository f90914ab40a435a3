//! Presence: the longest interval in which a child can have been in a parent.
//!
//! The changes are replayed in the order that keeps the most inside: an addition at its latest
//! time, and a removal at its earliest time. An interval then lasts from the earliest time of its
//! additions to the latest time of its removals. So it covers each order that the times allow.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    Outcome, Reason,
    amount::Amount,
    containment::{Held, held_after},
    loads::Ledger,
    reader::{LiveEvent, Reader},
    restatements::Restatements,
};
use crate::{
    Id, Lookup, Order, Scan,
    epcis::{Action, Relation, Role},
    index::{Key, Window},
    time::DAY_MS_MAX,
};

/// One interval in which a child can have been in a parent.
pub(super) struct Presence {
    pub(super) child: Id,
    pub(super) parent: Id,
    /// Includes the time of a dispute.
    pub(super) window: Window,
    pub(super) dispute: Option<Dispute>,
    /// In the order of the replay, each with the load from then on.
    changes: Vec<(Rc<LiveEvent>, Held)>,
    /// By the id of a company: the load after each of its changes, by those changes alone.
    own: BTreeMap<String, Ledger>,
    /// The first removal that the replay did not take at its word, with the reason.
    unclear: Option<(i64, Reason)>,
}

/// A removal of goods that another company packed. Shipments of other companies still count.
#[derive(Clone)]
pub(super) struct Dispute {
    removal: Rc<LiveEvent>,
    /// An inner level inherits the dispute of its container, which has another child.
    child: Id,
    packers: Rc<Packers>,
    /// The last time at which the child can be inside if the removal is true.
    pub(super) after: i64,
    pub(super) reason: Reason,
}

/// The loads that are still inside by the events of one company alone, ascending by its id.
struct Packers(Vec<(String, Option<Amount>)>);

impl Packers {
    /// The load by the events of the company of `event`.
    fn load_for(&self, event: &LiveEvent) -> Held {
        let found = self.0.binary_search_by(|(id, _)| id.cmp(&event.company.id));
        Some(self.0.get(found.ok()?)?.1.clone())
    }
}

impl Dispute {
    /// Whether the child is outside for the company of `event`.
    pub(super) fn binds(&self, event: &LiveEvent) -> bool {
        event.company.id == self.removal.company.id && self.packers.load_for(event).is_none()
    }
}

impl Presence {
    /// The intervals of one child in one parent. An interval that outlasts `horizon` stays open.
    pub(super) fn replay<L: Lookup>(
        reader: &mut Reader<'_, L>,
        child: &Id,
        parent: &Id,
        relation: Relation,
        mut events: Vec<&Rc<LiveEvent>>,
        horizon: i64,
    ) -> Outcome<Vec<Self>, L> {
        events.sort_by_key(|event| (replay_time(event), !is_removal(event)));
        let mut intervals = Vec::new();
        let mut open = None::<Self>;
        let mut removals = Restatements::default();
        let mut added = i64::MIN;
        for (index, event) in events.iter().enumerate() {
            let mut current = match open.take() {
                None if is_removal(event) => continue,
                current => current.unwrap_or_else(|| Self::new(child, parent)),
            };
            let is_repeat = is_removal(event) && removals.check_change(event, child).is_some();
            added = if is_removal(event) { added } else { event.facts.latest };
            let mut end = (!current.apply(event, is_repeat)).then(|| Rc::clone(event));
            if end.is_none() {
                let next = events.get(index + 1).map_or(horizon, |next| replay_time(next));
                let gap = Window::between(replay_time(event).max(added + 1), next.min(horizon));
                end = current.first_reset(reader, relation, gap, &|_| true)?;
            }
            match end {
                Some(end) => intervals.push(current.close(reader, relation, &end, added)?),
                None => open = Some(current),
            }
        }
        intervals.extend(open);
        Ok(intervals)
    }

    /// Whether an event before `order` has changed the load.
    pub(super) fn is_older(&self, order: Order) -> bool {
        self.changes.iter().any(|(event, _)| event.order < order)
    }

    /// The most that can have been inside during `event`. In a dispute, a packer has its own load.
    pub(super) fn amount_at(&self, event: &LiveEvent) -> Option<Amount> {
        let disputed = self.dispute.as_ref().filter(|one| one.after < event.facts.time);
        let packers = disputed.filter(|one| one.child == self.child).map(|one| &one.packers);
        if let Some(own) = packers.and_then(|packers| packers.load_for(event)) {
            return own;
        }
        let from = disputed.map_or(event.facts.time, |one| one.removal.facts.time);
        let until = event.facts.latest;
        let settled = self.changes.partition_point(|(one, _)| replay_time(one) < from - DAY_MS_MAX);
        let (earlier, near) = self.changes.split_at(settled);
        let mut held = earlier.last().and_then(|(_, held)| held.clone());
        for (one, _) in near.iter().take_while(|(one, _)| replay_time(one) <= until + DAY_MS_MAX) {
            if if is_removal(one) { one.facts.latest < from } else { one.facts.time <= until } {
                held = self.next_load(held, one);
            }
        }
        let most = held.flatten();
        // The removals of other companies can be wrong.
        let own = self.own.get(&event.company.id).filter(|_| self.own.len() > 1);
        let own = own.and_then(|ledger| ledger.at(Order::last_at(until))?.clone()?);
        Amount::combine(most.clone(), own, f64::max).or(most)
    }

    /// The reason why an event of `container` can apply, although the stated events deny that.
    pub(super) fn reason(&self, event: &LiveEvent, container: &Id) -> Reason {
        match &self.unclear {
            Some((since, reason)) if *since <= event.facts.latest => reason.clone(),
            _ => Reason::from(format!(
                "the times leave open whether the goods were in {} (a date is a whole day)",
                container.label()
            )),
        }
    }

    fn new(child: &Id, parent: &Id) -> Self {
        Self {
            child: child.clone(),
            parent: parent.clone(),
            window: Window { from: Order::MAX, until: Order::MAX },
            dispute: None,
            changes: Vec::new(),
            own: BTreeMap::new(),
            unclear: None,
        }
    }

    /// Applies a change. Returns whether the child can be inside afterwards.
    fn apply(&mut self, event: &Rc<LiveEvent>, is_repeat: bool) -> bool {
        let is_uncounted = self.is_uncounted_removal(event);
        if (is_repeat || is_uncounted) && self.unclear.is_none() {
            let cause = match is_uncounted {
                true => "an unknown quantity was unpacked from",
                false => "two equal events can be one unpacking from",
            };
            let reason = format!("{cause} {}, so a rest can be inside", self.parent.label());
            self.unclear = Some((event.facts.time, reason.into()));
        }
        if is_repeat {
            return true;
        }
        if !is_removal(event) {
            self.window.from = self.window.from.min(event.span().from);
        }
        let held = self.next_load(self.changes.last().and_then(|(_, held)| held.clone()), event);
        let own = self.own.get(&event.company.id).and_then(Ledger::last);
        let from = Order::first_at(replay_time(event));
        let own = self.next_load(own, event);
        self.own.entry(event.company.id.clone()).or_default().push(from, own);
        let is_inside = held.is_some();
        self.changes.push((event.clone(), held));
        is_inside
    }

    fn next_load(&self, held: Held, event: &LiveEvent) -> Held {
        match self.is_uncounted_removal(event) {
            true => held.map(|_| None),
            false => held_after(held, &event.facts, &self.child),
        }
    }

    fn is_uncounted_removal(&self, event: &LiveEvent) -> bool {
        let mut lines = event.facts.lines_of(&self.child);
        is_removal(event) && lines.any(|line| Amount::of(line).is_none())
    }

    /// The first wanted event that empties the parent, or that places the child elsewhere.
    fn first_reset<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        relation: Relation,
        mut window: Window,
        is_wanted: &dyn Fn(&LiveEvent) -> bool,
    ) -> Outcome<Option<Rc<LiveEvent>>, L> {
        let placed = (!self.child.is_class()).then_some(Key::Placed(&self.child, relation));
        let is_reset = |one: &LiveEvent| {
            is_wanted(one) && (is_removal(one) || one.facts.parent.as_ref() != Some(&self.parent))
        };
        let mut first = None;
        for key in [Key::Emptied(&self.parent, relation)].into_iter().chain(placed) {
            if let Some(reset) = reader.find(key, window, Scan::Ascending, &is_reset)? {
                window.until = reset.order;
                first = Some(reset);
            }
        }
        Ok(first)
    }

    /// Ends the interval with the event `end`. `added` is the latest time of an addition.
    fn close<L: Lookup>(
        mut self,
        reader: &mut Reader<'_, L>,
        relation: Relation,
        end: &Rc<LiveEvent>,
        added: i64,
    ) -> Outcome<Self, L> {
        let changes = || self.changes.iter().map(|(event, _)| event);
        let removals = || changes().filter(|event| is_removal(event)).chain([end]);
        let after = removals().map(|event| event.facts.latest).fold(i64::MIN, i64::max);
        let packers = Rc::new(self.remaining_packers(end));
        let of_stranger = removals().find(|event| packers.load_for(event).is_none());
        let removal = of_stranger.or_else(|| removals().next()).filter(|_| !packers.0.is_empty());
        let mut until = after;
        if let Some(removal) = removal.cloned() {
            for (packer, _) in &packers.0 {
                let is_own = |event: &LiveEvent| event.company.id == *packer;
                until = until.max(self.end_for_packer(reader, relation, added, after, &is_own)?);
            }
            let name = &removal.company.name;
            let parent = self.parent.label();
            let reason = format!("only {name} states that the goods had left {parent}").into();
            self.dispute =
                Some(Dispute { removal, child: self.child.clone(), packers, after, reason });
        }
        self.window.until = Order::last_at(until);
        Ok(self)
    }

    /// The companies by whose own events the child is inside after `end`.
    fn remaining_packers(&self, end: &LiveEvent) -> Packers {
        let is_reset = self.changes.last().is_none_or(|(last, _)| last.order != end.order);
        let others = self.own.iter().filter(|(id, _)| !(is_reset && **id == end.company.id));
        Packers(others.filter_map(|(id, ledger)| Some((id.clone(), ledger.last()?))).collect())
    }

    /// The end of the interval by the events of one packer alone: its own removal, or its first
    /// new load after it has sent the parent off.
    fn end_for_packer<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        relation: Relation,
        added: i64,
        removed: i64,
        is_own: &dyn Fn(&LiveEvent) -> bool,
    ) -> Outcome<i64, L> {
        let left = self.departure(reader, relation, added, is_own)?;
        let free = left.map_or(removed, |left| left.facts.latest.max(removed)) + 1;
        let key = Key::Parent(&self.parent, relation);
        let later = Window::between(free, i64::MAX);
        let load =
            reader.find(key, later, Scan::Ascending, &|one| is_own(one) && is_packing(one))?;
        let reused = load.map_or(i64::MAX, |load| load.facts.latest);
        let window = Window::between(added + 1, reused);
        let mut ends = Vec::from_iter(self.first_reset(reader, relation, window, is_own)?);
        if !self.child.is_class() {
            let is_end = |one: &LiveEvent| {
                is_own(one) && is_removal(one) && one.facts.parent.as_ref() == Some(&self.parent)
            };
            let key = Key::Child(&self.child, relation);
            ends.extend(reader.find(key, window, Scan::Ascending, &is_end)?);
        }
        Ok(ends.iter().map(|end| end.facts.latest).fold(reused, i64::min))
    }

    /// The first event by which a packer sends the parent off with this load, also inside of
    /// another container.
    fn departure<L: Lookup>(
        &self,
        reader: &mut Reader<'_, L>,
        relation: Relation,
        added: i64,
        is_own: &dyn Fn(&LiveEvent) -> bool,
    ) -> Outcome<Option<Rc<LiveEvent>>, L> {
        let leaves = |one: &LiveEvent| is_own(one) && (is_packing(one) || one.facts.is_shipment());
        let key = Key::Named(&self.parent, Role::Subject);
        let mut unordered = reader.during(key, Window::between(self.window.from.time, added))?;
        unordered.retain(|one| leaves(one));
        if let Some(first) = unordered.first() {
            // After an emptying, that departure can be the one of the previous load.
            let before = Window::between(first.facts.time, added);
            let emptyings = reader.during(Key::Emptied(&self.parent, relation), before)?;
            reader.evidence.keep(&unordered);
            reader.evidence.keep(&emptyings);
            if emptyings.is_empty() {
                return Ok(unordered.pop());
            }
        }
        reader.find(key, Window::between(added + 1, i64::MAX), Scan::Ascending, &leaves)
    }
}

fn is_packing(event: &LiveEvent) -> bool {
    event.facts.parent.is_some() && event.facts.action == Action::Add
}

fn is_removal(event: &LiveEvent) -> bool {
    event.facts.action == Action::Delete
}

fn replay_time(event: &LiveEvent) -> i64 {
    if is_removal(event) { event.facts.time } else { event.facts.latest }
}
