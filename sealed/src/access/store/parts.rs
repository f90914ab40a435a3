//! Parts of a stream: what each sequence holds, and what a reader may see of it.
//!
//! Invariant: each read for a reader passes a [`Filter`], which has the erasures that were on disk
//! when the read began. So an erasure holds before its chunks are rewritten.

use std::ops::Range;

use weft_core::{market::batch::Reading, time::Time};

use super::{PrivateStore, PrivateStream, Records, chunks::ChunkHead, numbered};
use crate::{
    access::{
        CutChunk, FleetReading, ReleasedChunk,
        erasure::{is_outside, join_spans},
    },
    seal::OpenError,
    store::{StoreError, Table},
};

/// Maximum number of parts per page. Each page waits for a sync, so small chunks share one.
const PAGE_PARTS_MAX: usize = 256;

/// Size of the chunks at which a page takes no further part, in bytes.
const PAGE_BYTES: usize = 256 << 10;

/// The content of one sequence, or a run of sequences without content.
pub(super) enum Part {
    /// A chunk with all its readings.
    Whole(ReleasedChunk),
    /// Some readings of a chunk.
    Cut(CutChunk),
    /// The chunks below `end` are erased, or too early for the reader.
    Hidden { end: u64 },
    /// The chunks below `end` were lost in a restore, or are expired fleet chunks.
    Lost { end: u64 },
}

/// The times that a reader of one stream must not see.
pub(super) struct Filter {
    pub(super) since: Time,
    /// The times before `since`, and the spans of the erasures.
    hidden: Vec<Range<Time>>,
    /// The stream's own chunks below this sequence have no reading of an erasure.
    pub(super) swept: u64,
}

/// The readings of a stream that remain, in some of its chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemainingPage {
    /// The spans of [`PrivateStore::erased`].
    pub erased: Vec<Range<Time>>,
    /// The chunks that have such readings. A fleet reading appears as its device sent it.
    pub chunks: Vec<CutChunk>,
    /// The sequence at which the next page begins; the start of this page if no chunk is readable.
    pub next: u64,
}

impl Part {
    /// The sequence after this part.
    pub(super) const fn end(&self) -> u64 {
        match self {
            Self::Whole(ReleasedChunk { batch, .. }) | Self::Cut(CutChunk { batch, .. }) => {
                batch.chunk + 1
            }
            Self::Hidden { end } | Self::Lost { end } => *end,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Whole(chunk) => chunk.ciphertext.len(),
            Self::Cut(chunk) => chunk.bytes(),
            Self::Hidden { .. } | Self::Lost { .. } => 0,
        }
    }
}

impl Filter {
    pub(super) fn allows(&self, reading: &Reading) -> bool {
        is_outside(reading, &self.hidden)
    }

    /// Returns what remains of a part of the stream's own chunks; `None` if that is all of it.
    pub(super) fn cut(&self, part: &Part) -> Result<Option<Part>, StoreError> {
        let end = part.end();
        if self.hidden.is_empty() || (self.since == Time::ZERO && end <= self.swept) {
            return Ok(None);
        }
        let mut chunk = match part {
            Part::Whole(chunk) if chunk.batch.last < self.since => {
                return Ok(Some(Part::Hidden { end }));
            }
            Part::Whole(chunk) => CutChunk::of(chunk).map_err(damaged)?,
            Part::Cut(chunk) => chunk.clone(),
            Part::Hidden { .. } | Part::Lost { .. } => return Ok(None),
        };
        let is_kept = Vec::from_iter(chunk.readings.iter().map(|(_, one)| self.allows(one)));
        if !is_kept.contains(&true) {
            return Ok(Some(Part::Hidden { end }));
        }
        if !is_kept.contains(&false) {
            return Ok(None);
        }
        chunk.retain(&is_kept);
        Ok(Some(Part::Cut(chunk)))
    }

    /// Returns the reading of `stream` in a reading of a fleet chunk, if the filter allows it.
    pub(super) fn select(&self, stream: &PrivateStream, salted: &Reading) -> Option<Reading> {
        let found = FleetReading::parse(salted)?;
        let is_own = found.device == Some(stream.device) && found.stream == stream.name;
        (is_own && self.allows(salted)).then_some(found.reading)
    }
}

impl PrivateStore {
    /// Returns the stream whose chunks have the readings of `stream`: that stream or the fleet.
    pub async fn source_of(&self, stream: &PrivateStream) -> Result<PrivateStream, StoreError> {
        Ok(if self.length(stream).await? > 0 { stream.clone() } else { PrivateStream::fleet() })
    }

