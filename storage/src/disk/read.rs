//! Read operations of the on-disk store.
//!
//! Operations with more than one read use a snapshot, so that they see each batch completely or not
//! at all. A failed read answers "not found" (see the documentation of the crate). Such a failure
//! ends the request that the handle serves; on the node's own handle it stops the store.

use std::{ops::Range, sync::OnceLock};

use bytes::Bytes;
use fjall::{Guard, Readable as _, Snapshot};
use weft_core::{
    address::Address,
    codec::{Decode as _, DecodeError, Encode as _, Reader},
    digest::{BodyId, DIGEST_BYTES, KeyId, StreamId, TxId},
    keys::PublicKey,
    machine::{Batch, LogEntry, Reads, Table},
    message::PeerAddress,
    units::{Position, Sequence},
};

use super::{Disk, FjallStore, RecordCache, lock, pieces};
use crate::{
    ATTACHMENTS_LISTED_MAX, DeadSpace, Space, Stats, Store, StoreError, Totals,
    record::{self, LogRecord},
};

/// Length of a transaction from which its stored size is worth a read. A shorter one is mostly its
/// signature.
const MEASURED_FROM_BYTES: u32 = 4_096;

/// Read error.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("a read failed: {0}")]
    Database(#[from] fjall::Error),
    #[error("a record is damaged: {0}")]
    Record(#[from] DecodeError),
    #[error("damaged store: {0} refers to a record that is missing")]
    Missing(&'static str),
}

type Read<T> = Result<T, ReadError>;

impl FjallStore {
    /// The answer, or the default if this read or an earlier one of this handle failed.
    fn answer<T: Default>(&self, read: Read<T>) -> T {
        if self.health().is_err() {
            return T::default();
        }
        read.unwrap_or_else(|error| {
            self.fail(&error);
            T::default()
        })
    }

    fn fail(&self, error: &ReadError) {
        let Some(failure) = &self.request else {
            self.disk.stop_reading(error);
            return;
        };
        failure.get_or_init(|| {
            if let Some(cause) = weft_durable::out_of_files_text(error) {
                return cause;
            }
            tracing::warn!(%error, "a client request failed on damaged data");
            self.disk.damage.add_request(error);
            error.to_string()
        });
    }
}

impl Disk {
    fn try_entry(&self, at: &Snapshot, id: &TxId) -> Read<Option<LogEntry>> {
        let Some(position) = at.get(&self.records, record::transaction(id))? else {
            return Ok(None);
        };
        let position = Position::from_bytes(&position)?;
        let record = self.log_record(at, position)?.ok_or(ReadError::Missing("a transaction"))?;
        self.entries.remember(record.entry);
        Ok(Some(record.entry))
    }

    pub(super) fn log_record(&self, at: &Snapshot, position: Position) -> Read<Option<LogRecord>> {
        let key = record::log(position);
        let Some(value) = at.get(&self.records, &key)? else { return Ok(None) };
        Ok(Some(LogRecord::parse(&key, &value)?))
    }

    /// A range of the log, iterable from both ends.
    pub(super) fn log_between<'a>(
        &self,
        at: &'a Snapshot,
        part: Range<Position>,
    ) -> impl DoubleEndedIterator<Item = Read<LogRecord>> + use<'a> {
        let part = record::log(part.start)..record::log(part.end);
        at.range(&self.records, part).map(log_record)
    }

    /// The log from `from` on, iterable from both ends.
    pub(super) fn log_from<'a>(
        &self,
        at: &'a Snapshot,
        from: Position,
    ) -> impl DoubleEndedIterator<Item = Read<LogRecord>> + use<'a> {
        self.log_between(at, from..Position(u64::MAX))
    }

    fn try_sealed_body(&self, at: &Snapshot, id: &BodyId) -> Read<Option<Bytes>> {
        Ok(at.get(&self.records, record::body(id))?.map(record::sealed_bytes).transpose()?)
    }

    /// The floor of the log. Read before a snapshot is taken, so it is never above the snapshot's
    /// floor.
    fn floor(&self) -> Position {
        lock(&self.extent).floor()
    }

    fn try_readings(
        &self,
        stream: &StreamId,
        after: Option<Position>,
        limit: usize,
    ) -> Read<Vec<LogEntry>> {
        let Some(from) = after.map_or(Some(Position::ZERO), |after| after.checked_add(1)) else {
            return Ok(Vec::new());
        };
        let from = from.max(self.floor());
        let range = record::reading(stream, from)..=record::reading(stream, Position(u64::MAX));
        let at = self.database.snapshot();
        let entry = |guard: Guard| {
            let position = record::last_position(&guard.key()?)?;
            let found = self.log_record(&at, position)?;
            Ok(found.ok_or(ReadError::Missing("a stream"))?.entry)
        };
        at.range(&self.records, range).take(limit).map(entry).collect()
    }

    fn try_attachments(&self, body: &BodyId, from: Position) -> Read<Vec<TxId>> {
        let at = self.database.snapshot();
        let Some(value) = at.get(&self.records, record::body(body))? else {
            return Ok(Vec::new());
        };
        let first = record::body_position(&value)?;
        let first = self.log_record(&at, first)?.ok_or(ReadError::Missing("a body"))?;
        let first = (first.entry.position >= from).then_some(Ok(first.entry.id));
        let [from, to] = [from, Position(u64::MAX)].map(|at| record::further_attachment(body, at));
        let further = at.range(&self.records, from..=to);
        let id = |guard: Guard| Ok(TxId::from_bytes(&guard.value()?)?);
        let ids = first.into_iter().chain(further.map(id));
        ids.take(ATTACHMENTS_LISTED_MAX).collect()
    }

    /// Sequence and position of the last body of `issuer` up to the sequence `last`.
    fn try_last_issued(&self, issuer: &Address, last: u64) -> Read<Option<(Sequence, Position)>> {
        let to = record::issued(issuer, Sequence(last), Position(u64::MAX));
        let mut found =
            self.database.snapshot().range(&self.records, record::issued_by(issuer)..=to);
        let place = |guard: Guard| Ok(record::issued_place(&guard.key()?)?);
        found.next_back().map(place).transpose()
    }

    fn try_transaction(&self, id: &TxId) -> Read<Option<Bytes>> {
        let at = self.database.snapshot();
        let Some(entry) = self.try_entry(&at, id)? else { return Ok(None) };
        let body = self.try_sealed_body(&at, &entry.body)?;
        let mut bytes = entry.attachment.to_bytes();
        bytes.extend_from_slice(&body.ok_or(ReadError::Missing("a transaction"))?);
        Ok(Some(bytes.into()))
    }

    /// The id in the key that shares the prefix of a bundle with `key(member)`.
    fn try_bundle(
        &self,
        member: [u8; DIGEST_BYTES],
        key: fn([u8; DIGEST_BYTES]) -> Vec<u8>,
    ) -> Read<Option<[u8; DIGEST_BYTES]>> {
        let (lowest, highest) = record::bundle_ids(member).into_inner();
        let mut found = self.database.snapshot().range(&self.records, key(lowest)..=key(highest));
        let found = found.next().map(Guard::key).transpose()?;
        Ok(found.and_then(|key| key.last_chunk().copied()))
    }

    fn try_key(&self, id: &KeyId) -> Read<Option<PublicKey>> {
        let found = self.records.get(record::public_key(id))?;
        Ok(found.map(|value| PublicKey::from_bytes(&value)).transpose()?)
    }

    fn try_key_ids(&self, from: &KeyId, limit: usize) -> Read<Vec<KeyId>> {
        let range = record::public_key(from)..=record::public_key(&KeyId([u8::MAX; 32]));
        let id = |guard: Guard| Ok(KeyId::from_bytes(guard.key()?.get(1..).unwrap_or_default())?);
        self.database.snapshot().range(&self.records, range).take(limit).map(id).collect()
    }

    fn try_addresses(&self) -> Read<Vec<PeerAddress>> {
        let Some(value) = self.records.get(record::ADDRESSES)? else { return Ok(Vec::new()) };
        let mut reader = Reader::new(&value);
        let addresses = reader.list("addresses", usize::from(u16::MAX))?;
        reader.finish()?;
        Ok(addresses)
    }

    fn try_record(&self, table: Table, key: &[u8]) -> Read<Option<Bytes>> {
        if pieces::covers(table) {
            let at = self.database.snapshot();
            let first = at.get(&self.records, key)?;
            return Ok(first.map(|first| self.join_pieces(&at, key, &first)).transpose()?);
        }
        let found = self.records.get(key)?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn try_records(&self, table: Table, from: &[u8], limit: usize) -> Read<Vec<(Vec<u8>, Bytes)>> {
        let range = record::of_table(table, from)..record::behind_table(table);
        let at = self.database.snapshot();
        let entry = |guard: Guard| {
            let (key, value) = guard.into_inner()?;
            let value = if pieces::covers(table) {
                self.join_pieces(&at, &key, &value)?
            } else {
                Bytes::copy_from_slice(&value)
            };
            Ok((record::key_in_table(&key)?, value))
        };
        at.range(&self.records, range).take(limit).map(entry).collect()
    }
}

