//! Report: collects the events of all traced items, and states for each event its goods.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    EVENTS_MAX, Outcome, TraceError,
    amount::Amount,
    lineage::{Lineage, Mention, TracedItem},
    reader::{LiveEvent, Reader},
    summary,
};
use crate::{
    Direction, Goods, Id, Lookup, Order, Trace, TracedEvent,
    epcis::{Relation, Role},
    index::{Key, Window},
};

/// Maximum number of warnings. A last warning has the number of the others.
const WARNINGS_MAX: usize = 20;

pub(super) struct Report<'a> {
    lineage: &'a Lineage,
    period: Window,
    events: BTreeMap<Order, Reported>,
    warnings: BTreeSet<String>,
}

struct Reported {
    event: Rc<LiveEvent>,
    direction: Direction,
    items: BTreeMap<(Role, Id), Carriers>,
}

/// The containers through which an event applies to an item, with the amount of each portion.
struct Carriers {
    /// The search that found the portions. In a cycle, the other search finds them again.
    direction: Direction,
    portions: Vec<(Id, Option<Amount>)>,
}

impl<'a> Report<'a> {
    pub(super) fn new(lineage: &'a Lineage, period: Window) -> Self {
        let mut report =
            Self { lineage, period, events: BTreeMap::new(), warnings: BTreeSet::new() };
        lineage.links.iter().for_each(|link| report.add(link));
        if lineage.root.is_product() {
            let warning = "a product without a lot is not followed; trace one of its lots";
            report.warnings.insert(warning.to_owned());
        }
        report
    }

    pub(super) fn add_journeys<L: Lookup>(&mut self, reader: &mut Reader<'_, L>) -> Outcome<(), L> {
        for (id, item) in &self.lineage.items {
            self.add_journey(reader, id, item)?;
            if self.events.len() > EVENTS_MAX {
                return Err(TraceError::TooLarge);
            }
        }
        Ok(())
    }

    /// Fills the events, names and warnings of `trace`.
    pub(super) fn write<L: Lookup>(
        self,
        reader: &mut Reader<'_, L>,
        trace: &mut Trace,
    ) -> Outcome<(), L> {
        let items = self.events.values().flat_map(|one| one.items.keys().map(|(_, item)| item));
        let mut templates = BTreeMap::new();
        for item in items.collect::<BTreeSet<_>>() {
            templates.insert(item, self.template(reader, item)?);
        }
        let mut named = BTreeSet::from([&trace.item]);
        named.extend(templates.values().flat_map(|one| one.lot_source.iter().chain([&one.item])));
        named.extend(
            trace
                .contents
                .iter()
                .chain(&trace.contacts)
                .flat_map(|one| [&one.item, &one.container]),
        );
        named.extend(trace.loggers.iter().flat_map(|one| [&one.logger, &one.container]));
        for facts in self.events.values().map(|one| &one.event.facts) {
            named.extend(facts.source.iter().chain(&facts.destination).chain(facts.location()));
        }
        for id in named {
            trace.names.extend(reader.description(id)?.map(|name| (id.clone(), name)));
        }
        for reported in self.events.values() {
            let corrected = reader.is_corrective(&reported.event)?;
            trace.events.push(reported.describe(trace, reported.goods(&templates), corrected));
        }
        let omitted = self.warnings.len().saturating_sub(WARNINGS_MAX);
        trace.warnings = self.warnings.into_iter().take(WARNINGS_MAX).collect();
        trace.warnings.extend((omitted > 0).then(|| format!("further warnings: {omitted}")));
        Ok(())
    }

    fn add_journey<L: Lookup>(
        &mut self,
        reader: &mut Reader<'_, L>,
        id: &Id,
        item: &TracedItem,
    ) -> Outcome<(), L> {
        let mention = |event: &Rc<LiveEvent>, carrier| {
            let is_created = event.facts.is_creation() && event.facts.lines_of(id).next().is_some();
            let direction = if is_created { item.created } else { item.handled };
            Mention {
                event: event.clone(),
                direction,
                item: id.clone(),
                role: Role::Subject,
                carrier,
            }
        };
        let is_receiving = |event: &&Rc<LiveEvent>| event.facts.is_receiving();
        let own = reader.all(Key::Named(id, Role::Subject), self.period)?;
        own.iter().for_each(|event| self.add(&mention(event, None)));
        let receivings: Vec<_> = own.iter().filter(is_receiving).collect();
        if *id == self.lineage.root {
            for relation in Relation::ALL {
                let loads = reader.all(Key::Parent(id, relation), self.period)?;
                loads.iter().for_each(|event| self.add(&mention(event, None)));
            }
        }
        for portion in &item.portions {
            let carried = portion.events(reader, Role::Subject, self.period)?;
            for (event, container) in &carried {
                let amount = portion.inner.amount_at(event.order);
                self.add(&mention(event, Some((container.clone(), amount))));
            }
            let earlier = receivings.partition_point(|one| one.order <= portion.inner.window.from);
            let received = carried.iter().map(|(event, _)| event).find(is_receiving);
            let received = received.or(receivings.get(earlier).copied());
            self.warnings.extend(portion.warnings(reader, received.map(Rc::as_ref))?);
        }
        Ok(())
    }

