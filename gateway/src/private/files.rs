//! Files of the private store, which close at shutdown although handles remain.
//!
//! The handles of a site outlive their gateway, and the tasks of the store end some time after the
//! last handle. The next gateway in this process must not depend on either.

use std::path::Path;

use bytes::Bytes;
use parking_lot::RwLock;
use weft_sealed::store::{FjallStore, Store, StoreError, Table, WriteBatch};

#[derive(Default)]
pub(super) struct StoreFiles(RwLock<State>);

#[derive(Default)]
enum State {
    #[default]
    Unopened,
    Open(Box<FjallStore>),
    Closed,
}

impl StoreFiles {
    /// Opens the files, unless a call whose caller has given up did so. Blocks.
    pub(super) fn open(&self, dir: &Path) -> Result<(), StoreError> {
        let mut state = self.0.write();
        match *state {
            State::Unopened => *state = State::Open(Box::new(FjallStore::open_without_bill(dir)?)),
            State::Open(_) => {}
            State::Closed => return Err(stopped()),
        }
        Ok(())
    }

    /// Waits for the running calls, and unlocks the directory. Each later call fails. Blocks.
    pub(super) fn close(&self) {
        *self.0.write() = State::Closed;
    }

    fn with_store<T>(
        &self,
        call: impl FnOnce(&FjallStore) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        match &*self.0.read() {
            State::Open(store) => call(store),
            State::Unopened | State::Closed => Err(stopped()),
        }
    }
}

impl Store for StoreFiles {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        self.with_store(|store| store.write(batch))
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.with_store(|store| store.read(table, key))
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.with_store(|store| store.list(table, from, limit))
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.with_store(|store| store.list_between(table, from, end, limit))
    }

    fn reclaim(&self) -> Result<(), StoreError> {
        self.with_store(Store::reclaim)
    }

    fn purge(&self) -> Result<bool, StoreError> {
        self.with_store(Store::purge)
    }
}

fn stopped() -> StoreError {
    StoreError::Stopped { cause: "the gateway has stopped".to_owned() }
}
