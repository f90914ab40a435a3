//! Persistent storage of a node: the attachment log, bodies, keys, addresses and protocol records.
//!
//! [`FjallStore`] stores on disk, [`MemoryStore`] in memory for simulations and tests. Both
//! implement the same contract, [`Store`]: one writer, any number of readers, atomic batches.
//!
//! **Invariant: data of an acknowledged durable commit survives a crash, and the state after a
//! crash is that after a prefix of all batches.** Positions have no gaps from the floor of the log
//! up.
//!
//! **Old transactions are pruned from below**, in the batch that requests it, which raises the
//! floor. Data of pruned transactions is removed too. A body is removed with its last attachment;
//! until then it is listed at its lowest remaining one. Keys, the address book and records stay
//! until their writer removes them. Counts and positions continue, even if the log is empty. A
//! crash that reverts the batch reverts the pruning.
//!
//! **A failing disk stops the node.** Reads return values, not errors, because an unreadable disk
//! is not a protocol event. The store remembers the first failure of a read or a write. From then
//! on it answers "not found" and rejects all batches, since decisions based on a failed read must
//! never be written. [`Store::health`] reports the failure; the owner of the machine checks it
//! before using the machine's output. Only a restart, which reads everything again, ends this
//! state.
//!
//! **Damaged data that a client requests does not stop the node.** The request reads through its
//! own handle ([`read_for_client`]) and ends with the error; [`Store::warnings`] informs the
//! operator.
//!
//! Left out on purpose: the pruning policy, which belongs to the machine; repair of damaged tables:
//! a node fetches lost data from its peers.

mod compaction;
mod directory;
mod disk;
mod error;
mod memory;
mod record;
pub mod time_index;
mod totals;
pub mod unwritten;
mod witness;

use std::{iter, ops::Range};

use bytes::Bytes;
use weft_core::{
    address::Address,
    digest::{BodyId, StreamId, TxId},
    machine::{Batch, LogEntry, Reads},
    params::ATTACHMENTS_MAX,
    units::{Position, Sequence},
};

pub use self::{
    compaction::{CompactionSchedule, DeadSpace},
    disk::{Config, FjallStore, Lost, Opened},
    error::StoreError,
    memory::MemoryStore,
    totals::Totals,
};

/// Maximum number of attachments of one body that [`Store::attachments`] lists. A node relays far
/// fewer without a request; further ones arrive only as named parents.
pub const ATTACHMENTS_LISTED_MAX: usize = 16 * ATTACHMENTS_MAX;

/// The storage of a node. Lists are bounded by the caller's limit and ascend by position.
pub trait Store: Reads + Send + Sync {
    /// Writes `batch` atomically. The data is readable when this returns; with `durable`, this
    /// batch and all earlier ones are also synced to disk. After an error nothing is ever written
    /// again.
    ///
    /// Pruning applies after the other changes of the batch: a body that the batch attaches again
    /// stays. The cost is proportional to the number of pruned entries, which the caller bounds.
    /// Pruning up to an earlier floor has no effect.
    ///
    /// # Panics
    /// If positions do not follow the last one, if a further attachment has an unknown body, or if
    /// pruning exceeds the log: bugs of the machine that must not reach the disk.
    fn commit(&self, batch: &Batch, durable: bool) -> Result<(), StoreError>;

    /// Returns the first failure of a read or a write, if any.
    fn health(&self) -> Result<(), StoreError>;

    /// Totals of all transactions ever stored, including pruned ones. Stores with the same
    /// transactions have the same totals, in any order of arrival.
    fn totals(&self) -> Totals;

    /// The position of the next transaction.
    fn next_position(&self) -> Position {
        Position(self.totals().transactions())
    }

    /// At most `limit` readings of `stream` above `after`, each at the lowest remaining attachment
    /// of its body. If pruning removes that attachment and a later one stays, the reading moves up
    /// to it. A client that pages by position may therefore see a reading twice, but misses none.
    /// A bundle is listed once in each stream of its members.
    fn readings(&self, stream: &StreamId, after: Option<Position>, limit: usize) -> Vec<LogEntry>;

    /// The first [`ATTACHMENTS_LISTED_MAX`] remaining attachments of a body.
    fn attachments(&self, body: &BodyId) -> Vec<TxId>;

