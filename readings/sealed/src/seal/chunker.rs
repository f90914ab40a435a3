//! Chunker: groups readings into chunks by count, time and size.
//!
//! Invariant: the chunks contain all readings in order, and no reading waits longer than
//! [`ChunkLimits::within`].

use weft_core::{
    market::batch::{CHUNK_BYTES_MAX, CHUNK_READINGS_MAX, Chunk, READING_BYTES_MAX, Reading},
    time::{Span, Time},
};

use super::blinding::BLINDING_BYTES;

/// Limits of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkLimits {
    /// Number of readings per chunk, 1 to [`CHUNK_READINGS_MAX`]. Larger chunks need fewer
    /// transactions and increase the exposure of the buyer. Default 1, for the lowest latency.
    pub count: usize,
    /// Maximum time from the first reading of a chunk to the end of the chunk. Default 1 s.
    pub within: Span,
}

impl Default for ChunkLimits {
    fn default() -> Self {
        Self { count: 1, within: Span::from_secs(1) }
    }
}

/// Invalid reading or setting. A matter for the seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkerError {
    /// The reading exceeds the maximum length.
    #[error("reading too long: at most {READING_BYTES_MAX} bytes, actual {actual}; split it")]
    ReadingTooLong {
        /// Length of the reading, in bytes.
        actual: usize,
    },
    /// The number of readings per chunk is invalid.
    #[error("invalid number of readings per chunk: {actual}; choose 1 to {CHUNK_READINGS_MAX}")]
    Count {
        /// The configured number.
        actual: usize,
    },
}

/// Encoded bytes before the readings of a chunk, and before the content of a reading.
const CHUNK_HEAD_BYTES: usize = 2;
const READING_HEAD_BYTES: usize = 14;

const HOUR_MS: u64 = 3_600_000;

/// Groups readings into chunks.
#[derive(Debug)]
pub struct Chunker {
    limits: ChunkLimits,
    readings: Vec<Reading>,
    bytes: usize,
    bytes_max: usize,
    /// Number of readings from which a chunk takes none of another hour.
    hourly_from: Option<usize>,
    /// Deadline of the current chunk.
    due: Option<Time>,
}

impl Chunker {
    /// Creates an empty chunker.
    pub fn new(limits: ChunkLimits) -> Result<Self, ChunkerError> {
        if limits.count == 0 || limits.count > CHUNK_READINGS_MAX {
            return Err(ChunkerError::Count { actual: limits.count });
        }
        Ok(Self {
            limits,
            readings: Vec::new(),
            bytes: CHUNK_HEAD_BYTES,
            bytes_max: CHUNK_BYTES_MAX,
            hourly_from: None,
            due: None,
        })
    }

    /// Leaves room for a blinding in each chunk.
    pub fn reserve_blinding(&mut self) {
        self.limits.count = self.limits.count.min(CHUNK_READINGS_MAX - 1);
        self.bytes_max = CHUNK_BYTES_MAX - READING_HEAD_BYTES - BLINDING_BYTES;
    }

    /// Sets the number of readings that completes a chunk, which leaves room for a blinding.
    pub fn set_count(&mut self, count: usize) {
        self.limits.count = count.clamp(1, CHUNK_READINGS_MAX - 1);
    }

    /// Sets the number of readings from which a chunk ends with the hour of its last reading.
    pub const fn set_hourly_from(&mut self, count: Option<usize>) {
        self.hourly_from = count;
    }

    /// Adds a reading. Returns a chunk if the reading completes it, or if the reading does not fit
    /// and starts the next one.
    pub fn push(&mut self, now: Time, reading: Reading) -> Result<Option<Chunk>, ChunkerError> {
        let actual = reading.bytes.len();
        if actual > READING_BYTES_MAX {
            return Err(ChunkerError::ReadingTooLong { actual });
        }
        let length = READING_HEAD_BYTES + actual;
        let begins_chunk = self.bytes + length > self.bytes_max || self.is_after_hour(&reading);
        let full = begins_chunk.then(|| self.take()).flatten();
        self.due.get_or_insert(now + self.limits.within);
        self.bytes += length;
        self.readings.push(reading);
        // If both are complete, the second chunk waits for the next reading or for its deadline.
        let is_full = self.readings.len() >= self.limits.count;
        Ok(full.or_else(|| is_full.then(|| self.take()).flatten()))
    }

    /// Number of the readings in the current chunk.
    pub const fn count(&self) -> usize {
        self.readings.len()
    }

    /// Whether the current chunk has room for all `readings`, by count and hour.
    pub fn has_room(&self, readings: &[Reading]) -> bool {
        self.readings.len() + readings.len() <= self.limits.count
            && !readings.first().is_some_and(|first| self.is_after_hour(first))
    }

    /// Adds readings that must share a chunk, whatever its count. Returns whether that chunk is
    /// complete. The caller keeps it within the limits of the ledger.
    pub fn push_together(&mut self, now: Time, readings: &[Reading]) -> bool {
        self.due.get_or_insert(now + self.limits.within);
        self.bytes += readings.iter().map(|it| READING_HEAD_BYTES + it.bytes.len()).sum::<usize>();
        self.readings.extend_from_slice(readings);
        self.readings.len() >= self.limits.count
    }

    /// Time at which [`Self::cut_due`] returns a chunk.
    pub const fn deadline(&self) -> Option<Time> {
        self.due
    }

    /// Returns the current chunk if its deadline has passed.
    pub fn cut_due(&mut self, now: Time) -> Option<Chunk> {
        self.due.is_some_and(|due| due <= now).then(|| self.take()).flatten()
    }

    /// Returns the current chunk, complete or not. For the end of the stream.
    pub fn take(&mut self) -> Option<Chunk> {
        let readings = core::mem::take(&mut self.readings);
        self.bytes = CHUNK_HEAD_BYTES;
        self.due = None;
        (!readings.is_empty()).then(|| Chunk::new(readings).expect("limits are kept by push"))
    }

    fn is_after_hour(&self, next: &Reading) -> bool {
        let hour = |reading: &Reading| reading.time.as_millis() / HOUR_MS;
        self.hourly_from.is_some_and(|count| self.readings.len() >= count)
            && self.readings.last().is_some_and(|last| hour(last) != hour(next))
    }
}
