//! Lost chunks: those that the ledger shows, and that a moved or restored seller lacks.
//!
//! A buyer knows a reading by the number of its chunk, and would pay again for it under another
//! number. A source with stored readings therefore omits those of the lost chunks. Their batches
//! state how many readings each chunk has, and the earliest and the latest time among them.

use std::collections::VecDeque;

use weft_core::{market::batch::SealedBatch, time::Time};

use crate::ledger::history::REORDERED_MAX;

/// The newest batches of the lost chunks.
#[derive(Clone, Debug, Default)]
pub struct LostChunks {
    /// Sequence after the chunks that are not lost.
    from: u64,
    /// Ascending, and at most [`REORDERED_MAX`].
    batches: Vec<SealedBatch>,
    /// The stated end of the readings in lost chunks whose batches are unknown.
    stated_end: Option<Time>,
}

/// Finds the last reading of the lost chunks in a source that keeps the order of its readings.
#[derive(Debug)]
pub struct EndSearch<'a> {
    /// The newest batches with consecutive numbers.
    batches: &'a [SealedBatch],
    /// Number of readings in these batches.
    count: usize,
    /// Times of the latest `count` readings of the source.
    times: VecDeque<Time>,
}

impl LostChunks {
    /// Selects the `batches` of the chunks at or above `from`.
    pub fn new(from: u64, mut batches: Vec<SealedBatch>) -> Self {
        batches.retain(|batch| batch.chunk >= from);
        batches.sort_by_key(|batch| batch.chunk);
        batches.dedup_by_key(|batch| batch.chunk);
        batches.drain(..batches.len().saturating_sub(REORDERED_MAX));
        Self { from, batches, stated_end: None }
    }

    /// Lets the readings up to `time` count as those of lost chunks.
    #[must_use]
    pub fn ending_at(self, time: Option<Time>) -> Self {
        Self { stated_end: time.filter(|time| *time > Time::ZERO), ..self }
    }

    /// The time of [`Self::ending_at`].
    pub const fn stated_end(&self) -> Option<Time> {
        self.stated_end
    }

    /// The batches, ascending.
    pub fn batches(&self) -> &[SealedBatch] {
        &self.batches
    }

    /// Time of the latest reading in the newest chunk; `None` if no chunk is lost.
    pub fn until(&self) -> Option<Time> {
        self.batches.last().map(|newest| newest.last).max(self.stated_end)
    }

    /// Whether the batch of each lost chunk is known.
    pub fn is_complete(&self) -> bool {
        self.batches.iter().zip(self.from..).all(|(batch, number)| batch.chunk == number)
    }

    /// Whether a lost chunk can have a reading at `time`. Unknown batches count as earlier than the
    /// known ones, which holds for a source in the order of time.
    pub fn may_contain(&self, time: Time) -> bool {
        self.batches.iter().any(|batch| (batch.first..=batch.last).contains(&time))
            || self.stated_end.is_some_and(|end| time <= end)
            || (!self.is_complete() && self.batches.iter().any(|batch| time <= batch.last))
    }

    /// Starts a search at a reading that is not after the first one of the known batches.
    pub fn search_end(&self) -> EndSearch<'_> {
        let runs = self.batches.chunk_by(|one, next| one.chunk.saturating_add(1) == next.chunk);
        let batches = runs.last().unwrap_or_default();
        EndSearch { batches, count: batches.iter().map(readings_of).sum(), times: VecDeque::new() }
    }
}

impl EndSearch<'_> {
    /// Adds the next reading of the source. Returns whether the batches describe exactly the
    /// readings up to this one. Equal times and times out of order do not disturb that comparison.
    pub fn is_end(&mut self, time: Time) -> bool {
        self.times.push_back(time);
        if self.times.len() > self.count {
            self.times.pop_front();
        }
        let is_in = |batch: &SealedBatch| (batch.first..=batch.last).contains(&time);
        if self.times.len() < self.count || !self.batches.last().is_some_and(is_in) {
            return false;
        }
        let mut end = self.count;
        self.batches.iter().rev().all(|batch| {
            let start = end - readings_of(batch);
            let times = self.times.range(start..end);
            end = start;
            times.clone().min() == Some(&batch.first) && times.max() == Some(&batch.last)
        })
    }
}

/// Number of readings apart from the blinding.
fn readings_of(batch: &SealedBatch) -> usize {
    usize::from(batch.count).saturating_sub(1).max(1)
}
