//! Held chunks: those that a buyer has from other offers of the same stream and source.
//!
//! A new offer of a seller has the chunks of the earlier one under the same numbers, or continues
//! above them. Only a seller with an empty directory, whose node has pruned its batches, begins at
//! 0 again.
//!
//! Invariants:
//! - Each kept chunk is held by its number, or else guarded by its batch. So no answer of the
//!   seller leads to a second payment for a batch.
//! - A number is passed without an [`Omission`] only if the seller has confirmed its numbering.

use std::{
    collections::BTreeSet,
    ops::{Range, RangeInclusive},
    slice,
    sync::Arc,
};

use weft_core::{
    digest::BodyId,
    market::batch::Reading,
    time::{Span, Time},
};

use super::{
    ChunkSet, End, Held, Holdings, Omission, OmissionCause, Predecessor, Subscribed,
    facts::{ALL_TIMES, Decision, Facts},
    measured_times,
};
use crate::frame::PeriodQuote;

/// Maximum number of an offer's ranges in which the seller is asked for a chunk to compare.
const RANGES_MAX: usize = 16;

/// The properties by which a buyer recognises a kept chunk in the quote of a seller.
#[derive(Clone, Debug)]
pub struct ChunkMark {
    batch: BodyId,
    readings: u64,
    measured: Option<RangeInclusive<Time>>,
    /// The times of the messages, which an earlier seller states instead.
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
    /// Whether the seller is of a release that quotes no chunks.
    pub(super) is_old_seller: bool,
}

/// The relation between the numbers of the seller and those of kept chunks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Numbering {
    /// The same, below this chunk.
    Same(u64),
    /// The seller has passed all kept numbers, and has none of them.
    Unconfirmed,
    Other,
}

/// The first chunk of a subscription, and the chunks that this start passes.
struct Start {
    first: u64,
    passed: Vec<Omission>,
}

impl HeldSearch {
    pub(super) const fn new(holdings: Holdings) -> Self {
        Self { holdings, is_old_seller: false }
    }

    pub(super) fn decide(&self, facts: &Facts) -> Decision<End> {
        let Holdings { others, awaited, guard, .. } = &self.holdings;
        let mut confirmed = ChunkSet::default();
        let mut doubted = ChunkSet::default();
        for (offer, kept) in others.iter().enumerate() {
            let ranges = kept.chunks.ranges().iter().cloned();
            match self.numbering(facts, offer, &kept.chunks)? {
                Numbering::Same(end) => {
                    confirmed.extend(ranges.map(|it| it.start..it.end.min(end)))
                }
                Numbering::Unconfirmed => doubted.extend(ranges),
                Numbering::Other => {}
            }
        }
        let Start { first, mut passed } = self.find_start(facts)?;
        passed.extend(omit_all(awaited, OmissionCause::Awaited));
        let mut held = Held { start: first, guard: guard.clone(), ..Held::default() };
        held.omissions = omit_all(&self.left_missing(), OmissionCause::OfferChanged);
        for Omission { chunks, cause } in passed {
            held.omissions.extend(omit_all(&ChunkSet::from_iter(confirmed.absent(chunks)), cause));
        }
        held.unconfirmed = doubted.without(&confirmed);
        held.chunks =
            [&confirmed, &doubted, awaited].iter().flat_map(|it| it.ranges()).cloned().collect();
        let batches = others.iter().flat_map(|kept| &kept.batches);
        let unheld =
            batches.filter(|(sequence, _)| held.chunks.first_absent(*sequence) == *sequence);
        held.guard.batches = Arc::new(BTreeSet::from_iter(unheld.map(|(_, batch)| *batch)));
        Ok(End::Held(Box::new(held)))
    }

