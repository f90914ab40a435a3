//! On-disk store: one fjall database with one keyspace.
//!
//! **One keyspace keeps batches atomic.** Keyspaces are flushed at different times, so a truncated
//! journal would leave a batch in some of them and not in others. With a single one, any damage to
//! the journal leaves whole batches, no idle keyspace keeps old journals alive, and a restart
//! replays less (`docs/decisions/storage.md` has the figures).
//!
//! **Group commit**: the caller collects inputs and pays for one sync per batch.
//!
//! Invariant: the first failure ends all writing ([`Disk::stop`]). After a failed sync the content
//! of the disk is unknown until the next start reads everything again.

mod changed_marks;
mod check;
mod damage;
pub(crate) mod database;
mod entries;
mod extent;
pub(crate) mod failure;
mod migrate;
mod pieces;
mod prune;
mod read;
mod recent_bodies;
mod record_cache;
mod space;
mod sweep;
pub(crate) mod writeback;

use std::{
    collections::BTreeSet,
    error::Error,
    fmt,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, OnceLock},
};

use fjall::{Keyspace, OwnedWriteBatch, PersistMode, Slice};
use weft_core::{
    codec::{Encode as _, encode_list},
    digest::BodyId,
    machine::{Attached, Batch, LogEntry},
    tx::Body,
    units::Position,
};
use weft_durable::Database;

use self::{
    changed_marks::ChangedMarks, damage::Damage, database::open_database, entries::Entries,
    extent::Extent, read::ReadError, recent_bodies::RecentBodies, record_cache::RecordCache,
    space::Turnover, writeback::Writeback,
};
use crate::{
    StoreError, Totals,
    directory::Directory,
    record::{self, LogRecord},
    witness::Witness,
};

/// Number of records for the first attachment of a reading.
const RECORDS_PER_ATTACHMENT: usize = 5;

/// Operator settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Cache size for data read from tables, in bytes. A larger cache speeds up access to old
    /// transactions. Default 128 MiB; the latest writes are in memory anyway, at most 160 MiB of
    /// them.
    pub cache_bytes: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { cache_bytes: 128 << 20 }
    }
}

/// An open store and its detected losses.
#[derive(Debug)]
pub struct Opened {
    /// The store. It continues from the intact data.
    pub store: FjallStore,
    /// Lost transactions. Reported at each start until the next sync.
    pub lost: Option<Lost>,
}

/// The disk lost synced transactions. The store contains the log before them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk lost transactions: expected {expected}, actual {actual}; look at the disk, the node \
     fetches from its peers what is missing"
)]
pub struct Lost {
    /// The totals before the loss.
    pub expected: Totals,
    /// The remaining totals.
    pub actual: Totals,
}

/// A store on disk. Each client request has its own handle ([`crate::Store::serve`]).
pub struct FjallStore {
    disk: Arc<Disk>,
    /// The first failed read, if this handle serves a request. Other failures affect the whole
    /// store.
    request: Option<OnceLock<String>>,
}

/// State shared by all handles of a store.
struct Disk {
    _writeback: Writeback,
    database: Database,
    records: Keyspace,
    /// Locked while a batch is written, which ensures a single writer.
    witness: Mutex<Witness>,
    /// Cached, so that no search starts below the floor of the log, where deleted records slow it
    /// down until the database merges them away.
    extent: Mutex<Extent>,
    entries: Entries,
    recent_bodies: Mutex<RecentBodies>,
    record_cache: Mutex<RecordCache>,
    changed_marks: Mutex<ChangedMarks>,
    failure: OnceLock<String>,
    damage: Damage,
    turnover: Turnover,
    /// Dropped last.
    directory: Directory,
}

