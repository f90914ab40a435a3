//! Write-behind overlay: lets the machine read batches that another thread has yet to write.
//!
//! **Invariant: each read has the answer that the store gives after all batches.** The store may
//! contain any prefix of the batches, and may advance during a read. So the overlay shares no lock
//! with the writer, and its owner can forget a written batch at any later time.
//!
//! The batches decide about all data that they write or prune. The store supplies the rest, which
//! is the same before and after each of these batches.
//!
//! The first read of a batch builds an index; most are never needed.
//!
//! Left out on purpose: reads for clients, which see the store alone.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use weft_core::address::Address;
use weft_core::codec::Decode as _;
use weft_core::digest::{BodyId, KeyId, TxId};
use weft_core::keys::PublicKey;
use weft_core::machine::{Attached, Batch, LogEntry, Reads, Table};
use weft_core::message::PeerAddress;
use weft_core::tx::SealedBody;
use weft_core::units::Position;

use crate::{ATTACHMENTS_LISTED_MAX, Store, scan_log};

/// Batches that may wait while the writer is busy. Beyond this, the machine waits.
pub const WAITING_BATCHES_MAX: usize = 32;

/// Bytes that may wait while the writer is busy. Beyond this, the machine waits. Each own
/// checkpoint queues behind these bytes, which take about 10 ms to write.
pub const WAITING_BYTES_MAX: usize = 2 << 20;

/// The batches that the store may still lack, oldest first.
#[derive(Debug, Default)]
pub struct Unwritten(VecDeque<Layer>);

impl Unwritten {
    /// Adds the next batch. Call it before the store receives that batch.
    pub fn push(&mut self, batch: Arc<Batch>) {
        self.0.push_back(Layer::new(batch));
    }

    /// Number of batches.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Forgets all but the newest `count` batches. The store must contain the forgotten ones.
    pub fn keep_newest(&mut self, count: usize) {
        self.0.drain(..self.0.len().saturating_sub(count));
    }

    /// Reads `store` as if it contained all batches.
    pub fn over<'a>(&'a self, store: &'a dyn Store) -> impl Reads + 'a {
        View::new(&self.0, store)
    }
}

/// Size of the transactions, keys and records of a batch, in bytes.
pub fn batch_bytes(batch: &Batch) -> usize {
    let transactions = batch.attached.iter().map(|attached| attached.tx.bytes().len());
    let keys = batch.keys.iter().map(|key| key.as_bytes().len());
    let records = batch.records.iter();
    let records = records.map(|(_, key, value)| key.len() + value.map_or(0, Bytes::len));
    transactions.chain(keys).chain(records).sum()
}

struct View<'a> {
    layers: &'a VecDeque<Layer>,
    store: &'a dyn Store,
    /// The batches prune below this position. Zero if they prune nothing.
    floor: Position,
    changed_registrations: OnceCell<BTreeMap<Address, BTreeSet<BodyId>>>,
}

impl<'a> View<'a> {
    fn new(layers: &'a VecDeque<Layer>, store: &'a dyn Store) -> Self {
        let floor = layers.iter().filter_map(|layer| layer.batch.drop_below).max();
        let floor = floor.unwrap_or(Position::ZERO);
        Self { layers, store, floor, changed_registrations: OnceCell::new() }
    }

