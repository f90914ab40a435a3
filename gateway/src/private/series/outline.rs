//! Outline: the segments of a stream that the store lacks, kept in memory between queries.
//!
//! These are the newest chunks, the chunks around the start of a Grant, and all fleet chunks. An
//! outline has no values, and belongs to one start of a Grant.
//!
//! Invariant: a segment that may have lost readings is read again.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use parking_lot::Mutex;
use quick_cache::{Weighter, unsync::Cache};
use weft_core::{address::Address, time::Time};
use weft_sealed::access::{PrivateStream, StreamLayout};
use weft_series::Row;

use super::{
    QueryError,
    catalog::Catalog,
    index::Index,
    scanner::{Scanner, Scope},
    segment::{Extent, SEGMENT_CHUNKS, SEGMENT_READINGS, Segment, holes},
};

/// Maximum size of all outlines, in bytes. An evicted outline is built again.
const OUTLINES_BYTES_MAX: u64 = 32 << 20;

/// Maximum size of the catalogs of one outline, in bytes. Each query reads further ones again.
const CATALOGS_BYTES_MAX: usize = 1 << 20;

/// Approximate size of an outline with its key and its first node, in bytes.
const OUTLINE_BYTES: usize = 2_048;

/// The outlines of recent queries.
pub(crate) struct Outlines(Mutex<Cache<OutlineKey, Outline, ByBytes>>);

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
struct Outline {
    /// By their first chunk.
    segments: BTreeMap<u64, Segment>,
    /// Number of the erasures that the segments obey.
    erasures: u64,
    /// The different catalogs. Most segments have the same one.
    catalogs: Vec<Arc<Catalog>>,
}

impl Outlines {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Cache::with_weighter(1_024, OUTLINES_BYTES_MAX, ByBytes)))
    }

    /// Returns the segments that have readings of `scope`, ascending. Omits the pending chunks of
    /// `layout`, and ends at any other chunk that is not final. Keeps its progress after an error.
    pub(crate) fn segments(
        &self,
        scanner: &Scanner,
        scope: &Scope,
        layout: &StreamLayout,
    ) -> Result<Vec<Segment>, QueryError> {
        let PrivateStream { device, name } = &scope.stream;
        let key = OutlineKey {
            device: (device.address, device.generation),
            name: name.to_string(),
            since: scope.since,
            is_in_fleet: layout.is_in_fleet,
        };
        let mut outline = self.0.lock().get(&key).cloned().unwrap_or_default();
        outline.obey(layout);
        let mut index = Index::open(scanner, &scope.stream, layout);
        index.complete(|chunks| outline.readings_in(chunks))?;
        let since = scope.since.as_millis();
        let mut segments = index.segments;
        // The readings of a segment around the start of a Grant need the filter of the store.
        segments.retain(|it| since <= it.extent.earliest || it.extent.times.end <= since);
        let mut taken = Vec::from_iter(segments.iter().map(|segment| segment.chunks.clone()));
        taken.extend(layout.pending.iter().map(|chunk| *chunk..chunk + 1));
        taken.sort_by_key(|chunks| chunks.start);
        let result = outline.fill(scanner, scope, &holes(layout.kept.clone(), taken.into_iter()));
        segments.extend(outline.segments.values().cloned());
        if !outline.segments.is_empty() {
            self.0.lock().insert(key, outline);
        }
        segments.retain(|segment| segment.extent.times.end > since);
        segments.sort_by_key(|segment| segment.chunks.start);
        result.map(|()| segments)
    }
}

impl Weighter<OutlineKey, Outline> for ByBytes {
    fn weight(&self, _: &OutlineKey, outline: &Outline) -> u64 {
        let segments = 2 * size_of::<Segment>() * outline.segments.len();
        (OUTLINE_BYTES + segments + outline.catalog_bytes()) as u64
    }
}

