//! Parts: hands out the rows of a range piece by piece, for a caller that sorts them by time.
//!
//! Invariants: the queued rows and the parts of an outline have each reading once. No row of a part
//! is older than [`LivePart::earliest`]. A part obeys the erasures at the time of its load.

use std::{ops::Range, sync::Arc};

use weft_sealed::access::{PrivateStream, StreamLayout};

use super::{LiveError, LiveQuery, LiveReadings, LiveRow, reader::LiveReader};
use crate::private::{
    QueryError,
    series::{Scanner, Scope, Segment},
};

/// The state of a private stream at one moment.
#[derive(Debug, Default)]
pub struct LiveOutline {
    /// The final chunks that can have selected rows; none for a query with `last`.
    pub parts: Vec<LivePart>,
    /// Whether the stream has ever had a chunk.
    pub has_chunks: bool,
    /// Whether the stream has a reading that is not proved yet, also outside of the range.
    pub has_unproved: bool,
    /// The erased spans that overlap the range, in ms.
    pub erased: Vec<Range<u64>>,
    /// Sequences of the chunks that a restore has lost, and that can have had rows of the range.
    pub lost: Vec<Range<u64>>,
}

/// Consecutive final chunks that are not opened yet.
#[derive(Debug)]
pub struct LivePart {
    /// No selected row is older, in ms.
    pub earliest: u64,
    scope: Arc<Scope>,
    chunks: Range<u64>,
    is_ordered: bool,
}

impl LivePart {
    /// Whether the part is one of `stream`.
    pub(crate) fn is_of(&self, stream: &PrivateStream) -> bool {
        self.scope.stream == *stream
    }
}

/// The first rows of a part.
#[derive(Debug, Default)]
pub struct LoadedPart {
    /// In the order of their arrival.
    pub rows: Vec<LiveRow>,
    /// The chunks that are still closed.
    pub rest: Option<LivePart>,
}

impl LiveReadings {
    /// Returns the outline of a stream. Unless `query` has `last`, passes the selected rows of the
    /// queue to `visit`, on a thread that may block.
    pub async fn outline(
        &self,
        stream: &str,
        query: &LiveQuery,
        visit: impl FnMut(LiveRow) -> Result<(), LiveError> + Send + 'static,
    ) -> Result<LiveOutline, LiveError> {
        let Some(stream) = self.claimed(stream) else { return Ok(LiveOutline::default()) };
        let scope = Arc::new(Scope::whole(stream));
        // A long history needs several turns, so that other reads get theirs.
        while !self.index(scope.clone()).await? {}
        let query = query.clone();
        let outline = self.with_reader(move |reader| outline(reader, &scope, &query, visit));
        Ok(outline.await?.unwrap_or_default())
    }

    /// Opens the first page of the chunks of `part`.
    pub async fn load(&self, part: LivePart, query: &LiveQuery) -> Result<LoadedPart, LiveError> {
        let query = query.clone();
        let loaded = self.with_reader(move |reader| Ok(load_part(&reader.scanner, part, &query)?));
        Ok(loaded.await?.unwrap_or_default())
    }

    /// Finds the times of further chunks for one turn. Returns whether all are known.
    pub(super) async fn index(&self, scope: Arc<Scope>) -> Result<bool, LiveError> {
        let turn = self.with_reader(move |reader| {
            let layout = reader.scanner.wait(reader.scanner.store.layout(&scope.stream, None))?;
            match reader.segments(&scope, &layout) {
                Ok(_) => Ok(true),
                Err(QueryError::Timeout) => Ok(false),
                Err(error) => Err(error.into()),
            }
        });
        Ok(turn.await?.unwrap_or(true))
    }
}

fn outline(
    reader: &LiveReader,
    scope: &Arc<Scope>,
    query: &LiveQuery,
    mut visit: impl FnMut(LiveRow) -> Result<(), LiveError>,
) -> Result<LiveOutline, LiveError> {
    let mut has_unproved = false;
    let layout = reader.with_queued(&scope.stream, |rows| {
        for found in rows {
            let row = LiveRow::from(found?);
            has_unproved = true;
            if query.proved_only || query.last.is_some() {
                break;
            }
            if query.selects(&row) {
                visit(row)?;
            }
        }
        Ok::<_, LiveError>(())
    })?;
    let segments =
        if query.last.is_some() { Vec::new() } else { reader.segments(scope, &layout)? };
    let chunks = outline_final(&reader.scanner, scope, &layout, segments, query)?;
    Ok(LiveOutline { has_unproved, ..chunks })
}

/// The outline of the final chunks in `segments`.
pub(crate) fn outline_final(
    scanner: &Scanner,
    scope: &Arc<Scope>,
    layout: &StreamLayout,
    segments: Vec<Segment>,
    query: &LiveQuery,
) -> Result<LiveOutline, LiveError> {
    let mut outline = LiveOutline::default();
    let times = query.times();
    outline.has_chunks = !layout.is_in_fleet;
    outline.erased.extend(layout.erased.iter().map(|it| it.start.as_millis()..it.end.as_millis()));
    outline.erased.retain(|span| span.start < times.end && times.start < span.end);
    if query.last.is_some() {
        return Ok(outline);
    }

    // A gap has no times. One that precedes a segment of older readings is taken as older too.
    let mut first_gap = layout.kept.start;
    for Segment { chunks, extent, catalog, .. } in segments {
        let has_series = catalog.is_none_or(|it| it.selected(&query.selector).next().is_some());
        if extent.times.end <= times.start && outline.parts.is_empty() {
            first_gap = chunks.start;
        } else if extent.overlaps(&times) && has_series {
            outline.parts.push(LivePart {
                earliest: extent.times.start.max(times.start),
                scope: scope.clone(),
                chunks,
                is_ordered: extent.is_ordered,
            });
        }
    }
    outline.lost = scanner.wait(scanner.store.lost(&scope.stream, first_gap))?;
    Ok(outline)
}

pub(crate) fn load_part(
    scanner: &Scanner,
    mut part: LivePart,
    query: &LiveQuery,
) -> Result<LoadedPart, QueryError> {
    let mut rows = Vec::new();
    let next = scanner.visit_page(&part.scope, part.chunks.clone(), |found| {
        if part.is_ordered {
            part.earliest = part.earliest.max(found.decoded.time);
        }
        let row = LiveRow::from(found);
        if query.selects(&row) {
            rows.push(row);
        }
        Ok(())
    })?;
    // Only the deletion of the whole stream takes a final chunk away without a trace.
    part.chunks.start = next.unwrap_or(part.chunks.end);
    let has_rest = !part.chunks.is_empty() && part.earliest < query.times().end;
    Ok(LoadedPart { rows, rest: if has_rest { Some(part) } else { None } })
}
