//! Changeset: collects the changes of one payload, so that a failed rule leaves no change.

use super::{
    Moment, account,
    agreements::steps::NumberedStep,
    market::{MarketContext, ObjectChange},
    object,
    plan::{Change, Changes, Effect, credited},
};
use crate::{
    account::Account,
    address::Address,
    digest::BodyId,
    epoch::{NetworkConfig, ProtocolRules},
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    units::{Amount, Sequence},
};

/// Bond of a Device, a Grant, a count or a recovery policy, in minimum balances (dust).
const BOND_DUSTS: u64 = 10;

/// The changes of one payload or timer so far.
pub(super) struct Changeset<'a> {
    /// The ledger before the payload.
    pub(super) tables: &'a Tables<'a>,
    /// Id of the body.
    pub(super) id: BodyId,
    pub(super) issuer: Address,
    /// Ledger time.
    pub(super) now: Time,
    /// Bond of a new Device, Grant, count or recovery policy.
    pub(super) bond: Amount,
    /// The rules of the protocol in force.
    pub(super) rules: ProtocolRules,
    /// Minimum amount that opens an account.
    pub(super) dust: Amount,
    effect: Effect,
}

impl<'a> Changeset<'a> {
    pub(super) fn new(
        context: MarketContext<'_>,
        issuer: &Account,
        tables: &'a Tables<'a>,
    ) -> Self {
        let MarketContext { at, id, by, dust, rules } = context;
        let accounts = Changes::from([(*by, Change::to(issuer.clone()))]);
        let effect = Effect { accounts, ..Effect::default() };
        let bond = Amount(dust.0.saturating_mul(BOND_DUSTS));
        Self { tables, id, issuer: *by, now: at.time, bond, rules, dust, effect }
    }

    /// Begins changes that no body causes. The account `by` takes the place of the issuer.
    pub(super) fn without_body(
        by: &Address,
        at: Moment,
        config: &NetworkConfig,
        tables: &'a Tables<'a>,
    ) -> Self {
        let issuer = account(by, tables).expect("the holder of a bond has an account");
        Self::new(MarketContext::new(at, BodyId::ZERO, by, config), &issuer, tables)
    }

    /// An account with its changes. Opens the account if it does not exist.
    pub(super) fn account(&mut self, address: &Address) -> &mut Account {
        let stored = || Change::to(account(address, self.tables).unwrap_or_default());
        &mut self.effect.accounts.entry(*address).or_insert_with(stored).after
    }

    pub(super) fn debit(&mut self, from: Address, amount: Amount) -> Result<(), Outcome> {
        let balance = &mut self.account(&from).balance;
        *balance = Amount(balance.0.checked_sub(amount.0).ok_or(Outcome::Insufficient)?);
        Ok(())
    }

    pub(super) fn credit(&mut self, to: Address, amount: Amount) {
        let balance = &mut self.account(&to).balance;
        *balance = credited(*balance, amount);
    }

    /// Uses up sequence 0 of an account that gets another key. Only the first key can sign that
    /// sequence, so clients must begin with 1.
    pub(super) fn close_registration(&mut self, address: &Address) {
        let account = self.account(address);
        if account.is_fresh(Sequence::ZERO) {
            account.consume(Sequence::ZERO);
        }
    }

    /// An object other than an account, with its changes.
    pub(super) fn get(&self, key: &ObjectKey) -> Option<Object> {
        let changed = self.effect.objects.iter().find(|change| change.key == *key);
        changed.map_or_else(|| object(key, self.tables), |change| change.after.clone())
    }

    /// Writes or removes an object other than an account.
    pub(super) fn set(&mut self, key: ObjectKey, after: Option<Object>) {
        let objects = &mut self.effect.objects;
        match objects.iter_mut().find(|change| change.key == key) {
            Some(change) => change.after = after,
            None => objects.push(ObjectChange { key, before: object(&key, self.tables), after }),
        }
    }

    /// Adds a step to the history of an agreement.
    pub(super) fn add_step(&mut self, step: NumberedStep) {
        self.effect.steps.push(step);
    }

    /// All changes.
    pub(super) fn into_effect(self) -> Effect {
        self.effect
    }

    /// Writes the changes of the issuer to `issuer`, and returns all others.
    pub(super) fn finish(mut self, issuer: &mut Account) -> Effect {
        let own = self.effect.accounts.remove(&self.issuer);
        *issuer = own.expect("a changeset begins with its issuer").after;
        self.effect
    }
}
