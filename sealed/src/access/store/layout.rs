//! Layout: the chunks of a stream at one moment, for a reader that joins them with the queue.
//!
//! The messages of a chunk leave the queue after the chunk is final. The store keeps their numbers,
//! so that a reader finds each message in exactly one of the two stores.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use weft_core::{market::batch::Reading, time::Time};

use super::{
    PAGE, PrivateStore, PrivateStream, Records, SegmentHead,
    chunks::{STREAM, parse_pending},
    numbered, single,
};
use crate::{
    access::erasure::is_outside,
    store::{StoreError, Table, WriteBatch},
};

pub(super) const NUMBERS: u8 = b'q';
const IMPORTED: u8 = b'm';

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

impl ErasureFilter {
    /// Whether no erasure applies to `reading`.
    pub fn allows(&self, reading: &Reading) -> bool {
        is_outside(reading, &self.0)
    }
}

impl PrivateStore {
    /// Returns the layout of a stream. `queued` is its oldest message in an earlier snapshot of the
    /// queue.
    #[doc(hidden)]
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
    #[doc(hidden)]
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
    #[doc(hidden)]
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
}

/// The key of the record that marks a chunk as imported.
pub(super) fn imported_key(stream: &[u8], sequence: u64) -> Vec<u8> {
    numbered(&single(IMPORTED, stream), sequence)
}
