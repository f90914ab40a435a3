//! Records: state of consensus and ledger, as tables of canonical bytes.
//!
//! A store does not interpret them. Invariant: within one group of inputs, a read sees the pending
//! writes first, then the store.
//!
//! Left out on purpose: transactions. They have their own log, `Batch::attached`, with several
//! indexes.

use alloc::{
    collections::{BTreeMap, BTreeSet, btree_map},
    vec::Vec,
};
use core::{
    iter,
    ops::Bound::{Included, Unbounded},
};

use bytes::Bytes;

use super::Reads;
use crate::{
    checkpoint::CheckpointRef,
    codec::{Decode, Encode},
    digest::KeyId,
};

/// A table. The number is its tag on disk, and is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    /// One value each for consensus, ledger and signing memory: its letter -> the value.
    State = 1,
    /// Accepted checkpoints: round 8, author 2, id 32 (big-endian) -> all its bytes.
    Checkpoint = 2,
    /// Commit records: index 8 (big-endian) -> record.
    Commit = 3,
    /// Transactions of a commit: index 8 (big-endian) -> its leaves.
    Leaves = 4,
    /// Commit, leaf and outcome of a transaction: `TxId` -> index 8, leaf 4, outcome 1.
    Ordered = 5,
    /// Transaction that used a sequence: address 32, sequence 8 (big-endian) -> `TxId`.
    Consumed = 6,
    /// Ledger objects: their key in the state trie -> object.
    Object = 7,
    /// Inner nodes of the state trie: depth 2 (big-endian), prefix 32 -> branch.
    Branch = 8,
    /// Objects changed since the last state root: their key in the state trie -> nothing, or the
    /// value of a count under that root.
    Changed = 9,
    /// Peaks and nodes of the mountain range over commits: height 1, number 8 -> digest.
    Mountain = 10,
    /// Certificates: index 8 (big-endian) -> certificate.
    Certificate = 11,
    /// Evidence against validators: author 2 (big-endian), kind 1, after epoch 0 the epoch 4
    /// (big-endian) -> the contradicting signatures.
    Evidence = 12,
    /// Snapshots that are offered to peers: index 8 (big-endian) -> their description.
    Snapshot = 13,
    /// Objects that changed since a snapshot: index 8 (big-endian), object 32 -> the object before
    /// its first change, empty if there was none.
    Before = 14,
    /// Objects by the time at which they end: ms 8 (big-endian), id 32 -> key of the object.
    Due = 15,
    /// Listed offers: stream 32, id 32 -> nothing.
    Offers = 16,
    /// Open channels by payer and by payee: address 32, id 32 -> nothing.
    Channels = 17,
    /// Settlements of closed channels: id 32 -> settlement.
    Settled = 18,
    /// Channels that a commit closed: index 8 (big-endian), id 32 -> nothing.
    Settling = 19,
    /// Transfers by receiver: address 32, commit 8, leaf 4 (big-endian) -> `TxId`.
    Received = 20,
    /// Network configs with their certificates: epoch 4 (big-endian) -> handover.
    Handover = 21,
    /// Devices by owner: address 32, device 32 -> nothing.
    Devices = 22,
    /// Grants by giver: address 32, id 32 -> nothing.
    GrantsBy = 23,
    /// Grants by receiver, and memberships by receiver and giver (`ledger/devices/index.rs`).
    GrantsTo = 24,
    /// Changes of a device: address 32, commit 8, leaf 4 (big-endian) -> `TxId`.
    DeviceHistory = 25,
    /// Agreements by the accounts that they name: address 32, id 32 -> nothing.
    Agreements = 26,
    /// Steps of agreements: id 32, number 8 (big-endian) -> step.
    Steps = 27,
    /// Steps of a commit: index 8 (big-endian), key in [`Self::Steps`] -> nothing.
    CommitSteps = 28,
    /// Agreements by the time of their timer, in place of their entry in [`Self::Due`].
    Timers = 29,
}

/// Pending writes, and deletions of public keys. `None` deletes a record.
#[derive(Clone, Debug, Default)]
pub struct Records(BTreeMap<Table, PendingTable>, BTreeSet<KeyId>);

/// Pending writes of one table, never empty.
type PendingTable = BTreeMap<Vec<u8>, Option<Bytes>>;

