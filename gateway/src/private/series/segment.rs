//! Segment: consecutive chunks of a stream, with the times, tags and fields of their readings.
//!
//! Readings arrive in any order, and a batch shows only the times of whole messages. So each chunk
//! is decoded once, and a query then skips the segments outside of its range.

use std::{iter, ops::Range, sync::Arc};

use weft_sealed::access::SegmentHead;

use super::{catalog::Catalog, scanner::Found};

/// Chunks and readings from which a segment takes no further page.
pub(super) const SEGMENT_CHUNKS: u64 = 128;
pub(super) const SEGMENT_READINGS: u64 = 4_096;

#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) chunks: Range<u64>,
    pub(crate) extent: Extent,
    /// `None` if the catalog is too large to keep.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// Set if the store has the values.
    pub(super) stored: Option<SegmentHead>,
}

/// Bounds of some readings.
#[derive(Clone, Default)]
pub(crate) struct Extent {
    pub(crate) times: Range<u64>,
    /// Whether no reading is older than one that arrived before.
    pub(crate) is_ordered: bool,
    pub(super) readings: u64,
    /// Position of the first reading.
    pub(super) first: u64,
    /// The lowest time of a reading or of its message.
    pub(super) earliest: u64,
}

impl Extent {
    /// Adds the next reading.
    pub(super) fn add(&mut self, found: &Found) {
        let time = found.decoded.time;
        self.append(&Self {
            times: time..time.saturating_add(1),
            is_ordered: true,
            readings: 1,
            first: found.position,
            earliest: time.min(found.sent),
        });
    }

    /// Adds readings that arrived later.
    pub(super) fn append(&mut self, later: &Self) {
        if self.readings == 0 {
            return self.clone_from(later);
        }
        if later.readings > 0 {
            self.is_ordered &= later.is_ordered && later.times.start >= self.times.end - 1;
            self.times =
                self.times.start.min(later.times.start)..self.times.end.max(later.times.end);
            self.readings += later.readings;
            self.earliest = self.earliest.min(later.earliest);
        }
    }

    /// Whether a reading can lie in `times`.
    pub(crate) const fn overlaps(&self, times: &Range<u64>) -> bool {
        self.times.start < times.end && times.start < self.times.end
    }
}

/// Returns the parts of `all` outside of the ranges in `taken`, which begin in ascending order.
pub(super) fn holes(all: Range<u64>, taken: impl Iterator<Item = Range<u64>>) -> Vec<Range<u64>> {
    let mut holes = Vec::new();
    let mut next = all.start;
    for range in taken.chain(iter::once(all.end..u64::MAX)) {
        let hole = next..range.start.min(all.end);
        holes.extend((!hole.is_empty()).then_some(hole));
        next = next.max(range.end);
    }
    holes
}