impl FjallStore {
    /// Opens the store in `dir`, or creates one in an empty or missing directory. The store owns
    /// all files in it. A store of an earlier format gets the current one.
    ///
    /// Replays the journal and checks as much of the log as a journal can contain. The cost grows
    /// with that, not with history.
    pub fn open(dir: &Path, config: Config) -> Result<Opened, StoreError> {
        let directory = Directory::open(dir)?;
        let journal_bytes = check::journal_bytes(&directory.database());
        let (database, records) = open_database(&directory.database(), config)
            .map_err(|source| failure::of_opening(source, dir))?;
        let witness = Witness::open(directory.witness())?;
        let disk = Disk {
            _writeback: Writeback::start(&records),
            database,
            records,
            witness: Mutex::new(witness),
            extent: Mutex::default(),
            entries: Entries::default(),
            recent_bodies: Mutex::default(),
            record_cache: Mutex::default(),
            changed_marks: Mutex::default(),
            failure: OnceLock::new(),
            damage: Damage::default(),
            turnover: Turnover::default(),
            directory,
        };
        let lost = disk.check(journal_bytes)?;
        disk.migrate()?;
        Ok(Opened { store: Self { disk: Arc::new(disk), request: None }, lost })
    }
}

impl Disk {
    fn write(&self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        let mut witness = lock(&self.witness);
        self.stopped()?;
        let mut extent = *lock(&self.extent);
        let capacity = RECORDS_PER_ATTACHMENT * batch.attached.len() + batch.records.iter().count();
        let mut records = OwnedWriteBatch::with_capacity(self.database.inner().clone(), capacity)
            .durability(Some(PersistMode::Buffer));
        let drops = batch.drop_below.filter(|below| *below > extent.floor());
        let mut adopted = BTreeSet::new();
        if let Some(below) = drops {
            let pruned = self.prune(below, extent, batch, &mut records);
            let pruned = pruned.map_err(|error| self.stop_reading(&error))?;
            extent.left = pruned.left;
            adopted = pruned.adopted;
        }
        let mut bodies = Vec::with_capacity(batch.attached.len());
        for attached in &batch.attached {
            self.check_place(attached, batch, extent.next())?;
            extent.totals = extent.totals.with(&attached.tx);
            let adopted = adopted.contains(&attached.position);
            bodies.extend(self.add(attached, adopted, extent.totals, &mut records));
        }
        if drops.is_some() {
            // In the same write as the deletions, or the next start would take pruned entries for
            // lost ones.
            records.insert(&self.records, record::EXTENT, extent.to_bytes());
        }
        for key in &batch.keys {
            records.insert(&self.records, record::public_key(&key.id()), key.to_bytes());
        }
        for id in batch.records.removed_keys() {
            records.remove(&self.records, record::public_key(id));
        }
        if let Some(addresses) = &batch.addresses {
            let mut value = Vec::new();
            encode_list(addresses, &mut value);
            records.insert(&self.records, record::ADDRESSES, value);
        }
        for (table, key, value) in batch.records.iter() {
            let key = record::of_table(table, key);
            if pieces::covers(table) {
                let written = self.write_pieces(&key, value.map(AsRef::as_ref), &mut records);
                written.map_err(|error| self.stop_reading(&error.into()))?;
                continue;
            }
            let is_cached = RecordCache::covers(table);
            if is_cached && !lock(&self.record_cache).begin_write(&key, value) {
                continue;
            }
            match value {
                Some(value) => records.insert(&self.records, &key[..], &value[..]),
                None => records.remove(&self.records, &key[..]),
            }
        }
        self.database
            .write(records)
            .map_err(|error| self.stop_writing("a batch was not written", &error))?;
        lock(&self.record_cache).finish_writes();
        lock(&self.changed_marks).apply(&batch.records);
        lock(&self.recent_bodies).remember(bodies);
        *lock(&self.extent) = extent;
        self.turnover.add_written(batch);
        if durable { self.sync(&mut witness, extent.totals) } else { Ok(()) }
    }

