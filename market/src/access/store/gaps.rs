//! Gaps: sequences of a private stream whose chunks a restore from an older copy has lost.
//!
//! Invariant: each sequence below the length of a stream has a chunk, lies in a gap, or was deleted
//! by age. A sequence in a gap is never released, and never used again.

use std::ops::Range;

use super::{
    PrivateStore, PrivateStream, Records,
    chunks::{PENDING, parse_pending},
    numbered, single, split_array,
};
use crate::store::{StoreError, Table, WriteBatch};

const GAP: u8 = b'g';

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
            put_gap(&stream.key(), &gap, &mut writes);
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
        let (key, mut next) = (stream.key(), self.first(stream).await?.max(sequence));
        let read = move |records: &Records| {
            while let Some(gap) = records.gap_around(&key, next)? {
                next = gap.end;
            }
            Ok(next)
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
                put_gap(stream, &(sequence..sequence + 1), &mut writes);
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
    ) -> Result<Option<Range<u64>>, StoreError> {
        Ok(self.gap_from(stream, sequence)?.filter(|gap| gap.contains(&sequence)))
    }

    /// Adds the removal of all gaps of a stream to `writes`.
    pub(super) fn remove_gaps(
        &self,
        stream: &[u8],
        mut writes: WriteBatch,
    ) -> Result<WriteBatch, StoreError> {
        let mut next = 0;
        while let Some(gap) = self.gap_from(stream, next)? {
            writes.remove(Table::Single, &numbered(&single(GAP, stream), gap.end - 1));
            next = gap.end;
        }
        Ok(writes)
    }

    /// Returns the first gap that ends after `sequence`.
    fn gap_from(&self, stream: &[u8], sequence: u64) -> Result<Option<Range<u64>>, StoreError> {
        let Some(value) = self.first_from(&single(GAP, stream), sequence)? else { return Ok(None) };
        let (start, rest) = split_array(&value, "a gap")?;
        Ok(Some(u64::from_le_bytes(start)..u64::from_le_bytes(split_array(rest, "a gap")?.0)))
    }
}

fn put_gap(stream: &[u8], gap: &Range<u64>, writes: &mut WriteBatch) {
    let value = [gap.start, gap.end].map(u64::to_le_bytes).concat();
    writes.put(Table::Single, &numbered(&single(GAP, stream), gap.end - 1), value);
}
