//! Pending Grants: a share or a link is stored whole, or its Grants end by themselves.
//!
//! Invariant: a Grant is in [`Access::pending`] from before it is sent until its share is stored.
//! Once no request holds it, it is abandoned: it opens nothing, and the upkeep revokes it.

use std::collections::BTreeSet;

use parking_lot::MutexGuard;
use weft_sdk::Error;

use super::{Access, AccessStore};

/// The Grants of one request. A drop abandons them, which needs no room on the disk.
pub(crate) struct PendingGrants<'a> {
    store: &'a AccessStore,
    /// Also those that the ledger has refused.
    signed: Vec<String>,
}

impl<'a> PendingGrants<'a> {
    pub(crate) const fn new(store: &'a AccessStore) -> Self {
        Self { store, signed: Vec::new() }
    }

    /// Stores a signed Grant whose body `expires` at that ledger time, in ms.
    pub(crate) fn add(&mut self, grant: String, expires: u64) -> Result<(), Error> {
        self.store.held().insert(grant.clone());
        self.signed.push(grant.clone());
        self.store.update(|access| {
            access.pending.insert(grant, expires);
            Ok(())
        })
    }

    /// Keeps the Grants that were `given`, in one write with the `record` of their share.
    pub(crate) fn keep(
        self,
        given: &[String],
        record: impl FnOnce(&mut Access) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.store.update(|access| {
            access.pending.retain(|grant, _| !given.contains(grant));
            if let Some(suspension) = &mut access.suspension {
                suspension.except.extend(given.iter().cloned());
            }
            record(access)
        })
    }
}

impl Drop for PendingGrants<'_> {
    fn drop(&mut self) {
        self.store.held().retain(|grant| !self.signed.contains(grant));
    }
}

impl AccessStore {
    /// Whether the request that has signed this Grant has failed, or was cancelled or killed.
    pub(crate) fn is_abandoned(&self, grant: &str) -> bool {
        // The lock comes first, or a Grant that is kept meanwhile would seem abandoned.
        let held = self.held();
        !held.contains(grant) && self.get().pending.contains_key(grant)
    }

    fn held(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.held.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Folder;

    #[test]
    fn a_grant_lasts_only_if_its_share_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let store = AccessStore::open(&folder).unwrap();
        let begin = |grant: &str| {
            let mut pending = PendingGrants::new(&store);
            pending.add(grant.to_owned(), 1).unwrap();
            assert!(!store.has_ended(grant), "a partner can read before the request has ended");
            assert!(AccessStore::open(&folder).unwrap().has_ended(grant), "after a kill");
            pending
        };
        drop(begin("cancelled"));
        let full = |_: &mut Access| Err(Error::failed("the disk is full"));
        begin("failed").keep(&["failed".to_owned()], full).unwrap_err();
        let mut repeated = begin("refused");
        repeated.add("given".to_owned(), 1).unwrap();
        repeated.keep(&["given".to_owned()], |_| Ok(())).unwrap();

        for store in [&store, &AccessStore::open(&folder).unwrap()] {
            let ended = ["cancelled", "failed", "refused", "given"].map(|it| store.has_ended(it));
            assert_eq!(ended, [true, true, true, false]);
        }
    }
}
