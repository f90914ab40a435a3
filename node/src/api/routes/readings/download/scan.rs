//! Scan of a download: merges the rows of several streams, and continues from page to page.
//!
//! Invariant: a scan omits transactions that were indexed after its start. A copy therefore returns
//! the same readings, and holds no snapshot of the database while its client is slow.

use std::collections::{BTreeMap, VecDeque};

use weft_client::host::StreamFilter;
use weft_core::time::Time;
use weft_storage::time_index::{IndexError, LedgerPosition, Row, RowOrder};

use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{
        indexed::{FinalReading, IndexedStore},
        selection::{LAST_MAX, Selection},
        sensor::{Sensor, SensorSeries},
    },
    services::{reader::Reader, resolution::NameRequest},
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
    pub(super) omissions: Omissions,
}

/// Numbers of the streams in which the scan omits readings.
#[derive(Clone, Copy, Default)]
pub(super) struct Omissions {
    /// Streams with issuers that are not selected.
    pub(super) with_other_issuers: u64,
    /// Streams that are omitted whole, because their names are ambiguous.
    pub(super) ambiguous: u64,
}

#[derive(Clone)]
struct StreamRows {
    series: Vec<SensorSeries>,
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
        request: &NameRequest,
        selection: &Selection,
    ) -> ApiResult<Self> {
        let end = store.index.progress()?.map(|progress| progress.next).unwrap_or_default();
        let (found, omissions) = match_series(store, filter, reader, request)?;
        if found.is_empty() {
            let detail =
                format!("no stream of the selected issuers matches '{filter}'; see /v1/streams");
            return Err(Problem::not_found(detail));
        }
        let read_ahead = if selection.every_ms.is_some() { 1 } else { SERIES_MAX / found.len() };
        let mut scan =
            Self { streams: BTreeMap::new(), selection: selection.clone(), read_ahead, omissions };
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
            let first = stream.series.iter().map(|one| one.series.first).min()?;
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

/// The selected series of each matching stream that has any. Fails if ambiguity leaves none.
fn match_series(
    store: &IndexedStore<'_>,
    filter: &StreamFilter,
    reader: &Reader,
    request: &NameRequest,
) -> ApiResult<(Vec<Vec<SensorSeries>>, Omissions)> {
    let mut found = Vec::new();
    let mut omissions = Omissions::default();
    let mut first_ambiguous = None;
    let mut count = 0;
    let mut add = |name: &str, sensor: Sensor| {
        omissions.with_other_issuers += u64::from(sensor.other_issuers > 0);
        if sensor.is_ambiguous() {
            omissions.ambiguous += 1;
            first_ambiguous.get_or_insert_with(|| name.to_owned());
        }
        count += sensor.series.len();
        if count > SERIES_MAX {
            let detail =
                format!("more than {SERIES_MAX} series match '{filter}'; narrow the pattern");
            return Err(Problem::parameter(detail));
        }
        found.extend(Some(sensor.series).filter(|series| !series.is_empty()));
        Ok(())
    };
    if filter.has_wildcard() {
        for name in store.index.streams(filter.covering().prefix(), "") {
            let name = name?;
            if reader.reads(&name)
                && filter.matches(&name)
                && let Some(sensor) = store.find_sensor(&name, request)?
            {
                add(&name, sensor)?;
            }
        }
    } else {
        add(filter.as_str(), store.sensor(filter.as_str(), request)?)?;
    }
    match first_ambiguous.filter(|_| found.is_empty()) {
        Some(name) => Err(store.ambiguity(&name)?),
        None => Ok((found, omissions)),
    }
}