    /// Detects bugs of the machine before they reach the disk.
    fn check_place(
        &self,
        attached: &Attached,
        batch: &Batch,
        next: Position,
    ) -> Result<(), StoreError> {
        let Attached { position, first_of_body, tx, .. } = attached;
        assert_eq!(*position, next, "positions are without a gap");
        if *first_of_body {
            return Ok(());
        }
        let body = tx.body_id();
        let stored = self.records.contains_key(record::body(&body));
        let stored = stored.map_err(|error| self.stop_reading(&error.into()))?;
        let comes = |other: &Attached| other.first_of_body && other.tx.body_id() == body;
        assert!(stored || batch.attached.iter().any(comes), "the body {body} is unknown");
        Ok(())
    }

    /// Stores an attachment. Returns id and value of its body, if the body is new.
    fn add(
        &self,
        attached: &Attached,
        adopted: bool,
        totals: Totals,
        records: &mut OwnedWriteBatch,
    ) -> Option<(BodyId, Slice)> {
        let Attached { position, first_of_body, tx, .. } = attached;
        let id = tx.id();
        let body = tx.body_id();
        let entry = LogEntry::of(attached);
        let value = first_of_body.then(|| {
            self.list_body(&body, &tx.transaction().body, &tx.sealed_body(), *position, records)
        });
        if !first_of_body && !adopted {
            records.insert(
                &self.records,
                record::further_attachment(&body, *position),
                *id.as_bytes(),
            );
        }
        records.insert(&self.records, record::transaction(&id), position.to_bytes());
        let log = LogRecord { entry, first_of_body: *first_of_body, totals };
        records.insert(&self.records, record::log(*position), log.value());
        value.map(|value| (body, value))
    }

    /// Stores a body with its first attachment at `position`. Returns the uncompressed value.
    fn list_body(
        &self,
        id: &BodyId,
        body: &Body,
        sealed: &[u8],
        position: Position,
        records: &mut OwnedWriteBatch,
    ) -> Slice {
        let value = Slice::from(record::placed(position, sealed));
        let is_tried = record::is_compressible(body);
        let compressed = if is_tried { record::compressed(position, sealed) } else { None };
        let stored = compressed.map_or_else(|| value.clone(), Slice::from);
        records.insert(&self.records, record::body(id), stored);
        let (readings, issued) = record::listed(body, position);
        for reading in readings {
            records.insert(&self.records, reading, []);
        }
        records.insert(&self.records, issued, *id.as_bytes());
        value
    }

    /// Syncs the journal, then updates the witness.
    fn sync(&self, witness: &mut Witness, totals: Totals) -> Result<(), StoreError> {
        let synced = self.database.sync();
        synced.map_err(|error| self.stop_writing("a sync failed", &error))?;
        witness.write(totals).map_err(|error| self.stop_writing("no witness was written", &error))
    }

    fn stopped(&self) -> Result<(), StoreError> {
        match self.failure.get() {
            None => Ok(()),
            Some(cause) => Err(StoreError::Stopped { cause: cause.clone() }),
        }
    }

    fn stop_writing(&self, what: &str, error: &(dyn Error + 'static)) -> StoreError {
        self.stop(failure::of_write(what, error, self.directory.path()))
    }

    fn stop_reading(&self, error: &ReadError) -> StoreError {
        self.stop(failure::of_read(error, self.directory.path()))
    }

    /// Records the first failure and rejects all further writes.
    fn stop(&self, cause: String) -> StoreError {
        tracing::error!(%cause, dir = %self.directory.path().display(), "the store stops");
        let cause = self.failure.get_or_init(|| cause).clone();
        StoreError::Stopped { cause }
    }
}

/// Makes all data durable on an orderly shutdown.
impl Drop for Disk {
    fn drop(&mut self) {
        let (Ok(mut witness), Ok(extent)) = (self.witness.lock(), self.extent.lock()) else {
            return;
        };
        if self.failure.get().is_none() && witness.last() != extent.totals {
            // The error is logged and recorded at its origin; a destructor cannot return it.
            let _logged = self.sync(&mut witness, extent.totals);
        }
    }
}

impl fmt::Debug for FjallStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FjallStore")
            .field("dir", &self.disk.directory.path())
            .finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a thread that panicked while it wrote has stopped the node already")
}