impl Records {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty() && self.1.is_empty()
    }

    /// Deletes a public key. The same batch must not add that key.
    pub fn remove_key(&mut self, id: KeyId) {
        self.1.insert(id);
    }

    /// The public keys to delete.
    pub const fn removed_keys(&self) -> &BTreeSet<KeyId> {
        &self.1
    }

    /// Withdraws the deletion of a public key. Returns whether there was one.
    pub(crate) fn keep_key(&mut self, id: &KeyId) -> bool {
        self.1.remove(id)
    }

    /// Sets or deletes one record. The last call counts.
    pub fn set(&mut self, table: Table, key: &[u8], value: Option<Bytes>) {
        self.0.entry(table).or_default().insert(key.to_vec(), value);
    }

    /// Adds the writes of `others`.
    pub(crate) fn join(&mut self, others: Self) {
        self.1.extend(others.1);
        for (table, writes) in others.0 {
            self.0.entry(table).or_default().extend(writes);
        }
    }

    /// All writes, by table and key.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], Option<&Bytes>)> {
        self.0.iter().flat_map(|(table, writes)| {
            writes.iter().map(|(key, value)| (*table, key.as_slice(), value.as_ref()))
        })
    }

    fn pending(&self, table: Table, key: &[u8]) -> Option<&Option<Bytes>> {
        self.0.get(&table)?.get(key)
    }

    /// The writes of `table` at or above `from`, ascending by key.
    pub(super) fn range(
        &self,
        table: Table,
        from: &[u8],
    ) -> btree_map::Range<'_, Vec<u8>, Option<Bytes>> {
        let writes = self.0.get(&table);
        writes
            .map(|writes| writes.range::<[u8], _>((Included(from), Unbounded)))
            .unwrap_or_default()
    }
}

/// The tables of the store with the pending writes.
pub(crate) struct Tables<'a> {
    pub(crate) pending: &'a mut Records,
    pub(crate) store: &'a dyn Reads,
}

impl Tables<'_> {
    /// A record's bytes.
    pub(crate) fn bytes(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        match self.pending.pending(table, key) {
            Some(pending) => pending.clone(),
            None => self.store.record(table, key),
        }
    }

    /// A record.
    ///
    /// # Panics
    /// On a record that this code cannot have written. The store's checksums passed, so the cause
    /// is a bug, and continuing would spread it.
    pub(crate) fn read<T: Decode>(&self, table: Table, key: &[u8]) -> Option<T> {
        let bytes = self.bytes(table, key)?;
        Some(T::from_bytes(&bytes).expect("a record is what was written"))
    }

    /// Sets a record.
    pub(crate) fn write(&mut self, table: Table, key: &[u8], value: &impl Encode) {
        self.pending.set(table, key, Some(value.to_bytes().into()));
    }

    /// Removes a record.
    pub(crate) fn remove(&mut self, table: Table, key: &[u8]) {
        self.pending.set(table, key, None);
    }

    /// At most `limit` records at or above `from`, ascending by key.
    pub(crate) fn range(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        let pending = self.pending.range(table, from);
        // Each pending deletion hides one record of the store.
        let hidden = pending.clone().filter(|(_, value)| value.is_none()).count();
        let mut found: BTreeMap<Vec<u8>, Bytes> =
            self.store.records(table, from, limit.saturating_add(hidden)).into_iter().collect();
        for (key, value) in pending {
            match value {
                Some(value) => found.insert(key.clone(), value.clone()),
                None => found.remove(key),
            };
        }
        found.into_iter().take(limit).collect()
    }

    /// The lowest key that begins with `prefix`. Pending writes of other keys cost no time.
    pub(crate) fn first_key(&self, table: Table, prefix: &[u8]) -> Option<Vec<u8>> {
        let pending = self.pending.range(table, prefix);
        let pending = pending.take_while(|(key, _)| key.starts_with(prefix));
        let hidden = pending.clone().filter(|(_, value)| value.is_none()).count();
        let stored = self.store.records(table, prefix, hidden + 1).into_iter().map(|(key, _)| key);
        let stored = stored.filter(|key| self.pending.pending(table, key).is_none());
        let written = pending.filter(|(_, value)| value.is_some()).map(|(key, _)| key.clone());
        stored.filter(|key| key.starts_with(prefix)).chain(written).min()
    }
}

/// Records read at once by [`scan`].
const PAGE: usize = 1_024;

/// Records in the first page of [`scan_few`].
const SHORT_PAGE: usize = 2;

/// The stored records of a table at or above `from`, ascending, read in pages.
pub(crate) fn scan(
    table: Table,
    from: Vec<u8>,
    reads: &dyn Reads,
) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    scan_pages(table, from, PAGE, reads)
}

/// As [`scan`], for a caller that usually stops early. A whole page would make the list of one
/// account cost as much as those of a thousand others.
pub(crate) fn scan_few(
    table: Table,
    from: Vec<u8>,
    reads: &dyn Reads,
) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    scan_pages(table, from, SHORT_PAGE, reads)
}

/// The first page has `limit` records, and each further one twice as many, up to [`PAGE`].
fn scan_pages(
    table: Table,
    from: Vec<u8>,
    mut limit: usize,
    reads: &dyn Reads,
) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    let mut next = Some(from);
    iter::from_fn(move || {
        let page = reads.records(table, &next.take()?, limit);
        limit = PAGE.min(limit * 2);
        // The lowest key above the last.
        next = page.last().map(|(last, _)| [last.as_slice(), &[0]].concat());
        Some(page)
    })
    .flatten()
}

/// The key of a checkpoint in [`Table::Checkpoint`].
pub(crate) fn checkpoint_key(reference: &CheckpointRef) -> Vec<u8> {
    let round = reference.round.0.to_be_bytes();
    let author = reference.author.0.to_be_bytes();
    [round.as_slice(), &author, reference.id.as_bytes()].concat()
}
