//! Lineage: the items from which an item was made, and the items that were made from it.
//!
//! Invariant: each direction is a search of its own, so the direction never reverses. Neither
//! search compares the times of transformations. A search follows its doubts last, so an item is
//! in doubt only if no stated chain leads to the item.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
};

use super::{
    Outcome, Reason,
    amount::Amount,
    containment::{self, Containment, Towards},
    entry,
    journey::Portion,
    loads::Discord,
    lookalikes,
    reach::{self, Possibility, Reach},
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
    /// The items to which only a doubt leads.
    pub(super) doubted: BTreeMap<Id, TracedItem>,
    /// The loads that containers can have taken into transformations.
    pub(super) possible_inputs: Vec<(entry::Search, Possibility)>,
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
    pub(super) reaches: Vec<Reach>,
    pub(super) doubt: Option<Reason>,
}

/// The fact that an event applies to an item.
pub(super) struct Mention {
    pub(super) event: Rc<LiveEvent>,
    pub(super) direction: Direction,
    pub(super) item: Id,
    pub(super) role: Role,
    pub(super) carrier: Option<Carrier>,
    pub(super) doubt: Option<Reason>,
}

/// The container through which an event applies to one portion of an item.
#[derive(Clone)]
pub(super) struct Carrier {
    pub(super) container: Id,
    pub(super) amount: Option<Amount>,
    pub(super) discord: Option<Discord>,
    /// The first packing of the portion.
    pub(super) packed: Order,
}

impl Carrier {
    pub(super) fn of(portion: &Containment, container: &Id, event: &LiveEvent) -> Self {
        let (amount, discord) = portion.amount_for(event);
        Self { container: container.clone(), amount, discord, packed: portion.window.from }
    }
}

impl Lineage {
    pub(super) fn item(&self, id: &Id) -> Option<&TracedItem> {
        self.items.get(id).or_else(|| self.doubted.get(id))
    }

    pub(super) fn of<L: Lookup>(
        reader: &mut Reader<'_, L>,
        root: &Id,
        request: &Request,
    ) -> Outcome<Self, L> {
        let mut lineage = Self {
            root: root.clone(),
            items: BTreeMap::new(),
            doubted: BTreeMap::new(),
            possible_inputs: Vec::new(),
            links: Vec::new(),
        };
        let backward = (request.backward || !request.forward).then_some(Direction::Backward);
        let forward = (request.forward || !request.backward).then_some(Direction::Forward);
        for direction in backward.into_iter().chain(forward) {
            let mut search = Search {
                reader,
                lineage: &mut lineage,
                direction,
                queue: vec![root.clone()],
                queued: BTreeSet::new(),
                origins: BTreeSet::new(),
                processes: BTreeSet::new(),
                crossed: BTreeSet::new(),
                doubt: None,
                branches: VecDeque::new(),
                lookalikes: BTreeSet::new(),
            };
            search.queued.insert(root.clone());
            search.run()?;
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
    /// The reason why the queued items are in doubt.
    doubt: Option<Reason>,
    branches: VecDeque<(Branch, Reason)>,
    /// A lookalike of a lookalike can be another product, so the search omits these.
    lookalikes: BTreeSet<Id>,
}

/// A place at which the search continues in doubt.
enum Branch {
    Lookalike(Id),
    Load(Id),
    Transformation(Rc<LiveEvent>),
}

impl<L: Lookup> Search<'_, '_, L> {
    /// The role in which the search enters a transformation, and the role in which it leaves.
    const fn roles(&self) -> (Role, Role) {
        match self.direction {
            Direction::Backward => (Role::Output, Role::Input),
            Direction::Forward => (Role::Input, Role::Output),
        }
    }

    fn run(&mut self) -> Outcome<(), L> {
        loop {
            while let Some(item) = self.queue.pop() {
                self.visit(&item)?;
            }
            let Some((branch, reason)) = self.branches.pop_front() else { return Ok(()) };
            self.doubt = Some(reason);
            match branch {
                Branch::Lookalike(id) if self.queued.contains(&id) => {}
                Branch::Lookalike(id) => {
                    self.enqueue(&id);
                    self.lookalikes.insert(id);
                }
                Branch::Load(id) => self.enqueue(&id),
                Branch::Transformation(event) => self.cross(&event)?,
            }
        }
    }

    /// The stated items, or those in doubt.
    const fn items(&mut self) -> &mut BTreeMap<Id, TracedItem> {
        if self.doubt.is_some() { &mut self.lineage.doubted } else { &mut self.lineage.items }
    }

    fn visit(&mut self, item: &Id) -> Outcome<(), L> {
        let (near, _) = self.roles();
        let lot = self.follow_membership(item)?;
        let (created, portions, reaches) = match self.items().remove(item) {
            Some(known) => (known.created, known.portions, known.reaches),
            None => {
                (self.direction, Portion::all(self.reader, item)?, Reach::all(self.reader, item)?)
            }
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
                let carrier = Carrier::of(&portion.inner, &container, &event);
                self.link(&event, item, near, Some(carrier));
                self.cross(&event)?;
            }
        }
        for reach in reaches.iter().filter(|_| near == Role::Input) {
            for possibility in reach.events(self.reader, near, Window::ALL)? {
                self.branch(Branch::Transformation(possibility.event.clone()), possibility);
            }
        }
        if !self.lookalikes.contains(item) {
            let found = lookalikes::of_lot(self.reader, item, self.direction)?.into_iter();
            self.branches.extend(found.map(|(id, reason)| (Branch::Lookalike(id), reason)));
        }
        let handled = self.direction;
        let doubt = self.doubt.clone();
        let traced = TracedItem { created, handled, lot, portions, reaches, doubt };
        self.items().insert(item.clone(), traced);
        Ok(())
    }

    /// Notes a possible input, and continues there after all stated items.
    fn branch(&mut self, branch: Branch, mut input: Possibility) {
        input.reason = self.doubt.clone().unwrap_or(input.reason);
        self.branches.push_back((branch, input.reason.clone()));
        self.lineage.possible_inputs.push(((self.direction, self.doubt.is_some()), input));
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
            let mut ids = Vec::from_iter(lines.map(|line| &line.id));
            ids.dedup();
            for id in ids {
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
            let carrier = Carrier::of(&load, container, event);
            self.link(event, &load.child, Role::Input, Some(carrier));
            self.enqueue(&load.child);
        }
        if !container.is_class() {
            for possibility in reach::load(self.reader, container, event)? {
                self.branch(Branch::Load(possibility.item.clone()), possibility);
            }
        }
        Ok(())
    }

    fn link(&mut self, event: &Rc<LiveEvent>, item: &Id, role: Role, carrier: Option<Carrier>) {
        let event = event.clone();
        let item = item.clone();
        let direction = self.direction;
        let doubt = self.doubt.clone();
        self.lineage.links.push(Mention { event, direction, item, role, carrier, doubt });
    }

    fn enqueue(&mut self, item: &Id) {
        if !item.is_product() && self.queued.insert(item.clone()) {
            self.queue.push(item.clone());
        }
    }
}