    /// Compares the newest of the `kept` chunks whose number the seller has.
    fn numbering(&self, facts: &Facts, offer: usize, kept: &ChunkSet) -> Decision<Numbering> {
        let Some(newest) = kept.last() else { return Ok(Numbering::Other) };
        if self.is_old_seller {
            let is_unpruned = facts.has_batch(facts.kept(offer, newest)?.batch)?;
            return Ok(if is_unpruned { Numbering::Same(u64::MAX) } else { Numbering::Other });
        }
        // First, so that a chunk below the end cannot appear after a later answer.
        let stock = facts.stock()?;
        let ranges = kept.ranges().iter().rev();
        let stocked = ranges.map(|it| it.start.max(stock.start)..it.end.min(stock.end));
        for range in stocked.filter(|range| !range.is_empty()).take(RANGES_MAX) {
            let last = facts.run(ALL_TIMES, range.clone())?.chunks.clone().next_back();
            let Some(sequence) = last.filter(|last| range.contains(last)) else { continue };
            let quote = facts.run(ALL_TIMES, sequence..sequence + 1)?;
            let is_same = facts.kept(offer, sequence)?.matches(quote);
            return Ok(if is_same { Numbering::Same(stock.end) } else { Numbering::Other });
        }
        Ok(if newest < stock.end { Numbering::Unconfirmed } else { Numbering::Other })
    }

    fn find_start(&self, facts: &Facts) -> Decision<Start> {
        let Holdings { subscribed, latest, ends_with_repeat, .. } = &self.holdings;
        let first = match subscribed {
            None => 0,
            Some(Subscribed::Since(since)) => first_since(facts, *since, 0)?,
            // The next chunks of a seller that sells its history again are repeats too.
            Some(Subscribed::At(next)) if *ends_with_repeat => {
                let times = latest.as_ref().map(slice::from_ref).and_then(measured_times);
                let first = first_since(facts, time_after(times.as_ref()), *next)?;
                return Ok(Start {
                    first,
                    passed: vec![omit(*next..first, OmissionCause::NotNewer)],
                });
            }
            Some(Subscribed::At(next)) => *next,
            Some(Subscribed::After(predecessor)) => return self.inherit(facts, predecessor),
        };
        Ok(Start { first, passed: Vec::new() })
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

    /// A position counts under the same numbering. Otherwise the stream continues by time.
    fn inherit(&self, facts: &Facts, predecessor: &Predecessor) -> Decision<Start> {
        let Predecessor { since, next, kept, .. } = predecessor;
        let stock = facts.stock()?;
        let latest = kept.iter().rev().find_map(|offer| {
            let chunks = &self.holdings.others.get(*offer)?.chunks;
            Some((*offer, chunks, chunks.last()?))
        });
        let Some((offer, chunks, newest)) = latest else {
            let first = first_since(facts, *since, 0)?;
            let deleted = omit(0..stock.start.min(*next), OmissionCause::Unconfirmed);
            return Ok(Start {
                first,
                passed: vec![deleted, omit(*next..first, OmissionCause::NotNewer)],
            });
        };
        let mut passed = Vec::new();
        let numbering = self.numbering(facts, offer, chunks)?;
        if numbering == Numbering::Other || stock.end < *next {
            let since = time_after(facts.kept(offer, newest)?.measured.as_ref()).max(*since);
            let first = first_since(facts, since, 0)?;
            passed.push(omit(0..first, OmissionCause::NotNewer));
            return Ok(Start { first, passed });
        }
        if numbering == Numbering::Unconfirmed {
            passed.push(omit(0..*next, OmissionCause::Unconfirmed));
        }
        Ok(Start { first: *next, passed })
    }
}

/// The first chunk from `from` on with a measurement at `since` or later, or else the next one.
fn first_since(facts: &Facts, since: Time, from: u64) -> Decision<u64> {
    // First, so that no wanted chunk below `next` can appear after the search by time.
    let next = facts.stock()?.end;
    let run = &facts.run(since..ALL_TIMES.end, from..u64::MAX)?.chunks;
    Ok(from.max(if run.is_empty() { next } else { run.start.min(next) }))
}

fn time_after(times: Option<&RangeInclusive<Time>>) -> Time {
    times.map_or(Time::ZERO, |times| *times.end() + Span::from_millis(1))
}

const fn omit(chunks: Range<u64>, cause: OmissionCause) -> Omission {
    Omission { chunks, cause }
}

fn omit_all(chunks: &ChunkSet, cause: OmissionCause) -> Vec<Omission> {
    chunks.ranges().iter().map(|range| omit(range.clone(), cause)).collect()
}