fn log_record(guard: Guard) -> Read<LogRecord> {
    let (key, value) = guard.into_inner()?;
    Ok(LogRecord::parse(&key, &value)?)
}

impl Reads for FjallStore {
    fn entry(&self, id: &TxId) -> Option<LogEntry> {
        let remembered = self.disk.entries.find(id, self.disk.floor()).map(Some).map(Ok);
        self.answer(
            remembered.unwrap_or_else(|| self.disk.try_entry(&self.disk.database.snapshot(), id)),
        )
    }

    fn sealed_body(&self, id: &BodyId) -> Option<Bytes> {
        let floor = self.disk.floor();
        let recent = lock(&self.disk.recent_bodies).find(id, floor);
        self.answer(match recent {
            Some(value) => record::sealed_bytes(value).map(Some).map_err(ReadError::from),
            None => self.disk.try_sealed_body(&self.disk.database.snapshot(), id),
        })
    }

    fn has_body(&self, id: &BodyId) -> bool {
        self.answer(self.disk.records.contains_key(record::body(id)).map_err(ReadError::from))
    }

    fn registration_attachments(&self, issuer: &Address) -> Vec<TxId> {
        self.last_registration(issuer).map(|body| self.attachments(&body)).unwrap_or_default()
    }

    fn key(&self, id: &KeyId) -> Option<PublicKey> {
        self.answer(self.disk.try_key(id))
    }

