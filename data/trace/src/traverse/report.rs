//! Report: collects the events of all traced items, first as stated and then in doubt.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    rc::Rc,
};

use super::{
    EVENTS_MAX, Outcome, Reason, TraceError,
    amount::Amount,
    balance::Balances,
    containment::Containment,
    entry::{ReportEntry, Row, Search},
    lineage::{Carrier, Lineage, Mention, TracedItem},
    reach::Possibility,
    reader::{LiveEvent, Reader},
    restatements::{EQUAL, Restatements, Statement},
};
use crate::{
    Assessment, Direction, Doubt, Goods, Id, Lookup, Order, Trace,
    epcis::{Relation, Role},
    index::{Key, Window},
};

/// Maximum number of warnings of one kind. A last warning has the number of the others.
const WARNINGS_MAX: usize = 20;

/// Maximum number of further receivers of one event that a reason names. The reason counts all.
const RECEIVERS_MAX: usize = 20;

const MIXED: &str = "the quantity can be too high: the times leave open whether the packings of";

pub(super) struct Report<'a> {
    lineage: &'a Lineage,
    period: Window,
    events: BTreeMap<Order, ReportEntry>,
    warnings: BTreeSet<String>,
}

impl<'a> Report<'a> {
    pub(super) fn collect<L: Lookup>(
        reader: &mut Reader<'_, L>,
        lineage: &'a Lineage,
        period: Window,
    ) -> Outcome<Self, L> {
        let mut report =
            Self { lineage, period, events: BTreeMap::new(), warnings: BTreeSet::new() };
        if lineage.root.is_product() {
            let warning = "a product without a lot is not followed; trace one of its lots";
            report.warnings.insert(warning.to_owned());
        }
        for (items, is_doubted) in [(&lineage.items, false), (&lineage.doubted, true)] {
            let links = lineage.links.iter().filter(|link| link.doubt.is_some() == is_doubted);
            links.for_each(|link| report.add(link));
            for (id, item) in items {
                report.add_journey(reader, id, item)?;
                report.check_size()?;
            }
        }
        for (search, possibility) in &lineage.possible_inputs {
            report.add_possible(Role::Input, *search, possibility.clone());
        }
        for item in lineage.items.values().chain(lineage.doubted.values()) {
            report.add_reaches(reader, item)?;
            report.check_size()?;
        }
        Ok(report)
    }

    /// Fills the events, names and warnings of `trace`.
    pub(super) fn write<L: Lookup>(
        mut self,
        reader: &mut Reader<'_, L>,
        trace: &mut Trace,
    ) -> Outcome<Assessment, L> {
        let items = self.events.values().flat_map(|one| one.items.keys().map(|(_, item)| item));
        let mut templates = BTreeMap::new();
        for item in items {
            if let Entry::Vacant(vacant) = templates.entry(item) {
                vacant.insert(self.template(reader, item)?);
            }
        }
        let mut named = BTreeSet::new();
        named.insert(&trace.item);
        named.extend(templates.values().flat_map(|one| one.lot_source.iter().chain([&one.item])));
        let stays = trace.contents.iter().chain(&trace.contacts);
        named.extend(stays.flat_map(|one| [&one.item, &one.container]));
        named.extend(trace.loggers.iter().flat_map(|one| [&one.logger, &one.container]));
        for facts in self.events.values().map(|one| &one.event.facts) {
            named.extend(facts.source.iter().chain(&facts.destination).chain(facts.location()));
            named.extend(&facts.further_destinations);
        }
        for id in named {
            trace.names.extend(reader.description(id)?.map(|name| (id.clone(), name)));
        }
        let mut assessment = Assessment::default();
        let mut balances = Balances::new(self.events.values());
        let mut seen = BTreeSet::new();
        let mut restatements = Restatements::default();
        for (event, entry) in self.events.values().enumerate() {
            let mut rows = entry.rows(&templates);
            if is_countable(&entry.event) {
                let is_equal = !seen.insert(entry.event.likeness);
                for row in rows.iter_mut().filter(|row| row.doubt.is_none()) {
                    let reason = is_equal.then_some(EQUAL).or_else(|| {
                        restatements.check(&row.goods.item, row.role, statement(&entry.event, row))
                    });
                    row.doubt = reason.map(Reason::from);
                }
            }
            question_receivers(trace, &entry.event, &mut rows);
            for (goods, row) in rows.iter().enumerate() {
                let Some(reason) = &row.doubt else { continue };
                self.warnings.insert(format!("in doubt: {reason}"));
                assessment.doubts.push(Doubt { event, goods, reason: reason.to_string() });
            }
            balances.add(self.lineage, entry, &rows);
            trace.events.push(entry.describe(trace, rows, reader.is_corrective(&entry.event)?));
        }
        if self.period == Window::ALL {
            assessment.balances = balances.close(&self.lineage.root);
        }
        trace.warnings = limited(self.warnings);
        Ok(assessment)
    }

