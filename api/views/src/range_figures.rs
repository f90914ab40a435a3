//! Figures of a proven range, by the times of its decoded readings.
//!
//! The content of one reading can have several times, as a SenML pack has. So these figures can
//! differ from [`ProvenRange::summary`], which decodes no content.

use std::vec::Vec;

use weft_core::{
    count::ProvenRange,
    time::{Span, Time},
};

/// The signs that an issuer has dropped or delayed readings before their commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RangeFigures {
    /// Number of decoded readings.
    pub readings: u64,
    /// Number of sealed batches without their plaintext. Gaps inside of them are unknown.
    pub unopened: u64,
    /// The longest part of the span without a reading, in device time.
    pub longest_gap: (Time, Time),
    /// The longest time between two readings, also if their device times lie outside of the span.
    pub longest_pause: Option<(Time, Time)>,
    /// The longest time from a reading to its commit.
    pub largest_delay: Span,
}

impl RangeFigures {
    /// `decoded` has the device time and the commit time of each reading that `range` shows.
    pub fn new(range: &ProvenRange<'_>, decoded: impl IntoIterator<Item = (Time, Time)>) -> Self {
        let mut all = Vec::from_iter(decoded);
        let readings = all.len() as u64;
        let mut unopened = 0;
        for entry in range.readings.iter().filter(|entry| entry.chunk.is_none()) {
            if let Some(batch) = entry.sealed_batch() {
                unopened += 1;
                all.extend([batch.first, batch.last].map(|time| (time, entry.committed)));
            }
        }
        let delays = all.iter().map(|(time, committed)| committed.since(*time));
        let largest_delay = delays.max().unwrap_or_default();
        let mut times = Vec::from_iter(all.into_iter().map(|(time, _)| time));
        times.sort_unstable();
        let longest_pause = longest_step(&times);
        times.retain(|time| (range.since..range.until).contains(time));
        let bounded = [&[range.since], times.as_slice(), &[range.until]].concat();
        let longest_gap = longest_step(&bounded).unwrap_or((range.since, range.until));
        Self { readings, unopened, longest_gap, longest_pause, largest_delay }
    }
}

/// The first of the longest steps between ascending times.
fn longest_step(times: &[Time]) -> Option<(Time, Time)> {
    let steps = times.iter().copied().zip(times.iter().copied().skip(1));
    steps.rev().max_by_key(|(from, to)| to.since(*from))
}
