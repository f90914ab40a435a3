//! Store on disk: one fjall database with one keyspace, so that batches are atomic.
//!
//! ```text
//! lock      locked by the process that uses the directory
//! format    the line `weft-shelf 2`
//! data/     the database
//! ```
//!
//! Invariant: the store changes no file in the directory before it holds the lock and has checked
//! the format.
//!
//! Left out on purpose: the meaning of the records of a bill, and the migrations of sellers and
//! buyers. `MarketStore` of `weft-market` adds both.

use std::{collections::BTreeMap, fmt, io, ops::Range, path::Path, sync::OnceLock};

use bytes::Bytes;
use fjall::{Keyspace, KeyspaceCreateOptions, KvSeparationOptions, Readable as _};
use parking_lot::Mutex;
use weft_durable::{Database, DirectoryError, LockedDirectory};

use super::{Store, StoreError, Table, WriteBatch, disk_error::describe};

/// Format of the directory. Every change of a record needs a new number. The name is fixed, because
/// it is part of existing directories.
const FORMAT: &str = "weft-shelf 2";

/// The same records without the packed chunks of a private store. Raised when the store opens.
const FORMAT_UNPACKED: &str = "weft-shelf 1";

/// Size of the read cache, in bytes. A small cache suffices: chunks are read sequentially, and the
/// newest are in memory anyway.
const CACHE_BYTES: u64 = 16 << 20;

/// Size of a memtable for a private store, in bytes. A start reads that much back into memory.
const PRIVATE_MEMTABLE_BYTES: u64 = 8 << 20;

/// First byte of the keys of the bill. No [`Table`] has it, so earlier versions ignore them.
const BILL_TABLE: u8 = 8;

/// Bytes of records that a copy writes at once.
const COPY_BATCH_BYTES: usize = 4 << 20;

/// Records of a bill by key. In a change, an empty value removes the record.
pub type BillRecords = BTreeMap<Vec<u8>, Vec<u8>>;

/// Store in a directory.
pub struct FjallStore {
    database: Database,
    records: Keyspace,
    /// Locked during write and sync, so that batches are written one after the other.
    writing: Mutex<()>,
    failure: OnceLock<String>,
    /// The last field, because the lock must outlive the database.
    directory: LockedDirectory,
}

impl FjallStore {
    /// Size of a memtable, in bytes: fjall's default, with which all stores were created.
    pub const MEMTABLE_BYTES: u64 = 64 << 20;

    /// Opens a store that has no payments in `dir`, or creates one in an empty or missing
    /// directory.
    pub fn open_without_bill(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with_memtable(dir, PRIVATE_MEMTABLE_BYTES)
    }

    /// As [`Self::open_without_bill`], with a memtable of this size.
    pub fn open_with_memtable(dir: &Path, memtable_bytes: u64) -> Result<Self, StoreError> {
        let (directory, format) = lock(dir)?;
        let (database, records) = open_database(&dir.join("data"), memtable_bytes)
            .map_err(|cause| StoreError::Stopped { cause })?;
        if format == FORMAT_UNPACKED {
            let raised = directory.write_format(FORMAT);
            raised.map_err(|source| StoreError::File { path: dir.join("format"), source })?;
        }
        let writing = Mutex::default();
        let failure = OnceLock::new();
        Ok(Self { database, records, writing, failure, directory })
    }

    /// Whether `dir` has a store.
    pub fn exists(dir: &Path) -> bool {
        weft_durable::read_text(dir.join("format")).is_ok_and(|found| is_known(found.trim_end()))
    }

    /// The directory of the store.
    pub fn dir(&self) -> &Path {
        self.directory.path()
    }

    /// Whether no [`Table`] has a record.
    pub fn has_empty_tables(&self) -> Result<bool, StoreError> {
        Ok(self.list_keys(vec![0]..vec![BILL_TABLE], 1)?.is_empty())
    }

    /// Writes all present records into a new store in `dir`, whose files then have no deleted one.
    pub fn copy_to(&self, dir: &Path) -> Result<Self, StoreError> {
        let copy = Self::open_without_bill(dir)?;
        let failed = |error| copy.stop("cannot copy the store", &error);
        let mut batch = copy.database.batch();
        let mut bytes = 0;
        for record in self.database.snapshot().iter(&self.records) {
            let (key, value) = record.into_inner().map_err(failed)?;
            bytes += key.len() + value.len();
            batch.insert(&copy.records, key, value);
            if bytes >= COPY_BATCH_BYTES {
                let full = std::mem::replace(&mut batch, copy.database.batch());
                copy.database.write(full).map_err(failed)?;
                bytes = 0;
            }
        }
        copy.database.write(batch).and_then(|()| copy.database.sync()).map_err(failed)?;
        Ok(copy)
    }

