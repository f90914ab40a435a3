//! Records of a seller about the times at which the readings of its chunks were measured.
//!
//! ```text
//! Single     "measured"             sequence 8: each lower chunk has its times, if it needs them
//! Progress   "times" | sequence 8   first time 8 | last time 8, if the batch has other ones
//! ```

use std::ops::{Range, RangeInclusive};

use weft_core::{
    codec::{Decode as _, Encode as _, Reader},
    market::batch::{Chunk, SealedBatch},
    time::Time,
};

use super::{
    SellerRecords, StoreError, StoredChunk, Table, WriteBatch, records_below, seller::put_number,
};
use crate::{
    purchase::measured_times,
    seal::{self, StreamSecret},
};

/// A seller has no other use for this table of buyers.
const TIMES: Table = Table::Progress;

const MEASURED: &[u8] = b"measured";
const PREFIX: &[u8] = b"times";

/// The sequence of a chunk, and the times of its first and its last measurement.
pub(crate) type MeasuredChunk = (u64, RangeInclusive<Time>);

impl SellerRecords {
    /// Whether the records show that no measurement of the chunk with `batch` lies in `spans`.
    pub(crate) fn is_measured_outside(
        &self,
        batch: &SealedBatch,
        spans: &[Range<Time>],
    ) -> Result<bool, StoreError> {
        let what = "the times of a chunk";
        if batch.chunk >= self.number(MEASURED, what)?.unwrap_or(0) {
            return Ok(false);
        }
        let times = match self.store().read(TIMES, &times_key(batch.chunk))? {
            Some(value) => decode_times(&value).ok_or(StoreError::Damaged { what })?,
            None => batch.first..=batch.last,
        };
        Ok(spans.iter().all(|span| span.end <= *times.start() || *times.end() < span.start))
    }

    /// Reads the times that differ from those of the batches. First adds the times of those
    /// `chunks` that an earlier program has stored.
    pub(crate) fn measured(
        &self,
        chunks: &[StoredChunk],
        secret: &StreamSecret,
    ) -> Result<Vec<MeasuredChunk>, StoreError> {
        let what = "the times of a chunk";
        let from = self.number(MEASURED, what)?.unwrap_or(0);
        let mut writes = WriteBatch::default();
        for StoredChunk { batch, .. } in chunks.iter().filter(|it| it.batch.chunk >= from) {
            let Some(ciphertext) = self.ciphertext(batch.chunk)? else { continue };
            if let Ok(chunk) = seal::open(batch, &secret.key(batch.chunk), &ciphertext) {
                put_times(&mut writes, batch, &chunk);
            }
        }
        if !writes.is_empty() {
            self.store().write(&writes)?;
        }
        let decode = |key: &[u8], value: &[u8]| {
            Some((u64::from_be_bytes(key.try_into().ok()?), decode_times(value)?))
        };
        let records = records_below(&**self.store(), TIMES, PREFIX)?;
        let decoded = records.iter().map(|(key, value)| decode(key.strip_prefix(PREFIX)?, value));
        decoded.collect::<Option<_>>().ok_or(StoreError::Damaged { what })
    }
}

/// Writes the times of a chunk. Returns them if they differ from those of its batch.
pub(crate) fn put_times(
    writes: &mut WriteBatch,
    batch: &SealedBatch,
    chunk: &Chunk,
) -> Option<MeasuredChunk> {
    put_number(writes, MEASURED, batch.chunk.saturating_add(1));
    let times = measured_times(chunk.without_blinding())?;
    if times == (batch.first..=batch.last) {
        return None;
    }
    let value = [times.start().to_bytes(), times.end().to_bytes()].concat();
    writes.put(TIMES, &times_key(batch.chunk), value);
    Some((batch.chunk, times))
}

/// Deletes the times of a chunk.
pub(super) fn drop_times(writes: &mut WriteBatch, sequence: u64) {
    writes.remove(TIMES, &times_key(sequence));
}

fn decode_times(value: &[u8]) -> Option<RangeInclusive<Time>> {
    let reader = &mut Reader::new(value);
    Some(Time::decode(reader).ok()?..=Time::decode(reader).ok()?)
}

fn times_key(sequence: u64) -> Vec<u8> {
    [PREFIX, &sequence.to_be_bytes()].concat()
}
