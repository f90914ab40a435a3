//! Stores: durable records of keys and bytes, for private streams, sellers and buyers.
//!
//! [`FjallStore`] keeps the records in a directory, [`MemoryStore`] in memory for tests.
//!
//! **Invariant: [`Store::write`] returns after the batch is on disk. A batch is atomic, and a crash
//! never preserves a batch without all earlier ones.** The first failure ends all writing, because
//! the state of the disk is unknown after a failed sync. Only a batch without records, which has
//! nothing but entries of the bill, waits for the next sync.
//!
//! Left out on purpose: batching of concurrent writes. [`GroupCommitWriter`] makes many batches
//! durable with one sync.

mod disk;
mod disk_error;
pub mod group_commit;
mod memory;
mod scope;

use std::{collections::BTreeMap, io, path::PathBuf};

use bytes::Bytes;
use weft_core::{codec::Encode, digest::BodyId};

pub use self::{
    disk::{BillRecords, FjallStore},
    group_commit::GroupCommitWriter,
    memory::MemoryStore,
    scope::Scope,
};

/// Kind of a record. The number is the first byte of each key on disk and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// Single records of a stream or a purchase.
    Single = 0,
    /// Chunks of a seller, without their ciphertexts.
    Chunk = 1,
    /// Ciphertexts of the chunks.
    Ciphertext = 2,
    /// Leaves of the channels that a seller serves.
    Opened = 3,
    /// Payments of these channels.
    Counter = 4,
    /// Channels of a buyer. A seller keeps the proofs of its batches here.
    Purchase = 5,
    /// Payments and received keys of a buyer. A seller keeps the times of its chunks here.
    Progress = 6,
    /// Amount that a buyer has spent through settled channels.
    Spent = 7,
}

/// Atomic batch of writes. A later write of a key replaces an earlier one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    records: BTreeMap<(Table, Vec<u8>), Option<Bytes>>,
    /// Encoded entries of the bill with their channels, in order.
    entries: Vec<(BodyId, Vec<u8>)>,
}

impl WriteBatch {
    /// Sets a record.
    pub fn put(&mut self, table: Table, key: &[u8], value: impl Into<Bytes>) {
        self.records.insert((table, key.to_vec()), Some(value.into()));
    }

    /// Removes a record. A missing record is no error.
    pub fn remove(&mut self, table: Table, key: &[u8]) {
        self.records.insert((table, key.to_vec()), None);
    }

    /// Adds an entry to the bill. Only a market's store on disk keeps a bill.
    pub fn bill(&mut self, channel: BodyId, entry: impl Encode) {
        self.entries.push((channel, entry.to_bytes()));
    }

    /// The entries of [`Self::bill`].
    pub fn bill_entries(&self) -> &[(BodyId, Vec<u8>)] {
        &self.entries
    }

    /// Adds the writes of `later`, which replace earlier writes of the same keys.
    pub fn extend(&mut self, later: Self) {
        self.records.extend(later.records);
        self.entries.extend(later.entries);
    }

    /// Whether the batch has no writes.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.entries.is_empty()
    }

    /// Whether the batch has more than entries of the bill, and therefore needs a sync.
    pub fn has_records(&self) -> bool {
        !self.records.is_empty()
    }

    /// All writes in the order of their keys; `None` removes a record.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], Option<&Bytes>)> {
        self.records.iter().map(|((table, key), value)| (*table, key.as_slice(), value.as_ref()))
    }
}

/// Durable key-value store with several tables, ordered by key.
pub trait Store: Send + Sync {
    /// Writes `batch` atomically, and returns after it is on disk. Blocks.
    fn write(&self, batch: &WriteBatch) -> Result<(), StoreError>;

    /// Reads one record.
    fn read(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Reads at most `limit` records in ascending order, starting at the key `from`.
    fn list(
        &self,
        table: Table,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError>;

    /// As [`Self::list`], for the keys below `end`. Skips no deleted records beyond that key.
    fn list_between(
        &self,
        table: Table,
        from: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, StoreError> {
        let mut records = self.list(table, from, limit)?;
        records.retain(|(key, _)| key.as_slice() < end);
        Ok(records)
    }

    /// Returns the space of deleted records to the file system, if that is much. Can take minutes.
    fn reclaim(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Removes all deleted and replaced records below 1 KiB from the files. Returns false if the
    /// disk lacks the room for that. Can take minutes.
    fn purge(&self) -> Result<bool, StoreError> {
        Ok(true)
    }
}

/// Failure of a store. Always a matter for the operator: no remote peer can cause one.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process uses the directory.
    #[error(
        "the directory {} is in use by another command: stop it, or use another directory",
        .dir.display()
    )]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory contains other files.
    #[error(
        "{} is not a market directory: it contains {found:?}; use an empty directory",
        .dir.display()
    )]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// Name of an unknown file.
        found: String,
    },
    /// Another version of the program wrote the directory.
    #[error(
        "unsupported format {actual:?} in {}: this program reads {expected:?}; run the version \
         that wrote it",
        .dir.display()
    )]
    Format {
        /// The directory.
        dir: PathBuf,
        /// Supported format.
        expected: &'static str,
        /// Format of the directory.
        actual: String,
    },
    /// A file cannot be read or written.
    #[error("cannot access {}: {source}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// A record has invalid content.
    #[error("invalid record of {what}: check the disk, or start with an empty directory")]
    Damaged {
        /// Expected content.
        what: &'static str,
    },
    /// First failure of a read or a write. The store returns it for all later requests.
    #[error("{cause}")]
    Stopped {
        /// Cause of the failure, and the next step.
        cause: String,
    },
}
