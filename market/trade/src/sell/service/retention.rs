//! Retention of a seller: deletes the oldest chunks beyond the limits, except the free sample.

use std::collections::VecDeque;

use weft_core::market::terms::Sample;
use weft_market::{
    seller::SampleRoom,
    store::{WriteBatch, drop_chunk, put_dropped},
};

use super::chunk_sealer::IN_FLIGHT_MAX;

/// Maximum number of deleted chunks per new chunk, which limits the size of a write.
const DROPS_MAX: usize = 1_024;

/// The stored chunks of one stream.
pub(super) struct Retention {
    /// Sequence and length of each chunk that can be deleted, oldest first.
    stored: VecDeque<(u64, u64)>,
    /// Total length of these chunks, in bytes.
    bytes: u64,
    bytes_max: u64,
    /// Maximum number of chunks for sale. No buyer can get older ones.
    listed_max: usize,
    sample: SampleRoom,
}

impl Retention {
    pub(super) const fn new(bytes_max: u64, listed_max: usize, sample: Sample) -> Self {
        let sample = SampleRoom::new(sample);
        Self { stored: VecDeque::new(), bytes: 0, bytes_max, listed_max, sample }
    }

    /// Number of readings that the sample still takes, if it takes any.
    pub(super) fn sample_readings(&self) -> Option<u16> {
        self.sample.readings()
    }

    /// Adds the sequence and the length of the next chunk.
    pub(super) fn add(&mut self, sequence: u64, bytes: u64, readings: u16) {
        if !self.sample.admit(readings) {
            self.stored.push_back((sequence, bytes));
            self.bytes += bytes;
        }
    }

    /// Deletes chunks below `end`. Returns the sequence below which no chunk is for sale then.
    pub(super) fn drop_oldest(&mut self, end: u64, batch: &mut WriteBatch) -> Option<u64> {
        let mut below = None;
        let kept_max = self.listed_max.saturating_add(IN_FLIGHT_MAX);
        let kept_min = self.stored.len().saturating_sub(DROPS_MAX);
        while (self.bytes > self.bytes_max || self.stored.len() > kept_max)
            && self.stored.len() > kept_min
            && let Some((sequence, bytes)) = self.stored.pop_front_if(|(first, _)| *first < end)
        {
            self.bytes = self.bytes.saturating_sub(bytes);
            drop_chunk(batch, sequence);
            below = Some(sequence.saturating_add(1));
        }
        below.inspect(|below| put_dropped(batch, *below))
    }
}
