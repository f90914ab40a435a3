//! Index: the segments whose values are in the private store, so that a query opens few chunks.
//!
//! ```text
//! summary: decoding rules 2 | readings 8 | first chunk 8 | earliest time 8 | is ordered 1
//!          | the catalog, if it fits
//! content: a pack
//! ```
//!
//! Invariant: a stored segment has all readings of its chunks that were not erased, for any reader.

use std::{ops::Range, sync::Arc, time::Duration};

use tokio::{sync::watch, task::spawn_blocking, time::sleep};
use weft_core::codec::{Decode as _, Encode as _, Reader};
use weft_formats::Rules;
use weft_sealed::access::{PrivateStore, PrivateStream, SegmentHead, StreamLayout};
use weft_tls::wait_until_set;

use super::{
    QueryError,
    catalog::Catalog,
    pack::Packer,
    scanner::{Scanner, Scope},
    segment::{Extent, SEGMENT_CHUNKS, SEGMENT_READINGS, Segment, holes},
};
use crate::private::ChunkStore;

/// Pause before the first search for chunks without a segment, and between two searches.
const FIRST_PAUSE: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_secs(1_200);

/// The stored segments of one stream.
pub(super) struct Index<'a> {
    scanner: &'a Scanner,
    scope: Scope,
    layout: &'a StreamLayout,
    /// Ascending.
    pub(super) segments: Vec<Segment>,
}

impl<'a> Index<'a> {
    /// Omits the segments of other decoding rules, which are then built again.
    pub(super) fn open(
        scanner: &'a Scanner,
        stream: &PrivateStream,
        layout: &'a StreamLayout,
    ) -> Self {
        let mut previous = None;
        let segments = layout.segments.iter().filter_map(|head| parse(head, &mut previous));
        Self { scanner, scope: Scope::whole(stream.clone()), layout, segments: segments.collect() }
    }

    /// Stores each full segment that is missing, up to the first chunk that is not final.
    /// `readings_in` returns the number of readings that some chunks are known to have.
    pub(super) fn complete(
        &mut self,
        readings_in: impl Fn(&Range<u64>) -> u64,
    ) -> Result<(), QueryError> {
        if self.layout.is_in_fleet {
            return Ok(());
        }
        let start = self.layout.kept.start;
        let end = self.layout.pending.first().copied().unwrap_or(self.layout.kept.end);
        for mut hole in holes(start..end, self.segments.iter().map(|it| it.chunks.clone())) {
            // The last hole grows, and a retention shortens the first one every hour.
            let is_enclosed = hole.start > start && hole.end < end;
            while !hole.is_empty()
                && (is_enclosed
                    || hole.end - hole.start >= SEGMENT_CHUNKS
                    || readings_in(&hole) >= SEGMENT_READINGS)
            {
                let segment = match self.build(&hole) {
                    Ok(Some(segment)) => segment,
                    // A query for a short range can still read such chunks.
                    Ok(None) | Err(QueryError::TooLarge(_)) => return Ok(()),
                    Err(error) => return Err(error),
                };
                let place = self.segments.partition_point(|it| it.chunks.start < hole.start);
                hole.start = segment.chunks.end;
                self.segments.insert(place, segment);
            }
        }
        Ok(())
    }

    /// Stores the first segment of `hole`. `None` if a chunk is not final, or after a deletion.
    fn build(&self, hole: &Range<u64>) -> Result<Option<Segment>, QueryError> {
        let limit = hole.end.min(hole.start + SEGMENT_CHUNKS);
        let mut next = hole.start;
        let mut extent = Extent::default();
        let mut packer = Packer::default();
        while next < limit && extent.readings < SEGMENT_READINGS {
            let page = self.scanner.visit_page(&self.scope, next..limit, |found| {
                extent.add(&found);
                packer.add(&found)
            });
            let Some(end) = page? else { return Ok(None) };
            next = end.min(hole.end);
        }
        let pack = packer.finish();
        let summary = summary(&extent, &pack.catalog);
        let head = SegmentHead::new(self.layout, hole.start..next, extent.times, summary);
        let stored = self.scanner.store.put_segment(&self.scope.stream, head, pack.to_bytes());
        Ok(self.scanner.wait(stored)?.and_then(|head| parse(&head, &mut None)))
    }
}

