//! Balance of a lot: the quantities that were made, used and shipped, and the rest.
//!
//! Invariant: goods leave the stock once, unless they return. Their later shipments are onward, and
//! a shipment in doubt leaves the rest unchanged.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    amount::Amount,
    entry::{ReportEntry, Row},
    lineage::Lineage,
    reader::LiveEvent,
    repeats::hash,
};
use crate::{
    Balance, Direction, Id, Order, Quantity, Shipment, ShipmentKind,
    epcis::{Action, Facts, Kind, Role},
};

type Amounts = Vec<Option<Amount>>;

/// The balances of a trace, while its events are added in the order of their times.
pub(super) struct Balances {
    accounts: BTreeMap<Id, Account>,
    /// Hashes of each transformation with each of its inputs.
    inputs: BTreeSet<u64>,
}

#[derive(Default)]
struct Account {
    /// The company whose stock is counted.
    holder: String,
    /// Harvest and packing can both create a lot, and so can its serials. The last kind counts.
    creation: Option<(Option<String>, bool)>,
    made: Amounts,
    received: Amounts,
    returned: Amounts,
    used: Amounts,
    /// The outputs of transformations that also have the lot as an input.
    reworked: Amounts,
    /// By kind, receiver, and the unit of a known amount.
    shipped: BTreeMap<ShipmentKey, Amounts>,
    receivers: BTreeSet<Id>,
    /// The places at which the holder made the lot, or from which the holder shipped.
    sites: BTreeSet<Id>,
    /// Whether a serial, or a portion by item and packing, was shipped and has not returned.
    sent: BTreeMap<(Id, Option<Order>), bool>,
}

type ShipmentKey = (ShipmentKind, Option<Id>, Option<Option<String>>);

impl Balances {
    pub(super) fn new<'a>(entries: impl Iterator<Item = &'a ReportEntry>) -> Self {
        let mut inputs = BTreeSet::new();
        for entry in entries {
            let items = entry.items.keys().filter(|(role, _)| *role == Role::Input);
            inputs.extend(items.map(|(_, item)| in_process(&entry.event, item)));
        }
        Self { accounts: BTreeMap::new(), inputs }
    }

    pub(super) fn add(&mut self, lineage: &Lineage, entry: &ReportEntry, rows: &[Row]) {
        for row in rows {
            let id = &row.goods.item;
            let Some(item) = lineage.item(id) else { continue };
            let is_lot = id.is_class() || entry.event.facts.lines_of(id).any(|one| one.is_counted);
            let of_serial = item.lot.as_ref().filter(|lot| lineage.item(lot).is_some());
            let Some(lot) =
                of_serial.or(Some(id).filter(|id| is_lot || self.accounts.contains_key(id)))
            else {
                continue;
            };
            if !lot.is_product() && (item.handled == Direction::Forward || *lot == lineage.root) {
                let holder = || entry.event.company.id.clone();
                let new = || Account { holder: holder(), ..Account::default() };
                let is_rework =
                    row.role == Role::Output && self.inputs.contains(&in_process(&entry.event, id));
                self.accounts.entry(lot.clone()).or_insert_with(new).add(entry, row, is_rework);
            }
        }
    }

    /// The balance of `root` comes first. Another lot is omitted if nothing is known of it.
    pub(super) fn close(mut self, root: &Id) -> Vec<Balance> {
        let first = self.accounts.remove_entry(root);
        let all = first.into_iter().chain(self.accounts).map(|(lot, account)| account.close(lot));
        all.filter(|one| {
            one.lot == *root || one.unaccounted.quantity.is_some() || !one.shipped.is_empty()
        })
        .collect()
    }
}

