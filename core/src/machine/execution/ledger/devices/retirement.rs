//! Rules of retirement: the last owner receives the value of a retired device, then and later.
//!
//! Invariant: the account keeps the key id zero, so it is never claimed again, and its generation
//! never restarts.

use alloc::vec::Vec;
use core::{iter, mem};

use super::{
    super::{
        account, object,
        plan::{Change, Changes, credited},
    },
    Changeset, device,
};
use crate::{
    account::Account,
    address::Address,
    device::{Device, RetiredDevice},
    digest::KeyId,
    machine::interface::Tables,
    object::{Object, ObjectKey},
    units::Amount,
};

/// Longest chain of owners that were claimed and retired in turn. Bounds the reads of a payment.
const OWNERS_MAX: usize = 8;

pub(super) fn retire(device: &Device, set: &mut Changeset<'_>) {
    let Device { id, owner, generation, since, bond, .. } = *device;
    let account = set.account(&id);
    account.rotate(&id, KeyId::ZERO);
    let balance = mem::take(&mut account.balance);
    set.credit(owner, balance);
    set.credit(owner, bond);
    set.set(ObjectKey::device(&id), None);
    if set.rules.retired_devices {
        let retired = Object::RetiredDevice(RetiredDevice { owner, generation, since });
        set.set(ObjectKey::retired_device(&id), Some(retired));
    }
}

pub(in super::super) fn is_retired(
    address: &Address,
    account: &Account,
    tables: &Tables<'_>,
) -> bool {
    // The address zero has the key id zero, but was never a device.
    account.key_in_force(address).is_zero()
        && !address.first_key().is_zero()
        && device(address, tables).is_none()
}

pub(super) fn retired(address: &Address, tables: &Tables<'_>) -> Option<RetiredDevice> {
    match object(&ObjectKey::retired_device(address), tables)? {
        Object::RetiredDevice(retired) => Some(retired),
        _ => None,
    }
}

/// The account that takes the place of a device that was retired under protocol 7 or later.
pub(in super::super) fn last_owner(address: &Address, tables: &Tables<'_>) -> Option<Address> {
    let owner = |address: &Address| Some(retired(address, tables)?.owner);
    iter::successors(owner(address), owner).take(OWNERS_MAX).last()
}

/// Moves the value that retired devices receive to their last owners.
pub(in super::super) fn forward_balances(accounts: &mut Changes, tables: &Tables<'_>) {
    let mut forwarded = Vec::new();
    for (address, Change { after, .. }) in accounts.iter_mut() {
        if after.balance > Amount::ZERO
            && after.key_in_force(address).is_zero()
            && let Some(owner) = last_owner(address, tables)
        {
            forwarded.push((owner, mem::take(&mut after.balance)));
        }
    }
    for (owner, amount) in forwarded {
        let stored = || Change::to(account(&owner, tables).expect("an owner has an account"));
        let balance = &mut accounts.entry(owner).or_insert_with(stored).after.balance;
        *balance = credited(*balance, amount);
    }
}
