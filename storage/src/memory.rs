//! In-memory store for simulations and tests: the same contract, with simulated crashes.
//!
//! Invariant: [`MemoryStore::crash`] leaves a state that a disk could leave: everything up to the
//! last durable commit, and a prefix of the later batches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use weft_core::address::Address;
use weft_core::admit::Verified;
use weft_core::codec::Encode as _;
use weft_core::digest::{BodyId, KeyId, StreamId, TxId};
use weft_core::keys::PublicKey;
use weft_core::machine::{Attached, Batch, LogEntry, Reads, Table};
use weft_core::message::PeerAddress;
use weft_core::units::{Position, Sequence};

use crate::{ATTACHMENTS_LISTED_MAX, Stats, Store, StoreError, Totals, record};

/// A store in memory.
#[derive(Debug, Default)]
pub struct MemoryStore(Mutex<Contents>);

#[derive(Debug, Default)]
struct Contents {
    /// The remaining log entries.
    log: VecDeque<Attachment>,
    positions: BTreeMap<TxId, Position>,
    bodies: BTreeMap<BodyId, StoredBody>,
    readings: BTreeSet<(StreamId, Position)>,
    issued: BTreeSet<(Address, Sequence, Position)>,
    keys: BTreeMap<KeyId, PublicKey>,
    addresses: Vec<PeerAddress>,
    records: BTreeMap<(Table, Vec<u8>), Bytes>,
    /// Totals of all transactions ever stored.
    totals: Totals,
    /// Undo records of the batches after the last durable commit, oldest first.
    buffered: Vec<Undo>,
}

#[derive(Debug)]
struct Attachment {
    entry: LogEntry,
    tx: Arc<Verified>,
}

/// A body and the positions of its attachments: never empty. The body is listed at the lowest one.
#[derive(Debug)]
struct StoredBody {
    sealed: Bytes,
    positions: VecDeque<Position>,
}

#[derive(Debug, Default)]
struct Undo {
    next: Position,
    dropped: Vec<Dropped>,
    keys: Vec<(KeyId, Option<PublicKey>)>,
    addresses: Option<Vec<PeerAddress>>,
    records: Vec<Before>,
}

/// A pruned attachment with its body.
#[derive(Debug)]
struct Dropped {
    attachment: Attachment,
    sealed: Bytes,
}

/// The value of a record before a batch.
#[derive(Debug)]
struct Before {
    key: (Table, Vec<u8>),
    value: Option<Bytes>,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of batches after the last durable commit.
    pub fn buffered(&self) -> usize {
        self.contents().buffered.len()
    }

    /// Simulates a power loss: of the batches after the last durable commit, only the first `kept`
    /// remain. All remaining data is durable afterwards.
    pub fn crash(&self, kept: usize) {
        let mut contents = self.contents();
        let lost: Vec<Undo> = contents.buffered.drain(..).skip(kept).collect();
        for undo in lost.into_iter().rev() {
            contents.take_back(undo);
        }
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().expect("a thread that panicked while it wrote has failed the run already")
    }
}

impl Contents {
    fn write(&mut self, batch: &Batch) {
        let mut undo = Undo { next: self.next(), ..Undo::default() };
        for attached in &batch.attached {
            self.attach(attached);
        }
        if let Some(below) = batch.drop_below {
            let next = undo.next;
            assert!(below <= next, "all below {below} shall leave, but the log ends at {next}");
            undo.dropped = self.drop_below(below);
        }
        let insert = |key: &PublicKey| (key.id(), self.keys.insert(key.id(), key.clone()));
        undo.keys = batch.keys.iter().map(insert).collect();
        undo.keys.extend(batch.records.removed_keys().iter().map(|id| (*id, self.keys.remove(id))));
        if let Some(addresses) = &batch.addresses {
            undo.addresses = Some(std::mem::replace(&mut self.addresses, addresses.clone()));
        }
        for (table, key, value) in batch.records.iter() {
            let key = (table, key.to_vec());
            let value = self.set(key.clone(), value.cloned());
            undo.records.push(Before { key, value });
        }
        self.buffered.push(undo);
    }

    /// Sets or removes a record; returns the previous value.
    fn set(&mut self, key: (Table, Vec<u8>), value: Option<Bytes>) -> Option<Bytes> {
        match value {
            Some(value) => self.records.insert(key, value),
            None => self.records.remove(&key),
        }
    }

