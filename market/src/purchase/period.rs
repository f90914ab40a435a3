//! Periods: the times of measurements, the price of a period, and the check of its delivery.

use std::{
    collections::BTreeSet,
    ops::{Range, RangeInclusive},
};

use weft_core::{digest::BodyId, market::batch::Reading, time::Time, units::Amount};

use super::{
    ChunkSet, End, RepeatGuard,
    facts::{ALL_TIMES, Decision, Facts, perform},
};
use crate::frame::PeriodQuote;

/// Maximum number of runs of chunks in a period. Each one takes a request.
pub const RUNS_MAX: usize = 256;

/// Maximum number of readings in a period, which clients sort in memory.
pub const PERIOD_READINGS_MAX: u64 = 2_000_000;

/// The price of the readings in a period, as the seller states it. A purchase pays no more.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeriodPrice {
    /// The chunks with readings in the period, ascending.
    pub chunks: Vec<Range<u64>>,
    /// Number of readings in these chunks. The first and the last one can reach beyond the period.
    pub readings: u64,
    /// Number of those readings that are not bought yet.
    pub new_readings: u64,
    /// Further readings of the period, which cannot be bought: the node has pruned their batches,
    /// and the seller has no proofs of them.
    pub pruned_readings: u64,
    /// Time of the latest of those readings.
    pub pruned_until: Time,
    /// Whether the seller lacks chunks at an edge of the period, which can have had readings in it.
    pub borders_gap: bool,
    /// Price of the new readings.
    pub price: Amount,
    /// Amount spent on the offer so far.
    pub spent: Amount,
}

impl PeriodPrice {
    /// The lowest spending limit that buys the period: its price, and the amount spent before.
    pub const fn limit(&self) -> Amount {
        Amount(self.spent.0.saturating_add(self.price.0))
    }
}

/// Whether `limit` covers a period with this `price`. A period that is bought needs no limit.
pub const fn is_affordable(price: Amount, spent: Amount, limit: Amount) -> bool {
    price.0 == 0 || spent.0.saturating_add(price.0) <= limit.0
}

/// Count of the kept readings of a period. A crash or a new offer can leave a chunk kept twice.
pub struct PeriodTally {
    chunks: Vec<Range<u64>>,
    missing: u64,
    seen: BTreeSet<BodyId>,
    kept: ChunkSet,
    guard: RepeatGuard,
}

impl PeriodTally {
    /// Starts with the `chunks` and the `readings` of a quote. The batches of `guard` have other
    /// numbers, so they do not count.
    pub fn new(chunks: Vec<Range<u64>>, readings: u64, guard: RepeatGuard) -> Self {
        Self { chunks, missing: readings, seen: BTreeSet::new(), kept: ChunkSet::default(), guard }
    }

    /// Counts a kept chunk. Returns false for a repetition, which must not be exported.
    pub fn admit(&mut self, sequence: u64, batch: BodyId, readings: u64) -> bool {
        let is_new = self.seen.insert(batch);
        if is_new
            && !self.guard.has_batch(batch)
            && self.chunks.iter().any(|run| run.contains(&sequence))
        {
            self.missing = self.missing.saturating_sub(readings);
            self.kept.insert(sequence..sequence + 1);
        }
        is_new
    }

    /// The chunks within the quote that are not kept, also those that the seller has deleted.
    pub fn gaps(&self) -> Vec<Range<u64>> {
        self.chunks.iter().flat_map(|run| self.kept.absent(run.clone())).collect()
    }

    /// Number of quoted readings that no admitted chunk has.
    pub const fn missing(&self) -> u64 {
        self.missing
    }
}

/// The times of the first and the last measurement in `readings`. A SenML pack and line protocol
/// have their own times, so the time at which such a message arrived does not count.
pub fn measured_times(readings: &[Reading]) -> Option<RangeInclusive<Time>> {
    let times = readings.iter().flat_map(|Reading { time, content_type, bytes }| {
        let rows = weft_formats::decode("", *content_type, bytes, time.as_millis());
        let own = rows.is_empty().then_some(*time);
        rows.into_iter().map(|row| Time::from_millis(row.time)).chain(own)
    });
    let spans = times.map(|time| time..=time);
    spans.reduce(|all, one| *all.start().min(one.start())..=*all.end().max(one.end()))
}

/// The chunks of a period, by what a purchase does with them. Each list is ascending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeriodChunks {
    /// Chunks that the buyer has after the purchase.
    pub delivered: Vec<Range<u64>>,
    /// Delivered chunks that the buyer pays for.
    pub new: Vec<Range<u64>>,
    /// Chunks that the buyer lacks, and whose batches nobody proves.
    pub unproved: Vec<Range<u64>>,
}