    /// The first [`ATTACHMENTS_LISTED_MAX`] attachments of a body at or above `from`. For a body
    /// with that many attachments, the default reads the log.
    fn attachments_from(&self, body: &BodyId, from: Position) -> Vec<TxId> {
        let mut listed = self.attachments(body);
        if listed.len() < ATTACHMENTS_LISTED_MAX {
            listed.retain(|id| self.entry(id).is_some_and(|entry| entry.position >= from));
            return listed;
        }
        let found = scan_log(self, from..self.next_position()).filter(|entry| entry.body == *body);
        found.map(|entry| entry.id).take(ATTACHMENTS_LISTED_MAX).collect()
    }

    /// The highest sequence among the stored bodies that name `issuer`, foreign ones included.
    fn highest_sequence(&self, issuer: &Address) -> Option<Sequence>;

    /// At most `limit` stored bodies that name `issuer` and a sequence from `from` on, the highest
    /// sequence first. Foreign bodies are included. Empty for a store that cannot find them.
    fn highest_bodies(&self, _issuer: &Address, _from: Sequence, _limit: usize) -> Vec<BodyId> {
        Vec::new()
    }

    /// The newest stored body of `issuer` with sequence 0. `None` for a store that cannot find it.
    fn last_registration(&self, _issuer: &Address) -> Option<BodyId> {
        None
    }

    /// The encoded transaction, as received.
    fn transaction(&self, id: &TxId) -> Option<Bytes>;

    /// The stored transaction whose id shares [`TxId::BUNDLE_PREFIX_BYTES`] with `member`. The
    /// caller checks that the transaction has such a member. `None` if the store cannot find it.
    fn bundle_transaction(&self, _member: &TxId) -> Option<TxId> {
        None
    }

    /// As [`Self::bundle_transaction`], for the id of a body.
    fn bundle_body(&self, _member: &BodyId) -> Option<BodyId> {
        None
    }

    /// Storage statistics.
    fn stats(&self) -> Stats;

    /// Measures the store's files and their file system. `None` in memory, and if the system does
    /// not report free space.
    fn space(&self) -> Option<Space> {
        None
    }

    /// Estimates the deleted data that still takes space, for a [`CompactionSchedule`].
    fn dead_space(&self) -> DeadSpace {
        DeadSpace::default()
    }

    /// Returns the space of pruned data to the file system. Blocks while all keys are rewritten,
    /// and needs [`Space::compaction_bytes`] meanwhile. Other threads continue to read and write.
    fn compact(&self) -> std::io::Result<()> {
        Ok(())
    }

    /// Calls `request` once with a handle for one client request. A failed read there ends the
    /// request and is returned as the error; this store keeps running.
    fn serve(&self, request: &mut dyn FnMut(&dyn Store)) -> Result<(), StoreError>;

    /// Detected damage that does not stop the store: for each kind the cause and, after `; `, the
    /// next step.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Approximate size of a transaction on disk, in bytes. Compression can make it much smaller.
    fn stored_bytes(&self, entry: &LogEntry) -> u32 {
        entry.bytes
    }
}

/// Reads `store` for a client. The request ends if a read fails.
///
/// # Panics
/// If [`Store::serve`] does not call its argument, which is a bug of the store.
pub fn read_for_client<T>(
    store: &dyn Store,
    read: impl FnOnce(&dyn Store) -> T,
) -> Result<T, StoreError> {
    let mut read = Some(read);
    let mut answer = None;
    store.serve(&mut |store| answer = read.take().map(|read| read(store)))?;
    Ok(answer.expect("a store calls the request"))
}

/// Storage statistics. All zero in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Bytes on disk.
    pub disk_bytes: u64,
    /// Journal files, each about 64 MiB. More than a handful means that the disk does not keep up.
    pub journals: u64,
}

/// Disk space of a store, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// All files in the directory of the store.
    pub used_bytes: u64,
    /// Free space of the file system for an unprivileged user.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Estimate of the free space that [`Store::compact`] needs while it runs.
    pub compaction_bytes: u64,
}

/// The stored entries in a part of the log, ascending, read in pages.
fn scan_log(
    store: &(impl Reads + ?Sized),
    part: Range<Position>,
) -> impl Iterator<Item = LogEntry> {
    const PAGE: usize = 256;
    let page = move |from: Position| (from < part.end).then(|| store.log(from, PAGE));
    iter::successors(page(part.start), move |last| page(last.last()?.position.checked_add(1)?))
        .flatten()
        .take_while(move |entry| entry.position < part.end)
}
