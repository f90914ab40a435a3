//! Queries on devices, Grants and recovery policies, as of the last commit.

use alloc::vec::Vec;

use super::{Archive, Place};
use crate::{
    address::Address,
    device::{Device, Grant, GrantLink},
    digest::{BodyId, KeyId, TxId},
    machine::{
        Table,
        execution::ledger::{
            address_index,
            devices::{self, index, recovery},
        },
    },
    object::{Object, ObjectKey},
    recovery::RecoveryPolicy,
    time::Time,
};

impl Archive<'_> {
    /// A device.
    pub fn device(&self, address: &Address) -> Option<Device> {
        self.with_tables(|tables| devices::device(address, tables))
    }

    /// The ownership generation of an account: 0 if it was never claimed, `None` if it is retired.
    pub fn generation(&self, address: &Address) -> Option<u32> {
        self.with_tables(|tables| devices::generation(address, tables))
    }

    /// A Grant or request. One that is over stays until a commit returns its bond.
    pub fn grant(&self, id: &BodyId) -> Option<Grant> {
        self.with_tables(|tables| devices::stored_grant(id, tables))
    }

    /// The ledger time at which the account in the terms of a Grant confirmed the Grant.
    pub fn confirmation(&self, grant: &BodyId) -> Option<Time> {
        match self.object(&ObjectKey::confirmation(grant))? {
            Object::Confirmation(time) => Some(time),
            _ => None,
        }
    }

    /// The chain for [`check_access`](crate::device::check_access) that ends with Grant `id`. Empty
    /// if that Grant does not exist.
    pub fn grant_chain(&self, id: &BodyId) -> Vec<GrantLink> {
        self.with_tables(|tables| devices::chain(id, tables))
    }

    /// The recovery policy of an account, unless the policy is over at the ledger time `now`.
    pub fn recovery_policy(&self, account: &Address, now: Time) -> Option<RecoveryPolicy> {
        self.with_tables(|tables| recovery::policy(account, now, tables))
    }

    /// At most `limit` devices of `owner` after `after`, ascending.
    pub fn devices_of(
        &self,
        owner: &Address,
        after: Option<Address>,
        limit: usize,
    ) -> Vec<Address> {
        let after = after.map(|address| address.first_key().0);
        let ids = index::devices_of(owner).page(after, limit, self.reads());
        ids.into_iter().map(|id| Address::of(KeyId(id))).collect()
    }

    /// At most `limit` Grants by `giver` and requests to `giver` after `after`, ascending.
    pub fn grants_by(&self, giver: &Address, after: Option<BodyId>, limit: usize) -> Vec<BodyId> {
        let ids = index::grants_by(giver).page(after.map(|id| id.0), limit, self.reads());
        ids.into_iter().map(BodyId).collect()
    }

    /// At most `limit` Grants to `account` and requests by `account` after `after`, ascending.
    pub fn grants_to(&self, account: &Address, after: Option<BodyId>, limit: usize) -> Vec<BodyId> {
        let ids = index::grants_to(account).page(after.map(|id| id.0), limit, self.reads());
        ids.into_iter().map(BodyId).collect()
    }

    /// At most `limit` applied claims, updates and purchases of `device` from `from` on, in ledger
    /// order, while their commits are stored.
    pub fn device_history(
        &self,
        device: &Address,
        from: Place,
        limit: usize,
    ) -> Vec<(Place, TxId)> {
        address_index::page(Table::DeviceHistory, device, from, limit, self.reads())
    }
}
