//! Entry of a report: one event, and the goods to which it applies as stated or in doubt.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    Reason,
    amount::Amount,
    lineage::{Carrier, Mention},
    loads::Discord,
    reach::Possibility,
    reader::LiveEvent,
    summary,
};
use crate::{Direction, Goods, Id, Trace, TracedEvent, epcis::Role};

pub(super) struct ReportEntry {
    pub(super) event: Rc<LiveEvent>,
    pub(super) direction: Direction,
    pub(super) items: BTreeMap<(Role, Id), Involvement>,
}

/// The ways in which an event applies to one item.
#[derive(Default)]
pub(super) struct Involvement {
    stated: Option<Stated>,
    /// With the search that found them.
    possible: Vec<(Search, Possibility)>,
}

/// The direction of a search, and whether the search began at a doubt. In a cycle, several
/// searches find the same portions, so only the first one counts.
pub(super) type Search = (Direction, bool);

struct Stated {
    search: Search,
    /// The reason why the item itself, or its amount, is in doubt.
    doubt: Option<Reason>,
    portions: Vec<Carrier>,
}

/// An element of the goods of an event.
pub(super) struct Row {
    pub(super) role: Role,
    pub(super) goods: Goods,
    pub(super) doubt: Option<Reason>,
}

impl ReportEntry {
    /// Adds a mention. Those without a doubt come first.
    pub(super) fn add(&mut self, Mention { direction, item, role, carrier, doubt, .. }: &Mention) {
        if doubt.is_none() {
            self.direction = self.direction.max(*direction);
        }
        let search = (*direction, doubt.is_some());
        let stated = &mut self.items.entry((*role, item.clone())).or_default().stated;
        let stated = stated.get_or_insert_with(|| Stated {
            search,
            doubt: doubt.clone(),
            portions: Vec::new(),
        });
        if stated.search == search {
            stated.portions.extend(carrier.clone());
        }
    }

    pub(super) fn add_possible(&mut self, role: Role, search: Search, possibility: Possibility) {
        let possible =
            &mut self.items.entry((role, possibility.item.clone())).or_default().possible;
        if possible.first().is_none_or(|(first, _)| *first == search) {
            possible.push((search, possibility));
        }
    }

    /// Puts the stated amount of an item in doubt.
    pub(super) fn question(&mut self, item: &Id, reason: &Reason) {
        let involvement = self.items.get_mut(&(Role::Subject, item.clone()));
        if let Some(stated) = involvement.and_then(|one| one.stated.as_mut()) {
            stated.doubt.get_or_insert_with(|| reason.clone());
        }
    }

    /// The stated portions of an item.
    pub(super) fn portions(&self, role: Role, item: &Id) -> &[Carrier] {
        let stated = self.items.get(&(role, item.clone())).and_then(|one| one.stated.as_ref());
        stated.map_or(&[], |stated| &stated.portions)
    }

    /// One row for each item, container and unit, and one for a further amount that is in doubt.
    pub(super) fn rows(&self, templates: &BTreeMap<&Id, Goods>) -> Vec<Row> {
        let mut rows = Vec::new();
        for ((role, item), involvement) in &self.items {
            let template = templates.get(item).expect("each reported item has a template");
            let row = |container, amount: Option<Amount>, doubt| {
                let (quantity, unit) = amount.map(|one| (one.quantity, one.unit)).unzip();
                let goods = Goods { quantity, unit: unit.flatten(), container, ..template.clone() };
                Row { role: *role, goods, doubt }
            };
            if let Some(Stated { doubt, portions, .. }) = &involvement.stated {
                let parts = self.stated_parts(*role, item, portions).into_iter();
                rows.extend(parts.map(|(container, amount)| {
                    let inside =
                        portions.iter().filter(|it| Some(&it.container) == container.as_ref());
                    let discord = self.discords(item, inside).find(|one| !one.is_lower_bound);
                    let doubt = doubt.as_ref().or(discord.map(|one| &one.reason)).cloned();
                    row(container, amount, doubt)
                }));
            }
            if let Some((first, amount)) = self.excess(item, involvement) {
                let portions = self.portions(*role, item).iter();
                let discord = self.discords(item, portions).find(|one| one.is_lower_bound);
                let reason = discord.map_or(&first.reason, |one| &one.reason).clone();
                rows.push(row(Some(first.container.clone()), amount, Some(reason)));
            }
        }
        rows
    }