    fn attach(&mut self, attached: &Attached) {
        let Attached { position, first_of_body, tx, .. } = attached;
        let id = tx.id();
        let body = tx.body_id();
        assert_eq!(*position, self.next(), "positions are without a gap");
        let known = self.bodies.contains_key(&body);
        assert!(*first_of_body || known, "the body {body} is unknown");
        assert!(!first_of_body || !known, "body {body} is there already");
        let before = self.positions.insert(id, *position);
        assert!(before.is_none(), "transaction {id} is attached already");
        if *first_of_body {
            self.list(tx, *position);
        }
        let stored = self.bodies.entry(body);
        stored.or_insert_with(|| StoredBody::new(tx.sealed_body())).positions.push_back(*position);
        self.totals = self.totals.with(tx);
        let entry = LogEntry::of(attached);
        self.log.push_back(Attachment { entry, tx: Arc::clone(tx) });
    }

    /// Removes the newest attachment.
    fn detach(&mut self) {
        let Some(Attachment { entry, tx }) = self.log.pop_back() else { return };
        self.positions.remove(&entry.id);
        let stored = self.stored_body(&entry.body);
        stored.positions.pop_back();
        if stored.positions.is_empty() {
            self.bodies.remove(&entry.body);
            self.unlist(&tx, entry.position);
        }
        self.totals = self.totals.without(&tx);
    }

    /// Removes all entries below `below`, lowest first.
    fn drop_below(&mut self, below: Position) -> Vec<Dropped> {
        let mut dropped = Vec::new();
        while self.floor() < below {
            let Some(attachment) = self.log.pop_front() else { break };
            let Attachment { entry, tx } = &attachment;
            self.positions.remove(&entry.id);
            self.unlist(tx, entry.position);
            let stored = self.stored_body(&entry.body);
            let sealed = stored.sealed.clone();
            stored.positions.pop_front();
            match stored.positions.front().copied() {
                Some(first) => self.list(tx, first),
                None => drop(self.bodies.remove(&entry.body)),
            }
            dropped.push(Dropped { attachment, sealed });
        }
        dropped
    }

    /// Reverts the last removal of [`Self::drop_below`].
    fn put_back(&mut self, dropped: Dropped) {
        let Dropped { attachment, sealed } = dropped;
        let Attachment { entry, tx } = &attachment;
        let stored = self.bodies.entry(entry.body).or_insert_with(|| StoredBody::new(sealed));
        let first = stored.positions.front().copied();
        stored.positions.push_front(entry.position);
        if let Some(first) = first {
            self.unlist(tx, first);
        }
        self.list(tx, entry.position);
        self.positions.insert(entry.id, entry.position);
        self.log.push_front(attachment);
    }

    fn take_back(&mut self, undo: Undo) {
        for dropped in undo.dropped.into_iter().rev() {
            self.put_back(dropped);
        }
        while self.next() > undo.next {
            self.detach();
        }
        for (id, before) in undo.keys.into_iter().rev() {
            self.keys.remove(&id);
            self.keys.extend(before.map(|key| (id, key)));
        }
        if let Some(addresses) = undo.addresses {
            self.addresses = addresses;
        }
        for Before { key, value } in undo.records {
            self.set(key, value);
        }
    }

    fn list(&mut self, tx: &Verified, position: Position) {
        self.readings.extend(streams(tx).map(|stream| (stream, position)));
        self.issued.insert(issued(tx, position));
    }

    fn unlist(&mut self, tx: &Verified, position: Position) {
        for stream in streams(tx) {
            self.readings.remove(&(stream, position));
        }
        self.issued.remove(&issued(tx, position));
    }

    fn stored_body(&mut self, body: &BodyId) -> &mut StoredBody {
        self.bodies.get_mut(body).expect("a body is there as long as an attachment of it")
    }

    fn next(&self) -> Position {
        Position(self.totals.transactions())
    }

    /// The start of the log.
    fn floor(&self) -> Position {
        Position(self.totals.transactions() - self.log.len() as u64)
    }

    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        self.at(*self.positions.get(id)?)
    }

    fn at(&self, position: Position) -> Option<LogEntry> {
        let index = position.0.checked_sub(self.floor().0)?;
        self.log.get(usize::try_from(index).ok()?).map(|attachment| attachment.entry)
    }
}

impl StoredBody {
    const fn new(sealed: Bytes) -> Self {
        Self { sealed, positions: VecDeque::new() }
    }
}

