//! Rules of key recovery: guardians approve a new key, which becomes active after a delay.
//!
//! Invariant: the key of the account changes only if enough guardians have approved that key for
//! the whole delay. The account cannot remove or change its guardians in less than the delay.

use super::{
    super::{Moment, object, plan::Effect},
    Changeset, device,
};
use crate::{
    address::Address,
    digest::KeyId,
    epoch::NetworkConfig,
    halt::Halt,
    machine::interface::Tables,
    object::{Object, ObjectKey},
    outcome::Outcome,
    recovery::{RecoveryPolicy, RecoveryTerms},
    time::Time,
    tx::{RecoveryApproval, RecoveryPolicyUpdate, RecoveryStep},
};

pub(super) fn update(
    update: &RecoveryPolicyUpdate,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let after = match (update, policy(&set.issuer, set.now, set.tables)) {
        (RecoveryPolicyUpdate::Set(terms), None) => create(terms, set)?,
        (RecoveryPolicyUpdate::Set(terms), Some(current)) if *terms == current.terms => {
            RecoveryPolicy { ends: None, ..current }
        }
        (RecoveryPolicyUpdate::End, Some(current)) => {
            let ends = current.ends.unwrap_or(set.now + current.terms.delay());
            RecoveryPolicy { ends: Some(ends), ..current }
        }
        _ => return Err(Outcome::RecoveryRefused),
    };
    store(after, set);
    Ok(())
}

fn create(terms: &RecoveryTerms, set: &mut Changeset<'_>) -> Result<RecoveryPolicy, Outcome> {
    let account = set.issuer;
    if device(&account, set.tables).is_some() || terms.guardians().contains(&account) {
        return Err(Outcome::RecoveryRefused);
    }
    // A policy that is over stays in the ledger until a record settles it.
    if let Some(ended) = stored_policy(&account, set.tables) {
        set.credit(account, ended.bond);
    }
    set.debit(account, set.bond)?;
    Ok(RecoveryPolicy::new(account, terms.clone(), set.bond))
}

pub(super) fn take_step(
    RecoveryApproval { account, step }: &RecoveryApproval,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let mut policy = policy(account, set.now, set.tables).ok_or(Outcome::RecoveryRefused)?;
    match step {
        RecoveryStep::Approve(key) => approve(&mut policy, *key, set)?,
        RecoveryStep::Object if set.issuer == *account && policy.terms.may_object() => {
            policy.clear_approvals();
        }
        RecoveryStep::Activate(new) if policy.may_activate(&new.key.id(), set.now) => {
            set.account(account).rotate(account, new.key.id());
            set.close_registration(account);
            policy.clear_approvals();
            // The earlier key can have requested the end.
            policy.ends = None;
        }
        RecoveryStep::Object | RecoveryStep::Activate(_) => return Err(Outcome::RecoveryRefused),
    }
    store(policy, set);
    Ok(())
}

/// A Device is no guardian, because its buyer would become one.
fn approve(
    policy: &mut RecoveryPolicy,
    key: Option<KeyId>,
    set: &Changeset<'_>,
) -> Result<(), Outcome> {
    let is_device = device(&set.issuer, set.tables).is_some();
    let is_withdrawal = set.rules.device_guardians_withdraw && key.is_none();
    if (is_device && !is_withdrawal) || !policy.set_approval(&set.issuer, key, set.now) {
        return Err(Outcome::RecoveryRefused);
    }
    Ok(())
}

fn store(mut policy: RecoveryPolicy, set: &mut Changeset<'_>) {
    // A recovery that kept the policy beyond its end can have stopped. No record searches the past.
    policy.ends = policy.ends.map(|ends| ends.max(set.now));
    let account = policy.account;
    if set.rules.halts {
        let until = policy.pending().map(|pending| pending.from).filter(|from| *from > set.now);
        let delay = until.map(|until| Object::RecoveryDelay { account, until });
        if set.get(&ObjectKey::recovery_delay(&account)) != delay {
            set.set(ObjectKey::recovery_delay(&account), delay);
        }
    }
    set.set(ObjectKey::recovery(&account), Some(policy.into()));
}

/// Extends the time to object to a pending key, and the time until a requested end.
pub(in super::super) fn extend(
    account: &Address,
    halt: Halt,
    at: Moment,
    config: &NetworkConfig,
    tables: &Tables<'_>,
) -> Option<Effect> {
    let mut policy = policy(account, halt.from, tables)?;
    policy.ends = policy.due().map(|due| due + halt.span());
    for pending in policy.pending.iter_mut().filter(|pending| pending.from > halt.from) {
        pending.from = pending.from + halt.span();
    }
    let mut set = Changeset::without_body(account, at, config, tables);
    store(policy, &mut set);
    Some(set.into_effect())
}

/// The policy of an account, unless the policy is over at `now`.
pub(crate) fn policy(account: &Address, now: Time, tables: &Tables<'_>) -> Option<RecoveryPolicy> {
    stored_policy(account, tables).filter(|policy| policy.due().is_none_or(|due| now <= due))
}

fn stored_policy(account: &Address, tables: &Tables<'_>) -> Option<RecoveryPolicy> {
    match object(&ObjectKey::recovery(account), tables)? {
        Object::RecoveryPolicy(policy) => Some(*policy),
        _ => None,
    }
}
