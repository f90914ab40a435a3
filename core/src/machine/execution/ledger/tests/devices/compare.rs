//! Comparison of devices, Grants, access rights and indexes with the reference ledger.

use alloc::vec::Vec;
use core::iter;

use super::{
    super::{
        super::Ledger,
        Table, TestStore,
        naive::devices::{ACTIONS, STREAMS},
        pair::address,
    },
    Fleet,
};
use crate::{
    address::Address,
    device::{AccessError, Actions, DeviceState, GrantState, check_access},
    digest::BodyId,
    machine::{Archive, execution::KeyRange},
    time::Time,
};

/// Accounts 0 to 6 take part in the tests.
pub(super) const ACCOUNTS: u8 = 7;

impl Fleet {
    pub(super) fn archive(&mut self) -> Archive<'_> {
        self.pair.store.flush();
        Archive::new(&self.pair.store.written)
    }

    /// Whether `grant` lets `by` read the stream `a/1` of `device`.
    pub(super) fn reads(&mut self, by: u8, device: u8, grant: BodyId) -> Result<(), AccessError> {
        let (now, archive) = (Time::from_millis(self.now), self.archive());
        let (device, chain) = (archive.device(&address(device)), archive.grant_chain(&grant));
        check_access(&device.unwrap(), &chain, &address(by), Actions::READ, "a/1", now)
    }

    /// Compares the complete state of both ledgers.
    pub(super) fn compare(&mut self) {
        self.pair.compare();
        self.compare_objects();
        self.compare_lists();
        self.compare_access();
    }

    fn compare_objects(&self) {
        let (archive, naive) = (Archive::new(&self.pair.store.written), &self.pair.naive.registry);
        for (id, expected) in &naive.devices {
            let one = archive.device(id).unwrap();
            assert_eq!((one.owner, one.generation), (expected.owner, expected.generation));
            let state = expected.off.map_or(DeviceState::Enabled, DeviceState::Disabled);
            assert_eq!((one.key, one.state), (expected.key, state));
            assert_eq!(one.origin.map(|origin| origin.manufacturer), expected.manufacturer);
        }
        for (account, expected) in &self.pair.naive.policies {
            let one = archive.recovery_policy(account, Time::from_millis(self.now)).unwrap();
            let pending =
                one.pending().map(|it| (it.key, it.from.before(one.terms.delay()).as_millis()));
            assert_eq!(pending, expected.pending);
        }
        for (id, expected) in &naive.grants {
            let one = archive.grant(id).unwrap();
            assert_eq!((one.giver, &one.rights), (expected.giver, &expected.rights));
            assert_eq!(one.expiry.map_or(u64::MAX, Time::as_millis), expected.expiry);
            assert_eq!(one.state == GrantState::Requested, expected.closes.is_some());
        }
    }

    /// Reads each list in pages of one item.
    fn compare_lists(&self) {
        let (archive, naive) = (Archive::new(&self.pair.store.written), &self.pair.naive.registry);
        for account in (0..ACCOUNTS).map(address) {
            let owned = naive.devices.iter().filter(|(_, device)| device.owner == account);
            let listed = pages(|after| archive.devices_of(&account, after, 1));
            assert_eq!(listed, Vec::from_iter(owned.map(|(id, _)| *id)));
            let given = naive.grants.iter().filter(|(_, grant)| grant.giver == account);
            let listed = pages(|after| archive.grants_by(&account, after, 1));
            assert_eq!(listed, Vec::from_iter(given.map(|(id, _)| *id)));
            let got = naive.grants.iter().filter(|(_, grant)| grant.receiver() == Some(account));
            let listed = pages(|after| archive.grants_to(&account, after, 1));
            assert_eq!(listed, Vec::from_iter(got.map(|(id, _)| *id)));
        }
    }

    /// D3 and D4, for each Grant, device, account, action and stream.
    fn compare_access(&self) {
        let (archive, naive) = (Archive::new(&self.pair.store.written), &self.pair.naive.registry);
        let accounts: Vec<Address> = (0..ACCOUNTS).map(address).collect();
        let uses = || ACTIONS.into_iter().flat_map(|action| STREAMS.map(|name| (action, name)));
        let now = Time::from_millis(self.now);
        for (id, grant) in &naive.grants {
            let chain = archive.grant_chain(id);
            for device in naive.devices.keys().map(|id| archive.device(id).unwrap()) {
                for (by, ((action, name), stream)) in
                    accounts.iter().flat_map(|by| uses().map(move |one| (by, one)))
                {
                    let is_allowed = check_access(&device, &chain, by, action, stream, now).is_ok();
                    let expected = naive.allows((id, by), &device.id, (name, stream));
                    assert_eq!(is_allowed, expected.is_ok(), "D3: {name} {stream}, {chain:?}");
                    if let Some(parent) = grant.rights.parent.filter(|_| is_allowed) {
                        let (chain, by) = (archive.grant_chain(&parent), &grant.giver);
                        assert_eq!(check_access(&device, &chain, by, action, stream, now), Ok(()));
                    }
                }
            }
        }
    }

    /// Replaces the ledger in `store` with this one, as state sync does, and compares the indexes.
    pub(super) fn sync_to(&mut self, store: &mut TestStore) {
        self.pair.store.flush();
        for part in 0..=u8::MAX {
            let objects = Vec::from_iter(Ledger::part(
                KeyRange::of_part(part),
                iter::empty(),
                &self.pair.store.written,
            ));
            Ledger::replace_part(KeyRange::of_part(part), &objects, &mut store.tables());
        }
        store.flush();
        for table in [Table::Object, Table::Due, Table::Devices, Table::GrantsBy, Table::GrantsTo] {
            assert_eq!(store.all(table), self.pair.store.all(table), "{table:?}");
        }
    }
}

fn pages<T: Copy>(page: impl Fn(Option<T>) -> Vec<T>) -> Vec<T> {
    iter::successors(page(None).pop(), |last| page(Some(*last)).pop()).collect()
}