    fn newest_first(&self) -> impl Iterator<Item = &'a Layer> {
        self.layers.iter().rev()
    }

    /// The transactions of the batches, ascending, pruned ones included.
    fn attached(&self) -> impl DoubleEndedIterator<Item = &'a Attached> {
        self.layers.iter().flat_map(|layer| &layer.batch.attached)
    }

    /// Whether an entry of the store precedes the transactions of the batches.
    fn is_older(&self) -> impl Fn(&LogEntry) -> bool {
        let first = self.attached().next().map(|first| first.position);
        move |entry| first.is_none_or(|first| entry.position < first)
    }

    /// The remaining attachments of a body in the batches, ascending.
    fn unwritten_attachments(&self, body: BodyId) -> impl Iterator<Item = &'a Attached> {
        let all = self.layers.iter().flat_map(move |layer| layer.attachments(body));
        all.filter(|attached| attached.position >= self.floor)
    }

    /// The first remaining attachments of a body, ascending.
    fn attachments(&self, body: BodyId) -> Vec<LogEntry> {
        let stored = self.store.attachments_from(&body, self.floor);
        let stored = stored.iter().filter_map(|id| self.store.entry(id)).filter(self.is_older());
        let unwritten = self.unwritten_attachments(body).map(LogEntry::of);
        stored.chain(unwritten).take(ATTACHMENTS_LISTED_MAX).collect()
    }

    /// Registrations that gain or lose an attachment through the batches, by issuer.
    fn find_changed_registrations(&self) -> BTreeMap<Address, BTreeSet<BodyId>> {
        let pruned = scan_log(self.store, Position::ZERO..self.floor).filter_map(|entry| {
            let body = SealedBody::from_bytes(&self.store.sealed_body(&entry.body)?).ok()?.body;
            Some((body.issuer, body.sequence, entry.body))
        });
        let added = self.attached().map(|Attached { tx, .. }| {
            let body = &tx.transaction().body;
            (body.issuer, body.sequence, tx.body_id())
        });
        let mut changed = BTreeMap::<_, BTreeSet<_>>::new();
        for (issuer, sequence, id) in pruned.chain(added) {
            if sequence.registers() {
                changed.entry(issuer).or_default().insert(id);
            }
        }
        changed
    }
}

impl Reads for View<'_> {
    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        let unwritten = self.newest_first().find_map(|layer| layer.transaction(*id));
        let entry = unwritten.map(LogEntry::of).or_else(|| self.store.entry(id))?;
        (entry.position >= self.floor).then_some(entry)
    }

    /// Attachments of one body can have different seals. The store keeps the first seal.
    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        let mut unwritten = self.newest_first().flat_map(|layer| layer.attachments(*id));
        let first = unwritten.find(|attached| attached.first_of_body);
        let sealed = first.map(|one| one.tx.sealed_body()).or_else(|| self.store.sealed_body(id));
        sealed.filter(|_| self.floor == Position::ZERO || self.has_body(id))
    }

    fn has_body(&self, id: &BodyId) -> bool {
        self.unwritten_attachments(*id).next().is_some()
            || match self.floor {
                Position::ZERO => self.store.has_body(id),
                floor => !self.store.attachments_from(id, floor).is_empty(),
            }
    }

    /// A body is as new as its lowest remaining attachment, so pruning can change the newest one.
    fn registration_attachments(&self, issuer: &Address) -> Vec<TxId> {
        // Read first: if the store prunes an entry before this scan, its answer below covers that.
        let changed = self.changed_registrations.get_or_init(|| self.find_changed_registrations());
        let changed = changed.get(issuer).into_iter().flatten().copied();
        let bodies = changed.chain(self.store.last_registration(issuer));
        let lists = bodies.map(|body| self.attachments(body));
        let newest = lists.max_by_key(|list| list.first().map(|entry| entry.position));
        newest.iter().flatten().map(|entry| entry.id).collect()
    }

    fn key(&self, id: &KeyId) -> Option<PublicKey> {
        let written = self.newest_first().find_map(|layer| {
            let is_removed = layer.batch.records.removed_keys().contains(id);
            if is_removed { Some(None) } else { layer.key(*id).cloned().map(Some) }
        });
        written.unwrap_or_else(|| self.store.key(id))
    }

    fn key_ids(&self, from: &KeyId, limit: usize) -> Vec<KeyId> {
        let unwritten = self.layers.iter().flat_map(|layer| &layer.batch.keys).map(PublicKey::id);
        let removed = self.layers.iter().flat_map(|layer| layer.batch.records.removed_keys());
        let removed = BTreeSet::from_iter(removed.copied());
        // A deletion hides at most one key of the store.
        let mut ids = self.store.key_ids(from, limit.saturating_add(removed.len()));
        ids.extend(unwritten.filter(|id| id >= from));
        ids.sort_unstable();
        ids.dedup();
        ids.retain(|id| !removed.contains(id) || self.key(id).is_some());
        ids.truncate(limit);
        ids
    }

    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry> {
        let from = from.max(self.floor);
        let stored = self.store.log(from, limit).into_iter().filter(self.is_older());
        let unwritten = self.attached().filter(|attached| attached.position >= from);
        stored.chain(unwritten.map(LogEntry::of)).take(limit).collect()
    }

    fn newest(&self, limit: usize) -> Vec<LogEntry> {
        let stored = self.store.newest(limit).into_iter().filter(self.is_older());
        let all = self.attached().rev().map(LogEntry::of).chain(stored);
        all.take_while(|entry| entry.position >= self.floor).take(limit).collect()
    }

    fn addresses(&self) -> Vec<PeerAddress> {
        let unwritten = self.newest_first().find_map(|layer| layer.batch.addresses.clone());
        unwritten.unwrap_or_else(|| self.store.addresses())
    }

    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        let mut nearest = self.newest_first().filter_map(|layer| layer.writes(table, key).first());
        match nearest.find(|(other, _)| other == key) {
            Some((_, value)) => value.clone(),
            None => self.store.record(table, key),
        }
    }

    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        let layers = self.layers.iter().map(|layer| layer.writes(table, from));
        if layers.clone().all(<[_]>::is_empty) {
            return self.store.records(table, from, limit);
        }
        // A deletion hides at most one key, so the answer is among this many keys of each source.
        let deletions = layers.clone().flatten().filter(|(_, value)| value.is_none()).count();
        let reach = limit.saturating_add(deletions);
        let stored = self.store.records(table, from, reach).into_iter();
        let mut found: BTreeMap<_, _> = stored.map(|(key, value)| (key, Some(value))).collect();
        found.extend(layers.flat_map(|writes| writes.iter().take(reach)).cloned());
        found.into_iter().filter_map(|(key, value)| Some((key, value?))).take(limit).collect()
    }
}

