//! Name index: finds the Grants that publish a device name, the oldest first.
//!
//! Invariant: the content depends on the Grants of the ledger alone, so a node that has pruned or
//! began at a snapshot has the same index. The index lives in memory; each entry costs its owner a
//! bond. A sale voids a Grant without removing it, so the first lookup that meets it drops it.

use std::{
    collections::{HashMap, HashSet},
    hash::Hash,
    sync::Arc,
};

use parking_lot::Mutex;
use weft_api::names::PublishedName;
use weft_core::{
    address::Address,
    digest::BodyId,
    machine::{Archive, Table},
};
use weft_storage::Store;

/// Keys per read of a rebuild.
const PAGE: usize = 4_096;

/// Published names, the oldest first.
type Statements = Arc<Vec<PublishedName>>;

/// The published names of the ledger.
#[derive(Default)]
pub(crate) struct NameIndex(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_name: HashMap<String, Statements>,
    by_device: HashMap<Address, Statements>,
    by_grant: HashMap<BodyId, (String, Address)>,
}

impl NameIndex {
    /// The oldest wanted statement about `name` whose device has not changed its owner.
    /// `generation` is `None` for a retired device.
    pub(crate) fn oldest(
        &self,
        name: &str,
        is_wanted: impl Fn(&PublishedName) -> bool,
        generation: impl Fn(&Address) -> Option<u32>,
    ) -> Option<PublishedName> {
        let statements = self.0.lock().by_name.get(name).cloned()?;
        // Generations never fall. Otherwise void Grants would cost each lookup a read of the store.
        let mut void = HashSet::new();
        let found = statements.iter().filter(|one| is_wanted(one)).find(|one| {
            let now = generation(&one.device.address);
            void.extend(now.is_none_or(|now| now > one.device.generation).then_some(one.grant));
            now == Some(one.device.generation)
        });
        if !void.is_empty() {
            remove(&mut self.0.lock().by_name, name.to_owned(), |one| void.contains(&one.grant));
        }
        found.cloned()
    }

    /// The statements of all owners of `device`.
    pub(crate) fn of_device(&self, device: &Address) -> Statements {
        self.0.lock().by_device.get(device).cloned().unwrap_or_default()
    }

    /// Reads all Grants of the ledger.
    pub(super) fn rebuild(&self, store: &dyn Store) {
        let mut entries = Entries::default();
        let mut from = Vec::new();
        loop {
            let records = store.records(Table::GrantsBy, &from, PAGE);
            let Some((last, _)) = records.last() else { break };
            from = [last.as_slice(), &[0]].concat();
            for id in records.iter().filter_map(|(key, _)| key.last_chunk().copied().map(BodyId)) {
                entries.set(id, stored_name(store, &id));
            }
        }
        *self.0.lock() = entries;
    }

    /// Reads the Grants that commits have created, changed or revoked.
    pub(super) fn refresh(&self, store: &dyn Store, grants: &[BodyId]) {
        for id in grants {
            let name = stored_name(store, id);
            self.0.lock().set(*id, name);
        }
    }
}

impl Entries {
    fn set(&mut self, id: BodyId, statement: Option<PublishedName>) {
        if let Some((name, device)) = self.by_grant.remove(&id) {
            remove(&mut self.by_name, name, |one| one.grant == id);
            remove(&mut self.by_device, device, |one| one.grant == id);
        }
        let Some(statement) = statement else { return };
        self.by_grant.insert(id, (statement.name.clone(), statement.device.address));
        insert(self.by_name.entry(statement.name.clone()).or_default(), statement.clone());
        insert(self.by_device.entry(statement.device.address).or_default(), statement);
    }
}

fn insert(all: &mut Statements, statement: PublishedName) {
    let place = all.partition_point(|one| one.order() < statement.order());
    Arc::make_mut(all).insert(place, statement);
}

fn remove<K: Eq + Hash>(
    lists: &mut HashMap<K, Statements>,
    key: K,
    is_removed: impl Fn(&PublishedName) -> bool,
) {
    let Some(mut all) = lists.remove(&key) else { return };
    Arc::make_mut(&mut all).retain(|one| !is_removed(one));
    lists.extend((!all.is_empty()).then_some((key, all)));
}

fn stored_name(store: &dyn Store, id: &BodyId) -> Option<PublishedName> {
    PublishedName::of(&Archive::new(store).grant(id)?)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use weft_core::{
        device::{AccountRef, Grant, GrantState},
        digest::KeyId,
        time::Time,
        units::Amount,
    };

    use super::*;

    #[test]
    fn the_name_of_a_sold_device_is_read_once() {
        let index = NameIndex::default();
        let address = |byte| Address::of(KeyId([byte; 32]));
        for byte in 1..=3 {
            let device = AccountRef { address: address(byte), generation: 1 };
            let grant = Grant {
                id: BodyId([byte; 32]),
                giver: address(9),
                rights: PublishedName::rights("box", device, device.address).unwrap(),
                state: GrantState::Given,
                bond: Amount(1),
                created: Time::from_millis(byte.into()),
                expiry: None,
            };
            index.0.lock().set(grant.id, PublishedName::of(&grant));
        }
        for expected in [3, 1] {
            let reads = Cell::new(0);
            let generation = |device: &Address| {
                reads.set(reads.get() + 1);
                Some(if *device == address(3) { 1 } else { 2 })
            };
            let found = index.oldest("box", |_| true, generation).unwrap();
            assert_eq!((found.device.address, reads.get()), (address(3), expected));
        }
    }
}
