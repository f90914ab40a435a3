//! Market store on disk: a [`FjallStore`] with a bill and with migrations.
//!
//! Invariants: a batch and its change of the bill are one atomic write. The file `bill`, a copy
//! that needs no lock, has that change before the write returns. An open store has passed all
//! migrations.

use std::{
    fmt,
    path::Path,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_core::time::Time;
use weft_sealed::store::FjallStore;

use super::{
    Store, StoreError, Table, WriteBatch, bill::BillChange, bill_file::BillFile, migrations,
};
use crate::bill::Month;

/// Size of a memtable for a store without chunks, in bytes.
const SMALL_MEMTABLE_BYTES: u64 = 2 << 20;

/// The directory of a seller, a buyer or a subscription.
pub struct MarketStore {
    /// Locked during a write, so that each change of the bill builds on the previous one.
    bill_file: Mutex<BillFile>,
    records: FjallStore,
}

impl MarketStore {
    /// Opens the store in `dir`, or creates one in an empty or missing directory.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with(dir, FjallStore::MEMTABLE_BYTES)
    }

    /// As [`Self::open`], for few records that change often. Their old versions take little memory.
    pub fn open_small(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with(dir, SMALL_MEMTABLE_BYTES)
    }

    /// Creates a store in `dir` with the present records of `source`, and with the file of its
    /// bill. The new files have no deleted record.
    pub fn create_copy(source: &FjallStore, dir: &Path) -> Result<(), StoreError> {
        create_bill_file(&source.copy_to(dir)?).map(drop)
    }

    fn open_with(dir: &Path, memtable_bytes: u64) -> Result<Self, StoreError> {
        let records = FjallStore::open_with_memtable(dir, memtable_bytes)?;
        if records.list_bill(1)?.is_empty() {
            let began = if records.has_empty_tables()? { None } else { Some(current_month()) };
            records.write_with_bill(&WriteBatch::default(), &BillChange::start(began).records)?;
        }
        let bill_file = Mutex::new(create_bill_file(&records)?);
        let store = Arc::new(Self { bill_file, records });
        migrations::run(&(store.clone() as Arc<dyn Store>))?;
        Ok(Arc::into_inner(store).expect("no migration keeps the store"))
    }
}

impl fmt::Debug for MarketStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MarketStore").field("dir", &self.records.dir()).finish_non_exhaustive()
    }
}

impl Store for MarketStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let mut file = self.bill_file.lock();
        let mut change = BillChange::default();
        change.apply(batch.bill_entries(), |key| self.records.read_bill_record(key))?;
        self.records.write_with_bill(batch, &change.records)?;
        if change.records.is_empty() {
            return Ok(());
        }
        // A claim or the end of the session follows each payment, and syncs the file then.
        let is_last = batch.has_records() && !change.has_payment;
        let appended = file.append(&change.records);
        let synced = appended.and_then(|open| if is_last { open.sync_data() } else { Ok(()) });
        if synced.is_err() {
            *file = create_bill_file(&self.records)?;
        } else if file.is_full() {
            // A scan of the store visits each version in the memtable, and so each payment.
            let compacted = file.compact(self.records.dir());
            *file = compacted.or_else(|_| create_bill_file(&self.records))?;
        }
        Ok(())
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.records.read(table, key)
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.records.list(table, from, limit)
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.records.list_between(table, from, end, limit)
    }

    fn reclaim(&self) -> Result<(), StoreError> {
        self.records.reclaim()
    }

    fn purge(&self) -> Result<bool, StoreError> {
        self.records.purge()
    }
}

fn create_bill_file(records: &FjallStore) -> Result<BillFile, StoreError> {
    BillFile::create(records.dir(), &records.list_bill(usize::MAX)?)
        .map_err(|error| records.stop_for_file("cannot write the bill", error))
}

fn current_month() -> Month {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Month::of(Time::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX)))
}
