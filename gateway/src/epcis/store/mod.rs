//! Trace store: one database per company, with readings, the proof of each batch, and an index.
//!
//! Invariant: a chunk, its index entries and its cursor are one write. Nothing is ever deleted, and
//! the store has the only copy of followed events after a revocation. All methods may block.

mod index;
mod records;
#[cfg(test)]
pub(super) mod tests;
mod view;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::OnceLock,
    time::{Duration, Instant},
};

use fjall::{Keyspace, KeyspaceCreateOptions, OwnedWriteBatch};
use parking_lot::Mutex;
use tokio::sync::watch;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode, Encode as _},
    digest::BodyId,
    market::batch::Reading,
    time::Time,
    tx::StreamName,
};
use weft_durable::{
    Database, DirectoryError, DiskSpace, FREE_BYTES_MIN, LockedDirectory, full_disk_text,
    is_disk_full, out_of_files_text,
};
use weft_registry::TokenHash;

use self::records::{
    BODY, CHUNK, CURSOR, GAP, ORIGIN, OriginNumber, PROOF, READING, StoredReading, TOKEN, UNPROVED,
    key, key_fields, position_key,
};
pub(crate) use self::{
    index::Identity,
    records::{Cursor, Origin, PostedBatch},
    view::{Scope, View},
};
use super::EpcisError;

/// Format of the directory. Each change of a record outside the index needs a new number.
const FORMAT: &str = "weft-trace 1";

/// Size of the read cache of one company, in bytes.
const CACHE_BYTES: u64 = 32 << 20;

/// Size of a memtable, in bytes.
const MEMTABLE_BYTES: u64 = 32 << 20;

/// Minimum time between a failed write and the next opening of the store.
const REOPEN_PAUSE: Duration = Duration::from_secs(10);

/// Store of one company.
pub(crate) struct TraceStore {
    database: Database,
    records: Keyspace,
    /// Device of the company.
    device: Address,
    kind: NetworkKind,
    origins: Mutex<BTreeMap<OriginNumber, Origin>>,
    /// Chunks without a proof, by the position of their first reading.
    unproved: Mutex<BTreeSet<(OriginNumber, u64)>>,
    /// Position of the next reading. Locked during an append.
    next_position: Mutex<u64>,
    /// Time of the first failed write. The store then only reads, until it is opened again.
    failed: OnceLock<Instant>,
    /// After the database, because the lock must outlive it.
    directory: LockedDirectory,
    /// The last field, because its drop tells a shutdown that the directory is unlocked.
    pub(super) in_use: Option<watch::Receiver<()>>,
}

/// A chunk whose batch is final.
pub(crate) struct FinalChunk {
    pub(crate) posted: PostedBatch,
    /// All readings, with the blinding as the last one.
    pub(crate) readings: Vec<Reading>,
    /// Encoded and verified proof of the batch.
    pub(crate) proof: Option<Vec<u8>>,
}

impl TraceStore {
    /// Opens or creates the store in `dir`, and rebuilds a missing index.
    pub(crate) fn open(dir: &Path, device: Address, kind: NetworkKind) -> Result<Self, EpcisError> {
        let directory = lock_directory(dir).map_err(|cause| {
            EpcisError::Storage(format!("cannot open the trace store {}: {cause}", dir.display()))
        })?;
        let keyspace = ("trace", KeyspaceCreateOptions::default());
        let (database, records) =
            Database::open(&dir.join("data"), keyspace, CACHE_BYTES, MEMTABLE_BYTES)?;
        let (origins, unproved, next_position) = Default::default();
        let store = Self {
            database,
            records,
            device,
            kind,
            origins,
            unproved,
            next_position,
            failed: OnceLock::new(),
            directory,
            in_use: None,
        };
        store.load()?;
        store.restore_index()?;
        Ok(store)
    }

    /// Returns the address of the company.
    pub(crate) fn address(&self) -> String {
        self.company_id(self.device)
    }

    /// Returns the id under which traces show the events of `device`.
    pub(crate) fn company_id(&self, device: Address) -> String {
        device.text(self.kind)
    }

    /// Fails after a failed write. The newest records can then be missing on disk.
    pub(crate) fn check_writable(&self) -> Result<(), EpcisError> {
        match self.failed.get() {
            None => Ok(()),
            Some(_) => Err(write_failure()),
        }
    }

    /// Whether a write has failed, and the disk has room for a new attempt.
    pub(crate) fn needs_reopening(&self) -> bool {
        self.failed.get().is_some_and(|time| time.elapsed() >= REOPEN_PAUSE)
            && DiskSpace::of(self.directory.path()).is_none_or(|space| space.free >= FREE_BYTES_MIN)
    }

    pub(crate) fn has_token(&self, token: &TokenHash) -> Result<bool, EpcisError> {
        Ok(self.records.contains_key(key(TOKEN, &[&token.0]))?)
    }

