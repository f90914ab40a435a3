//! Scan of a download: merges the rows of several streams, and continues from page to page.
//!
//! Invariant: a scan omits transactions that were indexed after its start. A copy therefore returns
//! the same readings, and holds no snapshot of the database while its client is slow.

use std::collections::{BTreeMap, VecDeque};

use weft_client::host::StreamFilter;
use weft_core::time::Time;
use weft_storage::time_index::{IndexError, LedgerPosition, Row, RowOrder, Series};

use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{
        by_time::select_series,
        indexed::{FinalReading, IndexedStore},
        selection::{Issuers, LAST_MAX, Selection},
    },
    services::reader::Reader,
};

/// Maximum number of series, and of the rows that all streams read ahead. A wider pattern is
/// refused.
const SERIES_MAX: usize = 10_000;

#[derive(Clone)]
pub(super) struct Scan {
    /// Streams with further rows, by their next row.
    streams: BTreeMap<RowOrder, StreamRows>,
    selection: Selection,
    /// Number of rows that one stream reads ahead.
    read_ahead: usize,
}

#[derive(Clone)]
struct StreamRows {
    series: Vec<Series>,
    /// The selection, after the last row that was read ahead.
    selection: Selection,
    /// End of the index at the start of the scan.
    end: LedgerPosition,
    ahead: VecDeque<Row>,
}

impl Scan {
    /// The caller has checked that `reader` may query a name without wildcards.
    pub(super) fn open(
        store: &IndexedStore<'_>,
        filter: &StreamFilter,
        reader: &Reader,
        issuers: Issuers,
        selection: &Selection,
    ) -> ApiResult<Self> {
        let end = store.index.progress()?.map(|progress| progress.next).unwrap_or_default();
        let found = if filter.has_wildcard() {
            match_series(store, filter, reader, issuers)?
        } else {
            vec![select_series(store, filter.as_str(), issuers)?]
        };
        if found.iter().all(Vec::is_empty) {
            let detail =
                format!("no stream of the selected issuers matches '{filter}'; see /v1/streams");
            return Err(Problem::not_found(detail));
        }
        let read_ahead = if selection.every_ms.is_some() { 1 } else { SERIES_MAX / found.len() };
        let mut scan = Self { streams: BTreeMap::new(), selection: selection.clone(), read_ahead };
        let mut newest = 0;
        for series in found {
            let mut stream =
                StreamRows { series, selection: selection.clone(), end, ahead: VecDeque::new() };
            for row in stream.rows(store, true).take(selection.last.unwrap_or(0)) {
                stream.selection.range.start = row?.order;
                newest += 1;
            }
            if newest > LAST_MAX {
                let detail = format!("last selects more than {LAST_MAX} readings; use since");
                return Err(Problem::parameter(detail));
            }
            scan.insert(store, stream)?;
        }
        Ok(scan)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.streams.is_empty()
    }

    /// The earliest time that a further reading can have.
    pub(super) fn oldest_needed(&self) -> Option<Time> {
        if !self.selection.descending {
            return self.streams.keys().next().map(|order| order.time);
        }
        let oldest = |stream: &StreamRows| {
            let first = stream.series.iter().map(|series| series.first).min()?;
            Some(first.max(stream.selection.range.start.time))
        };
        self.streams.values().filter_map(oldest).min()
    }

    /// Advances by one row. `None` also for a reading that is pruned, or closed to a grant token.
    pub(super) fn next_reading(
        &mut self,
        store: &mut IndexedStore<'_>,
    ) -> ApiResult<Option<FinalReading>> {
        let next = if self.selection.descending {
            self.streams.pop_last()
        } else {
            self.streams.pop_first()
        };
        let Some((_, mut stream)) = next else { return Ok(None) };
        let row = stream.ahead.pop_front().expect("a listed stream has a next row");
        self.insert(store, stream)?;
        Ok(store.reading(&row)?.filter(|one| self.selection.owned_since < Some(one.committed())))
    }

    fn insert(&mut self, store: &IndexedStore<'_>, mut stream: StreamRows) -> ApiResult<()> {
        if stream.ahead.is_empty() {
            let rows = stream.rows(store, self.selection.descending).take(self.read_ahead);
            stream.ahead = rows.collect::<Result<_, _>>()?;
            stream.selection.after = stream.ahead.back().map(|row| row.order);
        }
        if let Some(next) = stream.ahead.front() {
            self.streams.insert(next.order, stream);
        }
        Ok(())
    }
}

impl StreamRows {
    fn rows(
        &self,
        store: &IndexedStore<'_>,
        descending: bool,
    ) -> impl Iterator<Item = Result<Row, IndexError>> + use<> {
        let (range, end) = (self.selection.remainder(self.selection.after), self.end);
        let rows = store.rows(&self.series, &range, descending);
        rows.filter(move |row| !row.as_ref().is_ok_and(|row| row.order.position >= end))
    }
}

/// The selected series of each matching stream that has any.
fn match_series(
    store: &IndexedStore<'_>,
    filter: &StreamFilter,
    reader: &Reader,
    issuers: Issuers,
) -> ApiResult<Vec<Vec<Series>>> {
    let (mut found, mut count) = (Vec::new(), 0);
    for name in store.index.streams(filter.covering().prefix(), "") {
        let name = name?;
        if !reader.reads(&name) || !filter.matches(&name) {
            continue;
        }
        let series = select_series(store, &name, issuers)?;
        count += series.len();
        if count > SERIES_MAX {
            let detail =
                format!("more than {SERIES_MAX} series match '{filter}'; narrow the pattern");
            return Err(Problem::parameter(detail));
        }
        found.extend(Some(series).filter(|series| !series.is_empty()));
    }
    Ok(found)
}