impl Reads for MemoryStore {
    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        self.contents().entry(id)
    }

    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        self.contents().bodies.get(id).map(|stored| stored.sealed.clone())
    }

    fn registration_attachments(&self, issuer: &Address) -> Vec<TxId> {
        self.last_registration(issuer).map(|body| self.attachments(&body)).unwrap_or_default()
    }

    fn key(&self, id: &KeyId) -> Option<PublicKey> {
        self.contents().keys.get(id).cloned()
    }

    fn key_ids(&self, from: &KeyId, limit: usize) -> Vec<KeyId> {
        self.contents().keys.range(from..).take(limit).map(|(id, _)| *id).collect()
    }

    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry> {
        let contents = self.contents();
        let below = from.0.saturating_sub(contents.floor().0).try_into().unwrap_or(usize::MAX);
        contents.log.iter().skip(below).take(limit).map(|found| found.entry).collect()
    }

    fn newest(&self, limit: usize) -> Vec<LogEntry> {
        self.contents().log.iter().rev().take(limit).map(|found| found.entry).collect()
    }

    fn addresses(&self) -> Vec<PeerAddress> {
        self.contents().addresses.clone()
    }

    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        self.contents().records.get(&(table, key.to_vec())).cloned()
    }

    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        let contents = self.contents();
        let found = contents.records.range((table, from.to_vec())..);
        let found = found.take_while(|((other, _), _)| *other == table).take(limit);
        found.map(|((_, key), value)| (key.clone(), value.clone())).collect()
    }
}

impl Store for MemoryStore {
    fn commit(&self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        let mut contents = self.contents();
        if !batch.is_empty() {
            contents.write(batch);
        }
        if durable {
            contents.buffered.clear();
        }
        Ok(())
    }

    fn health(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn totals(&self) -> Totals {
        self.contents().totals
    }

    fn readings(&self, stream: &StreamId, after: Option<Position>, limit: usize) -> Vec<LogEntry> {
        let contents = self.contents();
        let above = after.map_or(Bound::Included((*stream, Position::ZERO)), |position| {
            Bound::Excluded((*stream, position))
        });
        let below = Bound::Included((*stream, Position(u64::MAX)));
        let positions = contents.readings.range((above, below)).take(limit);
        positions.filter_map(|(_, position)| contents.at(*position)).collect()
    }

    fn attachments(&self, body: &BodyId) -> Vec<TxId> {
        let contents = self.contents();
        let Some(stored) = contents.bodies.get(body) else { return Vec::new() };
        let positions = stored.positions.iter().take(ATTACHMENTS_LISTED_MAX);
        positions.filter_map(|position| Some(contents.at(*position)?.id)).collect()
    }

    fn highest_bodies(&self, issuer: &Address, from: Sequence, limit: usize) -> Vec<BodyId> {
        let contents = self.contents();
        let [from, to] = [from, Sequence(u64::MAX)].map(|at| (*issuer, at, Position::ZERO));
        let found = contents.issued.range(from..=to).rev().take(limit);
        found.filter_map(|(.., position)| Some(contents.at(*position)?.body)).collect()
    }

    fn last_registration(&self, issuer: &Address) -> Option<BodyId> {
        let contents = self.contents();
        let [from, to] = [0, u64::MAX].map(|at| (*issuer, Sequence::ZERO, Position(at)));
        let (.., position) = contents.issued.range(from..=to).next_back()?;
        Some(contents.at(*position)?.body)
    }

    fn highest_sequence(&self, issuer: &Address) -> Option<Sequence> {
        let contents = self.contents();
        let from = (*issuer, Sequence::ZERO, Position::ZERO);
        let to = (*issuer, Sequence(u64::MAX), Position(u64::MAX));
        contents.issued.range(from..=to).next_back().map(|(_, sequence, _)| *sequence)
    }

    fn transaction(&self, id: &TxId) -> Option<Bytes> {
        let contents = self.contents();
        let entry = contents.entry(id)?;
        let mut bytes = entry.attachment.to_bytes();
        bytes.extend_from_slice(&contents.bodies.get(&entry.body)?.sealed);
        Some(bytes.into())
    }

    fn bundle_transaction(&self, member: &TxId) -> Option<TxId> {
        let (lowest, highest) = record::bundle_ids(member.0).into_inner();
        self.contents().positions.range(TxId(lowest)..=TxId(highest)).next().map(|(id, _)| *id)
    }

    fn bundle_body(&self, member: &BodyId) -> Option<BodyId> {
        let (lowest, highest) = record::bundle_ids(member.0).into_inner();
        self.contents().bodies.range(BodyId(lowest)..=BodyId(highest)).next().map(|(id, _)| *id)
    }

    fn serve(&self, request: &mut dyn FnMut(&dyn Store)) -> Result<(), StoreError> {
        request(self);
        Ok(())
    }

    fn stats(&self) -> Stats {
        Stats::default()
    }
}

fn streams(tx: &Verified) -> impl Iterator<Item = StreamId> {
    record::streams(&tx.transaction().body).into_iter()
}

fn issued(tx: &Verified, position: Position) -> (Address, Sequence, Position) {
    let body = &tx.transaction().body;
    (body.issuer, body.sequence, position)
}
