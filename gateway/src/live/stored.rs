//! Stored readings: the final chunks that a stream had before an import, found by time.
//!
//! An import asks for one day after the other. The first look at a segment notes the times of its
//! chunks, so that later looks open only the chunks of their day.

use std::{collections::BTreeMap, ops::Range};

use weft_core::market::batch::Reading;
use weft_formats::Decoded;
use weft_sealed::access::{ErasureFilter, PrivateStore};

use super::{LiveError, LiveReadings, reader::LiveReader};
use crate::private::{QueryError, series::Scope};

/// Maximum number of queries that complete the index of a stream. Each has a limited time.
const INDEX_TRIES: usize = 100;

/// The readings that one stream had at the opening.
#[derive(Default)]
pub struct StoredReadings {
    /// `None` if the stream had no chunk.
    source: Option<ChunkSource>,
    /// The end and the times, in ms, of each range of chunks, by its start.
    ranges: BTreeMap<u64, ChunkRange>,
    /// `None` without a private store. The span of an ended retention is no erasure.
    erasures: Option<ErasureFilter>,
}

struct ChunkSource {
    live: LiveReadings,
    store: PrivateStore,
    scope: Scope,
}

struct ChunkRange {
    end: u64,
    times: Range<u64>,
}

impl LiveReadings {
    /// Opens the final readings of a stream.
    pub async fn stored(&self, stream: &str) -> Result<StoredReadings, LiveError> {
        let mut tries = 1;
        loop {
            let Some(stream) = self.claimed(stream) else { return Ok(StoredReadings::default()) };
            let open =
                move |reader: &LiveReader| Ok(StoredReadings::open(reader, Scope::whole(stream)));
            match self.with_reader(open).await?.transpose() {
                Err(QueryError::Timeout) if tries < INDEX_TRIES => tries += 1,
                opened => return Ok(opened?.unwrap_or_default()),
            }
        }
    }
}

impl StoredReadings {
    fn open(reader: &LiveReader, scope: Scope) -> Result<Self, QueryError> {
        let store = reader.scanner.store.clone();
        let layout = reader.scanner.wait(store.layout(&scope.stream, None))?;
        let ranges = reader.segments(&scope, &layout)?.into_iter().map(|segment| {
            let range = ChunkRange { end: segment.chunks.end, times: segment.extent.times };
            (segment.chunks.start, range)
        });
        Ok(Self {
            source: Some(ChunkSource { live: reader.live.clone(), store, scope }),
            ranges: ranges.collect(),
            erasures: Some(layout.filter),
        })
    }

    /// Whether the owner has erased the time of `reading`.
    pub fn is_erased(&self, reading: &Reading) -> bool {
        self.erasures.as_ref().is_some_and(|erasures| !erasures.allows(reading))
    }

    /// Whether a reading can lie in `times`.
    pub fn overlaps(&self, times: &Range<u64>) -> bool {
        let mut all = self.ranges.values();
        all.any(|range| range.times.start < times.end && times.start < range.times.end)
    }

    /// Visits the readings of `times` in the order in which they were stored, and forgets the
    /// chunks that end before. Blocks, on a thread of a runtime that may block.
    pub fn visit(
        &mut self,
        times: &Range<u64>,
        mut visit: impl FnMut(Decoded),
    ) -> Result<(), LiveError> {
        let Some(ChunkSource { live, store, scope }) = &self.source else { return Ok(()) };
        self.ranges.retain(|_, range| range.times.end > times.start);
        let overlapping = self.ranges.extract_if(.., |_, range| range.times.start < times.end);
        for (start, ChunkRange { end, .. }) in Vec::from_iter(overlapping) {
            let reader = LiveReader::new(live.clone(), store.clone());
            reader.scanner.visit(scope, start..end, |found| {
                let time = found.decoded.time;
                let first = ChunkRange { end: found.position + 1, times: time..time };
                let known = &mut self.ranges.entry(found.position).or_insert(first).times;
                *known = known.start.min(time)..known.end.max(time.saturating_add(1));
                if times.contains(&time) {
                    visit(found.decoded);
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}
