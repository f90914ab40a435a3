//! Naive model of the rules: computes the whole world after each event, without index or intervals.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Thing {
    Product,
    Lot(u8),
    Serial(u8),
    Crate(u8),
}

pub(crate) type Things = BTreeSet<Thing>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Deed {
    /// A serial can become a member of `lot`.
    Create {
        thing: Thing,
        lot: Option<u8>,
    },
    See(Thing),
    Contain {
        is_part: bool,
        action: &'static str,
        parent: Thing,
        children: BTreeMap<Thing, Option<i32>>,
    },
    Transform {
        inputs: Things,
        outputs: Things,
        process: Option<u8>,
    },
}

/// Event or declaration. The index in a history is the order of capture.
#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) id: usize,
    pub(crate) company: &'static str,
    pub(crate) minute: i64,
    pub(crate) deed: Deed,
    pub(crate) is_declaration: bool,
}

/// Child, parent, first minute and last minute.
pub(crate) type Interval = (Thing, Thing, i64, Option<i64>);

/// Quantity by child, parent and relation.
#[derive(Clone, Default)]
struct World(BTreeMap<(Thing, Thing, bool), Option<i32>>);

impl World {
    fn apply(&mut self, deed: &Deed) {
        let Deed::Contain { is_part, action, parent, children } = deed.clone() else { return };
        self.0.retain(|key, _| !children.is_empty() || (key.1, key.2) != (parent, is_part));
        for (child, quantity) in children {
            let key = (child, parent, is_part);
            let held = self.0.remove(&key);
            if matches!(child, Thing::Serial(_) | Thing::Crate(_)) && action != "DELETE" {
                self.0.retain(|key, _| (key.0, key.2) != (child, is_part));
            }
            let next = match (action, held, quantity) {
                ("DELETE", Some(Some(held)), Some(out)) if held > out => Some(held - out),
                ("DELETE", Some(None), Some(_)) => None,
                ("DELETE", ..) => continue,
                ("ADD", Some(held), _) => held.zip(quantity).map(|(held, more)| held + more),
                _ => held.flatten().max(quantity),
            };
            self.0.insert(key, next);
        }
    }

    /// The thing and all containers around it.
    fn around(&self, thing: Thing) -> Things {
        closure(thing, |inner| {
            self.0.keys().filter(|key| key.0 == inner).map(|key| key.1).collect()
        })
    }
}

pub(crate) struct Model {
    events: Vec<Statement>,
    /// The world before each event, and after the last.
    worlds: Vec<World>,
}

impl Model {
    pub(crate) fn new(history: &[Statement]) -> Self {
        let is_withdrawn = |event: &Statement| {
            let own = || history.iter().filter(|one| one.company == event.company);
            own().filter(|one| one.is_declaration).any(|declared| {
                if own().any(|one| !one.is_declaration && one.id == declared.id) {
                    return declared.id == event.id;
                }
                (declared.minute, &declared.deed) == (event.minute, &event.deed)
            })
        };
        let mut events = history.to_vec();
        events.retain(|event| !event.is_declaration && !is_withdrawn(event));
        events.sort_by_key(|event| event.minute);
        let mut worlds = vec![World::default()];
        for (index, event) in events.iter().enumerate() {
            worlds.push(worlds[index].clone());
            worlds[index + 1].apply(&event.deed);
        }
        Self { events, worlds }
    }

    /// The root with all its ancestors, or with all its descendants.
    pub(crate) fn relatives(&self, root: Thing, is_forward: bool) -> Things {
        closure(root, |thing| {
            let (_, left) = self.transformations(&[thing].into(), is_forward);
            let far = left.into_iter().flat_map(|index| self.side(index, !is_forward));
            let members = self.memberships().filter(|pair| pair.1 == thing).map(|pair| pair.0);
            far.chain(members).filter(|next| *next != Thing::Product).collect()
        })
    }

    /// The ids of the events of a trace, in order.
    pub(crate) fn trace(&self, root: Thing, directions: &[bool]) -> Vec<usize> {
        let mut found = BTreeSet::new();
        for &is_forward in directions {
            let things = self.relatives(root, is_forward);
            let (entered, left) = self.transformations(&things, is_forward);
            found.extend(entered.into_iter().chain(left));
            let created = self.with_lots(&things, is_forward);
            found.extend((0..self.events.len()).filter(|&index| {
                let worlds = self.worlds[index..=index + 1].iter();
                let all: Things = worlds
                    .flat_map(|world| things.iter().flat_map(|one| world.around(*one)))
                    .collect();
                match &self.events[index].deed {
                    Deed::Create { thing, .. } => all.contains(thing) || created.contains(thing),
                    Deed::See(thing) => all.contains(thing),
                    Deed::Contain { action, parent, children, .. } => {
                        let is_whole = *action == "OBSERVE" || children.is_empty();
                        children.keys().any(|child| all.contains(child))
                            || (is_whole && all.contains(parent))
                            || *parent == root
                    }
                    Deed::Transform { .. } => false,
                }
            }));
        }
        found.into_iter().map(|index| self.events[index].id).collect()
    }

