//! Read operations of the in-memory store, and its implementation of [`Store`].

use std::ops::Bound;

use bytes::Bytes;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::{BodyId, KeyId, StreamId, TxId},
    keys::PublicKey,
    machine::{Batch, LogEntry, Reads, Table},
    message::PeerAddress,
    units::{Position, Sequence},
};

use super::MemoryStore;
use crate::{ATTACHMENTS_LISTED_MAX, Stats, Store, StoreError, Totals, record};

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
