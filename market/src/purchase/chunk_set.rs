//! Chunk set: sequences of chunks, kept as ranges.
//!
//! Invariant: the ranges ascend, none is empty, and no two of them touch.

use core::ops::Range;

/// A set of chunks. Collect it from any ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChunkSet(Vec<Range<u64>>);

impl ChunkSet {
    /// The ranges, ascending.
    pub fn ranges(&self) -> &[Range<u64>] {
        &self.0
    }

    /// Adds `chunks`.
    pub fn insert(&mut self, mut chunks: Range<u64>) {
        if chunks.is_empty() {
            return;
        }
        let first = self.0.partition_point(|range| range.end < chunks.start);
        let end = self.0.partition_point(|range| range.start <= chunks.end);
        for touched in self.0.drain(first..end) {
            chunks = chunks.start.min(touched.start)..chunks.end.max(touched.end);
        }
        self.0.insert(first, chunks);
    }

    /// The first chunk at or after `from` that the set lacks.
    pub fn first_absent(&self, from: u64) -> u64 {
        self.0.iter().find(|range| range.contains(&from)).map_or(from, |range| range.end)
    }

    /// The first chunk of the set at or after `from`.
    pub fn first_present(&self, from: u64) -> Option<u64> {
        self.0.iter().find(|range| range.end > from).map(|range| range.start.max(from))
    }

    /// The parts of `chunks` that the set lacks, ascending.
    pub fn absent(&self, chunks: Range<u64>) -> Vec<Range<u64>> {
        let mut parts = Vec::new();
        let mut next = chunks.start;
        for range in &self.0 {
            parts.push(next..range.start.min(chunks.end));
            next = next.max(range.end);
        }
        parts.push(next..chunks.end);
        parts.retain(|part| !part.is_empty());
        parts
    }

    /// The chunks that `removed` lacks.
    #[must_use]
    pub fn without(&self, removed: &Self) -> Self {
        Self(self.0.iter().flat_map(|range| removed.absent(range.clone())).collect())
    }

    /// The highest chunk.
    pub(super) fn last(&self) -> Option<u64> {
        self.0.last()?.clone().next_back()
    }
}

impl Extend<Range<u64>> for ChunkSet {
    fn extend<Ranges: IntoIterator<Item = Range<u64>>>(&mut self, ranges: Ranges) {
        ranges.into_iter().for_each(|range| self.insert(range));
    }
}

impl FromIterator<Range<u64>> for ChunkSet {
    fn from_iter<Ranges: IntoIterator<Item = Range<u64>>>(ranges: Ranges) -> Self {
        let mut set = Self::default();
        set.extend(ranges);
        set
    }
}
