//! Outline: times, tags and fields of the segments of a stream, so that a query skips most chunks.
//!
//! Readings arrive in any order, and a batch shows only the times of whole messages. So each chunk
//! is decoded once. An outline has no values, and belongs to one start of a Grant.
//!
//! Invariant: a final chunk only loses readings, so the times of a segment stay a valid bound. Tags
//! and fields of a segment that may have lost readings are read again.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, Mutex},
};

use quick_cache::{Weighter, unsync::Cache};
use weft_core::{address::Address, time::Time};
use weft_market::access::{PrivateStream, ReadableStream};

use super::{
    QueryError,
    catalog::Catalog,
    scanner::{Found, Scanner},
};
use crate::lock::lock;

/// Maximum size of all outlines, in bytes. An evicted outline is built again.
const OUTLINES_BYTES_MAX: u64 = 64 << 20;

/// Maximum size of the catalogs of one outline, in bytes. Each query reads further ones again.
const CATALOGS_BYTES_MAX: usize = 1 << 20;

/// Approximate size of an empty outline with its key, in bytes.
const OUTLINE_BYTES: usize = 512;

/// Chunks and readings up to which a segment takes the next page.
const SEGMENT_CHUNKS: u64 = 256;
const SEGMENT_READINGS: usize = 4_096;

/// The outlines of recent queries.
pub(super) struct Outlines(Mutex<Cache<OutlineKey, Outline, ByBytes>>);

#[derive(Clone, PartialEq, Eq, Hash)]
struct OutlineKey {
    device: (Address, u32),
    name: String,
    since: Time,
    is_in_fleet: bool,
}

#[derive(Clone)]
struct ByBytes;

#[derive(Clone, Default)]
pub(super) struct Outline {
    /// Ascending by chunk. Chunks without visible readings need no segment.
    segments: Vec<Segment>,
    /// Sequence of the first chunk that was not decoded yet.
    next: u64,
    /// Sequence below which the store has deleted or rewritten all chunks.
    kept: u64,
    catalogs: Catalogs,
}

/// The different catalogs of an outline. Most segments have the same one.
#[derive(Clone, Default)]
struct Catalogs {
    all: BTreeSet<Arc<Catalog>>,
    bytes: usize,
}

/// Consecutive chunks.
#[derive(Clone)]
struct Segment {
    extent: Extent,
    /// `None` beyond [`CATALOGS_BYTES_MAX`].
    catalog: Option<Arc<Catalog>>,
}

/// Bounds of some readings.
#[derive(Clone, Default)]
struct Extent {
    chunks: Range<u64>,
    times: Range<u64>,
    readings: usize,
}

impl Outlines {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Cache::with_weighter(1_024, OUTLINES_BYTES_MAX, ByBytes)))
    }

    /// Calls `read` with the outline of all final chunks. Keeps the progress after an error too.
    pub(super) fn with<T>(
        &self,
        scanner: &Scanner,
        readable: &ReadableStream,
        read: impl FnOnce(&mut Outline) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let store = &scanner.store;
        let PrivateStream { device, name } = &readable.stream;
        let source = scanner.wait(store.source_of(&readable.stream))?;
        let key = OutlineKey {
            device: (device.address, device.generation),
            name: name.to_string(),
            since: readable.since,
            is_in_fleet: source != readable.stream,
        };
        let mut outline = lock(&self.0).get(&key).cloned().unwrap_or_default();
        outline.kept = scanner.wait(store.next_kept(&source, outline.kept))?;
        let end = scanner.wait(store.length(&source))?;
        let result = outline.extend(scanner, readable, end).and_then(|()| read(&mut outline));
        if outline.next > 0 {
            lock(&self.0).insert(key, outline);
        }
        result
    }
}

impl Weighter<OutlineKey, Outline> for ByBytes {
    fn weight(&self, _: &OutlineKey, outline: &Outline) -> u64 {
        (OUTLINE_BYTES + size_of_val(&*outline.segments) + outline.catalogs.bytes) as u64
    }
}

impl Outline {
    /// The first chunk with a visible reading.
    pub(super) fn first_chunk(&self) -> Option<u64> {
        self.segments.first().map(|segment| segment.extent.chunks.start)
    }