    /// Notes a device token of the owner.
    pub(crate) fn add_token(&self, token: &TokenHash) -> Result<(), EpcisError> {
        if self.has_token(token)? {
            return Ok(());
        }
        let mut batch = self.database.batch();
        batch.insert(&self.records, key(TOKEN, &[&token.0]), []);
        self.commit(batch)
    }

    pub(crate) fn cursor(&self, id: &[u8; 32]) -> Result<Cursor, EpcisError> {
        let found = self.records.get(key(CURSOR, &[id]))?;
        Ok(found.map(|value| Cursor::from_bytes(&value)).transpose()?.unwrap_or_default())
    }

    /// Whether the store has the chunk of `origin` whose batch is in `body`.
    pub(crate) fn has_chunk(&self, origin: &Origin, body: BodyId) -> Result<bool, EpcisError> {
        let Some(number) = self.number_of(origin.device, &origin.stream) else { return Ok(false) };
        Ok(self.records.contains_key(body_key(number, body))?)
    }

    /// Stores the time of the last contact with a source.
    pub(crate) fn set_contact(&self, id: &[u8; 32], contact: Time) -> Result<(), EpcisError> {
        let _appending = self.next_position.lock();
        let cursor = Cursor { contact, ..self.cursor(id)? };
        let mut batch = self.database.batch();
        batch.insert(&self.records, key(CURSOR, &[id]), cursor.to_bytes());
        self.commit(batch)
    }

    /// Moves the cursor to the chunk `next`, and notes that the chunks before it are lost.
    pub(crate) fn skip(&self, origin: &Origin, id: &[u8; 32], next: u64) -> Result<(), EpcisError> {
        let _appending = self.next_position.lock();
        let cursor = self.cursor(id)?;
        let mut batch = self.database.batch();
        if next <= cursor.next_chunk {
            return Ok(());
        }
        tracing::warn!(stream = %origin.stream, next, "gap: a restore has lost events");
        let number = self.register(origin).to_le_bytes();
        let cursor = Cursor { next_chunk: next, ..cursor };
        batch.insert(&self.records, key(CURSOR, &[id]), cursor.to_bytes());
        batch.insert(&self.records, key(ORIGIN, &[&number]), origin.to_bytes());
        batch.insert(&self.records, key(GAP, &[&number, &next.to_le_bytes()]), []);
        self.commit(batch)
    }

    /// Stores and indexes a chunk unless the store has it, and moves the cursor behind the chunk.
    pub(crate) fn append(
        &self,
        origin: &Origin,
        cursor_id: &[u8; 32],
        FinalChunk { posted, readings, proof }: FinalChunk,
        now: Time,
    ) -> Result<(), EpcisError> {
        let mut next = self.next_position.lock();
        let mut batch = self.database.batch();
        self.check_writable()?;
        let number = self.register(origin);
        let first = *next;
        let cursor = Cursor { next_chunk: posted.batch.chunk.saturating_add(1), contact: now };
        batch.insert(&self.records, key(CURSOR, &[cursor_id]), cursor.to_bytes());
        batch.insert(&self.records, key(ORIGIN, &[&number.to_le_bytes()]), origin.to_bytes());
        let body = body_key(number, posted.body);
        if self.records.contains_key(&body)? {
            return self.commit(batch);
        }
        self.index_chunk(number, first, &readings, &mut batch)?;
        batch.insert(&self.records, body, []);
        batch.insert(&self.records, position_key(CHUNK, first), posted.to_bytes());
        for (item, reading) in (0..).zip(readings) {
            let stored = StoredReading { origin: number, item, reading };
            batch.insert(&self.records, position_key(READING, *next), stored.to_bytes());
            *next += 1;
        }
        if let Some(proof) = proof {
            batch.insert(&self.records, position_key(PROOF, first), proof);
        } else {
            batch.insert(&self.records, unproved_key(number, first), []);
            self.unproved.lock().insert((number, first));
        }
        self.commit(batch)
    }

    /// Returns the first batch of `origin` that has no proof, from the position `from` on.
    pub(crate) fn next_unproved(
        &self,
        origin: &Origin,
        from: u64,
    ) -> Result<Option<(u64, PostedBatch)>, EpcisError> {
        let Some(number) = self.number_of(origin.device, &origin.stream) else { return Ok(None) };
        let found = self.unproved.lock().range((number, from)..=(number, u64::MAX)).next().copied();
        let Some((_, first)) = found else { return Ok(None) };
        let _appended = self.next_position.lock();
        if self.check_writable().is_err() {
            return Ok(None);
        }
        Ok(Some((first, self.read(CHUNK, first)?)))
    }

