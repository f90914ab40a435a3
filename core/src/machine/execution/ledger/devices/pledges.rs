//! Pledged devices: the changes of Devices and Grants that an agreement makes.
//!
//! Invariant: a locked device is not for sale, and only its agreement changes its owner. The owner
//! cannot revoke or change the Grants of that agreement.

use super::{Changeset, generation, grants, may_own, ownership, retirement::last_owner};
use crate::{
    address::Address,
    device::{AccountRef, Actions, Device, Grant, GrantState, Receiver, Rights, Scope},
    digest::{BodyId, Hasher},
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    units::Amount,
};

/// A device that an agreement locks.
#[derive(Clone, Copy)]
pub(in super::super) struct Pledged {
    pub(in super::super) agreement: BodyId,
    pub(in super::super) device: Address,
}

impl Pledged {
    /// Locks a device of the issuer, and ends its sale.
    pub(in super::super) fn lock(self, set: &mut Changeset<'_>) -> Result<(), Outcome> {
        let device = device(&self.device, set).ok_or(Outcome::NoDevice)?;
        if device.owner != set.issuer {
            return Err(Outcome::NotYours);
        }
        if device.lock.is_some() {
            return Err(Outcome::DeviceLocked);
        }
        ownership::check_owns_nothing(&device.id, set)?;
        ownership::store(Device { lock: Some(self.agreement), sale: None, ..device }, set);
        Ok(())
    }

    pub(in super::super) fn unlock(self, set: &mut Changeset<'_>) {
        ownership::store(Device { lock: None, ..self.locked(set) }, set);
    }

    /// Changes the owner as a sale without a new key does. Fails in the last generation.
    pub(in super::super) fn transfer(
        self,
        to: Address,
        set: &mut Changeset<'_>,
    ) -> Result<(), Outcome> {
        let device = self.locked(set);
        let to = if set.rules.devices_own_nothing {
            new_owner(to, set).unwrap_or(device.owner)
        } else {
            to
        };
        if device.owner != to {
            let generation = device.generation.checked_add(1).ok_or(Outcome::DeviceTaken)?;
            ownership::store(ownership::sold(device, to, generation, set.now), set);
        }
        Ok(())
    }

    /// Replaces the Grant of the agreement on the device for `to`. The new Grant has no bond, since
    /// an agreement has at most 32. A past `expiry` or a retired receiver gives no new Grant.
    pub(in super::super) fn grant(
        self,
        to: Address,
        actions: Actions,
        expiry: Time,
        set: &mut Changeset<'_>,
    ) {
        let id = self.grant_id(&to);
        self.revoke(&to, set);
        let Some(generation) = generation(&to, set.tables).filter(|_| expiry > set.now) else {
            return;
        };
        let device = self.locked(set);
        let receiver = AccountRef { address: to, generation };
        let rights = Rights::new(Receiver::Account(receiver), actions, Scope::all());
        let rights = Rights { device: Some(device.reference()), terms: self.agreement.0, ..rights };
        let giver = device.owner;
        let state = GrantState::Given;
        let bond = Amount::ZERO;
        let created = set.now;
        let expiry = Some(expiry);
        grants::store(Grant { id, giver, rights, state, bond, created, expiry }, set);
    }

    /// Removes the Grant for `to`. That Grant has no bond: its giver cannot set an expiry while the
    /// device is locked.
    pub(in super::super) fn revoke(self, to: &Address, set: &mut Changeset<'_>) {
        let key = ObjectKey::grant(&self.grant_id(to));
        if set.get(&key).is_some() {
            set.set(key, None);
        }
    }

    /// The expiry of the Grant for `to`, if that Grant is in force and has no bond.
    pub(in super::super) fn unpaid_until(self, to: &Address, set: &Changeset<'_>) -> Option<Time> {
        let grant = super::grant(&self.grant_id(to), set.now, set.tables)?;
        grant.expiry.filter(|_| grant.bond == Amount::ZERO)
    }

    /// The pledge from which `grant` stems, if an agreement gave the Grant.
    pub(super) fn of(grant: &Grant) -> Option<Self> {
        let Rights { terms, device, receiver, .. } = grant.rights;
        let pledged = Self { agreement: BodyId(terms), device: device?.address };
        (pledged.grant_id(&receiver.account()?.address) == grant.id).then_some(pledged)
    }

    /// Whether the agreement still locks the device.
    pub(super) fn is_locked(self, set: &Changeset<'_>) -> bool {
        device(&self.device, set).is_some_and(|device| device.lock == Some(self.agreement))
    }

    fn grant_id(self, receiver: &Address) -> BodyId {
        let hasher = Hasher::personal(b"weft.agg").chain(self.agreement.as_bytes());
        let hasher = hasher.chain(self.device.first_key().as_bytes());
        BodyId(hasher.chain(receiver.first_key().as_bytes()).finish())
    }

    /// # Panics
    /// If the agreement does not lock the device: only the end of the agreement unlocks it.
    fn locked(self, set: &Changeset<'_>) -> Device {
        let device = device(&self.device, set).filter(|one| one.lock == Some(self.agreement));
        device.expect("a device stays locked until its agreement ends")
    }
}

/// The account that receives a device for `party`: the owner, if the party is a device itself. A
/// refusal would let a buyer stop its own payment, by letting another account claim it.
fn new_owner(party: Address, set: &Changeset<'_>) -> Option<Address> {
    let party = last_owner(&party, set.tables).unwrap_or(party);
    let owner = device(&party, set).map_or(party, |party| party.owner);
    may_own(&owner, set.tables).then_some(owner)
}

fn device(address: &Address, set: &Changeset<'_>) -> Option<Device> {
    match set.get(&ObjectKey::device(address))? {
        Object::Device(device) => Some(*device),
        _ => None,
    }
}
