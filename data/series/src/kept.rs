//! Kept sequences: the signed messages of one account that a site stores outside the ledger.
//!
//! Each holder of such a message can attach it to the ledger, which discloses it.
//!
//! Invariant: a reader who gets both stores skips each reading of the ledger whose issuer and
//! sequence the site has kept, so that the reading counts once.

use std::{iter, ops::Range, sync::Arc};

/// Ascending ranges of sequences, without overlaps. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptSequences(Arc<Vec<Range<u64>>>);

impl KeptSequences {
    /// For an account that has no public reading in the stream.
    pub fn all() -> Self {
        Self::of_ranges(iter::once(0..u64::MAX))
    }

    /// `ranges` must ascend, and must not overlap.
    pub fn of_ranges(ranges: impl IntoIterator<Item = Range<u64>>) -> Self {
        Self(Arc::new(ranges.into_iter().filter(|range| !range.is_empty()).collect()))
    }

    /// Whether the site has kept the message with `sequence`.
    pub fn contains(&self, sequence: u64) -> bool {
        self.0.get(self.first_after(sequence)).is_some_and(|range| range.contains(&sequence))
    }

    /// The kept sequences in a range, ascending.
    pub fn within(&self, Range { start, end }: Range<u64>) -> impl Iterator<Item = u64> {
        let later = self.0.iter().skip(self.first_after(start));
        let overlapping = later.take_while(move |range| range.start < end);
        overlapping.flat_map(move |range| range.start.max(start)..range.end.min(end))
    }

    /// Adds a sequence.
    pub fn insert(&mut self, sequence: u64) {
        if self.contains(sequence) {
            return;
        }
        let at = self.first_after(sequence);
        let end = sequence.saturating_add(1);
        let ranges = Arc::make_mut(&mut self.0);
        match at.checked_sub(1).and_then(|before| ranges.get_mut(before)) {
            Some(before) if before.end == sequence => before.end = end,
            _ => ranges.insert(at, sequence..end),
        }
    }

    /// The index of the first range that ends after `sequence`.
    fn first_after(&self, sequence: u64) -> usize {
        self.0.partition_point(|range| range.end <= sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_inserted_sequences_are_kept() {
        let mut kept = KeptSequences::default();
        for sequence in [5, 6, 9, 2, 6, 4, 7] {
            kept.insert(sequence);
        }
        assert_eq!(Vec::from_iter((0..12).filter(|it| kept.contains(*it))), [2, 4, 5, 6, 7, 9]);
        assert_eq!(Vec::from_iter(kept.within(0..u64::MAX)), [2, 4, 5, 6, 7, 9]);
        assert_eq!(Vec::from_iter(kept.within(6..9)), [6, 7]);
        assert!(KeptSequences::all().contains(3));
    }
}
