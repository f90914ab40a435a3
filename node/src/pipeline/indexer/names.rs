//! Name index: finds the Grants that publish a device name, the oldest first.
//!
//! Invariant: the content depends on the Grants of the ledger alone, so a node that has pruned or
//! began at a snapshot has the same index. The index lives in memory; each entry costs its owner a
//! bond. A sale voids a Grant without removing it, so readers check the generation of the device.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use weft_client::host::names::PublishedName;
use weft_core::{
    digest::BodyId,
    machine::{Archive, Table},
};
use weft_storage::Store;

use crate::lock::lock;

/// Keys per read of a rebuild.
const PAGE: usize = 4_096;

/// The published names of the ledger.
#[derive(Default)]
pub(crate) struct NameIndex(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_name: HashMap<String, Arc<Vec<PublishedName>>>,
    by_grant: HashMap<BodyId, String>,
}

impl NameIndex {
    /// The statements of all owners about `name`, the oldest first.
    pub(crate) fn statements(&self, name: &str) -> Arc<Vec<PublishedName>> {
        lock(&self.0).by_name.get(name).cloned().unwrap_or_default()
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
        *lock(&self.0) = entries;
    }

    /// Reads the Grants that commits have created, changed or revoked.
    pub(super) fn refresh(&self, store: &dyn Store, grants: &[BodyId]) {
        for id in grants {
            let name = stored_name(store, id);
            lock(&self.0).set(*id, name);
        }
    }
}

impl Entries {
    fn set(&mut self, id: BodyId, statement: Option<PublishedName>) {
        if let Some(name) = self.by_grant.remove(&id)
            && let Some(mut all) = self.by_name.remove(&name)
        {
            Arc::make_mut(&mut all).retain(|one| one.grant != id);
            self.by_name.extend((!all.is_empty()).then_some((name, all)));
        }
        let Some(statement) = statement else { return };
        self.by_grant.insert(id, statement.name.clone());
        let all = Arc::make_mut(self.by_name.entry(statement.name.clone()).or_default());
        all.insert(all.partition_point(|one| one.order() < statement.order()), statement);
    }
}

fn stored_name(store: &dyn Store, id: &BodyId) -> Option<PublishedName> {
    PublishedName::of(&Archive::new(store).grant(id)?)
}
