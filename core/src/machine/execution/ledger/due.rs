//! Due objects: returns bonds and deposits, and runs timers, in the first record after their time.
//!
//! Due changes come before the bodies of a record, so the receivers can spend the value in the same
//! record. A record settles at most [`DUE_AT_ONCE`] of them, ordered by (instant, id). Later
//! records settle the rest. Until then, the rules treat them as removed.

use alloc::vec::Vec;

use super::{
    Ledger, Moment, agreements,
    market::{MarketEffect, ObjectChange},
    movements, object,
    object_index::{due_between, next_due},
    plan::{Effect, paid},
};
use crate::{
    machine::interface::{Table, Tables},
    market::{
        objects::{Ending, Settlement},
        terms::DUE_AT_ONCE,
    },
    object::{Object, ObjectKey},
};

/// Maximum number of timers that one record runs.
const TIMERS_AT_ONCE: usize = 64;

impl Ledger {
    /// Runs the timers and settles the objects that were due before the time of this record.
    pub(crate) fn settle_due(&mut self, at: Moment, tables: &mut Tables<'_>) {
        if at.time <= self.quiet_until {
            return;
        }
        if self.config.rules().agreements {
            self.run_timers(at, tables);
        }
        let due = due_between(Table::Due, self.due_from, at.time, DUE_AT_ONCE, tables);
        if due.len() < DUE_AT_ONCE {
            // All that is open now is due now at the earliest.
            self.due_from = at.time;
        }
        for key in due {
            let effect = match object(&key, tables).expect("a due object is in the ledger") {
                Object::Agreement(agreement) if !agreement.has_ended() => {
                    agreements::expire(*agreement, at, &self.config, tables)
                }
                Object::Agreement(ended)
                    if let Some(kept) =
                        agreements::keep_for_grants(&ended, at, &self.config, tables) =>
                {
                    kept
                }
                other => {
                    let MarketEffect { pays, object, settled, .. } = returned(other, key, at);
                    let accounts = paid(pays, tables);
                    let objects = Vec::from_iter(object);
                    Effect { accounts, objects, settled, ..Effect::default() }
                }
            };
            self.write(effect, at, tables);
        }
        let next_timer = next_due(Table::Timers, self.timers_from, tables);
        self.quiet_until = next_due(Table::Due, self.due_from, tables).min(next_timer);
    }

    /// Runs due timers while the compute budget lasts. The others wait for later records.
    fn run_timers(&mut self, at: Moment, tables: &mut Tables<'_>) {
        let due = due_between(Table::Timers, self.timers_from, at.time, TIMERS_AT_ONCE, tables);
        for key in &due {
            let Some(Object::Agreement(agreement)) = object(key, tables) else {
                panic!("a timer belongs to an agreement");
            };
            match self.modules.run_timer(*agreement, at, &self.config, tables) {
                Some(effect) => self.write(effect, at, tables),
                None => return,
            }
        }
        if due.len() < TIMERS_AT_ONCE {
            self.timers_from = at.time;
        }
    }
}

/// Returns the value in an object to its owner.
fn returned(object: Object, key: ObjectKey, at: Moment) -> MarketEffect {
    let payer = match object {
        Object::Channel(channel) => {
            let index = at.index;
            let time = at.time;
            let pays = Vec::from([(channel.payer, channel.rest())]);
            let ending = Ending::Expired;
            let object = ObjectChange::channel(Some(channel.clone()), None);
            let settled = Some(Settlement { index, time, ending, channel });
            return MarketEffect { pays, object, settled, ..MarketEffect::default() };
        }
        Object::RefusedBody { .. } | Object::RecoveryDelay { .. } => {
            let object = Some(ObjectChange { key, before: Some(object), after: None });
            return MarketEffect { object, ..MarketEffect::default() };
        }
        ref other => movements::holder(other).expect("a due object with value has a holder"),
    };
    let pays = Vec::from([(payer, object.value())]);
    let object = Some(ObjectChange { key, before: Some(object), after: None });
    MarketEffect { pays, object, ..MarketEffect::default() }
}
