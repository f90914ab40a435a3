//! Index of a private stream: the message numbers of its chunks, and segments with their values.
//!
//! The messages of a chunk leave the queue after the chunk is final. The store keeps their numbers,
//! so that a reader finds each message in exactly one of the two stores.
//!
//! A segment has the values of consecutive chunks, and the gateway defines its content. The content
//! is in short pieces, because a purge does not rewrite the blob files that have longer records.
//!
//! Invariant: a write that deletes a chunk also deletes its segment. A segment is neither written
//! nor listed if an erasure that its builder did not know can apply to one of its readings.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use weft_core::{market::batch::Reading, time::Time};

use super::{
    Deletion, PAGE, PrivateStore, PrivateStream, Records,
    chunks::{STREAM, parse_pending},
    numbered, single, split_array,
};
use crate::{
    access::erasure::is_outside,
    store::{Store as _, StoreError, Table, WriteBatch},
};

pub(super) const NUMBERS: u8 = b'q';
const IMPORTED: u8 = b'm';
const SEGMENT: u8 = b'y';
const PIECE: u8 = b'z';

/// Maximum size of a piece, in bytes.
pub(super) const PIECE_BYTES: usize = 1_000;

/// The chunks that have the readings of a stream.
#[derive(Clone, Debug)]
pub struct StreamLayout {
    /// Whether these are the chunks of the fleet, because the stream has none.
    pub is_in_fleet: bool,
    /// Sequences from the oldest stored chunk on.
    pub kept: Range<u64>,
    /// Sequences of the chunks that are not final, if the queue has their messages.
    pub pending: BTreeSet<u64>,
    /// The current segments, ascending.
    pub segments: Vec<SegmentHead>,
    /// The spans of [`PrivateStore::erased`].
    pub erased: Vec<Range<Time>>,
    /// Numbers of the messages in the other chunks, at least from the oldest queued one on.
    pub final_messages: BTreeSet<u64>,
    /// The erasures, for readings that are in no chunk yet.
    pub filter: ErasureFilter,
    /// Number of the erasures, which only grows.
    pub erasures: u64,
}

/// The erasures of one stream.
#[derive(Clone, Debug)]
pub struct ErasureFilter(Vec<Range<Time>>);

/// The messages of a final chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkMessages {
    /// Sequence of the chunk.
    pub sequence: u64,
    /// Number of the message of each reading, ascending.
    pub messages: Vec<u64>,
}

/// Description of a stored segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentHead {
    /// Sequences of the chunks.
    pub chunks: Range<u64>,
    /// Bounds of the times of all values, in ms.
    pub times: Range<u64>,
    /// Facts that a query needs before the content.
    pub summary: Bytes,
    /// Number of the erasures of the stream that the builder knew.
    erasures: u64,
    pieces: u64,
}

impl ErasureFilter {
    /// Whether no erasure applies to `reading`.
    pub fn allows(&self, reading: &Reading) -> bool {
        is_outside(reading, &self.0)
    }
}

impl SegmentHead {
    /// Maximum size of [`Self::summary`], in bytes.
    pub const SUMMARY_BYTES_MAX: usize = PIECE_BYTES - 48;

    /// Describes a segment whose chunks were read after `layout`.
    ///
    /// # Panics
    /// If the summary is too long.
    pub fn new(
        layout: &StreamLayout,
        chunks: Range<u64>,
        times: Range<u64>,
        summary: Vec<u8>,
    ) -> Self {
        assert!(summary.len() <= Self::SUMMARY_BYTES_MAX, "a purge must reach the record");
        Self { chunks, times, summary: summary.into(), erasures: layout.erasures, pieces: 0 }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let Self { chunks, times, summary, erasures, pieces } = self;
        let numbers = [chunks.start, chunks.end, times.start, times.end, *erasures, *pieces];
        [numbers.map(u64::to_le_bytes).as_flattened(), summary].concat()
    }

    fn parse(value: &Bytes) -> Result<Self, StoreError> {
        let mut rest = &value[..];
        let mut number = || {
            let (bytes, after) = split_array(rest, "a segment")?;
            rest = after;
            Ok::<_, StoreError>(u64::from_le_bytes(bytes))
        };
        let chunks = number()?..number()?;
        let times = number()?..number()?;
        let erasures = number()?;
        let pieces = number()?;
        Ok(Self { chunks, times, summary: value.slice_ref(rest), erasures, pieces })
    }

    /// Start of the keys of the pieces. No segment that replaces this one has other content there.
    fn piece_prefix(&self, stream: &[u8]) -> Vec<u8> {
        let numbers = [self.chunks.start, self.chunks.end, self.erasures].map(u64::to_be_bytes);
        [&single(PIECE, stream), numbers.as_flattened()].concat()
    }

    fn key(&self, stream: &[u8]) -> Vec<u8> {
        numbered(&single(SEGMENT, stream), self.chunks.end - 1)
    }