    /// The chunks that can have readings in `times`, ascending.
    pub(super) fn chunks(&self, times: &Range<u64>) -> Vec<Range<u64>> {
        let extents = self.segments.iter().map(|segment| &segment.extent);
        extents.filter(|it| overlap(&it.times, times)).map(|it| it.chunks.clone()).collect()
    }

    /// Tags and fields of the segments that can have readings in `times`.
    pub(super) fn catalog(
        &mut self,
        scanner: &Scanner,
        readable: &ReadableStream,
        times: &Range<u64>,
    ) -> Result<Catalog, QueryError> {
        let erased = scanner.wait(scanner.store.erased(&readable.stream, readable.since))?;
        let erased =
            Vec::from_iter(erased.iter().map(|span| span.start.as_millis()..span.end.as_millis()));
        let mut all = Catalog::default();
        let mut merged = BTreeSet::new();
        let mut selected = self.segments.iter_mut().filter(|it| overlap(&it.extent.times, times));
        let result = selected.try_for_each(|segment| {
            let Extent { chunks, times, .. } = segment.extent.clone();
            let is_whole =
                chunks.start >= self.kept && !erased.iter().any(|span| overlap(span, &times));
            if let Some(catalog) = segment.catalog.as_ref().filter(|_| is_whole) {
                let is_new = merged.insert(Arc::as_ptr(catalog));
                return if is_new { all.merge(catalog) } else { Ok(()) };
            }
            let (mut extent, mut catalog) = Default::default();
            scanner.visit(readable, chunks, |found| add(&mut extent, &mut catalog, &found))?;
            all.merge(&catalog)?;
            *segment = Segment { extent, catalog: self.catalogs.share(catalog) };
            Ok(())
        });
        self.segments.retain(|segment| segment.extent.readings > 0);
        result.map(|()| all)
    }

    /// Adds the final chunks below `end`.
    fn extend(
        &mut self,
        scanner: &Scanner,
        readable: &ReadableStream,
        end: u64,
    ) -> Result<(), QueryError> {
        while self.next < end {
            let (mut extent, mut catalog) = Default::default();
            let visit = |found: Found<'_>| add(&mut extent, &mut catalog, &found);
            let Some(next) = scanner.visit_page(readable, self.next..end, visit)? else { break };
            if extent.readings > 0 {
                self.push(extent, catalog)?;
            }
            self.next = next;
        }
        Ok(())
    }

    /// Joins a small page with the last segment, because a dashboard reads one chunk at a time.
    fn push(&mut self, mut extent: Extent, mut catalog: Catalog) -> Result<(), QueryError> {
        if let Some(Segment { extent: last, catalog: Some(known) }) = self.segments.last()
            && extent.chunks.end - last.chunks.start <= SEGMENT_CHUNKS
            && extent.readings + last.readings <= SEGMENT_READINGS
        {
            catalog.merge(known)?;
            extent.include(last);
            self.segments.pop();
        }
        self.segments.push(Segment { extent, catalog: self.catalogs.share(catalog) });
        Ok(())
    }
}

impl Catalogs {
    /// Returns the shared copy of `catalog`; `None` if there is no space for a new one.
    fn share(&mut self, catalog: Catalog) -> Option<Arc<Catalog>> {
        if let Some(known) = self.all.get(&catalog) {
            return Some(known.clone());
        }
        self.bytes = Some(self.bytes + catalog.bytes()).filter(|it| *it <= CATALOGS_BYTES_MAX)?;
        let catalog = Arc::new(catalog);
        self.all.insert(catalog.clone());
        Some(catalog)
    }
}

impl Extent {
    fn include(&mut self, other: &Self) {
        if self.readings == 0 {
            return self.clone_from(other);
        }
        let hull = |one: &Range<u64>, other: &Range<u64>| {
            one.start.min(other.start)..one.end.max(other.end)
        };
        self.chunks = hull(&self.chunks, &other.chunks);
        self.times = hull(&self.times, &other.times);
        self.readings += other.readings;
    }
}

fn add(extent: &mut Extent, catalog: &mut Catalog, found: &Found<'_>) -> Result<(), QueryError> {
    let Found { chunk, decoded, .. } = *found;
    let times = decoded.time..decoded.time.saturating_add(1);
    extent.include(&Extent { chunks: chunk..chunk + 1, times, readings: 1 });
    catalog.add(decoded)
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start < other.end && other.start < one.end
}