    fn check_size<E>(&self) -> Result<(), TraceError<E>> {
        if self.events.len() > EVENTS_MAX { Err(TraceError::TooLarge) } else { Ok(()) }
    }

    fn add_journey<L: Lookup>(
        &mut self,
        reader: &mut Reader<'_, L>,
        id: &Id,
        item: &TracedItem,
    ) -> Outcome<(), L> {
        let mention = |event: &Rc<LiveEvent>, carrier| {
            let is_created = event.facts.is_creation() && event.facts.lines_of(id).next().is_some();
            Mention {
                event: event.clone(),
                direction: if is_created { item.created } else { item.handled },
                item: id.clone(),
                role: Role::Subject,
                carrier,
                doubt: item.doubt.clone(),
            }
        };
        let is_receiving = |event: &&Rc<LiveEvent>| event.facts.is_receiving();
        let own = reader.during(Key::Named(id, Role::Subject), self.period)?;
        reader.evidence.add(&own);
        own.iter().for_each(|event| self.add(&mention(event, None)));
        let receivings: Vec<_> = own.iter().filter(is_receiving).collect();
        if *id == self.lineage.root {
            for relation in Relation::ALL {
                let loads = reader.during(Key::Parent(id, relation), self.period)?;
                reader.evidence.add(&loads);
                loads.iter().for_each(|event| self.add(&mention(event, None)));
            }
        }
        for portion in &item.portions {
            let carried = portion.events(reader, Role::Subject, self.period)?;
            for (event, container) in &carried {
                self.add(&mention(event, Some(Carrier::of(&portion.inner, container, event))));
            }
            let earlier = receivings.partition_point(|one| one.order <= portion.inner.window.from);
            let received = carried.iter().map(|(event, _)| event).find(is_receiving);
            let received = received.or(receivings.get(earlier).copied());
            self.warnings.extend(portion.warnings(reader, received.map(Rc::as_ref))?);
        }
        Ok(())
    }

    fn add_reaches<L: Lookup>(
        &mut self,
        reader: &mut Reader<'_, L>,
        item: &TracedItem,
    ) -> Outcome<(), L> {
        let mut shipments = BTreeMap::<_, BTreeSet<_>>::new();
        for reach in &item.reaches {
            for mut possibility in reach.events(reader, Role::Subject, self.period)? {
                if possibility.event.facts.is_shipment() {
                    shipments.entry(reach.parent()).or_default().insert(possibility.event.order);
                }
                possibility.reason = item.doubt.clone().unwrap_or(possibility.reason);
                self.add_possible(Role::Subject, (item.handled, item.doubt.is_some()), possibility);
            }
        }
        // With a single shipment, all packings of a container went to one receiver.
        for portion in &item.portions {
            let Containment { child, parent, window, .. } = &portion.inner;
            let Some(shipments) = shipments.get(parent).filter(|all| all.len() > 1) else {
                continue;
            };
            let Some(since) = portion.mixed_since(reader)? else { continue };
            let reason = format!("{MIXED} {} are one load", parent.label()).into();
            for order in shipments.range(since..=window.until) {
                self.events.get_mut(order).into_iter().for_each(|one| one.question(child, &reason));
            }
        }
        Ok(())
    }

