//! Rows: the readings of several streams by time, in bounded memory for a range of any size.
//!
//! Readings arrive in any order, so the chunks of a stream can overlap in time. Each source names
//! its parts with their earliest times. A part is loaded once, when the sorted rows reach its time.
//!
//! Invariant: a row leaves only if it is older than each part that is not loaded. With the
//! newest row first, all parts are loaded before any row leaves.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    num::NonZeroU64,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::OwnedSemaphorePermit, task::spawn_blocking, time::timeout};
use weft_durable::DiskSpace;
use weft_gateway::{
    live::{LiveError, LivePart, LiveRow},
    local::LocalStream,
};
use weft_input::sorter::{Sorter, decoded_bytes};
use weft_sdk::{Error, ErrorKind, Tags, query::public_part::PublicPages};
use weft_site_api::rows::{SiteRow, StreamState};

use super::{Order, RowQuery, SiteStream, failure, local, local_row, newest};
use crate::{disk, site::Site};

/// Number of reads that are open at the same time, because each one has a sorter.
pub(crate) const READS_MAX: usize = 32;

/// Longest wait for the end of another read.
const TURN_TIME: Duration = Duration::from_secs(20);

/// Size at which a page ends with the rows of one time, and at which it ends anyway, in bytes.
const PAGE_BYTES: usize = 512 << 10;
const PAGE_BYTES_MAX: usize = 8 << 20;

/// Time, number of the stream, place in the order of arrival, and the number of earlier rows.
/// Public rows have the place 0.
type RowKey = (u64, usize, u64, u64);

/// The sorter of a read, for the threads that may block.
#[derive(Clone)]
struct SharedSorter {
    rows: Arc<Mutex<Sorter<RowKey, SiteRow>>>,
    count: Arc<AtomicU64>,
    order: Order,
}

/// The series that have had their row in the present interval.
#[derive(Default)]
struct Thinning {
    interval: u64,
    series: BTreeSet<(String, Tags)>,
}

/// Rows of one stream that are not loaded yet.
enum Part {
    Local(LocalStream, LivePart),
    Public(Box<PublicPages>),
}

/// An open read. Rows of equal times come by the name of their stream, and then by arrival.
pub(crate) struct Rows {
    site: Arc<Site>,
    query: RowQuery,
    /// The streams, in the order in which the caller has given them.
    pub(crate) streams: Vec<StreamState>,
    /// The latest ledger time before which the node has deleted public readings of the range.
    pub(crate) pruned_before: Option<u64>,
    /// Each part with the number of its stream, by its earliest time and then by a serial number.
    parts: BTreeMap<(u64, u64), (usize, Part)>,
    serial: u64,
    sorter: SharedSorter,
    thinning: Thinning,
    _turn: Option<OwnedSemaphorePermit>,
}

impl Rows {
    /// Notes the present state of each stream. Later private readings are not part of the read.
    pub(crate) async fn open(
        site: &Arc<Site>,
        streams: Vec<SiteStream>,
        query: RowQuery,
    ) -> Result<Self, Error> {
        let kept = disk::kept_bytes(site);
        let sorter = Sorter::new(site.plan.folder.path().to_owned()).checking_room(move |folder| {
            DiskSpace::of(folder).is_none_or(|disk| disk.free >= kept)
        });
        let sorter = SharedSorter {
            rows: Arc::new(Mutex::new(sorter)),
            count: Arc::default(),
            order: query.order,
        };
        let mut rows = Self {
            site: site.clone(),
            query,
            streams: Vec::new(),
            pruned_before: None,
            parts: BTreeMap::new(),
            serial: 0,
            sorter,
            thinning: Thinning::default(),
            _turn: if streams.is_empty() { None } else { Some(take_turn(site).await?) },
        };
        for stream in streams {
            rows.add_stream(stream).await?;
        }
        Ok(rows)
    }

    /// Returns the next rows; `None` after the last ones. A page can be empty. Not cancel safe.
    pub(crate) async fn next_page(&mut self) -> Result<Option<Vec<SiteRow>>, Error> {
        let mut page = self.next_sorted_page().await?;
        if let Some(page) = &mut page
            && let Some(every_ms) = self.query.every_ms
        {
            page.retain(|row| self.thinning.admit(row, every_ms));
        }
        Ok(page)
    }

    async fn next_sorted_page(&mut self) -> Result<Option<Vec<SiteRow>>, Error> {
        let page = self.take_due().await?;
        if !page.is_empty() {
            return Ok(Some(page));
        }
        let Some((_, (stream, part))) = self.parts.pop_first() else { return Ok(None) };
        self.load(stream, part).await?;
        self.take_due().await.map(Some)
    }

    /// Returns [`Self::pruned_before`] ahead of the first page. Loads the first public part.
    pub(crate) async fn find_pruning(&mut self) -> Result<Option<u64>, Error> {
        let first = self.parts.iter().find(|(_, (_, part))| matches!(part, Part::Public(_)));
        if let Some(key) = first.map(|(key, _)| *key)
            && let Some((stream, part)) = self.parts.remove(&key)
        {
            self.load(stream, part).await?;
        }
        Ok(self.pruned_before)
    }

