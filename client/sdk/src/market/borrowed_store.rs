//! Borrowed store: the store of a stopped purchase, opened without the locks of its streams.
//!
//! Invariant: borrowers take turns, also across processes. So a borrower that finds a store locked
//! knows that its purchase runs, and never overlooks the paid chunks of a stopped one.

use std::{
    fs::{File, OpenOptions, TryLockError},
    path::Path,
    sync::Arc,
    thread::sleep,
    time::{Duration, Instant},
};

use bytes::Bytes;
use weft_client::host::market::MarketError;
use weft_market::store::{FjallStore, Store, StoreError, Table, WriteBatch};
use weft_text::files::beside;

use super::DIRECTORY_LOCKED;
use crate::Error;

/// Longest wait for another borrower, whose refund can need the key that the caller has locked.
const TURN_TIME: Duration = Duration::from_secs(10);
const TURN_POLL: Duration = Duration::from_millis(10);

/// The turn lasts as long as any handle of the store, such as that of a background writer.
struct BorrowedStore {
    store: FjallStore,
    /// The last field, because the turn must outlive the lock of the store.
    _turn: File,
}

/// Opens the store in `dir`; `None` while its purchase runs. Blocks.
pub(super) fn borrow_store(
    dir: &Path,
    open: fn(&Path) -> Result<FjallStore, StoreError>,
) -> Result<Option<Arc<dyn Store>>, Error> {
    let turn = take_turn(dir, TURN_TIME)?;
    match open(dir) {
        Ok(store) => Ok(Some(Arc::new(BorrowedStore { store, _turn: turn }))),
        Err(StoreError::Locked { .. }) => Ok(None),
        Err(error) => Err(MarketError::from(error).into()),
    }
}

fn take_turn(dir: &Path, patience: Duration) -> Result<File, Error> {
    let path = beside(dir, ".lock");
    let failed = |error| Error::failed(format!("cannot lock {}: {error}", path.display()));
    let file = OpenOptions::new().read(true).append(true).create(true).open(&path);
    let file = file.map_err(failed)?;
    let start = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if start.elapsed() < patience => sleep(TURN_POLL),
            Err(TryLockError::WouldBlock) => {
                let cause = format!("another command uses the payments in {}", dir.display());
                return Err(Error::failed(cause)
                    .with_code(DIRECTORY_LOCKED)
                    .next("retry when that command, such as `weft market withdraw`, has ended"));
            }
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
    }
}

impl Store for BorrowedStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        self.store.write(batch)
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.read(table, key)
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.store.list(table, from, limit)
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.store.list_between(table, from, end, limit)
    }

    fn reclaim(&self) -> Result<(), StoreError> {
        self.store.reclaim()
    }

    fn purge(&self) -> Result<bool, StoreError> {
        self.store.purge()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_borrowed_store_never_looks_like_a_running_purchase() {
        let market = tempfile::tempdir().unwrap();
        let dir = market.path().join("subscribe-1");
        let borrow = || borrow_store(&dir, FjallStore::open_small).unwrap();
        let running = FjallStore::open_small(&dir).unwrap();
        assert!(borrow().is_none());
        drop(running);

        let withdrawal = borrow().unwrap();
        assert_eq!(take_turn(&dir, Duration::ZERO).unwrap_err().code(), Some(DIRECTORY_LOCKED));
        std::thread::scope(|threads| {
            let buyer = threads.spawn(borrow);
            drop(withdrawal);
            assert!(buyer.join().unwrap().is_some());
        });
    }
}