    /// The sum of the known quantities of a lot in a crate, if event `id` sees a crate.
    pub(crate) fn seen_quantity(&self, id: usize, lot: Thing) -> Option<i32> {
        let (event, world) = self.events.iter().zip(&self.worlds).find(|one| one.0.id == id)?;
        let Deed::See(seen @ Thing::Crate(_)) = event.deed else { return None };
        let inside =
            world.0.iter().filter(|(key, _)| key.0 == lot && world.around(key.1).contains(&seen));
        Some(inside.filter_map(|(_, quantity)| *quantity).sum())
    }

    pub(crate) fn contents(&self, root: Thing) -> Vec<Interval> {
        self.intervals(|world, _, parent| world.around(parent).contains(&root))
    }

    pub(crate) fn contacts(&self, traced: &Things) -> Vec<Interval> {
        let containers = |world: &World| -> Things {
            let direct = world.0.keys().filter(|key| traced.contains(&key.0));
            direct.flat_map(|key| world.around(key.1)).collect()
        };
        let own: Things = self.worlds.iter().flat_map(containers).chain(traced.clone()).collect();
        self.intervals(|world, child, parent| {
            !own.contains(&child) && !world.around(parent).is_disjoint(&containers(world))
        })
    }

    fn intervals(&self, is_listed: impl Fn(&World, Thing, Thing) -> bool) -> Vec<Interval> {
        let mut all: Vec<Interval> = Vec::new();
        for (event, world) in self.events.iter().zip(&self.worlds[1..]) {
            let mut pairs: BTreeSet<_> = world.0.keys().map(|key| (key.0, key.1)).collect();
            pairs.retain(|&(child, parent)| is_listed(world, child, parent));
            for open in all.iter_mut().filter(|interval| interval.3.is_none()) {
                open.3 = (!pairs.remove(&(open.0, open.1))).then_some(event.minute);
            }
            all.extend(
                pairs.into_iter().map(|(child, parent)| (child, parent, event.minute, None)),
            );
        }
        all.sort();
        all
    }

    /// Pairs of a serial and its lot.
    fn memberships(&self) -> impl Iterator<Item = (Thing, Thing)> {
        self.events.iter().filter_map(|event| match event.deed {
            Deed::Create { thing: serial @ Thing::Serial(_), lot } => {
                Some((serial, Thing::Lot(lot?)))
            }
            _ => None,
        })
    }

    fn with_lots(&self, things: &Things, is_forward: bool) -> Things {
        let lots = self.memberships().filter(|pair| !is_forward && things.contains(&pair.0));
        lots.map(|pair| pair.1).chain(things.clone()).collect()
    }

    /// The outputs of an event, or its inputs with their loads.
    fn side(&self, index: usize, is_input: bool) -> Things {
        let world = &self.worlds[index];
        match &self.events[index].deed {
            Deed::Transform { inputs, .. } if is_input => {
                let all = world.0.keys().map(|key| key.0).chain(inputs.clone());
                all.filter(|thing| !world.around(*thing).is_disjoint(inputs)).collect()
            }
            Deed::Transform { outputs, .. } => outputs.clone(),
            _ => Things::new(),
        }
    }

    /// The events by which `things` enter transformations, and the events on the other side.
    fn transformations(&self, things: &Things, is_forward: bool) -> (Vec<usize>, Vec<usize>) {
        let group = |index: usize| match self.events[index].deed {
            Deed::Transform { process: Some(process), .. } => Ok(process),
            _ => Err(index),
        };
        let things = self.with_lots(things, is_forward);
        let mut entered: Vec<_> = (0..self.events.len()).collect();
        let mut left = entered.clone();
        entered.retain(|&index| !self.side(index, is_forward).is_disjoint(&things));
        left.retain(|&index| entered.iter().any(|&one| group(one) == group(index)));
        left.retain(|&index| !self.side(index, !is_forward).is_empty());
        (entered, left)
    }
}

fn closure(start: Thing, next: impl Fn(Thing) -> Things) -> Things {
    let (mut found, mut open) = (Things::from([start]), vec![start]);
    while let Some(thing) = open.pop() {
        open.extend(next(thing).into_iter().filter(|one| found.insert(*one)));
    }
    found
}