    fn key_ids(&self, from: &KeyId, limit: usize) -> Vec<KeyId> {
        self.answer(self.disk.try_key_ids(from, limit))
    }

    fn log(&self, from: Position, limit: usize) -> Vec<LogEntry> {
        let from = from.max(self.disk.floor());
        let at = self.disk.database.snapshot();
        let found = self.disk.log_from(&at, from).take(limit);
        self.answer(found.map(|record| Ok(record?.entry)).collect())
    }

    fn newest(&self, limit: usize) -> Vec<LogEntry> {
        let from = self.disk.floor();
        let at = self.disk.database.snapshot();
        let found = self.disk.log_from(&at, from).rev().take(limit);
        self.answer(found.map(|record| Ok(record?.entry)).collect())
    }

    fn addresses(&self) -> Vec<PeerAddress> {
        self.answer(self.disk.try_addresses())
    }

    fn record(&self, table: Table, key: &[u8]) -> Option<Bytes> {
        let key = record::of_table(table, key);
        let load = || self.disk.try_record(table, &key);
        let is_cached = self.request.is_none() && RecordCache::covers(table);
        self.answer(if is_cached { lock(&self.disk.record_cache).read(&key, load) } else { load() })
    }

    fn records(&self, table: Table, from: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        let load = || self.disk.try_records(table, from, limit);
        if self.request.is_none() && table == Table::Changed {
            return self.answer(lock(&self.disk.changed_marks).scan(from, limit, load));
        }
        self.answer(load())
    }
}

