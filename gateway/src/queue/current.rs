//! Holder of the open queue store, or of the reason why it is closed.
//!
//! Invariant: listeners request the store for each operation and do not keep it. A store with a
//! failed disk closes, and can be reopened, once it has no users.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};

use super::{Arrivals, Backlog, FreeSpace, Store, StoreError};

/// Maximum size of a message with its keys, in bytes.
const MESSAGE_BYTES: u64 = 32 * 1024;

/// Current store of the queue.
pub(crate) struct CurrentStore {
    dir: PathBuf,
    state: Mutex<Result<Arc<Store>, String>>,
    pub(crate) arrivals: Arrivals,
}

impl CurrentStore {
    /// Opens the queue in `dir`.
    pub(crate) fn open(dir: PathBuf) -> Result<Self, StoreError> {
        let store = Store::open(&dir).and_then(|store| store.detect_copy(&dir).map(|()| store));
        let store = store.map_err(|error| explained(error, &dir))?;
        let arrivals = Arrivals::new(store.first_new_id);
        Ok(Self { dir, state: Mutex::new(Ok(Arc::new(store))), arrivals })
    }

    fn state(&self) -> MutexGuard<'_, Result<Arc<Store>, String>> {
        self.state.lock()
    }

    /// Returns the data directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the store, for one operation.
    pub(crate) fn store(&self) -> Result<Arc<Store>, StoreError> {
        self.state().as_ref().map(Arc::clone).map_err(|cause| StoreError::Closed(cause.clone()))
    }

    /// Closes the store because of `cause`, and returns the cause as text.
    pub(crate) fn close(&self, cause: StoreError) -> String {
        let cause = explained(cause, &self.dir).to_string();
        *self.state() = Err(cause.clone());
        cause
    }

    /// Reopens the queue.
    pub(crate) fn reopen(&self) -> Result<Arc<Store>, StoreError> {
        let store = Arc::new(Store::open(&self.dir)?);
        *self.state() = Ok(store.clone());
        Ok(store)
    }

    /// Returns the free disk space if it is insufficient for `queued` bytes of messages.
    pub(crate) fn shortage(&self, queued: u64) -> Option<FreeSpace> {
        FreeSpace::of(&self.dir, queued).filter(FreeSpace::is_short)
    }

    /// Bytes of new messages that the disk can take beside `queued` bytes.
    pub(crate) fn allowance(&self, queued: u64) -> u64 {
        FreeSpace::of(&self.dir, queued).map_or(u64::MAX, |space| space.allowance())
    }

    /// Returns the reason why readings cannot be stored now; `None` if they can.
    pub(crate) fn problem(&self, backlog: &Mutex<Backlog>) -> Option<String> {
        match &*self.state() {
            Err(cause) => return Some(cause.clone()),
            Ok(store) if store.database.is_stalled() => {
                return Some("disk too slow: writes wait for a flush; check the disk".to_owned());
            }
            Ok(_) => {}
        }
        let queued = backlog.lock().stats().bytes;
        if let Some(room) = self.shortage(queued) {
            return Some(room.to_string());
        }
        let backlog = backlog.lock();
        let is_full = !backlog.has_room(1, MESSAGE_BYTES);
        is_full.then(|| {
            let count = backlog.stats().count;
            format!("the queue is full: {count} messages wait for the node")
        })
    }
}

/// Replaces an error by "disk full" if that is the cause, because the database reports only failed
/// writes.
fn explained(error: StoreError, dir: &Path) -> StoreError {
    FreeSpace::of(dir, 0).filter(FreeSpace::is_short).map_or(error, StoreError::Full)
}
