//! Restatements: events of one company that can state the same deed in other words.
//!
//! Two statements are one deed unless they contradict each other. An empty field contradicts
//! nothing, and names are compared as similar codes.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{amount::Amount, reader::LiveEvent, repeats::hash};
use crate::{
    Id,
    epcis::{Facts, Role},
    id::folded,
    time::DAY_MS_MAX,
};

/// Maximum number of earlier statements of one kind with which a statement is compared.
const COMPARED_MAX: usize = 1_000;

pub(super) const EQUAL: &str = "an event equals an earlier one, so a quantity can be counted twice";
const SAME_TIME: &str =
    "an event has the goods and the time of an earlier one, so a quantity can be counted twice";
const OTHER_ZONE: &str = "an event has the goods and the clock time of an earlier one in another \
    time zone, so a quantity can be counted twice";
const SAME_DOCUMENT: &str =
    "an event has the goods and the document of an earlier one, so a quantity can be counted twice";

/// The statements that restate no earlier one, by a hash of company, goods and deed.
#[derive(Default)]
pub(super) struct Restatements(BTreeMap<u64, Vec<Statement>>);

/// The part of an event that concerns one item.
pub(super) struct Statement {
    pub(super) event: Rc<LiveEvent>,
    pub(super) amount: Option<Amount>,
    /// The container through which the event applies, if the event does not name the item.
    pub(super) carrier: Option<Id>,
}

/// Hashes of the names in an event, equal for similar codes.
pub(super) struct Circumstances {
    /// Location, source, destination and parent.
    places: [Option<u64>; 4],
    documents: BTreeSet<u64>,
    /// The process of a transformation, or else all its goods.
    process: u64,
}

impl Restatements {
    /// Notes a statement, in the order of the times. Returns the reason if it restates another.
    pub(super) fn check(&mut self, item: &Id, role: Role, new: Statement) -> Option<&'static str> {
        let LiveEvent { company, facts, .. } = new.event.as_ref();
        let step = if facts.is_shipment() { Some("shipping") } else { facts.step.as_deref() };
        let deed = (role as u8, facts.action as u8, step, facts.parent.is_some());
        let earlier = self.0.entry(hash((&company.id, item, deed))).or_default();
        let near = earlier.iter().rev().take(COMPARED_MAX);
        let mut near = near.take_while(|one| facts.time - one.event.facts.time <= 2 * DAY_MS_MAX);
        let reason = near.find_map(|one| new.restates(one));
        if reason.is_none() {
            earlier.push(new);
        }
        reason
    }

    /// As [`Self::check`], for an event that packs or unpacks `child`.
    pub(super) fn check_change(
        &mut self,
        event: &Rc<LiveEvent>,
        child: &Id,
    ) -> Option<&'static str> {
        let amount = Amount::total(event.facts.lines_of(child).map(Amount::of));
        self.check(child, Role::Subject, Statement { event: event.clone(), amount, carrier: None })
    }
}

impl Statement {
    fn restates(&self, other: &Self) -> Option<&'static str> {
        let has_same_goods = match (&self.carrier, &other.carrier) {
            (Some(own), Some(others)) => (own == others).then_some(true)?,
            _ => self.amount == other.amount,
        };
        // One delivery note can have a row for the lot, and a row for each of its pallets.
        let is_summary = self.carrier.is_some() != other.carrier.is_some();
        if self.event.order == other.event.order || !(has_same_goods || is_summary) {
            return None;
        }
        let own = self.event.circumstances();
        let others = other.event.circumstances();
        let mut places = own.places.iter().zip(&others.places);
        if own.process != others.process
            || places.any(|(own, others)| own.is_some() && others.is_some() && own != others)
        {
            return None;
        }
        let shares_document = own.documents.iter().any(|it| others.documents.contains(it));
        if !shares_document && !own.documents.is_empty() && !others.documents.is_empty() {
            return None;
        }
        let new = &self.event.facts;
        let old = &other.event.facts;
        let gap = |shift: i64| (new.time + shift - old.latest).max(old.time - new.latest - shift);
        // A document of a production run or of a load covers many equal steps.
        let is_delivery = shares_document && (new.is_shipment() || new.is_receiving());
        [
            (has_same_goods && self.event.likeness == other.event.likeness, EQUAL),
            (has_same_goods && gap(0) <= 0, SAME_TIME),
            (has_same_goods && gap(new.offset_ms - old.offset_ms) <= 0, OTHER_ZONE),
            (is_delivery && gap(0) < DAY_MS_MAX / 2, SAME_DOCUMENT),
        ]
        .into_iter()
        .find_map(|(applies, reason)| applies.then_some(reason))
    }
}

impl Circumstances {
    pub(super) fn of(facts: &Facts) -> Self {
        let name = |label: String| hash(folded(&label));
        let places = [
            facts.location(),
            facts.source.as_ref(),
            facts.destination.as_ref(),
            facts.parent.as_ref(),
        ];
        let mut documents = BTreeSet::new();
        documents.extend(facts.documents.iter().map(|one| name(one.label())));
        let goods = facts.lines.iter().filter(|line| line.role != Role::Subject);
        let goods = goods.map(|line| hash(&line.id)).fold(0, u64::wrapping_add);
        Self {
            places: places.map(|place| place.map(|place| name(place.label()))),
            documents,
            process: facts.process.as_ref().map_or(goods, hash),
        }
    }
}
