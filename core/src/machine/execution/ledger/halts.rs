//! Rules of halts: the first record after a halt extends the periods for a reaction.
//!
//! The record rewrites the deadlines in the objects, before it settles those that are due. So no
//! other rule and no client needs to know halts. This costs one pass over the objects that have a
//! deadline, each of which holds a bond or has cost a registration.
//!
//! Invariant: no halt extends a right of access, a sale, a vote, or the expiry of a body.

use alloc::{collections::BTreeSet, vec::Vec};

use super::{
    Ledger, Moment, agreements, devices::recovery, market::ObjectChange, object,
    object_index::due_between, plan::Effect,
};
use crate::{
    halt::{GAP_MAX, Halt, Halts},
    machine::interface::{Table, Tables},
    market::terms::RENEWAL_PERIOD,
    object::{Object, ObjectKey},
    time::Time,
};

impl Ledger {
    /// Handles the time from `last`, the time of the record before `at`.
    pub(crate) fn note_gap(&mut self, last: Time, at: Moment, tables: &mut Tables<'_>) {
        if !self.config.rules().halts || at.time.since(last) <= GAP_MAX {
            return;
        }
        let key = ObjectKey::halts();
        let before = object(&key, tables);
        let mut halts = match &before {
            Some(Object::Halts(halts)) => halts.clone(),
            _ => Halts::new(last),
        };
        let halt = halts.add(Halt { from: last, to: at.time });
        self.write(
            only(ObjectChange { key, before, after: Some(Object::Halts(halts)) }),
            at,
            tables,
        );
        // A timer can be overdue, and its agreement still be open.
        let keys =
            [(Table::Due, halt.from), (Table::Timers, self.timers_from)].map(|(table, from)| {
                due_between(table, from, Time::from_millis(u64::MAX), usize::MAX, tables)
            });
        let mut recoveries = BTreeSet::new();
        for key in keys.into_iter().flatten() {
            let effect = match object(&key, tables).expect("a due object is in the ledger") {
                Object::Agreement(agreement) => {
                    agreements::extend(*agreement, halt, at, &self.config, tables)
                }
                Object::RecoveryDelay { account, .. } => {
                    recoveries.insert(account);
                    None
                }
                Object::RecoveryPolicy(policy) => {
                    recoveries.insert(policy.account);
                    None
                }
                before => extended(&before, halt).map(|after| {
                    only(ObjectChange { key, before: Some(before), after: Some(after) })
                }),
            };
            effect.into_iter().for_each(|effect| self.write(effect, at, tables));
        }
        for account in recoveries {
            let effect = recovery::extend(&account, halt, at, &self.config, tables);
            effect.into_iter().for_each(|effect| self.write(effect, at, tables));
        }
    }
}

/// An object with its deadline after `halt`, if that differs.
fn extended(before: &Object, halt: Halt) -> Option<Object> {
    let mut after = before.clone();
    match &mut after {
        Object::Listing(listing) => {
            let expiry = &mut listing.offer.expiry;
            *expiry = halt.extend(expiry.before(RENEWAL_PERIOD), *expiry);
        }
        Object::Channel(channel) => {
            let due = halt.extend(channel.terms.expiry, channel.due());
            channel.terms.expiry = due.before(channel.terms.grace);
        }
        // Both must outlast the agreements that use them.
        Object::Module(module) => module.expiry = module.expiry + halt.span(),
        Object::Selector(selector) => selector.expiry = selector.expiry + halt.span(),
        _ => {}
    }
    (after != *before).then_some(after)
}

fn only(change: ObjectChange) -> Effect {
    Effect { objects: Vec::from([change]), ..Effect::default() }
}
