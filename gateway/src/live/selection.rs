//! Selection: collects the rows of a query by time, and opens only the chunks that can add one.

use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

use weft_formats::{Decoded, series::drop_outdated_probes};
use weft_sealed::access::{PrivateStream, StreamLayout};
use weft_series::{RowId, Tags};

use super::{LiveError, LivePage, LiveQuery, LiveRow, reader::LiveReader};
use crate::private::{
    QueryError,
    series::{MEMORY_BYTES_MAX, NAME_BYTES, Scanner, Scope, Segment, clip},
};

/// Approximate size of a row without its content and values, in bytes.
const ROW_BYTES: usize = 256;

/// Number of chunks that the search for the last readings opens first.
const FIRST_STEP: u64 = 2;

struct Selection<'a> {
    query: &'a LiveQuery,
    times: Range<u64>,
    /// One group, or with `per_series` one for each set of tags.
    groups: BTreeMap<Tags, BTreeMap<RowId, LiveRow>>,
    rows: usize,
    bytes: usize,
}

pub(super) fn read(
    reader: &LiveReader,
    stream: PrivateStream,
    query: &LiveQuery,
) -> Result<LivePage, LiveError> {
    let mut selection = Selection::new(query);
    let layout = reader.with_queued(&stream, |rows| {
        if query.proved_only {
            return Ok(());
        }
        for found in rows {
            selection.add(found?.into())?;
            selection.check_count()?;
        }
        Ok::<_, LiveError>(())
    })?;
    let scope = Scope::whole(stream);
    let segments = reader.segments(&scope, &layout)?;
    selection.finish(&reader.scanner, &scope, &layout, segments)
}

/// As [`read`], for a stream that has no queue.
pub(crate) fn read_final(
    scanner: &Scanner,
    scope: &Scope,
    layout: &StreamLayout,
    segments: Vec<Segment>,
    query: &LiveQuery,
) -> Result<LivePage, LiveError> {
    Selection::new(query).finish(scanner, scope, layout, segments)
}

impl<'a> Selection<'a> {
    fn new(query: &'a LiveQuery) -> Self {
        let times = query.times();
        Self { query, times, groups: BTreeMap::new(), rows: 0, bytes: 0 }
    }

    /// Adds the rows of the final chunks.
    fn finish(
        mut self,
        scanner: &Scanner,
        scope: &Scope,
        layout: &StreamLayout,
        mut segments: Vec<Segment>,
    ) -> Result<LivePage, LiveError> {
        segments.sort_by_key(|segment| Reverse((segment.extent.times.end, segment.chunks.start)));
        for segment in &segments {
            if segment.extent.overlaps(&self.times) {
                self.search(scanner, scope, segment)?;
            }
        }
        let erased = clip(&layout.erased, &self.times).collect();
        let rows = BTreeMap::from_iter(self.groups.into_values().flatten());
        let mut rows = Vec::from_iter(rows.into_values());
        if self.query.per_series && self.query.last == Some(1) {
            drop_outdated_probes(&mut rows, |row| &row.decoded);
        }
        Ok(LivePage { rows, erased })
    }

    /// Reads a segment from its end, as long as its earlier chunks can add a row.
    fn search(
        &mut self,
        scanner: &Scanner,
        scope: &Scope,
        segment: &Segment,
    ) -> Result<(), LiveError> {
        let mut unread = segment.chunks.clone();
        let mut newest = segment.extent.times.end.min(self.times.end).saturating_sub(1);
        let is_stepped = segment.extent.is_ordered && self.query.last.is_some();
        let mut step = if is_stepped { FIRST_STEP } else { u64::MAX };
        // No unread row has the end of the unread chunks as its position.
        while !unread.is_empty()
            && self.needs(segment, RowId { position: unread.end, ..RowId::at(newest) })
        {
            let start = unread.end.saturating_sub(step).max(unread.start);
            scanner.visit(scope, start..unread.end, |found| {
                newest = newest.min(found.decoded.time);
                self.add(found.into())
            })?;
            self.check_count()?;
            unread.end = start;
            step = step.saturating_mul(4);
        }
        Ok(())
    }

    /// Whether a row of `segment` below `end` can be part of the result.
    fn needs(&self, segment: &Segment, end: RowId) -> bool {
        let has_room = |tags: &Tags| {
            let Some(last) = self.query.last else { return true };
            let Some(rows) = self.groups.get(tags) else { return true };
            rows.len() < last as usize || rows.keys().next().is_some_and(|oldest| *oldest < end)
        };
        let all = Tags::default();
        let Some(catalog) = &segment.catalog else {
            return self.query.per_series || has_room(&all);
        };
        let mut selected = catalog.selected(&self.query.selector);
        selected.any(|tags| has_room(if self.query.per_series { tags } else { &all }))
    }

    fn add(&mut self, row: LiveRow) -> Result<(), QueryError> {
        let Decoded { time, item, part, .. } = row.decoded;
        if !self.query.selects(&row) {
            return Ok(());
        }
        let tags = if self.query.per_series { row.decoded.series().tags } else { Tags::default() };
        let rows = self.groups.entry(tags).or_default();
        self.rows += 1;
        self.bytes += size(&row.decoded);
        rows.insert(RowId { time, position: row.position, item, part }, row);
        if self.query.last.is_some_and(|last| rows.len() > last as usize)
            && let Some((_, oldest)) = rows.pop_first()
        {
            self.rows -= 1;
            self.bytes -= size(&oldest.decoded);
        }
        if self.bytes > MEMORY_BYTES_MAX {
            return Err(QueryError::TooLarge("the readings of a stream; select a shorter range"));
        }
        Ok(())
    }

    const fn check_count(&self) -> Result<(), LiveError> {
        let limit = self.query.rows_max;
        if limit > 0 && self.rows > limit { Err(LiveError::TooManyRows(limit)) } else { Ok(()) }
    }
}

/// Approximate size of a row in memory. Its values repeat parts of the text.
fn size(decoded: &Decoded) -> usize {
    let content = decoded.text.as_ref().or(decoded.data.as_ref()).map_or(0, String::len);
    ROW_BYTES + 2 * content + 2 * NAME_BYTES * decoded.values.len()
}