fn summary(extent: &Extent, catalog: &Catalog) -> Vec<u8> {
    let mut summary = Rules::LATEST.number().to_le_bytes().to_vec();
    let numbers = [extent.readings, extent.first, extent.earliest];
    summary.extend(numbers.map(u64::to_le_bytes).as_flattened());
    summary.push(extent.is_ordered.into());
    let catalog = catalog.to_bytes();
    if summary.len() + catalog.len() <= SegmentHead::SUMMARY_BYTES_MAX {
        summary.extend(catalog);
    }
    summary
}

/// `previous` has the last catalog with its bytes, because most segments have the same one.
fn parse<'a>(
    head: &'a SegmentHead,
    previous: &mut Option<(&'a [u8], Arc<Catalog>)>,
) -> Option<Segment> {
    let mut reader = Reader::new(&head.summary);
    if reader.u16().ok()? != Rules::LATEST.number() {
        return None;
    }
    let extent = Extent {
        times: head.times.clone(),
        readings: reader.u64().ok()?,
        first: reader.u64().ok()?,
        earliest: reader.u64().ok()?,
        is_ordered: reader.flag().ok()?,
    };
    let bytes = reader.rest();
    if previous.as_ref().is_none_or(|(known, _)| *known != bytes) {
        *previous = Catalog::from_bytes(bytes).ok().map(|catalog| (bytes, Arc::new(catalog)));
    }
    let catalog = previous.as_ref().map(|(_, catalog)| catalog.clone());
    Some(Segment { chunks: head.chunks.clone(), extent, catalog, stored: Some(head.clone()) })
}

/// Builds the segments of all streams before a query needs them, until `stop` is set.
pub(crate) async fn maintain_index(chunks: Arc<ChunkStore>, stop: watch::Receiver<bool>) {
    let work = async {
        sleep(FIRST_PAUSE).await;
        loop {
            let index = async { index_all(chunks.open().await?, &stop).await };
            if chunks.exists()
                && let Err(error) = index.await
            {
                tracing::warn!(%error, "cannot index private streams; queries read the chunks");
            }
            sleep(PERIOD).await;
        }
    };
    let mut stopping = stop.clone();
    tokio::select! {
        biased;
        () = wait_until_set(&mut stopping) => {}
        () = work => {}
    }
}

pub(crate) async fn index_all(
    store: &PrivateStore,
    stop: &watch::Receiver<bool>,
) -> Result<(), QueryError> {
    let mut device = None;
    while let Some(first) = store.next_device(device).await? {
        device = Some(first.device);
        let mut page = store.streams_of(first.device, None).await?;
        while !page.is_empty() {
            for stream in page.iter().filter(|stream| **stream != PrivateStream::fleet()) {
                if store.lacks_segment(stream, SEGMENT_CHUNKS).await? {
                    index_stream(store, stream.clone(), stop).await?;
                }
            }
            page = store.streams_of(first.device, page.last()).await?;
        }
    }
    Ok(())
}

async fn index_stream(
    store: &PrivateStore,
    stream: PrivateStream,
    stop: &watch::Receiver<bool>,
) -> Result<(), QueryError> {
    let layout = store.layout(&stream, None).await?;
    let scanner = Scanner::new(store.clone(), stop.clone());
    match spawn_blocking(move || Index::open(&scanner, &stream, &layout).complete(|_| 0)).await {
        // The next search continues a long history.
        Ok(Err(QueryError::Timeout)) => Ok(()),
        Ok(result) => result,
        Err(_) => Err(QueryError::NoService),
    }
}