    fn remove(&self, stream: &[u8], writes: &mut WriteBatch) {
        writes.remove(Table::Single, &self.key(stream));
        let prefix = self.piece_prefix(stream);
        (0..self.pieces).for_each(|piece| writes.remove(Table::Single, &numbered(&prefix, piece)));
    }

    /// Whether no chunk of the segment has lost a reading, given the spans of all erasures.
    pub(super) fn is_current(&self, first: u64, erasures: &[Range<Time>]) -> bool {
        let overlaps = |span: &Range<Time>| {
            span.start.as_millis() < self.times.end && self.times.start < span.end.as_millis()
        };
        let mut later = (0..).zip(erasures).filter(|(number, _)| *number >= self.erasures);
        self.chunks.start >= first && !later.any(|(_, span)| overlaps(span))
    }
}

impl PrivateStore {
    /// Returns the layout of a stream. `queued` is its oldest message in an earlier snapshot of the
    /// queue.
    pub async fn layout(
        &self,
        stream: &PrivateStream,
        queued: Option<u64>,
    ) -> Result<StreamLayout, StoreError> {
        let stream = stream.clone();
        let _rewriting = self.rewriting.read().await;
        self.records.query(move |records| records.layout(&stream, queued)).await
    }

    /// Returns the erasures of each stream.
    pub async fn erasure_filters(
        &self,
        streams: Vec<PrivateStream>,
    ) -> Result<Vec<ErasureFilter>, StoreError> {
        if !self.can_have_erasures(&streams).await? {
            return Ok(vec![ErasureFilter(Vec::new()); streams.len()]);
        }
        let read = move |records: &Records| {
            streams.iter().map(|stream| Ok(ErasureFilter(records.erasures_of(stream)?.0))).collect()
        };
        self.records.query(read).await
    }

    /// Visits the final chunks that have a message from `first` on, until `visit` returns false.
    /// Omits imported chunks, and those that a program without these records has finished. Blocks.
    pub fn visit_messages(
        &self,
        stream: &PrivateStream,
        first: u64,
        mut visit: impl FnMut(ChunkMessages) -> bool,
    ) -> Result<(), StoreError> {
        self.records.scan(&single(NUMBERS, &stream.key()), first, |_, value| {
            let (sequence, messages) = parse_pending(value)?;
            Ok(messages.is_empty() || visit(ChunkMessages { sequence, messages }))
        })
    }

    /// Stores a segment of final chunks in place of those that overlap it. Returns its head; `None`
    /// if readings of the stream were deleted since the layout of `head`.
    pub async fn put_segment(
        &self,
        stream: &PrivateStream,
        mut head: SegmentHead,
        content: Vec<u8>,
    ) -> Result<Option<SegmentHead>, StoreError> {
        head.pieces = content.len().div_ceil(PIECE_BYTES) as u64;
        let _rewriting = self.rewriting.write().await;
        let stream = stream.clone();
        let own = head.clone();
        let plan = move |records: &Records| records.segment_writes(&stream, &own, &content);
        let Some(writes) = self.records.query(plan).await? else { return Ok(None) };
        self.writer.write(writes).await.map(|()| Some(head))
    }

    /// Reads the content of a segment; `None` if the segment was deleted. Blocks, because a query
    /// reads hundreds of segments.
    pub fn read_segment(
        &self,
        stream: &PrivateStream,
        head: &SegmentHead,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let prefix = head.piece_prefix(&stream.key());
        let count = usize::try_from(head.pieces).unwrap_or(usize::MAX);
        let pieces = self.records.0.list(Table::Single, &prefix, count)?;
        if pieces.len() < count || !pieces.iter().all(|(key, _)| key.starts_with(&prefix)) {
            return Ok(None);
        }
        Ok(Some(Vec::from_iter(pieces.iter().map(|(_, piece)| &piece[..])).concat()))
    }

    /// Whether the stream has `count` newest chunks that are in no segment.
    pub async fn lacks_segment(
        &self,
        stream: &PrivateStream,
        count: u64,
    ) -> Result<bool, StoreError> {
        let key = stream.key();
        let read = move |records: &Records| {
            let length = records.counter(&single(STREAM, &key))?;
            if length < records.first(&key)? + count {
                return Ok(false);
            }
            Ok(records.first_from(&single(SEGMENT, &key), length - count)?.is_none())
        };
        self.records.query(read).await
    }
}

impl Records {
    fn layout(
        &self,
        stream: &PrivateStream,
        queued: Option<u64>,
    ) -> Result<StreamLayout, StoreError> {
        let own = stream.key();
        let length = self.counter(&single(STREAM, &own))?;
        let is_in_fleet = length == 0;
        let fleet = PrivateStream::fleet().key();
        let kept = match is_in_fleet {
            true => self.first(&fleet)?..self.counter(&single(STREAM, &fleet))?,
            false => self.first(&own)?..length,
        };
        let spans = self.erasures_of(stream)?.0;
        let mut segments = self.segments(&own, &(0..length))?;
        segments.retain(|head| head.is_current(kept.start, &spans));
        let mut layout = StreamLayout {
            is_in_fleet,
            kept,
            pending: BTreeSet::new(),
            segments,
            erased: self.erased(stream, Time::ZERO)?,
            final_messages: BTreeSet::new(),
            erasures: spans.len() as u64,
            filter: ErasureFilter(spans),
        };
        if let Some(queued) = queued
            && !is_in_fleet
        {
            self.classify_newest(&own, queued, &mut layout)?;
        }
        Ok(layout)
    }

