//! Gaps: sequences of a private stream whose chunks a restore has lost, or an erasure has deleted.
//!
//! Invariant: each sequence below the length of a stream has a chunk, lies in a gap, or was deleted
//! by age. No key of a sequence in a gap is released, and the sequence is never used again.

use std::ops::Range;

use super::{
    PrivateStore, PrivateStream, Records,
    chunks::{PENDING, parse_pending},
    erasures::remove_chunk,
    numbered, single, split_array,
};
use crate::store::{StoreError, Table, WriteBatch};

const GAP: u8 = b'g';

/// A run of sequences without chunks.
pub(super) struct Gap {
    pub(super) sequences: Range<u64>,
    /// Whether an erasure made the gap, which then has one sequence and can have a remnant.
    pub(super) is_erased: bool,
}

impl PrivateStore {
    /// Makes `next` the lowest sequence of the next chunk. Returns the skipped sequences. The call
    /// must not overlap with [`Self::seal`] for the same stream.
    pub async fn skip_to(
        &self,
        stream: &PrivateStream,
        next: u64,
    ) -> Result<Range<u64>, StoreError> {
        let _erasing = self.erasing.read().await;
        let gap = self.length(stream).await?..next;
        if !gap.is_empty() {
            let mut writes = WriteBatch::default();
            Gap { sequences: gap.clone(), is_erased: false }.put(&stream.key(), &mut writes);
            stream.set_length(next, &mut writes);
            self.writer.write(writes).await?;
            self.notify(&stream.key());
        }
        Ok(gap)
    }

    /// Returns the first sequence from `sequence` on that is neither deleted nor in a gap.
    pub async fn next_kept(
        &self,
        stream: &PrivateStream,
        sequence: u64,
    ) -> Result<u64, StoreError> {
        let key = stream.key();
        let mut next = self.first(stream).await?.max(sequence);
        let read = move |records: &Records| {
            while let Some(gap) = records.gap_around(&key, next)? {
                next = gap.sequences.end;
            }
            Ok(next)
        };
        self.records.query(read).await
    }

    /// Returns the runs of sequences that a restore has lost, and that end after `first`.
    #[doc(hidden)]
    pub async fn lost(
        &self,
        stream: &PrivateStream,
        first: u64,
    ) -> Result<Vec<Range<u64>>, StoreError> {
        let key = stream.key();
        let read = move |records: &Records| {
            let mut lost = Vec::new();
            let mut next = first;
            while let Some(gap) = records.gap_from(&key, next)? {
                next = gap.sequences.end;
                if !gap.is_erased {
                    lost.push(gap.sequences);
                }
            }
            Ok(lost)
        };
        self.records.query(read).await
    }

    /// Returns the number of the first message of each pending chunk.
    pub async fn pending_messages(&self) -> Result<Vec<u64>, StoreError> {
        let pending = self.records.query(|records| records.all(PENDING)).await?;
        let first = |(_, value): &(_, bytes::Bytes)| Ok(parse_pending(value)?.1.first().copied());
        pending.iter().filter_map(|record| first(record).transpose()).collect()
    }

    /// Turns each pending chunk that begins with one of `messages` into a gap. Without its messages
    /// a chunk never becomes final, and readers would wait for that chunk for ever.
    pub async fn abandon(&self, messages: &[u64]) -> Result<(), StoreError> {
        let mut writes = WriteBatch::default();
        for (key, value) in self.records.query(|records| records.all(PENDING)).await? {
            let (sequence, own) = parse_pending(&value)?;
            if let Some((stream, _)) = key.split_last_chunk::<8>()
                && own.first().is_some_and(|first| messages.contains(first))
            {
                writes.remove(Table::Single, &single(PENDING, &key));
                writes.remove(Table::Chunk, &numbered(stream, sequence));
                writes.remove(Table::Ciphertext, &numbered(stream, sequence));
                Gap { sequences: sequence..sequence + 1, is_erased: false }
                    .put(stream, &mut writes);
            }
        }
        self.writer.write(writes).await
    }
}

impl Records {
    /// Returns the gap that contains `sequence`.
    pub(super) fn gap_around(
        &self,
        stream: &[u8],
        sequence: u64,
    ) -> Result<Option<Gap>, StoreError> {
        Ok(self.gap_from(stream, sequence)?.filter(|gap| gap.sequences.contains(&sequence)))
    }

    /// Adds the removal of all gaps and remnants of a stream to `writes`.
    pub(super) fn remove_gaps(
        &self,
        stream: &[u8],
        mut writes: WriteBatch,
    ) -> Result<WriteBatch, StoreError> {
        let mut next = 0;
        while let Some(gap) = self.gap_from(stream, next)? {
            next = gap.sequences.end;
            remove_gap(stream, next, &mut writes);
            remove_chunk(stream, next - 1, &mut writes);
        }
        Ok(writes)
    }

    /// Returns the first gap that ends after `sequence`.
    fn gap_from(&self, stream: &[u8], sequence: u64) -> Result<Option<Gap>, StoreError> {
        let Some(value) = self.first_from(&single(GAP, stream), sequence)? else { return Ok(None) };
        let (start, rest) = split_array(&value, "a gap")?;
        let (end, rest) = split_array(rest, "a gap")?;
        let sequences = u64::from_le_bytes(start)..u64::from_le_bytes(end);
        Ok(Some(Gap { sequences, is_erased: !rest.is_empty() }))
    }
}

impl Gap {
    pub(super) fn put(&self, stream: &[u8], writes: &mut WriteBatch) {
        let Range { start, end } = self.sequences;
        let mut value = [start, end].map(u64::to_le_bytes).concat();
        value.extend(self.is_erased.then_some(1));
        writes.put(Table::Single, &numbered(&single(GAP, stream), end - 1), value);
    }
}

/// Adds the removal of the gap that ends before the sequence `end` to `writes`.
pub(super) fn remove_gap(stream: &[u8], end: u64, writes: &mut WriteBatch) {
    writes.remove(Table::Single, &numbered(&single(GAP, stream), end - 1));
}
