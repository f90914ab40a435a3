//! Movements: derives the statement entries of an effect from its balances and locks.
//!
//! The wealth of an account is its balance and its locks. Accounts whose wealth falls pay those
//! whose wealth rises, first out of released locks. No rule of the ledger needs code of its own.
//!
//! Invariant: the entries of an account add up to the change of its balance.

use alloc::{collections::BTreeMap, vec, vec::Vec};

use super::{agreements, devices, plan::Effect};
use crate::{
    address::Address,
    digest::{BodyId, DIGEST_BYTES},
    object::Object,
    statement::{Cause, Entry, EntryKind},
    units::Amount,
};

/// An object, as entries name it.
type Subject = (Cause, [u8; DIGEST_BYTES]);

/// Change of the amount that one account has locked in one object.
struct LockChange {
    subject: Subject,
    partner: Option<Address>,
    amount: i128,
}

/// Changes of one account that no entry explains yet.
#[derive(Default)]
struct Position {
    wealth: i128,
    locks: Vec<LockChange>,
}

/// The entries of `effect`, which the body `origin` has caused.
pub(super) fn derive(effect: &Effect, origin: BodyId) -> Vec<(Address, Entry)> {
    let mut positions = positions(effect);
    let mut entries = Vec::new();
    let mut add = |account, kind, (cause, object): Subject, partner, amount: i128| {
        let amount = Amount(u64::try_from(amount).expect("an amount is at most the supply"));
        if amount > Amount::ZERO {
            entries.push((account, Entry { kind, cause, amount, object, partner }));
        }
    };
    let subject = paying_object(effect).unwrap_or((Cause::Transfer, origin.0));
    let gains = positions.iter().filter(|(_, position)| position.wealth > 0);
    let mut gains: Vec<_> = gains.map(|(account, position)| (*account, position.wealth)).collect();
    for (payer, position) in &mut positions {
        for (payee, gain) in &mut gains {
            let mut amount = (-position.wealth).clamp(0, *gain);
            position.wealth += amount;
            *gain -= amount;
            add(*payee, EntryKind::Credit, subject, Some(*payer), amount);
            for lock in &mut position.locks {
                let part = (-lock.amount).clamp(0, amount);
                lock.amount += part;
                amount -= part;
                add(*payer, EntryKind::DebitOfLock, lock.subject, Some(*payee), part);
            }
            add(*payer, EntryKind::Debit, subject, Some(*payee), amount);
        }
    }
    for (account, position) in positions {
        for LockChange { subject, partner, amount } in position.locks {
            let kind = if amount > 0 { EntryKind::Lock } else { EntryKind::Refund };
            add(account, kind, subject, partner, amount.abs());
        }
    }
    // A balance is never negative between two entries.
    entries.sort_by_key(|(_, entry)| entry.change() < 0);
    entries
}

fn positions(effect: &Effect) -> BTreeMap<Address, Position> {
    let mut positions: BTreeMap<Address, Position> = BTreeMap::new();
    for (address, change) in &effect.accounts {
        let wealth = i128::from(change.after.balance.0) - i128::from(change.before.0);
        positions.entry(*address).or_default().wealth = wealth;
    }
    for change in &effect.objects {
        for (object, sign) in [(&change.before, -1), (&change.after, 1)] {
            let Some((object, subject)) = object.as_ref().and_then(|it| Some((it, subject(it)?)))
            else {
                continue;
            };
            for (holder, Amount(amount)) in holders(object) {
                let position = positions.entry(holder).or_default();
                let amount = sign * i128::from(amount);
                position.wealth += amount;
                let partner = partner(object, &holder);
                match position.locks.iter_mut().find(|lock| lock.subject == subject) {
                    Some(lock) => lock.amount += amount,
                    None => position.locks.push(LockChange { subject, partner, amount }),
                }
            }
        }
    }
    positions
}

/// The object for which accounts pay each other. An agreement can also move a device.
fn paying_object(effect: &Effect) -> Option<Subject> {
    let objects = effect.objects.iter().filter_map(|it| it.after.as_ref().or(it.before.as_ref()));
    objects.filter_map(subject).min_by_key(|(cause, _)| *cause as u8)
}

/// `None` for an object that locks no value.
fn subject(object: &Object) -> Option<Subject> {
    Some(match object {
        Object::Channel(one) => (Cause::Channel, one.id.0),
        Object::Agreement(one) => (Cause::Agreement, one.id.0),
        Object::Listing(one) => (Cause::Offer, one.id.0),
        Object::Device(one) => (Cause::Device, one.id.first_key().0),
        Object::Grant(one) => (Cause::Grant, one.id.0),
        Object::RecoveryPolicy(one) => (Cause::Recovery, one.account.first_key().0),
        Object::Module(one) => (Cause::Module, one.id.0),
        Object::CountedStream(one) => (Cause::Count, one.id.0),
        Object::Selector(one) => (Cause::Selector, one.selector.stream().id().0),
        _ => return None,
    })
}

/// The account to which the value of an object returns; for an agreement, its bond.
pub(super) fn holder(object: &Object) -> Option<Address> {
    Some(match object {
        Object::Channel(one) => one.payer,
        Object::Agreement(one) => agreements::proposer(one),
        Object::Listing(one) => one.seller,
        Object::Device(one) => one.owner,
        Object::Grant(one) => devices::payer(one),
        Object::RecoveryPolicy(one) => one.account,
        Object::Module(one) => one.holder,
        Object::CountedStream(one) => one.payer,
        Object::Selector(one) => one.holder,
        _ => return None,
    })
}

/// The parts of an object's value, by the accounts that have locked them.
fn holders(object: &Object) -> Vec<(Address, Amount)> {
    let Some(holder) = holder(object) else { return Vec::new() };
    let Object::Agreement(agreement) = object else { return vec![(holder, object.value())] };
    let deposits = agreement.spec.parties.iter().zip(&agreement.deposits);
    let deposits = deposits.filter_map(|(party, deposit)| Some((party.address, (*deposit)?)));
    deposits.chain([(holder, agreement.bond)]).collect()
}

fn partner(object: &Object, holder: &Address) -> Option<Address> {
    match object {
        Object::Channel(channel) => Some(channel.terms.payee),
        Object::Agreement(agreement) => {
            agreement.spec.parties.iter().map(|party| party.address).find(|other| other != holder)
        }
        _ => None,
    }
}
