//! Held chunks: those that a buyer has from other offers of the same stream and source.
//!
//! A new offer of a seller has the chunks of the earlier one under the same numbers, or continues
//! above them. Only a seller with an empty directory, whose node has pruned its batches, begins at
//! 0 again.
//!
//! Invariants:
//! - Each kept chunk is held by its number, or else guarded by its batch. So no answer of the
//!   seller leads to a second payment for a batch.
//! - A number is passed without an [`Omission`] only if the seller confirms its numbering or age.

use std::{
    collections::BTreeSet,
    mem,
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use weft_core::{digest::BodyId, market::batch::Reading, time::Time};

use super::{
    ChunkSet, End, Held, Holdings, Omission, OmissionCause, Predecessor, Subscribed,
    facts::{ALL_TIMES, Decision, Facts},
    measured_times,
    wanted::{SortedTimes, early_end, first_wanted},
};
use crate::{frame::PeriodQuote, window::WINDOW_MAX};

/// Maximum number of an offer's ranges in which the seller is asked for a chunk to compare.
const RANGES_MAX: usize = 16;

/// The properties by which a buyer recognises a kept chunk in the quote of a seller.
#[derive(Clone, Debug)]
pub struct ChunkMark {
    batch: BodyId,
    readings: u64,
    measured: Option<RangeInclusive<Time>>,
    /// The times of the messages, which a seller states if it cannot decode the measurements.
    received: Option<RangeInclusive<Time>>,
}

impl ChunkMark {
    /// Marks the chunk with these `readings`, whose batch is in the body `batch`.
    pub fn of(batch: BodyId, readings: &[Reading]) -> Self {
        let times = readings.iter().map(|reading| reading.time);
        let received = times.clone().min().zip(times.max()).map(|(first, last)| first..=last);
        Self {
            batch,
            readings: readings.len() as u64,
            measured: measured_times(readings),
            received,
        }
    }

    fn matches(&self, quote: &PeriodQuote) -> bool {
        let times = Some(quote.first..=quote.last);
        quote.readings == self.readings && (times == self.measured || times == self.received)
    }
}

pub(super) struct HeldSearch {
    holdings: Holdings,
    times: SortedTimes,
}

/// The relation between the numbers of the seller and those of kept chunks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Numbering {
    /// The same, below this chunk.
    Same(u64),
    /// Taken for the same below this chunk, although the seller has none of the kept batches.
    Unconfirmed(u64),
    Other,
}

/// The first chunk of a subscription, and the chunks that this start passes.
#[derive(Default)]
struct Start {
    first: u64,
    passed: Vec<Omission>,
    /// Chunks after the first one that the subscription passes too.
    resold: ChunkSet,
    is_waiting: bool,
}

impl HeldSearch {
    pub(super) fn new(mut holdings: Holdings) -> Self {
        let times = mem::take(&mut holdings.times).into_sorted();
        Self { holdings, times }
    }

    pub(super) fn decide(&self, facts: &Facts) -> Decision<End> {
        let Holdings { others, awaited, guard, .. } = &self.holdings;
        let mut confirmed = ChunkSet::default();
        let mut doubted = ChunkSet::default();
        let mut guarded = BTreeSet::new();
        for (offer, kept) in others.iter().enumerate() {
            let ranges = kept.chunks.ranges().iter().cloned();
            let held_end = match self.numbering(facts, offer, &kept.chunks)? {
                Numbering::Same(end) => {
                    confirmed.extend(ranges.map(|it| it.start..it.end.min(end)));
                    end
                }
                Numbering::Unconfirmed(end) => {
                    doubted.extend(ranges.map(|it| it.start..it.end.min(end)));
                    end
                }
                Numbering::Other => 0,
            };
            // The numbers of these chunks prove nothing, so a session compares their batches.
            let unheld = kept.batches.iter().filter(|(sequence, _)| *sequence >= held_end);
            guarded.extend(unheld.map(|(_, batch)| *batch));
        }
        let Start { first, mut passed, resold, is_waiting } = self.find_start(facts)?;
        passed.extend(omit_all(&resold, OmissionCause::NotNewer));
        passed.extend(omit_all(awaited, OmissionCause::Awaited));
        let mut held = Held { start: first, is_waiting, guard: guard.clone(), ..Held::default() };
        held.omissions = omit_all(&self.left_missing(), OmissionCause::OfferChanged);
        for Omission { chunks, cause } in passed {
            held.omissions.extend(omit_all(&ChunkSet::from_iter(confirmed.absent(chunks)), cause));
        }
        held.unconfirmed = doubted.without(&confirmed);
        held.has_same_numbers = !confirmed.ranges().is_empty();
        let unpaid = [&confirmed, &doubted, awaited, &resold];
        held.chunks = unpaid.iter().flat_map(|it| it.ranges()).cloned().collect();
        held.guard.batches = Arc::new(guarded);
        Ok(End::Held(Box::new(held)))
    }