    /// Returns the spans from `since` on in which the owner has erased readings of `stream`,
    /// ascending. A retention has erased the span from time zero; late readings can lie in it.
    pub async fn erased(
        &self,
        stream: &PrivateStream,
        since: Time,
    ) -> Result<Vec<Range<Time>>, StoreError> {
        let stream = stream.clone();
        self.records.query(move |records| records.erased(&stream, since)).await
    }

    /// Opens the first final chunks among `sequences` of [the source](Self::source_of) of `stream`.
    /// Returns the readings from `since` on that are not erased. The caller writes the receipt.
    pub async fn read_remaining(
        &self,
        stream: &PrivateStream,
        since: Time,
        sequences: Range<u64>,
    ) -> Result<RemainingPage, StoreError> {
        let source = self.source_of(stream).await?;
        let stream = stream.clone();
        let read = move |records: &Records| {
            let filter = records.filter(&stream, since)?;
            let erased = records.erased(&stream, since)?;
            let mut page = RemainingPage { erased, chunks: Vec::new(), next: sequences.start };
            for part in records.parts(&source, sequences)? {
                page.next = part.end();
                let cut = if source == stream { filter.cut(&part)? } else { None };
                let mut chunk = match cut.unwrap_or(part) {
                    Part::Whole(chunk) => CutChunk::of(&chunk).map_err(damaged)?,
                    Part::Cut(chunk) => chunk,
                    Part::Hidden { .. } | Part::Lost { .. } => continue,
                };
                if source != stream {
                    let select = |(item, one)| Some((item, filter.select(&stream, &one)?));
                    chunk.readings = chunk.readings.into_iter().filter_map(select).collect();
                }
                page.chunks.extend((!chunk.readings.is_empty()).then_some(chunk));
            }
            Ok(page)
        };
        let _rewriting = self.rewriting.read().await;
        self.records.query(read).await
    }
}

impl Records {
    pub(super) fn filter(&self, stream: &PrivateStream, since: Time) -> Result<Filter, StoreError> {
        let (spans, swept) = self.erasures_of(stream)?;
        let hidden = join_spans(spans.into_iter().chain([Time::ZERO..since]));
        Ok(Filter { since, hidden, swept })
    }

    pub(super) fn erased(
        &self,
        stream: &PrivateStream,
        since: Time,
    ) -> Result<Vec<Range<Time>>, StoreError> {
        let expired = Time::ZERO..self.expired_before(&stream.key())?;
        let spans = self.erasures_of(stream)?.0.into_iter().chain([expired]);
        Ok(join_spans(spans.map(|span| span.start.max(since)..span.end)))
    }

    /// Reads the first parts of `sequences`. Stops at a pending chunk, so that a reader misses
    /// none. The caller holds the lock `rewriting`.
    pub(super) fn parts(
        &self,
        source: &PrivateStream,
        sequences: Range<u64>,
    ) -> Result<Vec<Part>, StoreError> {
        let key = source.key();
        let mut next = sequences.start;
        let mut parts = Vec::new();
        let mut bytes = 0;
        while next < sequences.end && parts.len() < PAGE_PARTS_MAX && bytes < PAGE_BYTES {
            let Some(part) = self.part(&key, next)? else { break };
            next = part.end();
            bytes += part.bytes();
            parts.push(part);
        }
        Ok(parts)
    }

    fn part(&self, stream: &[u8], sequence: u64) -> Result<Option<Part>, StoreError> {
        if let Some(ChunkHead { batch, key, body }) = self.head(stream, sequence)? {
            if body.is_zero() {
                return Ok(None);
            }
            if let Some(ciphertext) = self.0.read(Table::Ciphertext, &numbered(stream, sequence))? {
                return Ok(Some(Part::Whole(ReleasedChunk { body, batch, key, ciphertext })));
            }
        }
        let end = self.first(stream)?;
        if sequence < end {
            let is_fleet = stream == PrivateStream::fleet().key();
            return Ok(Some(if is_fleet { Part::Lost { end } } else { Part::Hidden { end } }));
        }
        let Some(gap) = self.gap_around(stream, sequence)? else { return Ok(None) };
        let end = gap.sequences.end;
        if !gap.is_erased {
            return Ok(Some(Part::Lost { end }));
        }
        Ok(Some(self.remnant(stream, sequence)?.map_or(Part::Hidden { end }, Part::Cut)))
    }
}

pub(super) const fn damaged(_: OpenError) -> StoreError {
    StoreError::Damaged { what: "a private chunk" }
}