    pub(super) fn describe(&self, trace: &Trace, rows: Vec<Row>, corrected: bool) -> TracedEvent {
        let LiveEvent { order, facts, company, proved, json, .. } = self.event.as_ref();
        TracedEvent {
            id: facts.id.clone(),
            direction: self.direction,
            time: order.time,
            recorded: order.recorded,
            company: company.clone(),
            proved: *proved,
            corrected,
            step: summary::step(facts).to_owned(),
            summary: summary::marked_line(trace, facts, &rows),
            location: facts.location().cloned(),
            from: facts.source.clone(),
            to: facts.destination.clone(),
            documents: facts.documents.clone(),
            goods: rows.into_iter().map(|row| row.goods).collect(),
            event: json.clone(),
        }
    }

    /// The discords of those portions whose amounts the event takes.
    fn discords<'a>(
        &self,
        item: &Id,
        portions: impl Iterator<Item = &'a Carrier>,
    ) -> impl Iterator<Item = &'a Discord> {
        let is_counted = self.event.facts.lines_of(item).any(|line| Amount::of(line).is_some());
        portions.filter(move |_| !is_counted).filter_map(|one| one.discord.as_ref())
    }

    /// The amounts by container and unit. A quantity in the event has precedence.
    fn stated_parts(
        &self,
        role: Role,
        item: &Id,
        portions: &[Carrier],
    ) -> Vec<(Option<Id>, Option<Amount>)> {
        let facts = &self.event.facts;
        let lines = facts.lines_of(item).filter(|line| line.role == role);
        let first = portions.first().map(|portion| &portion.container);
        let only = first.filter(|first| portions.iter().all(|other| other.container == **first));
        let container = facts.parent.as_ref().or(only);
        let mut parts: Vec<_> = lines.map(|line| (container, Amount::of(line))).collect();
        if !portions.is_empty() && parts.iter().all(|(_, amount)| amount.is_none()) {
            parts = portions.iter().map(|one| (Some(&one.container), one.amount.clone())).collect();
        } else if parts.is_empty() {
            parts.push((None, None));
        }
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (container, amount) in parts {
            let unit = amount.as_ref().map(|amount| amount.unit.clone());
            groups.entry((container.cloned(), unit)).or_default().push(amount);
        }
        groups
            .into_iter()
            .map(|((container, _), parts)| (container, Amount::total(parts)))
            .collect()
    }

    /// The amount by which the possible portions exceed the stated ones, with its first cause.
    fn excess<'a>(
        &self,
        item: &Id,
        Involvement { stated, possible }: &'a Involvement,
    ) -> Option<(&'a Possibility, Option<Amount>)> {
        let (_, first) = possible.first()?;
        // A serial is in only one of its possible containers.
        let counted = if item.is_class() { possible.len() } else { 1 };
        let most = Amount::total(possible.iter().take(counted).map(|(_, one)| one.amount.clone()));
        let Some(stated) = stated else { return Some((first, most)) };
        let is_named = self.event.facts.lines_of(item).next().is_some();
        if is_named && self.discords(item, stated.portions.iter()).next().is_none() {
            return None;
        }
        let least = Amount::total(stated.portions.iter().map(|one| one.amount.clone()));
        let excess = Amount::combine(most, least, |most, least| most - least)?;
        (excess.quantity > 0.0).then_some((first, Some(excess)))
    }
}