    fn add(&mut self, mention: &Mention) {
        if let Some(entry) = self.entry(&mention.event, mention.direction) {
            entry.add(mention);
        }
    }

    fn add_possible(&mut self, role: Role, search: Search, possibility: Possibility) {
        if let Some(entry) = self.entry(&possibility.event, search.0) {
            entry.add_possible(role, search, possibility);
        }
    }

    /// The known or new entry of an event that can lie in the period.
    fn entry(&mut self, event: &Rc<LiveEvent>, direction: Direction) -> Option<&mut ReportEntry> {
        event.span().overlap(self.period)?;
        let new = || ReportEntry { event: event.clone(), direction, items: BTreeMap::new() };
        Some(self.events.entry(event.order).or_insert_with(new))
    }

    /// The fields of an item that are equal in all events.
    fn template<L: Lookup>(&self, reader: &mut Reader<'_, L>, item: &Id) -> Outcome<Goods, L> {
        let lot = self.lineage.item(item).and_then(|traced| traced.lot.as_ref());
        let mut lot_source = None;
        let mut label = None;
        for id in lot.into_iter().chain([item]).filter(|id| !id.is_product()) {
            let Some(origin) = reader.first(Key::Origin(id))? else { continue };
            let facts = &origin.facts;
            lot_source = lot_source.or(facts.location().cloned());
            label =
                label.or(facts.lines_of(id).find_map(|line| facts.label(line)).map(str::to_owned));
        }
        // The lot in the spelling of a serial can come from the request, so only events count.
        let code = lot.or(item.is_class().then_some(item)).and_then(Id::lot).map(str::to_owned);
        Ok(Goods {
            item: item.clone(),
            lot: label.or(code),
            lot_source,
            quantity: None,
            unit: None,
            container: None,
        })
    }
}

/// The first warnings, and the number of the others.
pub(super) fn limited(warnings: BTreeSet<String>) -> Vec<String> {
    let omitted = warnings.len().saturating_sub(WARNINGS_MAX);
    let count = (omitted > 0).then(|| format!("further warnings: {omitted}"));
    warnings.into_iter().take(WARNINGS_MAX).chain(count).collect()
}

/// Whether a repeat of the event changes a sum.
fn is_countable(event: &LiveEvent) -> bool {
    let facts = &event.facts;
    facts.is_shipment()
        || facts.is_receiving()
        || facts.lines.iter().any(|line| line.quantity.is_some())
}

fn statement(event: &Rc<LiveEvent>, Row { goods, .. }: &Row) -> Statement {
    let is_named = event.facts.lines_of(&goods.item).next().is_some();
    Statement {
        event: event.clone(),
        amount: goods.quantity.map(|quantity| Amount { quantity, unit: goods.unit.clone() }),
        carrier: goods.container.clone().filter(|_| !is_named),
    }
}

/// Puts a shipment with several receivers in doubt, since a row has only the first one.
fn question_receivers(trace: &Trace, LiveEvent { facts, .. }: &LiveEvent, rows: &mut [Row]) {
    let further = &facts.further_destinations;
    if further.is_empty() || !facts.is_shipment() {
        return;
    }
    let receivers = facts.destination.iter().chain(further.iter().take(RECEIVERS_MAX));
    let names = Vec::from_iter(receivers.map(|id| format!("{:.80}", trace.name(id)))).join(", ");
    let reason = format!("a shipment names {} receivers; check {names}", further.len() + 1);
    for Row { doubt, .. } in rows {
        let earlier = doubt.take().map(|earlier| format!("{earlier}; ")).unwrap_or_default();
        *doubt = Some((earlier + &reason).into());
    }
}
