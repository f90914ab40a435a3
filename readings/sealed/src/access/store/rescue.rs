//! Rescued readings: those that waited in a restored copy, and that the lost run has sealed.
//!
//! The key of their chunk is lost, so they have no proof. A new chunk would prove them, but each
//! reader who has the lost chunk would count them twice. So they become the remnant of that chunk.
//!
//! Invariant: the sequence stays a lost one, because the chunk can have had further readings.
//! Sessions report it as a gap, and only [`PrivateStore::read_remaining`] returns the readings. A
//! fleet has readers only in sessions, so those that know cut chunks get its readings as one.

use std::ops::Range;

use weft_core::{
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    time::Time,
};
use weft_formats::signed::Signatures;

use super::{
    PrivateStore, PrivateStream,
    chunks::{Gap, encode_pending},
    deletion::{put_remnant, sealed_at},
    index::{NUMBERS, imported_key},
    numbered, single,
};
use crate::{
    access::CutChunk,
    store::{StoreError, Table, WriteBatch},
};

/// The first readings of a chunk that a restore has lost.
pub struct RescuedChunk {
    /// Body that contains the batch.
    pub body: BodyId,
    /// The batch, as on the ledger.
    pub batch: SealedBatch,
    /// The readings, with the ascending numbers of their messages.
    pub readings: Vec<(u64, Reading)>,
    /// The signatures of whole messages among them.
    pub signatures: Signatures,
    /// Whether the readings are those of an import, which no follower gets.
    pub is_imported: bool,
}

impl PrivateStore {
    /// Keeps `chunk`, and makes the stream continue after it. Returns the sequences that are lost
    /// now; none if the stream was beyond the chunk, so that a crash can repeat the call. The call
    /// must not overlap with [`Self::seal`] for the same stream. A fleet chunk ages from `now` on.
    pub async fn rescue(
        &self,
        stream: &PrivateStream,
        chunk: RescuedChunk,
        now: Time,
    ) -> Result<Range<u64>, StoreError> {
        let RescuedChunk { body, batch, readings, signatures, is_imported } = chunk;
        let _erasing = self.erasing.read().await;
        // Readers must not meet the gap before its remnant.
        let _rewriting = self.rewriting.write().await;
        let sequence = batch.chunk;
        let lost = self.length(stream).await?..sequence.saturating_add(1);
        let (mut messages, readings): (Vec<u64>, Vec<Reading>) = readings.into_iter().unzip();
        let Some(&last) = messages.last() else { return Ok(0..0) };
        if lost.is_empty() {
            return Ok(0..0);
        }
        let key = stream.key();
        let mut writes = WriteBatch::default();
        if is_imported {
            messages.clear();
            writes.put(Table::Single, &imported_key(&key, sequence), Vec::new());
        }
        if *stream == PrivateStream::fleet() {
            writes.extend(sealed_at(sequence, now));
        } else {
            let numbers_key = numbered(&single(NUMBERS, &key), last);
            writes.put(Table::Single, &numbers_key, encode_pending(sequence, &messages));
        }
        // A gap with a remnant has one sequence.
        for sequences in [lost.start..sequence, sequence..lost.end] {
            if !sequences.is_empty() {
                Gap { sequences, is_erased: false }.put(&key, &mut writes);
            }
        }
        let readings = (0..).zip(readings).collect();
        let remnant = CutChunk { body, batch, readings, signatures, is_rescued: true };
        put_remnant(&key, remnant, &mut writes)?;
        stream.set_length(lost.end, &mut writes);
        self.writer.write(writes).await?;
        self.notify(&key);
        Ok(lost)
    }
}