impl Outline {
    /// Drops the segments from which a new erasure or a retention can have taken readings.
    fn obey(&mut self, layout: &StreamLayout) {
        if std::mem::replace(&mut self.erasures, layout.erasures) != layout.erasures {
            for span in &layout.erased {
                let times = span.start.as_millis()..span.end.as_millis();
                self.segments.retain(|_, segment| !segment.extent.overlaps(&times));
            }
        }
        self.segments = self.segments.split_off(&layout.kept.start);
    }

    fn readings_in(&self, chunks: &Range<u64>) -> u64 {
        self.segments.range(chunks.clone()).map(|(_, segment)| segment.extent.readings).sum()
    }

    /// Leaves exactly the segments for `holes`, up to the first chunk that is not final.
    fn fill(
        &mut self,
        scanner: &Scanner,
        scope: &Scope,
        holes: &[Range<u64>],
    ) -> Result<(), QueryError> {
        self.segments.retain(|_, Segment { chunks, .. }| {
            holes.iter().any(|hole| hole.start <= chunks.start && chunks.end <= hole.end)
        });
        self.catalogs.retain(|catalog| {
            let mut used = self.segments.values().filter_map(|segment| segment.catalog.as_ref());
            used.any(|other| Arc::ptr_eq(catalog, other))
        });
        for hole in holes {
            let mut next = hole.start;
            while next < hole.end {
                let following = self.segments.range(next..hole.end).next();
                let following = following.map_or(hole.end..hole.end, |(_, it)| it.chunks.clone());
                if following.start == next {
                    next = following.end;
                } else if let Some(end) = self.read_page(scanner, scope, next..following.start)? {
                    next = end;
                } else {
                    self.segments.retain(|start, _| *start < next);
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Adds the first page of `chunks`, and returns its end; `None` if its chunk is not final.
    fn read_page(
        &mut self,
        scanner: &Scanner,
        scope: &Scope,
        chunks: Range<u64>,
    ) -> Result<Option<u64>, QueryError> {
        let mut extent = Extent::default();
        let mut catalog = Catalog::default();
        let page = chunks.start..chunks.end.min(chunks.start + SEGMENT_CHUNKS);
        let end = scanner.visit_page(scope, page, |found| {
            extent.add(&found);
            let (tags, row) = Row::of(&found.decoded, found.position, found.sent);
            catalog.add(&tags, &row, &found.decoded)
        });
        let Some(end) = end? else { return Ok(None) };
        let end = end.min(chunks.end);
        self.insert(chunks.start..end, extent, catalog).map(|()| Some(end))
    }

    /// Joins a small page with the segment before, because a dashboard reads one chunk at a time.
    fn insert(
        &mut self,
        mut chunks: Range<u64>,
        mut extent: Extent,
        mut catalog: Catalog,
    ) -> Result<(), QueryError> {
        if let Some((_, before)) = self.segments.range(..chunks.start).next_back()
            && let Some(known) = &before.catalog
            && before.chunks.end == chunks.start
            && let readings = extent.readings + before.extent.readings
            && readings <= SEGMENT_READINGS
            && (readings == 0 || chunks.end - before.chunks.start <= SEGMENT_CHUNKS)
        {
            catalog.merge(known)?;
            let later = std::mem::replace(&mut extent, before.extent.clone());
            extent.append(&later);
            chunks.start = before.chunks.start;
        }
        let catalog = self.share(catalog);
        self.segments.insert(chunks.start, Segment { chunks, extent, catalog, stored: None });
        Ok(())
    }

    /// Returns the shared copy of `catalog`; `None` if there is no space for a new one.
    fn share(&mut self, catalog: Catalog) -> Option<Arc<Catalog>> {
        if let Some(known) = self.catalogs.iter().find(|known| ***known == catalog) {
            return Some(known.clone());
        }
        if self.catalog_bytes() + catalog.bytes() > CATALOGS_BYTES_MAX {
            return None;
        }
        let catalog = Arc::new(catalog);
        self.catalogs.push(catalog.clone());
        Some(catalog)
    }

    fn catalog_bytes(&self) -> usize {
        self.catalogs.iter().map(|catalog| catalog.bytes()).sum()
    }
}
