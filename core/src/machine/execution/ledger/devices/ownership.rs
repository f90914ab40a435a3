//! Rules of ownership: claim, update and purchase of a device.
//!
//! Invariant: only a new key clears the reasons `stolen`, `compromised` and `sold`.

use super::{
    Changeset, chain, device, generation, grant, index::owns_devices, may_own, recovery,
    retirement::retire,
};
use crate::{
    address::Address,
    device::{
        AccessError, Actions, BatchProof, Device, DeviceState, DisableReason, Origin, check_access,
    },
    digest::{BodyId, KeyId},
    market::terms::may_expire,
    object::ObjectKey,
    outcome::Outcome,
    time::Time,
    tx::{DeviceClaim, DeviceOperation, DevicePurchase, DeviceUpdate},
};

pub(super) fn claim(claim: &DeviceClaim, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let id = claim.device;
    let key = claim.key.id();
    let bond = set.bond;
    check_new_owner(set)?;
    let before = device(&id, set.tables);
    let is_claimed = before.as_ref().is_some_and(|before| !is_orphan(before, set));
    let has_guardians = recovery::policy(&id, set.now, set.tables).is_some();
    if id == set.issuer || is_claimed || has_guardians || set.account(&id).key_in_force(&id) != key
    {
        return Err(Outcome::DeviceTaken);
    }
    if let Some(orphan) = before {
        let generation = orphan.generation.checked_add(1).ok_or(Outcome::DeviceTaken)?;
        store(Device { owner: set.issuer, generation, since: set.now, sale: None, ..orphan }, set);
        return Ok(());
    }
    check_owns_nothing(&id, set)?;
    let origin = claim.batch.as_ref().map(|proof| origin(&id, proof, set)).transpose()?;
    let payer = if set.account(&id).balance >= bond { id } else { set.issuer };
    set.debit(payer, bond)?;
    store(Device { origin, ..Device::new(id, set.issuer, key, set.now, bond) }, set);
    Ok(())
}

/// Whether the owner was retired before protocol 7, so that the key holder may choose a new one.
fn is_orphan(device: &Device, set: &Changeset<'_>) -> bool {
    set.rules.devices_own_nothing
        && device.lock.is_none()
        && generation(&device.owner, set.tables).is_none()
}

fn check_new_owner(set: &Changeset<'_>) -> Result<(), Outcome> {
    let is_refused = set.rules.devices_own_nothing && !may_own(&set.issuer, set.tables);
    if is_refused { Err(Outcome::NotAllowed) } else { Ok(()) }
}

pub(super) fn check_owns_nothing(device: &Address, set: &Changeset<'_>) -> Result<(), Outcome> {
    let is_refused = set.rules.devices_own_nothing && owns_devices(device, set.tables);
    if is_refused { Err(Outcome::NotAllowed) } else { Ok(()) }
}

fn origin(device: &Address, proof: &BatchProof, set: &Changeset<'_>) -> Result<Origin, Outcome> {
    let batch = grant(&proof.grant, set.now, set.tables).ok_or(Outcome::NoGrant)?;
    if batch.rights.actions != Actions::MANUFACTURED
        || !proof.proves(device, &batch.rights.receiver)
    {
        return Err(Outcome::NotAllowed);
    }
    Ok(Origin { manufacturer: batch.giver, model: batch.rights.scope, made: batch.created })
}