    /// Decides for each chunk with messages from `queued` on whether the chunk counts as final.
    /// The records of one write become visible one by one: first the numbers, then the head.
    fn classify_newest(
        &self,
        stream: &[u8],
        queued: u64,
        layout: &mut StreamLayout,
    ) -> Result<(), StoreError> {
        let mut numbers = BTreeMap::new();
        let mut end = layout.kept.end;
        while end > layout.kept.start {
            end -= 1;
            let head = self.head(stream, end)?;
            if head.as_ref().is_some_and(|head| head.body.is_zero()) {
                layout.pending.insert(end);
                continue;
            }
            if head.is_none()
                && let Some(gap) = self.gap_around(stream, end)?
                && !gap.is_erased
                && self.remnant(stream, &gap)?.is_none()
            {
                end = gap.sequences.start;
                continue;
            }
            if !numbers.contains_key(&end) {
                self.scan(&single(NUMBERS, stream), queued, |_, value| {
                    numbers.extend([parse_pending(value)?]);
                    Ok(true)
                })?;
            }
            let Some(messages) = numbers.remove(&end) else { break };
            layout.final_messages.extend(messages);
        }
        Ok(())
    }

    /// Adds the removal of one page of the message numbers below the chunk `end` to `writes`.
    pub(super) fn remove_numbers(
        &self,
        stream: &[u8],
        end: u64,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        let mut count = 0;
        self.scan(&single(NUMBERS, stream), 0, |key, value| {
            let (sequence, messages) = parse_pending(value)?;
            let is_below = sequence < end;
            if is_below {
                writes.remove(Table::Single, key);
            }
            if is_below && messages.is_empty() {
                writes.remove(Table::Single, &imported_key(stream, sequence));
            }
            count += 1;
            Ok(is_below && count < PAGE)
        })
    }

    /// Returns the segments that have one of `chunks`, also outdated ones.
    fn segments(&self, stream: &[u8], chunks: &Range<u64>) -> Result<Vec<SegmentHead>, StoreError> {
        let mut heads = Vec::new();
        self.scan(&single(SEGMENT, stream), chunks.start, |_, value| {
            let head = SegmentHead::parse(value)?;
            let is_inside = head.chunks.start < chunks.end;
            heads.extend(is_inside.then_some(head));
            Ok(is_inside)
        })?;
        Ok(heads)
    }

    /// Adds the removal of the segments that have one of `chunks` to `writes`.
    pub(super) fn remove_segments(
        &self,
        stream: &[u8],
        chunks: &Range<u64>,
        writes: &mut WriteBatch,
    ) -> Result<(), StoreError> {
        self.segments(stream, chunks)?.iter().for_each(|head| head.remove(stream, writes));
        Ok(())
    }

    /// Returns the writes that remove one page of the segments and message numbers of a stream.
    pub(super) fn index_removal(&self, stream: &[u8]) -> Result<WriteBatch, StoreError> {
        let mut writes = WriteBatch::default();
        let mut count = 0;
        self.scan(&single(SEGMENT, stream), 0, |_, value| {
            SegmentHead::parse(value)?.remove(stream, &mut writes);
            count += 1;
            Ok(count < PAGE)
        })?;
        self.remove_numbers(stream, u64::MAX, &mut writes)?;
        Ok(writes)
    }

    fn segment_writes(
        &self,
        stream: &PrivateStream,
        head: &SegmentHead,
        content: &[u8],
    ) -> Result<Option<WriteBatch>, StoreError> {
        let key = stream.key();
        let erasures = self.erasures_of(stream)?.0;
        let is_kept = head.chunks.start >= self.first(&key)?
            && head.chunks.end <= self.counter(&single(STREAM, &key))?;
        if !is_kept || head.erasures != erasures.len() as u64 {
            return Ok(None);
        }
        let mut writes = WriteBatch::default();
        for old in self.segments(&key, &head.chunks)? {
            old.remove(&key, &mut writes);
            // A program without segments can have swept and purged the chunks.
            if !old.is_current(0, &erasures) {
                Deletion::Erasure.mark(&mut writes);
            }
        }
        writes.put(Table::Single, &head.key(&key), head.to_bytes());
        let prefix = head.piece_prefix(&key);
        for (number, piece) in (0..).zip(content.chunks(PIECE_BYTES)) {
            writes.put(Table::Single, &numbered(&prefix, number), piece.to_vec());
        }
        Ok(Some(writes))
    }
}

/// The key of the record that marks a chunk as imported.
pub(super) fn imported_key(stream: &[u8], sequence: u64) -> Vec<u8> {
    numbered(&single(IMPORTED, stream), sequence)
}
