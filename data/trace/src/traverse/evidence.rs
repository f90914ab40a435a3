//! Evidence: the events from which a verifier gets the same trace.
//!
//! Each event that a search returns is evidence, with one exception. A finished use of a container
//! can name another customer, so its events are deferred. They become evidence only if other
//! evidence begins an earlier use, which would else never end.

use std::{
    collections::{BTreeSet, HashMap},
    rc::Rc,
};

use super::{containment::Towards, reader::LiveEvent};
use crate::{
    Id, Order,
    epcis::{Action, Kind},
};

#[derive(Default)]
pub(super) struct Evidence {
    /// In the order of their use, with repetitions.
    events: Vec<Rc<LiveEvent>>,
    kept: Vec<Rc<LiveEvent>>,
    deferred: HashMap<(Id, Towards), Vec<EarlierUse>>,
    pub(super) master_data: Vec<u64>,
}

/// Events that show that no interval of a child or parent was open at `end`.
struct EarlierUse {
    end: Order,
    events: Vec<Rc<LiveEvent>>,
}

impl Evidence {
    pub(super) fn add(&mut self, events: &[Rc<LiveEvent>]) {
        self.events.extend_from_slice(events);
    }

    /// Adds events that are never deferred, since they decide a later use.
    pub(super) fn keep(&mut self, events: &[Rc<LiveEvent>]) {
        self.kept.extend_from_slice(events);
    }

    /// A mark for [`Self::defer`].
    pub(super) const fn mark(&self) -> usize {
        self.events.len()
    }

    /// Defers the events before `end` that a search from `id` has added since `mark`.
    pub(super) fn defer(&mut self, mark: usize, id: &Id, towards: Towards, end: Order) {
        let events: Vec<_> = self.events.extract_if(mark.., |event| event.order < end).collect();
        if !events.is_empty() {
            self.deferred
                .entry((id.clone(), towards))
                .or_default()
                .push(EarlierUse { end, events });
        }
    }

    /// The positions of all records, ascending.
    pub(super) fn into_positions(mut self) -> Vec<u64> {
        let mut positions = BTreeSet::new();
        positions.extend(self.master_data);
        self.events.append(&mut self.kept);
        while let Some(event) = self.events.pop() {
            let LiveEvent { order, facts, .. } = event.as_ref();
            let opens =
                matches!(facts.kind, Kind::Containment(_)) && facts.action != Action::Delete;
            if !positions.insert(order.position) || !opens {
                continue;
            }
            let children = facts.lines.iter().map(|line| (line.id.clone(), Towards::Parents));
            for search in children.chain(facts.parent.clone().map(|id| (id, Towards::Children))) {
                let Some(uses) = self.deferred.get_mut(&search) else { continue };
                for needed in uses.extract_if(.., |one| *order < one.end) {
                    self.events.extend(needed.events);
                }
            }
        }
        positions.into_iter().collect()
    }
}
