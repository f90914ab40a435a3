//! Scan of a download: merges the rows of several streams, and continues from page to page.
//!
//! Invariant: a scan omits transactions that were indexed after its start. A copy therefore returns
//! the same readings, and holds no snapshot of the database while its client is slow.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use weft_api::{FinalReading, StreamFilter};
use weft_core::time::Time;
use weft_storage::time_index::RowOrder;

use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{
        indexed::IndexedStore,
        selection::{LAST_MAX, Selection},
        sensor::{Sensor, SensorSeries},
        series::{Limit, Picked},
        stream_rows::{Entry, StreamRows},
    },
    services::{reader::Reader, resolution::NameRequest},
};

/// Maximum number of the issuers of all streams. A wider pattern is refused.
const SERIES_MAX: usize = 10_000;

/// Maximum number of the sets of tags of all streams. A wider pattern is refused.
const TAG_SETS_MAX: usize = 100_000;

/// Size of the rows that all streams read ahead, in bytes: with a permit, and without. A stream
/// unpacks a block again for each read.
const AHEAD_BYTES: [usize; 2] = [32 << 20, 2 << 20];

/// Size of the rows that are worth reading ahead per set of tags, in bytes.
const AHEAD_BYTES_PER_SET: usize = 256 << 10;

#[derive(Clone)]
pub(super) struct Scan {
    /// Streams with further rows, by their next row.
    streams: BTreeMap<RowOrder, Box<OpenStream>>,
    descending: bool,
    /// Size of the rows that a stream reads ahead per set of tags, in bytes.
    ahead_bytes: usize,
    pub(super) omissions: Omissions,
}

/// A reading of a scan.
pub(super) enum Scanned {
    /// A reading from the store.
    Reading(Box<FinalReading>),
    /// A stream, and the complete row that a reading of it has in the series index.
    Cells(Arc<str>, Picked),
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
struct OpenStream {
    rows: StreamRows,
    ahead: VecDeque<Entry>,
    /// Whether rows follow those that were read ahead.
    more: bool,
}

impl Scan {
    /// The caller has checked that `reader` may query a name without wildcards.
    pub(super) fn open(
        store: &IndexedStore<'_>,
        filter: &StreamFilter,
        reader: &Reader,
        request: &NameRequest,
        selection: &Selection,
        reads_far: bool,
    ) -> ApiResult<Self> {
        let mut end = store.index.progress()?.map(|progress| progress.next);
        if selection.uses_series {
            end = end.min(store.index.series_progress()?.map(|progress| progress.next));
        }
        let (found, omissions) = match_series(store, filter, reader, request)?;
        if found.is_empty() {
            let detail =
                format!("no stream of the selected issuers matches '{filter}'; see /v1/streams");
            return Err(Problem::not_found(detail));
        }
        let descending = selection.descending;
        let mut scan = Self { streams: BTreeMap::new(), descending, ahead_bytes: 0, omissions };
        let mut newest = 0;
        let mut width = 0;
        for (name, signers) in found {
            let end = end.unwrap_or_default();
            let mut rows = StreamRows::open(store, &name, signers, selection.clone(), end)?;
            width += rows.width();
            if width > TAG_SETS_MAX {
                let detail =
                    format!("more than {TAG_SETS_MAX} sets of tags match; narrow '{filter}'");
                return Err(Problem::parameter(detail));
            }
            newest += rows.keep_last(store)?;
            if newest > LAST_MAX {
                let detail = format!("last selects more than {LAST_MAX} readings; use since");
                return Err(Problem::parameter(detail));
            }
            // Each stream reads only one row now, so a copy of the new scan is small.
            scan.insert(store, Box::new(OpenStream { rows, ahead: VecDeque::new(), more: true }))?;
        }
        let [far, near] = AHEAD_BYTES;
        let bytes = if reads_far && selection.uses_series { far } else { near };
        scan.ahead_bytes = (bytes / width.max(1)).min(AHEAD_BYTES_PER_SET);
        Ok(scan)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.streams.is_empty()
    }

    /// The earliest time that a further reading can have.
    pub(super) fn oldest_needed(&self) -> Option<Time> {
        if !self.descending {
            return self.streams.keys().next().map(|order| order.time);
        }
        self.streams.values().filter_map(|stream| stream.rows.oldest()).min()
    }

    /// Advances by one row. `None` also for a reading that is pruned, or closed to a grant token.
    /// Gives cells only if the caller `takes_cells`.
    pub(super) fn next_reading(
        &mut self,
        store: &mut IndexedStore<'_>,
        takes_cells: bool,
    ) -> ApiResult<Option<Scanned>> {
        let next = if self.descending { self.streams.pop_last() } else { self.streams.pop_first() };
        let Some((_, mut stream)) = next else { return Ok(None) };
        let scanned = match stream.ahead.pop_front().expect("a listed stream has a next row") {
            Entry::Picked(picked) if takes_cells && !picked.row.is_partial => {
                store.count(picked.row.memory_bytes());
                Some(Scanned::Cells(stream.rows.stream.clone(), picked))
            }
            entry => stream.rows.load(store, &entry)?.map(Box::new).map(Scanned::Reading),
        };
        self.insert(store, stream)?;
        Ok(scanned)
    }

    fn insert(&mut self, store: &IndexedStore<'_>, mut stream: Box<OpenStream>) -> ApiResult<()> {
        if stream.ahead.is_empty() && stream.more {
            let limit = Limit { rows: usize::MAX, bytes: self.ahead_bytes * stream.rows.width() };
            let (entries, more) = stream.rows.read(store, limit)?;
            stream.ahead = entries.into();
            stream.more = more;
        }
        if let Some(next) = stream.ahead.front() {
            self.streams.insert(next.order(), stream);
        }
        Ok(())
    }
}

/// The name of a stream, and the readings of its selected issuers.
type Matched = (String, Vec<SensorSeries>);

/// The selected series of each matching stream that has any. Fails if ambiguity leaves none.
fn match_series(
    store: &IndexedStore<'_>,
    filter: &StreamFilter,
    reader: &Reader,
    request: &NameRequest,
) -> ApiResult<(Vec<Matched>, Omissions)> {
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
        found.extend((!sensor.series.is_empty()).then(|| (name.to_owned(), sensor.series)));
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