impl Store for FjallStore {
    fn commit(&self, batch: &Batch, durable: bool) -> Result<(), StoreError> {
        // Decisions based on a failed read must not be written.
        self.health()?;
        self.disk.write(batch, durable)
    }

    fn health(&self) -> Result<(), StoreError> {
        self.disk.stopped()?;
        match self.request.as_ref().and_then(OnceLock::get) {
            None => Ok(()),
            Some(cause) => Err(StoreError::Unreadable { cause: cause.clone() }),
        }
    }

    fn serve(&self, request: &mut dyn FnMut(&dyn Store)) -> Result<(), StoreError> {
        let handle = Self { disk: self.disk.clone(), request: Some(OnceLock::new()) };
        request(&handle);
        handle.health()
    }

    fn warnings(&self) -> Vec<String> {
        self.disk.damage.warnings(self.disk.directory.path())
    }

    fn stored_bytes(&self, entry: &LogEntry) -> u32 {
        if entry.bytes < MEASURED_FROM_BYTES {
            return entry.bytes;
        }
        let stored = self.disk.records.size_of(record::body(&entry.body));
        self.answer(stored.map_err(ReadError::from)).unwrap_or(entry.bytes)
    }

    fn totals(&self) -> Totals {
        lock(&self.disk.extent).totals
    }

    fn readings(&self, stream: &StreamId, after: Option<Position>, limit: usize) -> Vec<LogEntry> {
        self.answer(self.disk.try_readings(stream, after, limit))
    }

    fn attachments(&self, body: &BodyId) -> Vec<TxId> {
        self.attachments_from(body, Position::ZERO)
    }

    fn attachments_from(&self, body: &BodyId, from: Position) -> Vec<TxId> {
        self.answer(self.disk.try_attachments(body, from))
    }

    fn highest_sequence(&self, issuer: &Address) -> Option<Sequence> {
        Some(self.answer(self.disk.try_last_issued(issuer, u64::MAX))?.0)
    }

    fn highest_bodies(&self, issuer: &Address, from: Sequence, limit: usize) -> Vec<BodyId> {
        let from = record::issued(issuer, from, Position::ZERO);
        let to = record::issued(issuer, Sequence(u64::MAX), Position::ZERO);
        let found = self.disk.database.snapshot().range(&self.disk.records, from..=to);
        let id = |guard: Guard| Ok(BodyId::from_bytes(&guard.value()?)?);
        self.answer(found.rev().take(limit).map(id).collect())
    }

    fn last_registration(&self, issuer: &Address) -> Option<BodyId> {
        let (_, position) = self.answer(self.disk.try_last_issued(issuer, 0))?;
        Some(self.log(position, 1).pop().filter(|entry| entry.position == position)?.body)
    }

    fn transaction(&self, id: &TxId) -> Option<Bytes> {
        self.answer(self.disk.try_transaction(id))
    }

    fn bundle_transaction(&self, member: &TxId) -> Option<TxId> {
        self.answer(self.disk.try_bundle(member.0, |id| record::transaction(&TxId(id)))).map(TxId)
    }

    fn bundle_body(&self, member: &BodyId) -> Option<BodyId> {
        self.answer(self.disk.try_bundle(member.0, |id| record::body(&BodyId(id)))).map(BodyId)
    }

    fn space(&self) -> Option<Space> {
        self.disk.space()
    }

    fn dead_space(&self) -> DeadSpace {
        self.disk.dead_space()
    }

    fn compact(&self) -> std::io::Result<()> {
        self.disk.compact().map_err(std::io::Error::other)
    }

    fn stats(&self) -> Stats {
        Stats {
            disk_bytes: self
                .answer(self.disk.database.inner().disk_space().map_err(ReadError::from)),
            journals: self.disk.database.inner().journal_count() as u64,
        }
    }
}