/// The key of a record with its new value. `None` deletes the record.
type RecordWrite = (Vec<u8>, Option<Bytes>);

/// Ids with their places in a list of the batch, ascending.
type Index<Id> = OnceCell<Vec<(Id, usize)>>;

#[derive(Debug)]
struct Layer {
    batch: Arc<Batch>,
    transactions: Index<TxId>,
    bodies: Index<BodyId>,
    keys: Index<KeyId>,
    tables: OnceCell<BTreeMap<Table, Vec<RecordWrite>>>,
}

impl Layer {
    const fn new(batch: Arc<Batch>) -> Self {
        Self {
            batch,
            transactions: OnceCell::new(),
            bodies: OnceCell::new(),
            keys: OnceCell::new(),
            tables: OnceCell::new(),
        }
    }

    fn transaction(&self, id: TxId) -> Option<&Attached> {
        find(&self.transactions, &self.batch.attached, |one| one.tx.id(), id).next()
    }

    fn attachments(&self, body: BodyId) -> impl Iterator<Item = &Attached> {
        find(&self.bodies, &self.batch.attached, |one| one.tx.body_id(), body)
    }

    fn key(&self, id: KeyId) -> Option<&PublicKey> {
        find(&self.keys, &self.batch.keys, PublicKey::id, id).next()
    }

    /// The writes of `table` at or above `from`, ascending by key.
    fn writes(&self, table: Table, from: &[u8]) -> &[RecordWrite] {
        let tables = self.tables.get_or_init(|| {
            let mut tables = BTreeMap::<_, Vec<_>>::new();
            for (table, key, value) in self.batch.records.iter() {
                tables.entry(table).or_default().push((key.to_vec(), value.cloned()));
            }
            tables
        });
        let Some(writes) = tables.get(&table) else { return &[] };
        writes.split_at(writes.partition_point(|(key, _)| key.as_slice() < from)).1
    }
}

/// The items with `id`, in their order.
fn find<'a, T, Id: Ord>(
    index: &'a Index<Id>,
    items: &'a [T],
    id_of: fn(&T) -> Id,
    id: Id,
) -> impl Iterator<Item = &'a T> {
    let index = index.get_or_init(|| {
        let mut index = Vec::from_iter(items.iter().map(id_of).zip(0..));
        index.sort_unstable();
        index
    });
    let found = index.iter().skip(index.partition_point(|(other, _)| *other < id));
    found.take_while(move |(other, _)| *other == id).filter_map(|(_, place)| items.get(*place))
}