    /// Compares the newest of the `kept` chunks whose number the seller has.
    fn numbering(&self, facts: &Facts, offer: usize, kept: &ChunkSet) -> Decision<Numbering> {
        let Some(newest) = kept.last() else { return Ok(Numbering::Other) };
        // First, so that a chunk below the end cannot appear after a later answer.
        let stock = facts.stock()?;
        let ranges = kept.ranges().iter().rev();
        let stocked = ranges.map(|it| it.start.max(stock.start)..it.end.min(stock.end));
        for range in stocked.filter(|range| !range.is_empty()).take(RANGES_MAX) {
            let last = facts.run(ALL_TIMES, range.clone())?.chunks.clone().next_back();
            let Some(sequence) = last.filter(|last| range.contains(last)) else { continue };
            let quote = facts.run(ALL_TIMES, sequence..sequence + 1)?;
            let mark = facts.kept(offer, sequence)?;
            if !mark.matches(quote) {
                return Ok(Numbering::Other);
            }
            // Another batch with these times is probably the same history, sealed again. But a
            // sensor can also repeat its times, and only a payment would show the difference.
            return Ok(match facts.batch_of(sequence)? {
                Some(batch) if batch != mark.batch => Numbering::Unconfirmed(stock.end),
                _ => Numbering::Same(stock.end),
            });
        }
        Ok(if newest < stock.end { Numbering::Unconfirmed(u64::MAX) } else { Numbering::Other })
    }

    fn find_start(&self, facts: &Facts) -> Decision<Start> {
        let Holdings { subscribed, ends_with_repeat, guard, .. } = &self.holdings;
        let first = match subscribed {
            None => 0,
            Some(Subscribed::Since(since)) => first_wanted(facts, *since, 0)?.start,
            // The next chunks of a seller that sells its history again are repeats too.
            Some(Subscribed::At(next)) if *ends_with_repeat => {
                return self.pass_resold(facts, guard.start.since.unwrap_or_default(), *next);
            }
            Some(Subscribed::At(next)) => *next,
            Some(Subscribed::After(predecessor)) => {
                let mut start = self.inherit(facts, predecessor)?;
                if predecessor.is_outdated {
                    let end = facts.stock()?.end;
                    start.passed.push(omit(start.first..end, OmissionCause::NewerCopy));
                    start.first = end;
                }
                return Ok(start);
            }
        };
        Ok(Start { first, ..Start::default() })
    }

    /// Passes the chunks from `from` on that have the times of kept readings. A buyer could tell a
    /// repeat from a new reading only after its payment.
    fn pass_resold(&self, facts: &Facts, since: Time, from: u64) -> Decision<Start> {
        let end = facts.stock()?.end;
        let resold = self.times.find_resold(facts, from..end)?;
        let mut first = from;
        loop {
            first = first_wanted(facts, since, resold.first_absent(first))?.start;
            if resold.first_absent(first) == first {
                break;
            }
        }
        Ok(Start {
            first,
            passed: vec![omit(from..first, OmissionCause::NotNewer)],
            resold: resold.ranges().iter().filter(|it| it.start > first).cloned().collect(),
            is_waiting: first >= end,
        })
    }

    /// The chunks that the predecessor lacks, by its own numbers. A crash can leave a kept chunk
    /// unconfirmed.
    fn left_missing(&self) -> ChunkSet {
        let Holdings { subscribed: Some(Subscribed::After(offer)), others, .. } = &self.holdings
        else {
            return ChunkSet::default();
        };
        match offer.index.and_then(|index| others.get(index)) {
            Some(kept) => offer.missing.without(&kept.chunks),
            None => offer.missing.clone(),
        }
    }

    /// A position counts under the same numbering. Otherwise each chunk is judged by its times.
    fn inherit(&self, facts: &Facts, predecessor: &Predecessor) -> Decision<Start> {
        let Predecessor { since, next, kept, .. } = predecessor;
        let stock = facts.stock()?;
        let mut offers =
            kept.iter().filter_map(|offer| Some((*offer, self.holdings.others.get(*offer)?)));
        let Some((offer, latest)) = offers.rfind(|(_, it)| !it.batches.is_empty()) else {
            return inherit_without_chunks(facts, *since, *next);
        };
        let mut passed = Vec::new();
        let numbering = self.numbering(facts, offer, &latest.chunks)?;
        if numbering == Numbering::Other || stock.end < *next {
            return self.pass_resold(facts, *since, 0);
        }
        if matches!(numbering, Numbering::Unconfirmed(_)) {
            passed.push(omit(0..*next, OmissionCause::Unconfirmed));
        }
        Ok(Start { first: *next, passed, ..Start::default() })
    }
}

/// Nothing can confirm the position `next`, so the stream begins by time. Only a position within
/// one window of payments counts, because the chunks before it can be paid and lost.
fn inherit_without_chunks(facts: &Facts, since: Time, next: u64) -> Decision<Start> {
    let stock = facts.stock()?;
    let by_time = first_wanted(facts, since, 0)?.start;
    let is_near = next <= stock.end.min(by_time.saturating_add(WINDOW_MAX as u64));
    let first = if is_near { by_time.max(next) } else { by_time };
    // Under other numbers, the position accounts for none of the chunks before it.
    let accounted = early_end(facts, since, stock.start..by_time)?.min(next);
    let passed = vec![
        omit(0..stock.start.min(next), OmissionCause::Unconfirmed),
        omit(accounted..by_time, OmissionCause::NotNewer),
        omit(by_time..first, OmissionCause::GivenUp),
    ];
    Ok(Start { first, passed, ..Start::default() })
}

const fn omit(chunks: Range<u64>, cause: OmissionCause) -> Omission {
    Omission { chunks, cause }
}

fn omit_all(chunks: &ChunkSet, cause: OmissionCause) -> Vec<Omission> {
    chunks.ranges().iter().map(|range| omit(range.clone(), cause)).collect()
}
