//! Catalogue: the chunks for sale, by sequence.

use std::collections::BTreeMap;

use super::ListedChunk;

/// Chunks for sale. The number is limited: the oldest chunks are removed first.
#[derive(Debug)]
pub(super) struct Catalogue {
    chunks: BTreeMap<u64, ListedChunk>,
    limit: usize,
    /// One above the highest sequence ever added or skipped.
    next: u64,
}

impl Catalogue {
    pub(super) const fn new(limit: usize) -> Self {
        Self { chunks: BTreeMap::new(), limit, next: 0 }
    }

    /// Adds a chunk. Ignores a chunk whose sequence is not above all earlier ones.
    pub(super) fn add(&mut self, chunk: ListedChunk) {
        let Some(next) = chunk.sequence.checked_add(1) else { return };
        if chunk.sequence < self.next || chunk.ticks == 0 {
            return;
        }
        self.next = next;
        self.chunks.insert(chunk.sequence, chunk);
        if self.chunks.len() > self.limit {
            self.chunks.pop_first();
        }
    }

    pub(super) fn continue_at(&mut self, sequence: u64) {
        self.next = self.next.max(sequence);
    }

    pub(super) fn drop_below(&mut self, below: u64) {
        self.chunks = self.chunks.split_off(&below);
    }

    /// The first chunk at or above `sequence`.
    pub(super) fn at_or_after(&self, sequence: u64) -> Option<ListedChunk> {
        self.chunks.range(sequence..).next().map(|(_, chunk)| *chunk)
    }

    pub(super) fn has(&self, sequence: u64) -> bool {
        self.chunks.contains_key(&sequence)
    }

    /// All chunks, newest first.
    pub(super) fn newest_first(&self) -> impl Iterator<Item = &ListedChunk> {
        self.chunks.values().rev()
    }

    /// Sequence of the oldest chunk, or of the next chunk if the catalogue is empty.
    pub(super) fn first(&self) -> u64 {
        self.chunks.keys().next().copied().unwrap_or(self.next)
    }

    pub(super) const fn next(&self) -> u64 {
        self.next
    }
}
