//! Loads by company: the amount of a child in a parent, where the events that state it disagree.
//!
//! Invariant: the load of a company that packed the child follows from its own events alone, and
//! no load has a restated packing.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    Reason,
    amount::Amount,
    containment::{Held, held_after},
    reader::LiveEvent,
    restatements::Restatements,
};
use crate::{Id, Order, epcis::Action};

/// The loads during one interval. They are empty if one company states each change once.
#[derive(Default)]
pub(super) struct Loads {
    /// By the id of a company that packed the child.
    own: BTreeMap<String, Ledger>,
    /// For all other companies. Only the packings of the first packer count.
    common: Ledger,
}

/// The load by some of the changes.
#[derive(Default)]
pub(super) struct Ledger {
    /// The load after each change that counts.
    states: Vec<(Order, Held)>,
    /// The first restated packing, with its reason.
    restated: Option<(Order, Reason)>,
}

/// A load that differs from the sum of all events.
#[derive(Clone)]
pub(super) struct Discord {
    pub(super) reason: Reason,
    /// Whether all events together leave more inside. Else the load itself is in doubt.
    pub(super) is_lower_bound: bool,
}

impl Loads {
    pub(super) fn of(child: &Id, changes: &[(Rc<LiveEvent>, Option<Amount>)]) -> Self {
        let [(first, _), _, ..] = changes else { return Self::default() };
        let mut loads = Self::default();
        let mut packings = Restatements::default();
        for (event, _) in changes {
            let company = &event.company.id;
            let action = event.facts.action;
            let restated = (action == Action::Add).then(|| packings.check_change(event, child));
            let restated = restated.flatten();
            if action != Action::Delete || loads.own.contains_key(company) {
                loads.own.entry(company.clone()).or_default().apply(event, child, restated);
            }
            if action != Action::Add || *company == first.company.id {
                loads.common.apply(event, child, restated);
            }
        }
        let is_alone = changes.iter().all(|(event, _)| event.company.id == first.company.id);
        if is_alone && loads.common.restated.is_none() { Self::default() } else { loads }
    }

    /// The amount for `event`. `joint` is the amount in `parent` by all events.
    pub(super) fn amount_for(
        &self,
        event: &LiveEvent,
        parent: &Id,
        joint: Option<Amount>,
    ) -> (Option<Amount>, Option<Discord>) {
        let ledgers = self.own.get(&event.company.id).into_iter().chain([&self.common]);
        let found = ledgers.into_iter().find_map(|one| Some((one, one.at(event.order)?)));
        let Some((ledger, held)) = found.filter(|(_, held)| held.as_ref() != Some(&joint)) else {
            return (joint, None);
        };
        let reason = match &ledger.restated {
            Some((since, reason)) if *since <= event.order => reason.clone(),
            _ => Reason::from(format!(
                "the quantity can be wrong: the events of {} and of another company give \
                 different loads of {}",
                event.company.name,
                parent.label(),
            )),
        };
        let Some(own) = held.clone() else {
            return (joint, Some(Discord { reason, is_lower_bound: false }));
        };
        let surplus = Amount::combine(joint.clone(), own.clone(), |joint, own| joint - own);
        let is_lower_bound = surplus.as_ref().is_some_and(|surplus| surplus.quantity > 0.0);
        let moves_goods = event.facts.is_shipment() || event.facts.is_transformation();
        match surplus {
            // A receiver takes goods out, and the packer later handles the rest.
            Some(_) if !is_lower_bound && !moves_goods => (joint, None),
            _ => (own, Some(Discord { reason, is_lower_bound })),
        }
    }
}

impl Ledger {
    fn apply(&mut self, event: &LiveEvent, child: &Id, restated: Option<&'static str>) {
        if let Some(reason) = restated {
            self.restated.get_or_insert_with(|| (event.order, reason.into()));
            return;
        }
        self.push(event.order, held_after(self.last(), &event.facts, child));
    }

    /// Notes the load from `order` on. The orders ascend.
    pub(super) fn push(&mut self, order: Order, held: Held) {
        self.states.push((order, held));
    }

    pub(super) fn last(&self) -> Held {
        self.states.last()?.1.clone()
    }

    pub(super) fn at(&self, order: Order) -> Option<&Held> {
        let count = self.states.partition_point(|(changed, _)| *changed <= order);
        Some(&self.states.get(count.checked_sub(1)?)?.1)
    }
}
