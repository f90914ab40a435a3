//! Range summary: the signs that an issuer has dropped or delayed readings before their commit.

use alloc::vec::Vec;

use super::{CountedReading, ProvenRange};
use crate::{
    codec::Decode as _,
    market::batch::{Chunk, Reading, SealedBatch},
    time::{Span, Time},
    tx::ContentType,
};

/// Figures of a proven range. A batch counts with each of its readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangeSummary {
    /// Number of readings that the proof shows.
    pub readings: u64,
    /// Number of sealed batches without their plaintext. Gaps inside of them are unknown.
    pub unopened: u64,
    /// Start and end of the longest part of the span without a reading, in device time.
    pub longest_gap: (Time, Time),
    /// The longest time from a reading to its commit.
    pub largest_delay: Span,
}

impl CountedReading {
    /// The single readings: this one, or those of its batch or chunk. A reading without a clock has
    /// the time of its commit. `None` for a sealed batch without its chunk.
    pub fn opened(&self) -> Option<Vec<Reading>> {
        let Self { time, content_type, .. } = *self;
        let mut readings = match content_type {
            ContentType::SEALED_BATCH => self.chunk.as_ref()?.without_sealed_blinding().to_vec(),
            ContentType::BATCH if let Ok(batch) = Chunk::from_bytes(&self.bytes) => {
                batch.into_readings()
            }
            _ => Vec::from([Reading { time, content_type, bytes: self.bytes.to_vec() }]),
        };
        for reading in readings.iter_mut().filter(|reading| reading.time == Time::ZERO) {
            reading.time = self.committed;
        }
        Some(readings)
    }

    /// The sealed batch, if the reading is one.
    pub fn sealed_batch(&self) -> Option<SealedBatch> {
        let is_batch = self.content_type == ContentType::SEALED_BATCH;
        is_batch.then(|| SealedBatch::from_bytes(&self.bytes).ok()).flatten()
    }

    /// Whether the chunk, if there is one, is the plaintext of the sealed batch.
    pub(super) fn has_own_chunk(&self) -> bool {
        let is_own =
            |chunk: &Chunk| self.sealed_batch().is_some_and(|one| one.plain_root == chunk.root());
        self.chunk.as_ref().is_none_or(is_own)
    }
}

impl ProvenRange<'_> {
    /// Computes the figures.
    pub fn summary(&self) -> RangeSummary {
        let mut summary = RangeSummary {
            readings: 0,
            unopened: 0,
            longest_gap: (self.since, self.since),
            largest_delay: Span::default(),
        };
        let mut all = Vec::from([self.since, self.until]);
        for counted in &self.readings {
            let times = match counted.opened() {
                Some(readings) => {
                    summary.readings += readings.len() as u64;
                    readings.iter().map(|reading| reading.time).collect()
                }
                None => {
                    summary.unopened += 1;
                    Vec::from_iter(
                        counted.sealed_batch().iter().flat_map(|one| [one.first, one.last]),
                    )
                }
            };
            let delay = times.iter().min().map(|earliest| counted.committed.since(*earliest));
            summary.largest_delay = summary.largest_delay.max(delay.unwrap_or_default());
            all.extend(times.into_iter().filter(|time| (self.since..self.until).contains(time)));
        }
        all.sort_unstable();
        let gaps = all.iter().copied().zip(all.iter().copied().skip(1));
        let longest = gaps.rev().max_by_key(|(from, to)| to.since(*from));
        RangeSummary { longest_gap: longest.unwrap_or(summary.longest_gap), ..summary }
    }
}
