//! Device indexes: find devices by owner, and Grants by giver and by receiver.
//!
//! ```text
//! Devices     owner 32 | device 32
//! GrantsBy    giver 32 | id 32
//! GrantsTo    receiver 32 | 0 | id 32
//! GrantsTo    receiver 32 | 1 | giver 32 | generation 4 | inverted expiry 8 | id 32    memberships
//! ```
//!
//! All values are empty. The first membership under a prefix ends last, so one read decides an
//! admission, whatever other Grants the account has.
//!
//! Invariant: the indexes depend on the objects alone.

use alloc::{vec, vec::Vec};

use super::super::object_index::IdList;
use crate::{
    address::Address,
    codec::Encode as _,
    device::{AccountRef, Device, Grant},
    machine::interface::{Table, Tables},
    time::Time,
};

/// The end of a membership without an expiry.
pub(super) const NEVER: Time = Time::from_millis(u64::MAX);

pub(crate) fn devices_of(owner: &Address) -> IdList {
    IdList::new(Table::Devices, owner)
}

pub(super) fn owns_devices(owner: &Address, tables: &Tables<'_>) -> bool {
    tables.first_key(Table::Devices, &owner.to_bytes()).is_some()
}

pub(crate) fn grants_by(giver: &Address) -> IdList {
    IdList::new(Table::GrantsBy, giver)
}

pub(crate) fn grants_to(receiver: &Address) -> IdList {
    IdList { table: Table::GrantsTo, prefix: [receiver.to_bytes(), vec![0]].concat() }
}

/// The index key of a Device.
pub(crate) fn device_key(device: &Device) -> (Table, Vec<u8>) {
    devices_of(&device.owner).key(device.id.first_key().as_bytes())
}

/// The index keys of a Grant.
pub(crate) fn grant_keys(grant: &Grant) -> Vec<(Table, Vec<u8>)> {
    let id = grant.id.as_bytes();
    let mut keys = vec![grants_by(&grant.giver).key(id)];
    let Some(receiver) = grant.rights.receiver.account() else { return keys };
    keys.push(grants_to(&receiver.address).key(id));
    if grant.member().is_some() {
        let inverted = (!grant.expiry.unwrap_or(NEVER).as_millis()).to_be_bytes();
        let prefix = membership_prefix(receiver, &grant.giver);
        keys.push((Table::GrantsTo, [prefix.as_slice(), &inverted, id].concat()));
    }
    keys
}

/// The latest expiry of the memberships that `organisation` gave to `member`.
pub(super) fn member_until(
    member: AccountRef,
    organisation: &Address,
    tables: &Tables<'_>,
) -> Option<Time> {
    let prefix = membership_prefix(member, organisation);
    let key = tables.first_key(Table::GrantsTo, &prefix)?;
    let inverted = key.strip_prefix(prefix.as_slice())?.first_chunk()?;
    Some(Time::from_millis(!u64::from_be_bytes(*inverted)))
}

fn membership_prefix(member: AccountRef, organisation: &Address) -> Vec<u8> {
    let generation = member.generation.to_be_bytes().to_vec();
    [member.address.to_bytes(), vec![1], organisation.to_bytes(), generation].concat()
}
