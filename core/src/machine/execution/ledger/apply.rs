//! Applies a plan: writes changed objects, and the transaction that used the sequence.
//!
//! Applying cannot fail. The supply is asserted here for each plan, and once more for each commit.

use super::{
    Executed, Ledger, Moment, agreements, consumed_key, counts,
    devices::retirement,
    market, object_index,
    plan::{Effect, Plan},
    put, remove, replay,
};
use crate::{
    digest::BodyId,
    machine::interface::{Table, Tables},
    object::{Object, ObjectKey},
    outcome::Outcome,
    units::Amount,
};

impl Ledger {
    pub(super) fn apply(
        &mut self,
        at: Moment,
        tx: Executed<'_>,
        plan: Plan,
        tables: &mut Tables<'_>,
    ) -> Outcome {
        self.write_for(tx.body_id, plan.effect, at, tables);
        let key = consumed_key(&tx.body.issuer, tx.body.sequence);
        tables.write(Table::Consumed, &key, &tx.id);
        plan.outcome
    }

    /// Writes an effect that no applied body has caused.
    pub(super) fn write(&mut self, effect: Effect, at: Moment, tables: &mut Tables<'_>) {
        self.write_for(BodyId::ZERO, effect, at, tables);
    }

    fn write_for(&mut self, body: BodyId, mut effect: Effect, at: Moment, tables: &mut Tables<'_>) {
        if self.config.rules().sequence_restarts {
            replay::restart_sequences(&mut effect, at, tables);
        }
        retirement::forward_balances(&mut effect.accounts, tables);
        let (debits, credits) = effect.sums();
        assert_eq!(debits, credits, "a plan neither creates nor destroys value");
        self.total = self.total + credits - debits;
        self.changes.add(&effect, body, at, tables);
        for (address, change) in effect.accounts {
            let key = ObjectKey::account(&address);
            let object = Object::Account(change.after);
            put(&key, &object, self.snapshot, tables);
        }
        for change in effect.objects {
            match &change.after {
                Some(object) => put(&change.key, object, self.snapshot, tables),
                None => remove(&change.key, self.snapshot, tables),
            }
            object_index::update(change.before.as_ref(), change.after.as_ref(), tables);
            if let Some(due) = change.after.as_ref().and_then(object_index::due) {
                for bound in [&mut self.quiet_until, &mut self.due_from, &mut self.timers_from] {
                    *bound = due.min(*bound);
                }
            }
            match (&change.before, &change.after) {
                (Some(removed), None) => self.remove_dependants(removed, tables),
                (None, Some(Object::CountedStream(count))) => self.counted.add(count),
                _ => {}
            }
            self.members.handle_change(change.after.as_ref().or(change.before.as_ref()));
        }
        if let Some(settled) = &effect.settled {
            market::write_settlement(settled, tables);
        }
        for step in &effect.steps {
            agreements::steps::write(step, tables);
        }
    }

    /// Removes what belongs to a removed object. None of that holds value or has an index entry.
    fn remove_dependants(&mut self, removed: &Object, tables: &mut Tables<'_>) {
        let rules = self.config.rules();
        let key = match removed {
            Object::Module(module) => return self.modules.forget(&module.id),
            Object::CountedStream(count) if count.end.is_some() => {
                return counts::leaves::forget(&count.id, tables);
            }
            Object::Listing(listing) if rules.offer_updates => {
                ObjectKey::offer_details(&listing.id)
            }
            Object::Grant(grant) if rules.confirmed_names => ObjectKey::confirmation(&grant.id),
            _ => return,
        };
        if tables.bytes(Table::Object, &key.0).is_some() {
            remove(&key, self.snapshot, tables);
        }
    }
}

impl Effect {
    /// Value of all changed accounts and objects before and after the change.
    fn sums(&self) -> (u128, u128) {
        let of = |object: &Option<Object>| object.as_ref().map_or(Amount::ZERO, Object::value);
        let accounts = self.accounts.values().map(|one| (one.before, one.after.balance));
        let objects = self.objects.iter().map(|change| (of(&change.before), of(&change.after)));
        accounts.chain(objects).fold((0, 0), |(debits, credits), (before, after)| {
            (debits + u128::from(before.0), credits + u128::from(after.0))
        })
    }
}