impl Account {
    fn add(&mut self, entry: &ReportEntry, Row { role, goods, doubt }: &Row, is_rework: bool) {
        let LiveEvent { facts, company, .. } = entry.event.as_ref();
        let amount = goods.quantity.map(|quantity| Amount { quantity, unit: goods.unit.clone() });
        let is_named = facts.lines_of(&goods.item).next().is_some();
        let portions = entry.portions(*role, &goods.item).iter();
        let portions = portions.filter(|one| Some(&one.container) == goods.container.as_ref());
        let mut parts = Vec::from_iter(portions.map(|one| (Some(one.packed), one.amount.clone())));
        if parts.is_empty() || is_named || doubt.is_some() {
            parts = vec![(None, amount.clone())];
        }
        parts.retain(|(_, part)| {
            part.as_ref().map(|it| &it.unit) == amount.as_ref().map(|it| &it.unit)
        });
        let place = if facts.is_arrival() { None } else { facts.source.as_ref() };
        let is_own = company.id == self.holder;
        let has_left = !is_own
            || place.or(facts.location()).is_some_and(|place| self.receivers.contains(place));
        let is_creation = *role == Role::Output || (facts.is_creation() && is_named);
        if is_rework {
            self.reworked.extend((!has_left && doubt.is_none()).then_some(amount));
        } else if is_creation && doubt.is_none() {
            self.create(&entry.event, &goods.item, amount);
        }
        let is_return = !has_left && doubt.is_none() && self.is_return(facts);
        let is_end = *role == Role::Input
            || (facts.kind == Kind::Object && facts.action == Action::Delete)
            || matches!(
                facts.step.as_deref(),
                Some("destroying" | "retail_selling" | "dispensing")
            );
        for (packed, amount) in parts {
            let part = (goods.item.clone(), packed);
            let is_stock = !has_left && self.sent.get(&part) != Some(&true);
            if facts.is_shipment() && *role == Role::Subject {
                let kind = match doubt {
                    Some(_) => ShipmentKind::Possible,
                    None if is_stock => ShipmentKind::Direct,
                    None => ShipmentKind::Onward,
                };
                let is_single =
                    packed.is_some() || facts.lines_of(&goods.item).any(|it| it.is_serial());
                self.sent.extend((is_single && doubt.is_none() && is_own).then_some((part, true)));
                let unit = amount.as_ref().map(|amount| amount.code().map(str::to_owned));
                self.shipped
                    .entry((kind, facts.destination.clone(), unit))
                    .or_default()
                    .push(amount);
            } else if is_return && (packed.is_none() || !is_stock) {
                self.sent.insert(part, false);
                self.returned.push(amount);
            } else if is_stock && doubt.is_none() && is_end {
                self.used.push(amount);
            } else if is_stock && doubt.is_none() && facts.is_receiving() {
                self.received.push(amount);
            }
        }
        if facts.is_shipment() {
            let is_away =
                |to: &&Id| Some(*to) != facts.location() && (is_own || !self.sites.contains(to));
            self.receivers.extend(facts.destination.iter().filter(is_away).cloned());
            self.sites.extend(facts.location().filter(|_| !has_left).cloned());
        }
    }

    fn create(&mut self, event: &LiveEvent, item: &Id, amount: Option<Amount>) {
        let LiveEvent { facts, company, .. } = event;
        let kind = Some((facts.step.clone(), item.is_class()));
        if self.creation != kind {
            self.creation = kind;
            self.holder = company.id.clone();
            self.made.clear();
        }
        // A partner can state the same creation again.
        if company.id == self.holder {
            self.made.push(amount);
            self.sites.extend(facts.location().cloned());
        }
    }

    /// Whether an event of the holder takes shipped goods back. A company that gets the lot in
    /// deliveries must name a receiver as the source.
    fn is_return(&self, facts: &Facts) -> bool {
        let is_receiver = |place: &Option<Id>| place.iter().any(|it| self.receivers.contains(it));
        let is_site = |place| self.sites.is_empty() || self.sites.contains(place);
        let is_delivery = self.made.is_empty() || !self.received.is_empty();
        facts.is_receiving()
            && self.shipped.keys().next().is_some_and(|(kind, ..)| *kind == ShipmentKind::Direct)
            && !is_receiver(&facts.destination)
            && (is_receiver(&facts.source)
                || (!is_delivery && facts.location().is_none_or(is_site)))
    }

    /// Replaces the inputs and outputs of reworks by their loss or gain.
    fn settle_reworks(&mut self) {
        if self.reworked.is_empty() {
            return;
        }
        let output = Amount::total(self.reworked.drain(..));
        match Amount::combine(Amount::total(self.used.drain(..)), output, |used, out| used - out) {
            Some(Amount { quantity, unit }) if quantity < 0.0 => {
                let is_trader = self.made.is_empty() && !self.received.is_empty();
                let stock = if is_trader { &mut self.received } else { &mut self.made };
                stock.push(Some(Amount { quantity: -quantity, unit }));
            }
            loss => self.used.push(loss),
        }
    }

    fn close(mut self, lot: Id) -> Balance {
        self.settle_reworks();
        let total = |amounts: &Amounts| Amount::total(amounts.iter().cloned());
        let sum = |amounts: &Amounts| (!amounts.is_empty()).then(|| quantity(total(amounts)));
        let direct = self.shipped.iter().filter(|((kind, ..), _)| *kind == ShipmentKind::Direct);
        let outflow = direct.flat_map(|(_, amounts)| amounts).chain(&self.used);
        let stock = total(if self.made.is_empty() { &self.received } else { &self.made });
        let stock = Amount::total([stock].into_iter().chain(self.returned.iter().cloned()));
        let rest =
            outflow.fold(stock, |rest, out| Amount::combine(rest, out.clone(), |a, b| a - b));
        let shipped = self.shipped.iter().map(|((kind, to, _), amounts)| Shipment {
            to: to.clone(),
            kind: *kind,
            quantity: quantity(total(amounts)),
        });
        Balance {
            lot,
            made: sum(&self.made),
            received: sum(&self.received).filter(|_| self.made.is_empty()),
            returned: sum(&self.returned),
            used: sum(&self.used),
            shipped: shipped.collect(),
            unaccounted: quantity(rest),
        }
    }
}

/// A hash of an item with the `transformationID` of an event, or else with the event itself.
fn in_process(event: &LiveEvent, item: &Id) -> u64 {
    hash((event.facts.process.as_deref().ok_or(event.order.position), item))
}

fn quantity(amount: Option<Amount>) -> Quantity {
    amount.map_or_else(Quantity::default, |Amount { quantity, unit }| Quantity {
        quantity: Some(quantity),
        unit,
    })
}