    fn add(&mut self, mention: &Mention) {
        let Mention { event, direction, item, role, carrier } = mention;
        if !self.period.contains(event.order) {
            return;
        }
        let direction = *direction;
        let new = || Reported { event: event.clone(), direction, items: BTreeMap::new() };
        let reported = self.events.entry(event.order).or_insert_with(new);
        reported.direction = reported.direction.max(direction);
        let carriers = reported.items.entry((*role, item.clone()));
        let carriers = carriers.or_insert(Carriers { direction, portions: Vec::new() });
        if carriers.direction == direction {
            carriers.portions.extend(carrier.clone());
        }
    }

    /// The fields of an item that are equal in all events.
    fn template<L: Lookup>(&self, reader: &mut Reader<'_, L>, item: &Id) -> Outcome<Goods, L> {
        let lot = self.lineage.items.get(item).and_then(|traced| traced.lot.as_ref());
        let mut lot_source = None;
        for id in lot.into_iter().chain([item]).filter(|id| !id.is_product()) {
            let origin = reader.first(Key::Origin(id))?;
            lot_source = lot_source.or(origin.and_then(|event| event.facts.location().cloned()));
        }
        // The lot in the spelling of a serial can come from the request, so only events count.
        let lot = lot.or(item.is_class().then_some(item)).and_then(Id::lot).map(str::to_owned);
        Ok(Goods {
            item: item.clone(),
            lot,
            lot_source,
            quantity: None,
            unit: None,
            container: None,
        })
    }
}

impl Reported {
    /// One element for each item, container and unit. A quantity in the event has precedence.
    fn goods(&self, templates: &BTreeMap<&Id, Goods>) -> Vec<(Role, Goods)> {
        let facts = &self.event.facts;
        let mut goods = Vec::new();
        for ((role, item), Carriers { portions, .. }) in &self.items {
            let lines = facts.lines_of(item).filter(|line| line.role == *role);
            let first = portions.first().map(|(container, _)| container);
            let only = first.filter(|first| portions.iter().all(|(other, _)| other == *first));
            let container = facts.parent.as_ref().or(only);
            let mut parts: Vec<_> = lines.map(|line| (container, Amount::of(line))).collect();
            if !portions.is_empty() && parts.iter().all(|(_, amount)| amount.is_none()) {
                parts = portions.iter().map(|(id, amount)| (Some(id), amount.clone())).collect();
            } else if parts.is_empty() {
                parts.push((None, None));
            }
            let mut groups = BTreeMap::<_, Vec<_>>::new();
            for (container, amount) in parts {
                let unit = amount.as_ref().map(|amount| amount.unit.clone());
                groups.entry((container.cloned(), unit)).or_default().push(amount);
            }
            let template = templates.get(item).expect("each reported item has a template");
            goods.extend(groups.into_iter().map(|((container, unit), amounts)| {
                let quantity = Amount::total(amounts).map(|total| total.quantity);
                (*role, Goods { quantity, unit: unit.flatten(), container, ..template.clone() })
            }));
        }
        goods
    }

    fn describe(&self, trace: &Trace, goods: Vec<(Role, Goods)>, corrected: bool) -> TracedEvent {
        let LiveEvent { order, facts, company, proved, json } = self.event.as_ref();
        TracedEvent {
            id: facts.id.clone(),
            direction: self.direction,
            time: order.time,
            recorded: order.recorded,
            company: company.clone(),
            proved: *proved,
            corrected,
            step: summary::step(facts).to_owned(),
            summary: summary::line(trace, facts, &goods),
            location: facts.location().cloned(),
            from: facts.source.clone(),
            to: facts.destination.clone(),
            documents: facts.documents.clone(),
            goods: goods.into_iter().map(|(_, goods)| goods).collect(),
            event: json.clone(),
        }
    }
}
