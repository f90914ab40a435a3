//! Server: answers the requests of peers for ancestors, transactions, checkpoints and keys.
//!
//! Invariant: an answer lists parents first, and is limited in length and by the budget of the
//! peer. A truncated answer ends with the position at which to continue. The cost of an answer
//! grows with the transactions that the peer lacks, not with history, and is charged to the budget
//! of the peer.
//!
//! If the walk over ancestors would be too long, the answer is sent from the log, in log order. It
//! may contain transactions that are no ancestors; the peer can use those too.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::{
    checkpoint::CheckpointRef,
    codec::{Decode as _, Encode},
    committee::Author,
    digest::{KeyId, TxId},
    machine::{
        dag::Tangle,
        interface::{Attached, Limits, LogEntry, StateKey, Table, View, checkpoint_key},
    },
    message::{End, GetAncestors, GetCheckpoints, Message},
    params::PART_BYTES_MAX,
    tx::Attachment,
    units::{Position, Round},
};

/// Checkpoints per read.
const CHECKPOINTS_PAGE: usize = 128;

/// Log entries per read.
const LOG_PAGE: usize = 1_024;

/// Log entries sent from before the point of divergence, because the peer may have received them in
/// another order.
const LOG_OVERLAP: u64 = 256;

/// Cost of one visited transaction, in bytes of the peer's budget.
const VISIT_COST_BYTES: u64 = 64;

/// Access to the data for answers. Each method calls `spend` with the bytes of each part, and
/// truncates the answer when that returns false.
pub(crate) struct Server<'a> {
    pub(crate) tangle: &'a Tangle,
    pub(crate) view: View<'a>,
    pub(crate) limits: &'a Limits,
}

impl Server<'_> {
    /// The ancestors of the requested transactions that the peer lacks, from the requested position
    /// on.
    pub(crate) fn ancestors(
        &self,
        request: &GetAncestors,
        spend: &mut dyn FnMut(u64) -> bool,
    ) -> Vec<Message> {
        let highest_known = self.highest(&request.have);
        if highest_known.is_none() {
            // A new node, which shares no transaction.
            return self.log(Position::ZERO, request, spend);
        }
        let stored = |id: &TxId| self.view.store.entry(id);
        let (ancestors, cost) = self.tangle.ancestors(
            &request.want,
            &request.have,
            self.limits.ancestors_walk_max,
            &stored,
        );
        if !spend(cost * VISIT_COST_BYTES) {
            return AnswerBuilder::new(0, request.from, spend).finish();
        }
        let Some(ancestors) = ancestors else {
            let lowest = self.positions(&request.want).min().min(highest_known);
            let start = Position(lowest.map_or(0, |at| at.0.saturating_sub(LOG_OVERLAP)));
            return self.log(start, request, spend);
        };
        let mut answer = AnswerBuilder::new(self.limits.ancestors_bytes, request.from, spend);
        for ancestor in ancestors.into_iter().filter(|ancestor| ancestor.position >= request.from) {
            if !answer
                .add(ancestor.position, ancestor.bytes, || self.view.transaction(&ancestor.id))
            {
                break;
            }
        }
        answer.finish()
    }

    fn positions(&self, ids: &[TxId]) -> impl Iterator<Item = Position> {
        ids.iter().filter_map(|id| {
            let stored = || self.view.store.entry(id).map(|entry| entry.position);
            self.tangle.position(id).or_else(stored)
        })
    }

    fn highest(&self, ids: &[TxId]) -> Option<Position> {
        self.positions(ids).max()
    }

    /// Transactions in log order: from the requested position, else from `start`, to the last
    /// requested transaction.
    fn log(
        &self,
        start: Position,
        request: &GetAncestors,
        spend: &mut dyn FnMut(u64) -> bool,
    ) -> Vec<Message> {
        let mut answer = AnswerBuilder::new(self.limits.ancestors_bytes, request.from, spend);
        let Some(last) = self.highest(&request.want) else { return answer.finish() };
        let mut from = if request.from > Position::ZERO { request.from } else { start };
        while from <= last {
            let page = self.view.store.log(from, LOG_PAGE);
            let Some(end) = page.last() else { break };
            from = Position(end.position.0 + 1);
            for LogEntry { position, id, bytes, .. } in page {
                if position > last || !answer.add(position, bytes, || self.view.transaction(&id)) {
                    return answer.finish();
                }
            }
        }
        answer.finish()
    }

    /// The requested transactions that are here.
    pub(crate) fn transactions(
        &self,
        ids: &[TxId],
        spend: &mut dyn FnMut(u64) -> bool,
    ) -> Vec<Message> {
        let mut answer = AnswerBuilder::new(u64::MAX, Position::ZERO, spend);
        for bytes in ids.iter().filter_map(|id| self.view.transaction(id)) {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            if !answer.add(Position::ZERO, length, || Some(bytes)) {
                break;
            }
        }
        answer.finish()
    }

    /// Checkpoints by round, limited in length and by the budget of the peer. The next request of
    /// the peer starts from what it has then.
    pub(crate) fn checkpoints(
        &self,
        request: &GetCheckpoints,
        spend: &mut dyn FnMut(u64) -> bool,
    ) -> Vec<Message> {
        let mut parts = Vec::new();
        let mut room = self.limits.ancestors_bytes;
        let lowest = request.above.iter().min().copied().unwrap_or_default();
        let mut from = (lowest.0.saturating_add(1)).to_be_bytes().to_vec();
        'pages: loop {
            let page = self.view.store.records(Table::Checkpoint, &from, CHECKPOINTS_PAGE);
            let Some((last, _)) = page.last() else { break };
            from = [last.as_slice(), &[0]].concat();
            for (key, bytes) in page {
                let Some((round, author)) = slot_of(&key) else { continue };
                if round > request.to {
                    break 'pages;
                }
                if request.above.get(author.index()).is_some_and(|above| round <= *above) {
                    continue;
                }
                let length = bytes.len() as u64;
                if length > room || !spend(length) {
                    break 'pages;
                }
                room -= length;
                parts.push(Message::Checkpoint(bytes));
            }
        }
        parts.push(Message::End(End { next: None }));
        parts
    }

    /// The newest accepted checkpoint of a validator.
    pub(crate) fn newest_checkpoint(&self, author: Author) -> Vec<Message> {
        let newest =
            self.view.store.record(Table::State, &StateKey::NewestCheckpoint(author).to_bytes());
        let newest = newest.and_then(|bytes| CheckpointRef::from_bytes(&bytes).ok());
        let bytes = newest
            .and_then(|newest| self.view.store.record(Table::Checkpoint, &checkpoint_key(&newest)));
        let newest = bytes.map(Message::Checkpoint);
        newest.into_iter().chain([Message::End(End { next: None })]).collect()
    }

    /// One long value, if it is here.
    pub(crate) fn value(
        &self,
        value: Option<impl Encode>,
        spend: &mut dyn FnMut(u64) -> bool,
    ) -> Vec<Message> {
        let bytes = value.map(|value| Bytes::from(value.to_bytes())).unwrap_or_default();
        let is_paid = spend(bytes.len() as u64);
        let starts = (0..if is_paid { bytes.len() } else { 0 }).step_by(PART_BYTES_MAX);
        let parts = starts
            .map(|from| Message::Part(bytes.slice(from..bytes.len().min(from + PART_BYTES_MAX))));
        parts.chain([Message::End(End { next: None })]).collect()
    }

    /// A key, if it is here.
    pub(crate) fn key(&self, id: &KeyId) -> Vec<Message> {
        let key = self.view.key(id).map(Message::Key);
        key.into_iter().chain([Message::End(End { next: None })]).collect()
    }
}

