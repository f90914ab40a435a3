//! Market store on disk: one fjall database with one keyspace, so that batches are atomic.
//!
//! ```text
//! lock      locked by the process that uses the directory
//! format    the line `weft-shelf 2`
//! data/     the database
//! bill      a copy of the bill, which needs no lock
//! ```
//!
//! Invariant: the store changes no file in the directory before it holds the lock and has checked
//! the format.

use std::{
    fmt,
    ops::Range,
    path::Path,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use fjall::{Keyspace, KeyspaceCreateOptions, KvSeparationOptions, OwnedWriteBatch, Readable as _};
use parking_lot::Mutex;
use weft_durable::{Database, DirectoryError, LockedDirectory};

use super::{
    Store, StoreError, Table, WriteBatch,
    bill::{BillChange, BillRecords},
    bill_file::BillFile,
    disk_error::describe,
    migrations,
};
use crate::{bill::Month, drive::clock};

/// Format of the directory. Every change of a record needs a new number. The name is fixed, because
/// it is part of existing directories.
const FORMAT: &str = "weft-shelf 2";

/// The same records without the packed chunks of a private store. Raised when the store opens.
const FORMAT_UNPACKED: &str = "weft-shelf 1";

/// Size of the read cache, in bytes. A small cache suffices: chunks are read sequentially, and the
/// newest are in memory anyway.
const CACHE_BYTES: u64 = 16 << 20;

/// Size of a memtable, in bytes: fjall's default, with which all stores were created.
const MEMTABLE_BYTES: u64 = 64 << 20;

/// Size of a memtable for a private store, in bytes. A start reads that much back into memory.
const PRIVATE_MEMTABLE_BYTES: u64 = 8 << 20;

/// First byte of the keys of the bill. No [`Table`] has it, so earlier versions ignore them.
const BILL_TABLE: u8 = 8;

/// Size of a memtable for a store without chunks, in bytes.
const SMALL_MEMTABLE_BYTES: u64 = 2 << 20;

/// Bytes of records that a copy writes at once.
const COPY_BATCH_BYTES: usize = 4 << 20;

/// Store in a directory.
pub struct FjallStore {
    database: Database,
    records: Keyspace,
    /// Locked during write and sync, so that batches are written one after the other. Has the
    /// file of the bill, if the store keeps one.
    writing: Mutex<Option<BillFile>>,
    failure: OnceLock<String>,
    /// The last field, because the lock must outlive the database.
    directory: LockedDirectory,
}

impl FjallStore {
    /// Opens the store in `dir`, or creates one in an empty or missing directory.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with_bill(dir, MEMTABLE_BYTES)
    }

    /// As [`Self::open`], for few records that change often. Their old versions take little memory.
    pub fn open_small(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with_bill(dir, SMALL_MEMTABLE_BYTES)
    }

    fn open_with_bill(dir: &Path, memtable_bytes: u64) -> Result<Self, StoreError> {
        let mut store = Self::open_with(dir, memtable_bytes)?;
        if store.list_keys(bill_keys(), 1)?.is_empty() {
            let is_older = !store.list_keys(vec![0]..vec![BILL_TABLE], 1)?.is_empty();
            let start = BillChange::start(is_older.then(|| Month::of(clock::now())));
            store.write_records(store.database.batch(), &start.records)?;
        }
        store.writing = Mutex::new(Some(store.create_bill_file()?));
        let store = Arc::new(store);
        migrations::run(&(store.clone() as Arc<dyn Store>))?;
        Ok(Arc::into_inner(store).expect("no migration keeps the store"))
    }

    /// As [`Self::open`], for a store that has no payments.
    pub fn open_without_bill(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with(dir, PRIVATE_MEMTABLE_BYTES)
    }

    fn open_with(dir: &Path, memtable_bytes: u64) -> Result<Self, StoreError> {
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

    /// Writes all present records into a new store in `dir`, whose files then have no deleted one.
    pub(crate) fn copy_to(&self, dir: &Path) -> Result<(), StoreError> {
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
        copy.create_bill_file().map(drop)
    }

    fn write_records(
        &self,
        mut records: OwnedWriteBatch,
        bill: &BillRecords,
    ) -> Result<(), StoreError> {
        for (key, value) in bill {
            match value.as_slice() {
                [] => records.remove(&self.records, bill_key(key)),
                value => records.insert(&self.records, bill_key(key), value),
            }
        }
        self.database.write(records).map_err(|error| self.stop("cannot write a batch", &error))
    }

    fn read_bill_record(&self, key: &[u8]) -> Result<Vec<u8>, StoreError> {
        let found = self.records.get(bill_key(key));
        let found = found.map_err(|error| self.stop("cannot read a record", &error))?;
        Ok(found.map(|value| value.to_vec()).unwrap_or_default())
    }

    fn create_bill_file(&self) -> Result<BillFile, StoreError> {
        let records = self.list_keys(bill_keys(), usize::MAX)?;
        let records = records.into_iter().map(|(key, value)| (key, value.to_vec())).collect();
        BillFile::create(self.directory.path(), &records)
            .map_err(|error| self.stop("cannot write the bill", &error.into()))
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
        let first = self.failure.get_or_init(|| describe(what, error, self.directory.path()));
        StoreError::Stopped { cause: first.clone() }
    }
}

impl fmt::Debug for FjallStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FjallStore").field("dir", &self.directory.path()).finish_non_exhaustive()
    }
}

impl Store for FjallStore {
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError> {
        let mut bill_file = self.writing.lock();
        self.check_failure()?;
        let mut records = self.database.batch();
        for (table, key, value) in batch.iter() {
            match value {
                Some(value) => records.insert(&self.records, disk_key(table, key), &value[..]),
                None => records.remove(&self.records, disk_key(table, key)),
            }
        }
        let mut change = BillChange::default();
        if bill_file.is_some() {
            change.apply(batch.bill_entries(), |key| self.read_bill_record(key))?;
        }
        self.write_records(records, &change.records)?;
        let needs_sync = batch.iter().next().is_some();
        if needs_sync {
            self.database.sync().map_err(|error| self.stop("cannot sync", &error))?;
        }
        if let Some(file) = &mut *bill_file
            && !change.records.is_empty()
        {
            // A claim or the end of the session follows each payment, and syncs the file then.
            let is_last = needs_sync && !change.has_payment;
            let appended = file.append(&change.records);
            let synced = appended.and_then(|open| if is_last { open.sync_data() } else { Ok(()) });
            if synced.is_err() {
                *file = self.create_bill_file()?;
            } else if file.is_full() {
                // A scan of the store visits each version in the memtable, and so each payment.
                let compacted = file.compact(self.directory.path());
                *file = compacted.or_else(|_| self.create_bill_file())?;
            }
        }
        Ok(())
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
        let reclaimed = self.database.reclaim(MEMTABLE_BYTES);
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

fn bill_keys() -> Range<Vec<u8>> {
    vec![BILL_TABLE]..vec![BILL_TABLE + 1]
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