impl PeriodChunks {
    /// Divides the ascending `runs` of a period. `unbought` are their parts that the buyer lacks,
    /// and `provable` is the first of these chunks with a proof. A bought chunk needs no proof.
    pub fn divide(runs: &[Range<u64>], unbought: &[Range<u64>], provable: u64) -> Self {
        let mut chunks = Self::default();
        for part in unbought {
            let cut = provable.max(part.start).min(part.end);
            push_range(&mut chunks.unproved, part.start..cut);
            push_range(&mut chunks.new, cut..part.end);
        }
        for run in runs {
            let mut next = run.start;
            for gap in chunks.unproved.iter().filter(|gap| run.contains(&gap.start)) {
                push_range(&mut chunks.delivered, next..gap.start);
                next = gap.end;
            }
            push_range(&mut chunks.delivered, next..run.end);
        }
        chunks
    }
}

/// Finds the price of the readings at `times`.
pub(super) fn quote(facts: &Facts, times: &Range<Time>) -> Decision<End> {
    let records = facts.survey()?;
    let runs = find_runs(facts, times)?;
    let ranges = Vec::from_iter(runs.iter().map(|run| run.chunks.clone()));
    let unbought = Vec::from_iter(ranges.iter().flat_map(|run| records.bought.absent(run.clone())));
    // A buyer pays for no chunk without a proof, so such chunks are no part of the price.
    let provable = unbought.first().map_or(Ok(0), |first| facts.provable(first.start))?;
    let chunks = PeriodChunks::divide(&ranges, &unbought, provable);
    let new = sum_parts(facts, &runs, &chunks.new)?;
    let unproved = sum_parts(facts, &runs, &chunks.unproved)?;
    let stated = runs.iter().map(|run| run.readings).fold(0, u64::saturating_add);
    Ok(End::Quoted(PeriodPrice {
        chunks: chunks.delivered,
        readings: stated.saturating_sub(unproved.readings),
        new_readings: new.readings,
        pruned_readings: unproved.readings,
        pruned_until: unproved.last,
        borders_gap: borders_gap(facts, times, &runs)?,
        price: Amount(facts.price()?.0.saturating_mul(new.ticks)),
        spent: records.spent(),
    }))
}

/// Readings out of time order give several runs of chunks, between which nothing is bought.
fn find_runs<'a>(facts: &'a Facts, times: &Range<Time>) -> Decision<Vec<&'a PeriodQuote>> {
    let mut runs = Vec::new();
    let mut from = 0;
    while runs.len() <= RUNS_MAX {
        let run = facts.run(times.clone(), from..u64::MAX)?;
        if run.chunks.is_empty() || run.chunks.start < from {
            return Ok(runs);
        }
        from = run.chunks.end;
        runs.push(run);
    }
    perform(End::Scattered.into())
}

/// A seller knows no times of deleted chunks, so only their neighbours can place them.
fn borders_gap(facts: &Facts, times: &Range<Time>, runs: &[&PeriodQuote]) -> Decision<bool> {
    if times.is_empty() {
        return Ok(false);
    }
    let lacks =
        |chunk: u64| Decision::Ok(facts.run(ALL_TIMES, chunk..chunk + 1)?.chunks.is_empty());
    let end = facts.stock()?.end;
    let first = match runs.first() {
        Some(first) => *first,
        None => facts.run(times.start..ALL_TIMES.end, 0..u64::MAX)?,
    };
    let before = if first.chunks.is_empty() {
        end.checked_sub(1)
    } else if first.first > times.start {
        first.chunks.start.checked_sub(1)
    } else {
        None
    };
    let last = runs.last().filter(|last| last.last < times.end && last.chunks.end < end);
    Ok(before.map_or(Ok(false), lacks)? || last.map_or(Ok(false), |last| lacks(last.chunks.end))?)
}

/// Readings, ticks and latest time of all `parts` of the quoted `runs`.
fn sum_parts(facts: &Facts, runs: &[&PeriodQuote], parts: &[Range<u64>]) -> Decision<PeriodQuote> {
    let mut sum = PeriodQuote::default();
    for part in parts {
        let quote = match runs.iter().find(|run| run.chunks == *part) {
            Some(run) => *run,
            None => facts.run(ALL_TIMES, part.clone())?,
        };
        sum.readings = sum.readings.saturating_add(quote.readings);
        sum.ticks = sum.ticks.saturating_add(quote.ticks);
        sum.last = sum.last.max(quote.last);
    }
    Ok(sum)
}

fn push_range(ranges: &mut Vec<Range<u64>>, range: Range<u64>) {
    if !range.is_empty() {
        ranges.push(range);
    }
}