pub(super) fn update(update: &DeviceUpdate, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let mut device = device(&update.device, set.tables).ok_or(Outcome::NoDevice)?;
    match &update.grant {
        None if set.issuer == device.owner => {}
        Some(id) if set.issuer != device.id => authorize(&device, id, &update.operation, set)?,
        _ => return Err(Outcome::NotYours),
    }
    match &update.operation {
        DeviceOperation::Disable(_) if device.needs_new_key() => {}
        DeviceOperation::Disable(reason) => device.state = DeviceState::Disabled(*reason),
        DeviceOperation::Enable if device.needs_new_key() => return Err(Outcome::NotAllowed),
        DeviceOperation::Enable => device.state = DeviceState::Enabled,
        DeviceOperation::SetKey(new) => replace_key(&mut device, new.key.id(), set),
        DeviceOperation::Sell(_) | DeviceOperation::Retire if device.lock.is_some() => {
            return Err(Outcome::DeviceLocked);
        }
        DeviceOperation::Sell(Some(sale)) if !may_expire(sale.expiry, set.now) => {
            return Err(Outcome::BadExpiry);
        }
        DeviceOperation::Sell(sale) => device.sale = *sale,
        DeviceOperation::Retire => {
            check_owns_nothing(&device.id, set)?;
            retire(&device, set);
            return Ok(());
        }
    }
    store(device, set);
    Ok(())
}

/// Checks that Grant `id` allows the issuer the operation.
fn authorize(
    device: &Device,
    id: &BodyId,
    operation: &DeviceOperation,
    set: &Changeset<'_>,
) -> Result<(), Outcome> {
    // An earlier owner of the owner can have given the Grant.
    if set.rules.devices_own_nothing && !may_own(&device.owner, set.tables) {
        return Err(Outcome::NoGrant);
    }
    let chain = chain(id, set.tables);
    let check = |action| check_access(device, &chain, &set.issuer, action, "", set.now);
    let verdict = match operation {
        DeviceOperation::Disable(_) => check(Actions::MANAGE).or_else(|_| check(Actions::DISABLE)),
        DeviceOperation::Enable | DeviceOperation::SetKey(_) => check(Actions::MANAGE),
        DeviceOperation::Sell(_) | DeviceOperation::Retire => {
            check(Actions::MANAGE).and(Err(AccessError::NotCovered))
        }
    };
    verdict.map_err(|error| match error {
        AccessError::Void => Outcome::NoGrant,
        AccessError::NotCovered | AccessError::Disabled => Outcome::NotAllowed,
    })
}

pub(super) fn purchase(purchase: &DevicePurchase, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let before = device(&purchase.device, set.tables);
    let buyer = set.issuer;
    let before = before.ok_or(Outcome::NoDevice)?;
    let sale = before.open_sale(set.now).filter(|sale| sale.buyer.is_none_or(|only| only == buyer));
    let sale = sale.filter(|_| buyer != before.owner && buyer != before.id);
    let (sale, generation) =
        sale.zip(before.generation.checked_add(1)).ok_or(Outcome::DeviceTaken)?;
    check_new_owner(set)?;
    // A Device may sell any of its devices, or a circle of owners would never end.
    if may_own(&before.owner, set.tables) {
        check_owns_nothing(&before.id, set)?;
    }
    if sale.price > purchase.limit {
        return Err(Outcome::OfferDiffers);
    }
    set.debit(buyer, sale.price)?;
    set.credit(before.owner, sale.price);
    let mut after = sold(before, buyer, generation, set.now);
    if let Some(new) = &purchase.key {
        replace_key(&mut after, new.key.id(), set);
    }
    store(after, set);
    Ok(())
}

/// A device at the start of a new `generation`: disabled until its new `owner` sets a key.
pub(super) fn sold(device: Device, owner: Address, generation: u32, since: Time) -> Device {
    let state = DeviceState::Disabled(DisableReason::Sold);
    Device { owner, generation, since, key: None, state, sale: None, ..device }
}

fn replace_key(device: &mut Device, key: KeyId, set: &mut Changeset<'_>) {
    if device.needs_new_key() {
        device.state = DeviceState::Enabled;
    }
    device.key = Some(key);
    set.close_registration(&device.id);
}

/// Writes a Device, and the key of its account.
pub(super) fn store(device: Device, set: &mut Changeset<'_>) {
    let active = device.key.filter(|_| device.state == DeviceState::Enabled);
    set.account(&device.id).rotate(&device.id, active.unwrap_or(KeyId::ZERO));
    set.set(ObjectKey::device(&device.id), Some(device.into()));
}