/// Round and author in the key of a stored checkpoint.
fn slot_of(key: &[u8]) -> Option<(Round, Author)> {
    let (round, rest) = key.split_first_chunk::<8>()?;
    let (author, _) = rest.split_first_chunk::<2>()?;
    Some((Round(u64::from_be_bytes(*round)), Author(u16::from_be_bytes(*author))))
}

/// An answer that is limited in length.
struct AnswerBuilder<'a> {
    parts: Vec<Message>,
    room: u64,
    /// The position at which the answer started.
    from: Position,
    /// The position at which a truncated answer continues.
    continue_at: Option<Position>,
    spend: &'a mut dyn FnMut(u64) -> bool,
}

impl<'a> AnswerBuilder<'a> {
    fn new(room: u64, from: Position, spend: &'a mut dyn FnMut(u64) -> bool) -> Self {
        // An answer without any capacity continues where it started.
        let continue_at = (room == 0).then_some(from);
        Self { parts: Vec::new(), room, from, continue_at, spend }
    }

    /// Adds a transaction. Returns false once the answer is full.
    fn add(
        &mut self,
        position: Position,
        bytes: u32,
        read: impl FnOnce() -> Option<Bytes>,
    ) -> bool {
        let bytes = u64::from(bytes);
        if bytes > self.room || !(self.spend)(bytes) {
            // If not even one transaction fits, the answer continues where it started. So the peer
            // retries later instead of at once.
            self.continue_at = Some(if self.parts.is_empty() { self.from } else { position });
            return false;
        }
        self.room -= bytes;
        self.parts.extend(read().map(Message::Transaction));
        true
    }

    fn finish(mut self) -> Vec<Message> {
        self.parts.push(Message::End(End { next: self.continue_at }));
        self.parts
    }
}

impl View<'_> {
    /// The bytes of a transaction.
    pub(crate) fn transaction(&self, id: &TxId) -> Option<Bytes> {
        let pending = self.pending.attached.iter().rev().find(|attached| attached.tx.id() == *id);
        if let Some(attached) = pending {
            return Some(attached.tx.bytes().clone());
        }
        let entry = self.store.entry(id)?;
        let sealed = self.store.sealed_body(&entry.body).or_else(|| {
            let same_body = |attached: &&Attached| attached.tx.body_id() == entry.body;
            self.pending.attached.iter().find(same_body).map(|attached| attached.tx.sealed_body())
        })?;
        let mut bytes = Vec::with_capacity(Attachment::BYTES + sealed.len());
        entry.attachment.encode(&mut bytes);
        bytes.extend_from_slice(&sealed);
        Some(bytes.into())
    }

    /// A public key.
    pub(crate) fn key(&self, id: &KeyId) -> Option<crate::keys::PublicKey> {
        let pending = self.pending.keys.iter().find(|key| key.id() == *id).cloned();
        let is_removed = self.pending.records.removed_keys().contains(id);
        pending.or_else(|| self.store.key(id)).filter(|_| !is_removed)
    }
}
