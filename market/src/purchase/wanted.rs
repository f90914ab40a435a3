//! Wanted chunks: the rules by which the times of readings select the chunks of a subscription.
//!
//! A device states the time of each reading. That time can be early, late, repeated or far in the
//! future, so the chunks of a stream are in no order of time.
//!
//! Invariant: the times of a chunk decide about that chunk alone. They never say where a stream
//! begins or continues, because one wrong time would then buy a history or stop a subscription.

use std::{collections::VecDeque, ops::Range, slice};

use weft_core::{
    market::batch::Reading,
    time::{Span, Time},
};

use super::{
    ChunkSet,
    facts::{ALL_TIMES, Decision, Facts},
    measured_times,
};
use crate::frame::PeriodQuote;

/// Time by which a live reading may be older than the start of a subscription. No two clocks agree,
/// and many sensors state whole seconds.
const CLOCK_LAG_MAX: Span = Span::from_secs(60);

/// Maximum number of kept readings whose times a search knows. It forgets the oldest ones.
const KEPT_TIMES_MAX: usize = 1 << 20;

/// Number of kept readings from which their earliest time is not that of one wrong clock.
const LONG_HISTORY: usize = 1_024;

/// Maximum number of requests in a search for chunks that are sold again. The buyer pays for
/// further ones, and stops at the first repeat.
const QUOTES_MAX: usize = 128;

/// Keeps a session of a subscription from buying what was measured before its start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct StartFilter {
    /// Time of the first wanted measurement; `None` for a purchase that is no subscription.
    pub(super) since: Option<Time>,
    /// The seller has quoted the chunks below this one as wanted.
    pub(super) quoted_end: u64,
    /// The early chunk at which the last session has stopped.
    pub(super) stop: Option<EarlyChunk>,
}

/// A chunk without a measurement since the start of the subscription.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EarlyChunk {
    Unpaid,
    /// Its batch had the times at which its messages arrived, and not those of their measurements.
    Paid,
}

/// The times of the first and the last measurement of each kept reading, in the order of arrival.
#[derive(Clone, Debug, Default)]
pub(super) struct KeptTimes(VecDeque<[Time; 2]>);

/// The same times, sorted for a search.
pub(super) struct SortedTimes {
    firsts: Vec<Time>,
    lasts: Vec<Time>,
}

/// The first run of chunks from `from` on in which each has a measurement at `since` or later.
/// Without such a chunk, the run is empty and lies at the next chunk of the seller.
pub(super) fn first_wanted(facts: &Facts, since: Time, from: u64) -> Decision<Range<u64>> {
    // First, so that no wanted chunk below `next` can appear after the search by time.
    let next = facts.stock()?.end.max(from);
    let run = &facts.run(since..ALL_TIMES.end, from..u64::MAX)?.chunks;
    Ok(if run.is_empty() || run.start < from { next..next } else { run.clone() })
}

/// The end of the leading `chunks` that the seller quotes as measured before `since`.
pub(super) fn early_end(facts: &Facts, since: Time, chunks: Range<u64>) -> Decision<u64> {
    if chunks.is_empty() || since == ALL_TIMES.start {
        return Ok(chunks.start);
    }
    let run = &facts.run(ALL_TIMES.start..since, chunks.clone())?.chunks;
    let is_leading = run.start == chunks.start && run.end > chunks.start;
    Ok(if is_leading { run.end.min(chunks.end) } else { chunks.start })
}

impl StartFilter {
    /// Whether the session must stop before an unpaid chunk whose batch ends at `last`. The seller
    /// then says whether the chunk is wanted, because a message can be older than its measurements.
    pub(crate) fn stops_before(&mut self, sequence: u64, last: Time) -> bool {
        let is_early = self.is_early(sequence, last);
        if is_early {
            self.stop.get_or_insert(EarlyChunk::Unpaid);
        }
        is_early
    }

    /// Whether the session must stop after a paid chunk, because more of an old backlog can follow.
    pub(crate) fn stops_after(&mut self, sequence: u64, readings: &[Reading]) -> bool {
        let is_early = self.since.is_some()
            && !readings.is_empty()
            && readings.iter().all(|reading| self.is_early(sequence, span_of(reading)[1]));
        if is_early {
            self.stop = Some(EarlyChunk::Paid);
        }
        is_early
    }

    fn is_early(&self, sequence: u64, time: Time) -> bool {
        sequence >= self.quoted_end && self.since.is_some_and(|since| time + CLOCK_LAG_MAX < since)
    }
}

impl KeptTimes {
    pub(super) fn add_chunk(&mut self, readings: &[Reading]) {
        // Each start of a purchase reads all chunks, so one message stands for the others of its
        // chunk. If that is wrong, the buyer recognises a repeat only after its payment.
        let has_own_times = readings.last().is_some_and(|last| span_of(last) != [last.time; 2]);
        for reading in readings {
            self.0.push_back(if has_own_times { span_of(reading) } else { [reading.time; 2] });
        }
        self.0.drain(..self.0.len().saturating_sub(KEPT_TIMES_MAX));
    }

    pub(super) fn into_sorted(self) -> SortedTimes {
        let sorted = |end: fn(&[Time; 2]) -> Time| {
            let mut times = Vec::from_iter(self.0.iter().map(end));
            times.sort_unstable();
            times
        };
        SortedTimes { firsts: sorted(|[first, _]| *first), lasts: sorted(|[_, last]| *last) }
    }
}

impl SortedTimes {
    /// Finds the `chunks` that have the times of kept readings, and so are probably sold again.
    pub(super) fn find_resold(&self, facts: &Facts, chunks: Range<u64>) -> Decision<ChunkSet> {
        let mut resold = ChunkSet::default();
        let mut undecided = vec![chunks];
        for _ in 0..QUOTES_MAX {
            let Some(part) = undecided.pop().filter(|part| !part.is_empty()) else { break };
            let quote = facts.run(ALL_TIMES, part)?;
            let Range { start, end } = quote.chunks;
            if self.is_resold(quote) {
                resold.insert(start..end);
            } else if end.saturating_sub(start) > 1 && self.count_within(quote) > 0 {
                let middle = start.midpoint(end);
                undecided.extend([middle..end, start..middle]);
            }
        }
        Ok(resold)
    }

    fn is_resold(&self, quote: &PeriodQuote) -> bool {
        // A directory deletes its oldest readings, so it can have bought those before a history.
        if self.firsts.len() >= LONG_HISTORY
            && self.firsts.first().is_some_and(|earliest| quote.last < *earliest)
        {
            return true;
        }
        let has_both_ends = self.firsts.binary_search(&quote.first).is_ok()
            && self.lasts.binary_search(&quote.last).is_ok();
        let kept = self.count_within(quote);
        // Among several chunks, a late reading could hide in the place of an erased one.
        let is_single = quote.chunks.end.saturating_sub(quote.chunks.start) == 1;
        has_both_ends && (kept == quote.readings || (is_single && kept > quote.readings))
    }

    fn count_within(&self, quote: &PeriodQuote) -> u64 {
        let start = self.firsts.partition_point(|time| *time < quote.first);
        let end = self.firsts.partition_point(|time| *time <= quote.last);
        end.saturating_sub(start) as u64
    }
}

fn span_of(reading: &Reading) -> [Time; 2] {
    let measured = measured_times(slice::from_ref(reading));
    measured.map_or([reading.time; 2], |times| [*times.start(), *times.end()])
}