    /// Stores the verified proof of the chunk at `first`.
    pub(crate) fn add_proof(&self, first: u64, proof: Vec<u8>) -> Result<(), EpcisError> {
        let StoredReading { origin, .. } = self.read(READING, first)?;
        let mut batch = self.database.batch();
        batch.insert(&self.records, position_key(PROOF, first), proof);
        batch.remove(&self.records, unproved_key(origin, first));
        self.commit(batch)?;
        self.unproved.lock().remove(&(origin, first));
        Ok(())
    }

    fn load(&self) -> Result<(), EpcisError> {
        for record in self.database.prefix([ORIGIN]) {
            let (key, value) = record.into_inner()?;
            self.origins.lock().insert(key_fields(&key).u32()?, Origin::from_bytes(&value)?);
        }
        for record in self.database.prefix([UNPROVED]) {
            let key = record.key()?;
            let mut fields = key_fields(&key);
            self.unproved.lock().insert((fields.u32()?, u64::from_be_bytes(fields.array()?)));
        }
        if let Some(last) = self.database.prefix([READING]).next_back() {
            *self.next_position.lock() = u64::from_be_bytes(key_fields(&last.key()?).array()?) + 1;
        }
        Ok(())
    }

    /// Returns the number of a known or new origin, and takes its current name.
    fn register(&self, origin: &Origin) -> OriginNumber {
        let known = self.number_of(origin.device, &origin.stream);
        let mut origins = self.origins.lock();
        let number = known.unwrap_or_else(|| origins.keys().next_back().map_or(1, |last| last + 1));
        origins.insert(number, origin.clone());
        number
    }

    fn number_of(&self, device: Address, stream: &StreamName) -> Option<OriginNumber> {
        let origins = self.origins.lock();
        let found = origins.iter().find(|(_, one)| one.device == device && one.stream == *stream);
        found.map(|(number, _)| *number)
    }

    fn origin(&self, number: OriginNumber) -> Result<Origin, EpcisError> {
        let missing = || format!("the trace store lacks origin {number}; restore a backup");
        self.origins.lock().get(&number).cloned().ok_or_else(|| EpcisError::Storage(missing()))
    }

    /// Reads a record that must exist.
    fn read<T: Decode>(&self, kind: u8, position: u64) -> Result<T, EpcisError> {
        Ok(T::from_bytes(&self.records.get(position_key(kind, position))?.unwrap_or_default())?)
    }

    /// Returns the origin and all readings of the chunk at `first`.
    fn chunk(&self, first: u64) -> Result<(OriginNumber, Vec<Reading>), EpcisError> {
        let end = first + u64::from(self.read::<PostedBatch>(CHUNK, first)?.batch.count);
        let mut readings = Vec::new();
        for record in self.database.range(position_key(READING, first)..position_key(READING, end))
        {
            readings.push(StoredReading::from_bytes(&record.value()?)?.reading);
        }
        Ok((self.read::<StoredReading>(READING, first)?.origin, readings))
    }

    fn commit(&self, batch: OwnedWriteBatch) -> Result<(), EpcisError> {
        self.check_writable()?;
        self.database.write(batch).and_then(|()| self.database.sync()).map_err(|error| {
            let dir = self.directory.path();
            let cause = match is_disk_full(&error, dir) {
                true => full_disk_text(dir),
                false => format!("cannot write to {}: {error}; check the disk", dir.display()),
            };
            let cause = out_of_files_text(&error).unwrap_or(cause);
            tracing::error!(cause, "a trace store has failed; it opens again when it can write");
            self.failed.get_or_init(Instant::now);
            write_failure()
        })
    }
}

/// The text has no path, because the warning for a source shows it to the company.
fn write_failure() -> EpcisError {
    EpcisError::Storage("cannot write to the trace store; check the log of this gateway".to_owned())
}

fn body_key(origin: OriginNumber, body: BodyId) -> Vec<u8> {
    key(BODY, &[&origin.to_le_bytes(), body.as_bytes()])
}

fn unproved_key(origin: OriginNumber, first: u64) -> Vec<u8> {
    key(UNPROVED, &[&origin.to_le_bytes(), &first.to_be_bytes()])
}

fn lock_directory(dir: &Path) -> Result<LockedDirectory, String> {
    let (directory, format) = LockedDirectory::open(dir, FORMAT).map_err(|error| match error {
        DirectoryError::Locked => "another process uses it; stop that gateway".to_owned(),
        DirectoryError::Foreign(name) => format!("foreign file {name}; move it away"),
        DirectoryError::File(path, cause) => format!("{}: {cause}", path.display()),
    })?;
    if format != FORMAT {
        return Err(format!("unsupported format {format:?}; run a newer version"));
    }
    // The folder of all trace stores can be new too.
    dir.parent().map_or(Ok(()), weft_durable::sync_parent).map_err(|error| error.to_string())?;
    Ok(directory)
}
