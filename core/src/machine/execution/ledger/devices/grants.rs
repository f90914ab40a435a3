//! Rules of Grants: request, issuance, approval, revocation, new expiry and confirmation.
//!
//! Invariant: a bond returns to the account that paid it.

use super::{Changeset, device, generation, grant, pledges::Pledged, retirement::last_owner};
use crate::{
    address::Address,
    device::{AccountRef, Actions, Grant, GrantState, Receiver, Rights},
    digest::BodyId,
    market::terms::may_expire,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::{GrantConfirmation, GrantRequest, GrantUpdate},
    units::Amount,
};

pub(super) fn request(request: &GrantRequest, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let GrantRequest { giver, actions, purpose, terms, expiry, .. } = *request;
    let owned = |address: Address| {
        let owned = device(&address, set.tables).filter(|device| device.owner == giver);
        owned.map(|device| device.reference()).ok_or(Outcome::NoDevice)
    };
    let device = request.device.map(owned).transpose()?;
    check_expiry(expiry, None, set.now)?;
    let generation = generation(&set.issuer, set.tables).ok_or(Outcome::NoDevice)?;
    let receiver = Receiver::Account(AccountRef { address: set.issuer, generation });
    let rights = Rights::new(receiver, actions, request.scope.clone());
    create(giver, Rights { device, purpose, terms, ..rights }, GrantState::Requested, expiry, set)
}

pub(super) fn issue(
    rights: &Rights,
    expiry: Option<Time>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let owner = rights.parent.is_none().then_some(set.issuer);
    if !is_current(rights, owner, set) {
        return Err(Outcome::NoDevice);
    }
    let parent = rights.parent.map(|id| checked_parent(&id, rights, set)).transpose()?;
    check_expiry(expiry, parent.and_then(|parent| parent.expiry), set.now)?;
    create(set.issuer, rights.clone(), GrantState::Given, expiry, set)
}

/// Grant `id`, if the issuer may derive `rights` from it.
fn checked_parent(id: &BodyId, rights: &Rights, set: &Changeset<'_>) -> Result<Grant, Outcome> {
    let parent = grant(id, set.now, set.tables).ok_or(Outcome::NoGrant)?;
    if parent.state == GrantState::Requested || !is_current(&parent.rights, None, set) {
        return Err(Outcome::NoGrant);
    }
    let is_delegate = parent.rights.may_delegate && receiver(&parent) == Some(set.issuer);
    let is_within = parent.rights.includes(rights) && is_current(rights, Some(parent.giver), set);
    if is_delegate && is_within { Ok(parent) } else { Err(Outcome::NotAllowed) }
}

pub(super) fn approve(
    id: &BodyId,
    expiry: Option<Time>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let request = grant(id, set.now, set.tables).ok_or(Outcome::NoGrant)?;
    if request.state != GrantState::Requested || !is_current(&request.rights, None, set) {
        return Err(Outcome::NoGrant);
    }
    if request.giver != set.issuer {
        return Err(Outcome::NotYours);
    }
    check_expiry(expiry, request.expiry, set.now)?;
    store(Grant { state: GrantState::Approved, expiry, ..request }, set);
    Ok(())
}

pub(super) fn update(update: &GrantUpdate, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let now = set.now;
    let tables = set.tables;
    for found in update.grants().iter().filter_map(|id| grant(id, now, tables)) {
        let parent = found.rights.parent.and_then(|id| grant(&id, now, tables));
        if found.giver == set.issuer && Pledged::of(&found).is_some_and(|one| one.is_locked(set)) {
            return Err(Outcome::DeviceLocked);
        }
        match update {
            GrantUpdate::Revoke(_) => revoke(&found, parent, set)?,
            GrantUpdate::SetExpiry(_, expiry) => set_expiry(found, parent, *expiry, set)?,
        }
    }
    Ok(())
}

