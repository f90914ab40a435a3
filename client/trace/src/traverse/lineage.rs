//! Lineage: the items from which an item was made, and the items that were made from it.
//!
//! Invariant: each direction is a search of its own, so the direction never reverses. Neither
//! search compares the times of transformations.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    Outcome,
    amount::Amount,
    containment::{self, Towards},
    journey::Portion,
    reader::{LiveEvent, Reader},
};
use crate::{
    Direction, Id, Lookup, Order, Request,
    epcis::Role,
    index::{Key, Window},
};

pub(super) struct Lineage {
    pub(super) root: Id,
    pub(super) items: BTreeMap<Id, TracedItem>,
    /// The transformations between the items, and the origins of the lots of serials.
    pub(super) links: Vec<Mention>,
}

pub(super) struct TracedItem {
    /// Direction of the creation of the item.
    pub(super) created: Direction,
    /// Direction of all other events of the item.
    pub(super) handled: Direction,
    /// The lot of a serial.
    pub(super) lot: Option<Id>,
    pub(super) portions: Vec<Portion>,
}

/// The fact that an event applies to an item.
pub(super) struct Mention {
    pub(super) event: Rc<LiveEvent>,
    pub(super) direction: Direction,
    pub(super) item: Id,
    pub(super) role: Role,
    /// The container through which the event applies, and the amount of the item inside.
    pub(super) carrier: Option<(Id, Option<Amount>)>,
}

impl Lineage {
    pub(super) fn of<L: Lookup>(
        reader: &mut Reader<'_, L>,
        root: &Id,
        request: &Request,
    ) -> Outcome<Self, L> {
        let mut lineage = Self { root: root.clone(), items: BTreeMap::new(), links: Vec::new() };
        let backward = (request.backward || !request.forward).then_some(Direction::Backward);
        let forward = (request.forward || !request.backward).then_some(Direction::Forward);
        for direction in backward.into_iter().chain(forward) {
            let mut search = Search {
                reader,
                lineage: &mut lineage,
                direction,
                queue: vec![root.clone()],
                queued: BTreeSet::from([root.clone()]),
                origins: BTreeSet::new(),
                processes: BTreeSet::new(),
                crossed: BTreeSet::new(),
            };
            while let Some(item) = search.queue.pop() {
                search.visit(&item)?;
            }
        }
        Ok(lineage)
    }
}

/// Search in one direction.
struct Search<'a, 'b, L> {
    reader: &'a mut Reader<'b, L>,
    lineage: &'a mut Lineage,
    direction: Direction,
    queue: Vec<Id>,
    queued: BTreeSet<Id>,
    /// Lots, processes and events that were followed.
    origins: BTreeSet<Id>,
    processes: BTreeSet<String>,
    crossed: BTreeSet<Order>,
}

impl<L: Lookup> Search<'_, '_, L> {
    /// The role in which the search enters a transformation, and the role in which it leaves.
    const fn roles(&self) -> (Role, Role) {
        match self.direction {
            Direction::Backward => (Role::Output, Role::Input),
            Direction::Forward => (Role::Input, Role::Output),
        }
    }

    fn visit(&mut self, item: &Id) -> Outcome<(), L> {
        let (near, _) = self.roles();
        let lot = self.follow_membership(item)?;
        let (created, portions) = match self.lineage.items.remove(item) {
            Some(known) => (known.created, known.portions),
            None => (self.direction, Portion::all(self.reader, item)?),
        };
        for event in self.reader.all(Key::Named(item, near), Window::ALL)? {
            self.link(&event, item, near, None);
            if !item.is_product() {
                self.cross(&event)?;
            }
        }
        // A container that is an input takes its load into the transformation.
        for portion in portions.iter().filter(|_| near == Role::Input) {
            for (event, container) in portion.events(self.reader, near, Window::ALL)? {
                let amount = portion.inner.amount_at(event.order);
                self.link(&event, item, near, Some((container, amount)));
                self.cross(&event)?;
            }
        }
        let traced = TracedItem { created, handled: self.direction, lot, portions };
        self.lineage.items.insert(item.clone(), traced);
        Ok(())
    }

    /// Follows a lot to its serials, and a serial to the origin of its lot. Returns that lot.
    fn follow_membership(&mut self, item: &Id) -> Outcome<Option<Id>, L> {
        let mut lots = BTreeSet::new();
        for event in self.reader.all(Key::Membership(item), Window::ALL)? {
            lots.extend(event.facts.lines_of(item).filter_map(|line| line.lot.clone()));
            if item.is_class() {
                let members = event.facts.lines.iter().filter(|one| one.lot.as_ref() == Some(item));
                members.for_each(|line| self.enqueue(&line.id));
            }
        }
        for lot in &lots {
            if self.direction == Direction::Backward && self.origins.insert(lot.clone()) {
                for event in self.reader.all(Key::Origin(lot), Window::ALL)? {
                    let role = if event.facts.is_creation() { Role::Subject } else { Role::Output };
                    self.link(&event, lot, role, None);
                    self.cross(&event)?;
                }
            }
        }
        Ok(lots.pop_first())
    }

    /// Continues with the goods on the other side of a transformation.
    fn cross(&mut self, entered: &Rc<LiveEvent>) -> Outcome<(), L> {
        let (_, far) = self.roles();
        let events = match &entered.facts.process {
            Some(process) if self.processes.insert(process.clone()) => {
                self.reader.all(Key::Process(process, far), Window::ALL)?
            }
            None if self.crossed.insert(entered.order) => vec![entered.clone()],
            _ => return Ok(()),
        };
        for event in &events {
            self.reader.charge(event.facts.lines.len())?;
            let lines = event.facts.lines.iter().filter(|line| line.role == far);
            for id in lines.map(|line| &line.id).collect::<BTreeSet<_>>() {
                self.link(event, id, far, None);
                self.enqueue(id);
                if far == Role::Input {
                    self.follow_load(event, id)?;
                }
            }
        }
        Ok(())
    }

    fn follow_load(&mut self, event: &Rc<LiveEvent>, container: &Id) -> Outcome<(), L> {
        let instant = Window { from: event.order, until: event.order };
        for load in containment::nested(self.reader, container, Towards::Children, instant, 0)? {
            let carrier = (container.clone(), load.amount_at(event.order));
            self.link(event, &load.child, Role::Input, Some(carrier));
            self.enqueue(&load.child);
        }
        Ok(())
    }

    fn link(
        &mut self,
        event: &Rc<LiveEvent>,
        item: &Id,
        role: Role,
        carrier: Option<(Id, Option<Amount>)>,
    ) {
        let (event, item, direction) = (event.clone(), item.clone(), self.direction);
        self.lineage.links.push(Mention { event, direction, item, role, carrier });
    }

    fn enqueue(&mut self, item: &Id) {
        if !item.is_product() && self.queued.insert(item.clone()) {
            self.queue.push(item.clone());
        }
    }
}