    async fn add_stream(&mut self, stream: SiteStream) -> Result<(), Error> {
        let number = self.streams.len();
        let mut state = StreamState { name: stream.name.clone(), ..StreamState::default() };
        if let Some(stream) = &stream.local {
            let sorter = self.sorter.clone();
            let queued = stream.clone();
            let gateway = self.site.gateway.clone();
            let add_queued = move |row: LiveRow| {
                let added = sorter.push(number, row.position, local_row(&queued, &gateway, row));
                added.map_err(|error| LiveError::Unavailable(cannot_sort(&error).to_string()))
            };
            let outline =
                local(&self.site)?.outline(stream, &self.query.selection, add_queued).await;
            let outline = outline.map_err(failure)?;
            state.has_batches = outline.has_chunks || stream.shared().is_some();
            state.has_unproved = outline.has_unproved;
            state.erased.extend(outline.erased.iter().map(|span| (span.start, span.end)));
            state.lost.extend(outline.lost.iter().map(|chunks| (chunks.start, chunks.end)));
            for part in outline.parts {
                self.add_part(number, Part::Local(stream.clone(), part));
            }
        }
        self.streams.push(state);

        if self.query.selection.last.is_some() {
            let rows = newest(&self.site, &stream, &self.query).await?;
            self.sort(number, rows.into_iter().map(|row| (0, row)).collect()).await?;
        } else if let Some(source) = &stream.public {
            let public = source.part(&self.site, &stream.name, &self.query.selection).await?;
            self.add_part(number, Part::Public(Box::new(public.pages())));
        }
        Ok(())
    }

    fn add_part(&mut self, stream: usize, part: Part) {
        let earliest = match &part {
            Part::Local(_, part) => part.earliest,
            Part::Public(pages) if pages.has_more => pages.earliest,
            Part::Public(_) => return,
        };
        self.serial += 1;
        self.parts.insert((earliest, self.serial), (stream, part));
    }

    /// Sorts the first rows of `part` in, and keeps its rest.
    async fn load(&mut self, stream: usize, part: Part) -> Result<(), Error> {
        let Self { site, query, .. } = &*self;
        match part {
            Part::Local(of, part) => {
                let loaded = local(site)?.load(&of, part, &query.selection).await;
                let loaded = loaded.map_err(failure)?;
                let places = Vec::from_iter(loaded.rows.iter().map(|row| row.position + 1));
                let rows = query.local_rows(site, &of, loaded.rows).await?;
                if let Some(rest) = loaded.rest {
                    self.add_part(stream, Part::Local(of, rest));
                }
                self.sort(stream, places.into_iter().zip(rows).collect()).await
            }
            Part::Public(mut pages) => {
                let rows = pages.next_page().await?;
                self.pruned_before = self.pruned_before.max(pages.pruned_before);
                self.add_part(stream, Part::Public(pages));
                // The ledger has a shared stream under its name at the owner.
                let name = &self.streams.get(stream).expect("each part has a stream").name;
                let rename = |row| (0, SiteRow { stream: name.clone(), ..SiteRow::from(row) });
                self.sort(stream, rows.into_iter().map(rename).collect()).await
            }
        }
    }

    /// Adds rows of one stream, each with its place in the order of arrival.
    async fn sort(&self, stream: usize, rows: Vec<(u64, SiteRow)>) -> Result<(), Error> {
        let add = move |sorter: &SharedSorter| {
            rows.into_iter().try_for_each(|(place, row)| sorter.push(stream, place, row))
        };
        self.sorter.run(add).await
    }

    /// Removes a page of the rows that no further part can precede.
    async fn take_due(&self) -> Result<Vec<SiteRow>, Error> {
        let end = self.parts.keys().next().map(|(earliest, _)| match self.query.order {
            Order::Asc => *earliest,
            Order::Desc => 0,
        });
        self.sorter.run(move |sorter| sorter.take_before(end)).await
    }
}

impl Thinning {
    /// Whether `row` is the first of its series in its interval. Rows must come by time.
    fn admit(&mut self, row: &SiteRow, every_ms: NonZeroU64) -> bool {
        let interval = row.decoded.time / every_ms;
        if interval != self.interval {
            *self = Self { interval, series: BTreeSet::new() };
        }
        self.series.insert((row.stream.clone(), row.decoded.series().tags))
    }
}

impl SharedSorter {
    async fn run<T: Send + 'static>(
        &self,
        task: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let sorter = self.clone();
        let result = spawn_blocking(move || task(&sorter)).await.map_err(Error::failed)?;
        result.map_err(|error| cannot_sort(&error))
    }

    fn push(&self, stream: usize, place: u64, row: SiteRow) -> io::Result<()> {
        let time = row.decoded.time;
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        let key = match self.order {
            Order::Asc => (time, stream, place, count),
            Order::Desc => (u64::MAX - time, stream, u64::MAX - place, u64::MAX - count),
        };
        let bytes = decoded_bytes(&row.decoded);
        self.rows.lock().push(key, row, bytes)
    }

    fn take_before(&self, end: Option<u64>) -> io::Result<Vec<SiteRow>> {
        let mut sorter = self.rows.lock();
        let mut page = Vec::<SiteRow>::new();
        let mut bytes = 0;
        let mut last_time = None;
        while let Some(&(time, ..)) = sorter.peek()
            && end.is_none_or(|end| time < end)
        {
            let is_tie = last_time == Some(time);
            last_time = Some(time);
            if bytes >= if is_tie { PAGE_BYTES_MAX } else { PAGE_BYTES } {
                break;
            }
            let Some(row) = sorter.pop()? else { break };
            bytes += decoded_bytes(&row.decoded);
            page.push(row);
        }
        Ok(page)
    }
}

async fn take_turn(site: &Site) -> Result<OwnedSemaphorePermit, Error> {
    match timeout(TURN_TIME, site.reads.clone().acquire_owned()).await {
        Ok(Ok(turn)) => Ok(turn),
        _ => {
            Err(Error::new(ErrorKind::Unreachable, format!("the site has {READS_MAX} open reads"))
                .next("end a long read or export, or retry later"))
        }
    }
}

fn cannot_sort(error: &io::Error) -> Error {
    Error::failed(format!("cannot sort the readings in the folder of the site: {error}"))
        .next("free disk space there, or select a shorter range")
}