fn revoke(grant: &Grant, parent: Option<Grant>, set: &mut Changeset<'_>) -> Result<(), Outcome> {
    let parties = [Some(grant.giver), receiver(grant), parent.map(|parent| parent.giver)];
    if !parties.contains(&Some(set.issuer))
        && last_owner(&payer(grant), set.tables) != Some(set.issuer)
    {
        return Err(Outcome::NotYours);
    }
    set.credit(payer(grant), grant.bond);
    set.set(ObjectKey::grant(&grant.id), None);
    Ok(())
}

fn set_expiry(
    grant: Grant,
    parent: Option<Grant>,
    expiry: Option<Time>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    if grant.giver != set.issuer || grant.state == GrantState::Requested {
        return Err(Outcome::NotYours);
    }
    if grant.rights.parent.is_some() && parent.is_none() {
        return Err(Outcome::BadExpiry);
    }
    check_expiry(expiry, parent.and_then(|parent| parent.expiry), set.now)?;
    // The Grant of an agreement has no bond while it ends with the agreement.
    let is_unpaid = grant.bond == Amount::ZERO && Pledged::of(&grant).is_some();
    let unpaid = if is_unpaid { set.bond } else { Amount::ZERO };
    set.debit(payer(&grant), unpaid)?;
    // Only a Grant without an expiry publishes a name, and the oldest name counts.
    let is_published = set.rules.confirmed_names
        && grant.rights.actions == Actions::COMMAND
        && (grant.expiry.is_some() && expiry.is_none());
    let created = if is_published { set.now } else { grant.created };
    store(Grant { expiry, created, bond: grant.bond.max(unpaid), ..grant }, set);
    Ok(())
}

/// Notes that the issuer confirms Grants whose terms are its address. The first time stays.
pub(in super::super) fn confirm(
    confirmation: &GrantConfirmation,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let now = set.now;
    let tables = set.tables;
    for found in confirmation.grants.iter().filter_map(|id| grant(id, now, tables)) {
        if found.rights.terms != set.issuer.first_key().0 {
            return Err(Outcome::NotYours);
        }
        let key = ObjectKey::confirmation(&found.id);
        if set.get(&key).is_none() {
            set.set(key, Some(Object::Confirmation(now)));
        }
    }
    Ok(())
}

/// Whether device and receiver have the generations that `rights` name, and the device belongs to
/// `owner` if that is given.
fn is_current(rights: &Rights, owner: Option<Address>, set: &Changeset<'_>) -> bool {
    let is_current_device = |named: AccountRef| {
        device(&named.address, set.tables).is_some_and(|device| {
            device.reference() == named && owner.is_none_or(|owner| owner == device.owner)
        })
    };
    let is_current_account =
        |named: AccountRef| generation(&named.address, set.tables) == Some(named.generation);
    rights.device.is_none_or(is_current_device)
        && rights.receiver.account().is_none_or(is_current_account)
}

/// Checks that `expiry` is valid at `now`, and not later than `limit`.
fn check_expiry(expiry: Option<Time>, limit: Option<Time>, now: Time) -> Result<(), Outcome> {
    let is_valid = match expiry {
        Some(expiry) => may_expire(expiry, now) && limit.is_none_or(|limit| expiry <= limit),
        None => limit.is_none(),
    };
    if is_valid { Ok(()) } else { Err(Outcome::BadExpiry) }
}

fn create(
    giver: Address,
    rights: Rights,
    state: GrantState,
    expiry: Option<Time>,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    set.debit(set.issuer, set.bond)?;
    store(
        Grant { id: set.id, giver, rights, state, bond: set.bond, created: set.now, expiry },
        set,
    );
    Ok(())
}

pub(super) fn store(grant: Grant, set: &mut Changeset<'_>) {
    set.set(ObjectKey::grant(&grant.id), Some(grant.into()));
}

fn receiver(grant: &Grant) -> Option<Address> {
    grant.rights.receiver.account().map(|account| account.address)
}

/// The account that paid the bond.
pub(in super::super) fn payer(grant: &Grant) -> Address {
    receiver(grant).filter(|_| grant.state != GrantState::Given).unwrap_or(grant.giver)
}
