//! Applies a plan: writes changed objects, and the transaction that used the sequence.
//!
//! Applying cannot fail. The supply is asserted here for each plan, and once more for each commit.

use super::{
    Executed, Ledger, agreements, consumed_key,
    devices::retirement,
    market, object_index,
    plan::{Effect, Plan},
    put, remove,
};
use crate::{
    machine::interface::{Table, Tables},
    object::{Object, ObjectKey},
    outcome::Outcome,
    units::Amount,
};

impl Ledger {
    pub(super) fn apply(
        &mut self,
        tx: Executed<'_>,
        plan: Plan,
        tables: &mut Tables<'_>,
    ) -> Outcome {
        self.write(plan.effect, tables);
        let key = consumed_key(&tx.body.issuer, tx.body.sequence);
        tables.write(Table::Consumed, &key, &tx.id);
        plan.outcome
    }

    pub(super) fn write(&mut self, mut effect: Effect, tables: &mut Tables<'_>) {
        retirement::forward_balances(&mut effect.accounts, tables);
        let (debits, credits) = effect.sums();
        assert_eq!(debits, credits, "a plan neither creates nor destroys value");
        self.total = self.total + credits - debits;
        for (address, change) in effect.accounts {
            let (key, object) = (ObjectKey::account(&address), Object::Account(change.after));
            put(&key, &object, self.snapshot, tables);
        }
        for change in effect.objects {
            match &change.after {
                Some(object) => put(&change.key, object, self.snapshot, tables),
                None => remove(&change.key, self.snapshot, tables),
            }
            object_index::update(change.before.as_ref(), change.after.as_ref(), tables);
            if let Some(due) = change.after.as_ref().and_then(object_index::due) {
                self.quiet_until = self.quiet_until.min(due);
            }
            if let (Some(Object::Module(expired)), None) = (&change.before, &change.after) {
                self.modules.forget(&expired.id);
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
