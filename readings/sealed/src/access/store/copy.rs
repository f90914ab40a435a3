//! Copies: the chunks of another gateway, in a private store that has no stream of its own.
//!
//! A chunk keeps the sequence that it has at its owner. A chunk without a proof is stored as a
//! remnant without a body, so that each reader can tell it from a proved one.
//!
//! Invariant: the chunks of a stream, its length and its [`CopyState`] change in one batch.

use std::ops::Range;

use weft_core::{codec::Encode as _, device::AccountRef, digest::BodyId, time::Time};

use super::{
    PrivateStore, PrivateStream, Records,
    chunks::{ChunkHead, Gap, STREAM, encode_pending},
    deletion::{ERASURES, put_remnant},
    index::NUMBERS,
    numbered,
    reads::damaged,
    single, split_array,
};
use crate::{
    access::{CutChunk, ReleasedChunk},
    store::{Store as _, StoreError, Table, WriteBatch},
};

const COPY: u8 = b'b';

/// Approximate size of the keys and records of a chunk without its readings, in bytes.
const RECORD_BYTES: u64 = 512;

/// A part of a stream, as its owner has released it.
#[derive(Clone, Debug)]
pub enum CopiedPart {
    /// A chunk whose batch the committee has certified.
    Proved(Box<ReleasedChunk>),
    /// A chunk of which the node has no proof.
    Unproved(Box<ReleasedChunk>),
    /// Some readings of a chunk.
    Cut(Box<CutChunk>),
    /// The readings of a chunk that the copy wants, if any. Its body is zero without a proof.
    Selected(Box<CutChunk>),
    /// The owner releases no reading of the chunks below `end`.
    Gap {
        /// Sequence of the next chunk.
        end: u64,
    },
}

/// The figures of a copied stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyState {
    /// Approximate size on disk, in bytes.
    pub bytes: u64,
    /// The number after the last arrival number of a chunk.
    pub arrivals_end: u64,
}

impl CopiedPart {
    /// The time of the newest reading; `None` for a gap.
    pub fn last(&self) -> Option<Time> {
        match self {
            Self::Proved(chunk) | Self::Unproved(chunk) => Some(chunk.batch.last),
            Self::Cut(chunk) | Self::Selected(chunk) => Some(chunk.batch.last),
            Self::Gap { .. } => None,
        }
    }

    /// Approximate size on disk, in bytes.
    pub fn bytes(&self) -> u64 {
        let content = match self {
            Self::Proved(chunk) | Self::Unproved(chunk) => chunk.ciphertext.len(),
            Self::Cut(chunk) | Self::Selected(chunk) => chunk.bytes(),
            Self::Gap { .. } => 0,
        };
        stored_bytes(1, content as u64)
    }

    fn sequences(&self, next: u64) -> Range<u64> {
        let sequence = match self {
            Self::Proved(chunk) | Self::Unproved(chunk) => chunk.batch.chunk,
            Self::Cut(chunk) | Self::Selected(chunk) => chunk.batch.chunk,
            Self::Gap { end } => return next..*end,
        };
        sequence..sequence.saturating_add(1)
    }
}

impl CopyState {
    fn put(self, stream: &[u8], writes: &mut WriteBatch) {
        let value = [self.bytes, self.arrivals_end].map(u64::to_le_bytes).concat();
        writes.put(Table::Single, &single(COPY, stream), value);
    }
}

/// Calls that change one stream must not overlap.
impl PrivateStore {
    /// Appends `parts`, which begin at the length of the stream. [`Self::visit_messages`] finds
    /// each part that has an arrival number; those numbers ascend.
    pub async fn append_copy(
        &self,
        stream: &PrivateStream,
        parts: Vec<(CopiedPart, Option<u64>)>,
    ) -> Result<CopyState, StoreError> {
        let _erasing = self.erasing.read().await;
        let stream = stream.clone();
        let read = move |records: &Records| records.copy_writes(&stream, parts);
        let (writes, state) = self.records.query(read).await?;
        self.writer.write(writes).await.map(|()| state)
    }

    /// Deletes one page of the oldest chunks, as [`Self::expire`] does. `None` if there is none.
    pub async fn expire_copy(
        &self,
        stream: &PrivateStream,
        limit: Time,
    ) -> Result<Option<CopyState>, StoreError> {
        let _rewriting = self.rewriting.write().await;
        let own = stream.clone();
        let mut page = self.records.query(move |records| records.expire_page(&own, limit)).await?;
        if page.count == 0 {
            return Ok(None);
        }
        let mut state = self.copy_state(stream).await?;
        state.bytes = state.bytes.saturating_sub(stored_bytes(page.count, page.bytes));
        state.put(&stream.key(), &mut page.writes);
        self.writer.write(page.writes).await.map(|()| Some(state))
    }

