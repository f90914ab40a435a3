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

use crate::{
    address::Address,
    codec::Encode as _,
    device::{AccountRef, Actions, Device, Grant, GrantState},
    digest::DIGEST_BYTES,
    machine::interface::{Reads, Table, Tables},
    time::Time,
};

/// The end of a membership without an expiry.
pub(super) const NEVER: Time = Time::from_millis(u64::MAX);

/// The ids that an index has for one account.
pub(crate) struct List {
    table: Table,
    prefix: Vec<u8>,
}

impl List {
    pub(crate) fn devices_of(owner: &Address) -> Self {
        Self { table: Table::Devices, prefix: owner.to_bytes() }
    }

    pub(crate) fn grants_by(giver: &Address) -> Self {
        Self { table: Table::GrantsBy, prefix: giver.to_bytes() }
    }

    pub(crate) fn grants_to(receiver: &Address) -> Self {
        Self { table: Table::GrantsTo, prefix: [receiver.to_bytes(), vec![0]].concat() }
    }

    /// At most `limit` ids after `after`, ascending.
    pub(crate) fn page(
        &self,
        after: Option<[u8; DIGEST_BYTES]>,
        limit: usize,
        reads: &dyn Reads,
    ) -> Vec<[u8; DIGEST_BYTES]> {
        let mut from = self.prefix.clone();
        // The lowest key above that of `after`.
        from.extend(after.into_iter().flat_map(|id| id.into_iter().chain([0])));
        let found = reads.records(self.table, &from, limit);
        let ids = found.iter().map_while(|(key, _)| key.strip_prefix(self.prefix.as_slice()));
        ids.map(|id| id.try_into().expect("the key of an index ends with an id")).collect()
    }

    fn key(self, id: &[u8; DIGEST_BYTES]) -> (Table, Vec<u8>) {
        (self.table, [self.prefix.as_slice(), id].concat())
    }
}

/// The index key of a Device.
pub(crate) fn device_key(device: &Device) -> (Table, Vec<u8>) {
    List::devices_of(&device.owner).key(device.id.first_key().as_bytes())
}

/// The index keys of a Grant.
pub(crate) fn grant_keys(grant: &Grant) -> Vec<(Table, Vec<u8>)> {
    let id = grant.id.as_bytes();
    let mut keys = vec![List::grants_by(&grant.giver).key(id)];
    let Some(receiver) = grant.rights.receiver.account() else { return keys };
    keys.push(List::grants_to(&receiver.address).key(id));
    if grant.rights.actions == Actions::MEMBER && grant.state != GrantState::Requested {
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
