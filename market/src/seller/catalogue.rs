//! Catalogue: the chunks for sale, by sequence, and the first chunks of the stream for the sample.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use weft_core::time::Time;

use super::ListedChunk;
use crate::{
    frame::{PeriodQuote, PeriodRequest},
    window::WINDOW_MAX,
};

/// Chunks for sale. The number is limited: the oldest chunks are removed first.
#[derive(Debug)]
pub(super) struct Catalogue {
    /// Each chunk with the time of its earliest reading.
    chunks: BTreeMap<u64, (ListedChunk, Time)>,
    /// The times of the measurements in those chunks whose readings have other times.
    measured: BTreeMap<u64, RangeInclusive<Time>>,
    /// The first [`WINDOW_MAX`] chunks ever added.
    earliest: Vec<ListedChunk>,
    /// The erased chunks among the earliest ones, and among those that are not added yet.
    erased: BTreeSet<u64>,
    limit: usize,
    /// One above the highest sequence ever added or skipped.
    next: u64,
}

impl Catalogue {
    pub(super) const fn new(limit: usize) -> Self {
        Self {
            chunks: BTreeMap::new(),
            measured: BTreeMap::new(),
            earliest: Vec::new(),
            erased: BTreeSet::new(),
            limit,
            next: 0,
        }
    }

    /// Adds a chunk. Ignores a chunk whose sequence is not above all earlier ones.
    pub(super) fn add(&mut self, chunk: ListedChunk) {
        let Some(next) = chunk.sequence.checked_add(1) else { return };
        if chunk.sequence < self.next || chunk.ticks == 0 {
            return;
        }
        self.next = next;
        self.chunks.insert(chunk.sequence, (chunk, chunk.last));
        if self.earliest.len() < WINDOW_MAX {
            self.earliest.push(chunk);
        }
        if self.erased.remove(&chunk.sequence) {
            self.erase(chunk.sequence);
        }
        if self.chunks.len() > self.limit
            && let Some((oldest, _)) = self.chunks.pop_first()
        {
            self.measured.remove(&oldest);
        }
    }

    pub(super) fn set_first_time(&mut self, sequence: u64, time: Time) {
        self.chunks.entry(sequence).and_modify(|(_, first)| *first = time);
    }

    /// The chunk need not be listed yet.
    pub(super) fn set_measured(&mut self, sequence: u64, times: RangeInclusive<Time>) {
        self.measured.insert(sequence, times);
    }

    pub(super) fn continue_at(&mut self, sequence: u64) {
        self.next = self.next.max(sequence);
    }

    pub(super) fn drop_below(&mut self, below: u64) {
        self.chunks = self.chunks.split_off(&below);
        self.measured = self.measured.split_off(&below);
    }

    /// Removes a chunk. It keeps its room in the sample, so that the sample does not move.
    pub(super) fn erase(&mut self, sequence: u64) {
        self.chunks.remove(&sequence);
        if sequence >= self.next || self.earliest.iter().any(|chunk| chunk.sequence == sequence) {
            self.erased.insert(sequence);
        }
    }

    /// Whether one of the earliest chunks is erased.
    pub(super) fn is_erased(&self, sequence: u64) -> bool {
        self.erased.contains(&sequence)
    }

    /// The first chunk at or above `sequence`.
    pub(super) fn at_or_after(&self, sequence: u64) -> Option<ListedChunk> {
        self.chunks.range(sequence..).next().map(|(_, (chunk, _))| *chunk)
    }

    pub(super) fn has(&self, sequence: u64) -> bool {
        self.chunks.contains_key(&sequence)
    }

    /// The first chunks of the stream, also those that are no longer for sale.
    pub(super) fn earliest(&self) -> &[ListedChunk] {
        &self.earliest
    }

    /// Sequence of the oldest chunk, or of the next chunk if the catalogue is empty.
    pub(super) fn first(&self) -> u64 {
        self.chunks.keys().next().copied().unwrap_or(self.next)
    }

    pub(super) const fn next(&self) -> u64 {
        self.next
    }

    /// Quotes by the times of the batches, for buyers that select readings by those times.
    pub(super) fn quote(&self, request: &PeriodRequest) -> PeriodQuote {
        self.quote_by(request, |chunk, first| first..=chunk.last)
    }

    /// Quotes by the times of the first and the last measurement in each chunk.
    pub(super) fn quote_measured(&self, request: &PeriodRequest) -> PeriodQuote {
        self.quote_by(request, |chunk, first| {
            self.measured.get(&chunk.sequence).cloned().unwrap_or(first..=chunk.last)
        })
    }

    /// Quotes the first run of consecutive chunks whose times overlap the period.
    fn quote_by(
        &self,
        request: &PeriodRequest,
        times_of: impl Fn(&ListedChunk, Time) -> RangeInclusive<Time>,
    ) -> PeriodQuote {
        let PeriodRequest { times, chunks, .. } = request;
        let among = self.chunks.range(chunks.start..chunks.end.max(chunks.start));
        let mut among = among.map(|(sequence, (chunk, first))| {
            let span = times_of(chunk, *first);
            (*span.start() < times.end && *span.end() >= times.start).then_some(*sequence)
        });
        let Some(start) = among.find_map(|wanted| wanted) else { return PeriodQuote::default() };
        let chunks = start..among.map_while(|wanted| wanted).last().unwrap_or(start) + 1;
        let first = Time::from_millis(u64::MAX);
        let mut quote = PeriodQuote { chunks: chunks.clone(), first, ..PeriodQuote::default() };
        for (_, (chunk, first)) in self.chunks.range(chunks) {
            quote.readings += u64::from(chunk.readings);
            quote.ticks += u64::from(chunk.ticks);
            let span = times_of(chunk, *first);
            quote.first = quote.first.min(*span.start());
            quote.last = quote.last.max(*span.end());
        }
        quote
    }
}