    /// Deletes the erased readings, as [`Self::sweep`] does, and measures what remains.
    pub async fn sweep_copy(&self, stream: &PrivateStream) -> Result<CopyState, StoreError> {
        let mut state = self.copy_state(stream).await?;
        if self.sweep(stream).await? == 0 {
            return Ok(state);
        }
        let own = stream.clone();
        state.bytes = self.records.query(move |records| records.measure(&own)).await?;
        let mut writes = WriteBatch::default();
        state.put(&stream.key(), &mut writes);
        self.writer.write(writes).await.map(|()| state)
    }

    /// Returns the figures of a stream.
    pub async fn copy_state(&self, stream: &PrivateStream) -> Result<CopyState, StoreError> {
        let key = stream.key();
        self.records.query(move |records| records.copy_state(&key)).await
    }

    /// Deletes all streams of a device with its erasures. A crash leaves a part for the next call.
    pub async fn remove_copy(&self, device: AccountRef) -> Result<(), StoreError> {
        self.mark_erased().await?;
        let mut writes = WriteBatch::default();
        writes.remove(Table::Single, &single(ERASURES, &device.to_bytes()));
        self.writer.write(writes).await?;
        loop {
            let page = self.streams_of(device, None).await?;
            if page.is_empty() {
                return Ok(());
            }
            for stream in page {
                let mut writes = WriteBatch::default();
                writes.remove(Table::Single, &single(COPY, &stream.key()));
                self.writer.write(writes).await?;
                self.erase(&stream).await?;
            }
        }
    }
}

impl Records {
    fn copy_state(&self, stream: &[u8]) -> Result<CopyState, StoreError> {
        let what = "a copied stream";
        let found = self.0.read(Table::Single, &single(COPY, stream))?;
        let Some(value) = found else { return Ok(CopyState::default()) };
        let (bytes, rest) = split_array(&value, what)?;
        let arrivals_end = u64::from_le_bytes(split_array(rest, what)?.0);
        Ok(CopyState { bytes: u64::from_le_bytes(bytes), arrivals_end })
    }

    fn copy_writes(
        &self,
        stream: &PrivateStream,
        parts: Vec<(CopiedPart, Option<u64>)>,
    ) -> Result<(WriteBatch, CopyState), StoreError> {
        let key = stream.key();
        let mut state = self.copy_state(&key)?;
        let mut next = self.counter(&single(STREAM, &key))?;
        let mut writes = WriteBatch::default();
        for (part, arrival) in parts {
            let sequences = part.sequences(next);
            // Another gateway states the sequences, and the store adds to them without a check.
            if sequences.start != next || sequences.is_empty() || sequences.end > u64::MAX / 4 {
                return Err(StoreError::Damaged { what: "the order of copied chunks" });
            }
            if let Some(number) = arrival {
                let value = encode_pending(next, &[number]);
                writes.put(Table::Single, &numbered(&single(NUMBERS, &key), number), value);
                state.arrivals_end = number + 1;
            }
            next = sequences.end;
            let is_selected = matches!(part, CopiedPart::Selected(_));
            let remnant = match part {
                CopiedPart::Proved(chunk) => {
                    let ReleasedChunk { body, batch, key: secret, ciphertext } = *chunk;
                    state.bytes += stored_bytes(1, ciphertext.len() as u64);
                    writes.put(Table::Ciphertext, &numbered(&key, batch.chunk), ciphertext);
                    ChunkHead { batch, key: secret, body }.put(&key, &mut writes);
                    continue;
                }
                CopiedPart::Unproved(chunk) => Some(CutChunk::of(&chunk).map_err(damaged)?),
                CopiedPart::Cut(chunk) | CopiedPart::Selected(chunk) => Some(*chunk),
                CopiedPart::Gap { .. } => None,
            };
            let remnant = remnant.filter(|chunk| !chunk.readings.is_empty());
            // In its stored form, which is what its deletion subtracts.
            state.bytes += stored_bytes(1, remnant.as_ref().map_or(0, CutChunk::bytes) as u64);
            Gap { sequences, is_erased: is_selected || remnant.is_some() }.put(&key, &mut writes);
            if let Some(chunk) = remnant {
                let body = if is_selected { chunk.body } else { BodyId::ZERO };
                put_remnant(&key, CutChunk { body, ..chunk }, &mut writes)?;
            }
        }
        stream.set_length(next, &mut writes);
        state.put(&key, &mut writes);
        Ok((writes, state))
    }

    fn measure(&self, stream: &PrivateStream) -> Result<u64, StoreError> {
        let mut next = self.first(&stream.key())?;
        let mut bytes = 0;
        loop {
            let parts = self.parts(stream, next..u64::MAX)?;
            let Some(last) = parts.last() else { return Ok(bytes) };
            next = last.end();
            bytes += parts.iter().map(|part| stored_bytes(1, part.bytes() as u64)).sum::<u64>();
        }
    }
}

const fn stored_bytes(chunks: u64, content: u64) -> u64 {
    chunks * RECORD_BYTES + content
}