    /// As [`Store::write`], and changes the records of the bill in the same atomic write. An empty
    /// `batch` leaves that change to the next sync.
    pub fn write_with_bill(
        &self,
        batch: &WriteBatch,
        bill: &BillRecords,
    ) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        self.check_failure()?;
        let mut records = self.database.batch();
        for (table, key, value) in batch.iter() {
            match value {
                Some(value) => records.insert(&self.records, disk_key(table, key), &value[..]),
                None => records.remove(&self.records, disk_key(table, key)),
            }
        }
        for (key, value) in bill {
            match value.as_slice() {
                [] => records.remove(&self.records, bill_key(key)),
                value => records.insert(&self.records, bill_key(key), value),
            }
        }
        self.database.write(records).map_err(|error| self.stop("cannot write a batch", &error))?;
        if batch.has_records() {
            self.database.sync().map_err(|error| self.stop("cannot sync", &error))?;
        }
        Ok(())
    }

    /// Reads one record of the bill, which is empty if it is missing. The caller excludes writes.
    pub fn read_bill_record(&self, key: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.check_failure()?;
        let found = self.records.get(bill_key(key));
        let found = found.map_err(|error| self.stop("cannot read a record", &error))?;
        Ok(found.map(|value| value.to_vec()).unwrap_or_default())
    }

    /// Reads the first `limit` records of the bill.
    pub fn list_bill(&self, limit: usize) -> Result<BillRecords, StoreError> {
        let records = self.list_keys(vec![BILL_TABLE]..vec![BILL_TABLE + 1], limit)?;
        Ok(records.into_iter().map(|(key, value)| (key, value.to_vec())).collect())
    }

    /// Stops the store because `what` failed on another file in its directory, and returns the
    /// first failure.
    pub fn stop_for_file(&self, what: &str, error: io::Error) -> StoreError {
        self.stop(what, &error.into())
    }

    fn check_failure(&self) -> Result<(), StoreError> {
        match self.failure.get() {
            None => Ok(()),
            Some(cause) => Err(StoreError::Stopped { cause: cause.clone() }),
        }
    }

    fn list_keys(
        &self,
        keys: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.check_failure()?;
        let found = self.database.snapshot().range(&self.records, keys).take(limit);
        let record = |guard: fjall::Guard| {
            let (key, value) = guard.into_inner()?;
            let key = key.get(1..).unwrap_or_default().to_vec();
            Ok((key, Bytes::copy_from_slice(&value)))
        };
        let found: fjall::Result<Vec<_>> = found.map(record).collect();
        found.map_err(|error| self.stop("cannot read records", &error))
    }

    /// Stops the store, and returns the first failure.
    fn stop(&self, what: &str, error: &fjall::Error) -> StoreError {
        let first = self.failure.get_or_init(|| describe(what, error, self.dir()));
        StoreError::Stopped { cause: first.clone() }
    }
}

impl fmt::Debug for FjallStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FjallStore").field("dir", &self.dir()).finish_non_exhaustive()
    }
}

impl Store for FjallStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        self.write_with_bill(batch, &BillRecords::new())
    }

    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check_failure()?;
        // A direct read would see a batch while it is applied.
        let found = self.database.snapshot().get(&self.records, disk_key(table, key));
        let found = found.map_err(|error| self.stop("cannot read a record", &error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.list_keys(disk_key(table, from)..vec![(table as u8).saturating_add(1)], limit)
    }

    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        self.list_keys(disk_key(table, from)..disk_key(table, end), limit)
    }

    fn reclaim(&self) -> Result<(), StoreError> {
        self.check_failure()?;
        let reclaimed = self.database.reclaim(Self::MEMTABLE_BYTES);
        reclaimed.map(drop).map_err(|error| self.stop("cannot compact", &error))
    }

    fn purge(&self) -> Result<bool, StoreError> {
        self.check_failure()?;
        self.database.purge().map_err(|error| self.stop("cannot purge", &error))
    }
}

fn disk_key(table: Table, key: &[u8]) -> Vec<u8> {
    [&[table as u8], key].concat()
}

fn bill_key(key: &[u8]) -> Vec<u8> {
    [&[BILL_TABLE], key].concat()
}

/// Ciphertexts are stored apart from the keys: they do not compress, and compactions need not copy
/// them.
fn open_database(path: &Path, memtable_bytes: u64) -> Result<(Database, Keyspace), String> {
    let options =
        KeyspaceCreateOptions::default().with_kv_separation(Some(KvSeparationOptions::default()));
    Database::open(path, ("records", options), CACHE_BYTES, memtable_bytes)
        .map_err(|error| describe("cannot open the database", &error, path))
}

fn is_known(format: &str) -> bool {
    [FORMAT, FORMAT_UNPACKED].contains(&format)
}

/// Creates `dir` if necessary, locks it, and checks that it is empty or has a known format.
fn lock(dir: &Path) -> Result<(LockedDirectory, String), StoreError> {
    match LockedDirectory::open(dir, FORMAT) {
        Ok((directory, actual)) if is_known(&actual) => Ok((directory, actual)),
        Ok((_, actual)) => Err(StoreError::Format { dir: dir.into(), expected: FORMAT, actual }),
        Err(DirectoryError::Locked) => Err(StoreError::Locked { dir: dir.into() }),
        Err(DirectoryError::Foreign(found)) => Err(StoreError::Foreign { dir: dir.into(), found }),
        Err(DirectoryError::File(path, source)) => Err(StoreError::File { path, source }),
    }
}
