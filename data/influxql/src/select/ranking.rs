//! Ranking: the highest or lowest readings of an interval, for `top` and `bottom`.

use std::collections::BTreeSet;

use weft_series::RowId;

use crate::formula::{OrderedValue, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Ranking {
    pub(super) is_top: bool,
    /// Number of the selected readings.
    pub(super) places: usize,
}

pub(super) struct Candidate {
    pub(super) id: RowId,
    pub(super) number: f64,
    pub(super) shown: Value,
    /// The values of the tags in the call. Only the best candidate with these values counts.
    pub(super) tags: Vec<OrderedValue>,
}

impl Ranking {
    /// Returns the number of bytes that become free.
    pub(super) fn merge(self, candidates: &mut Vec<Candidate>, more: Vec<Candidate>) -> usize {
        candidates.extend(more);
        if candidates.len() / 2 < self.places {
            return 0;
        }
        let before = heap_bytes(candidates);
        self.keep_best(candidates);
        before - heap_bytes(candidates)
    }

    /// The selected readings, in the order of time.
    pub(super) fn finish(self, mut candidates: Vec<Candidate>) -> Vec<Candidate> {
        self.keep_best(&mut candidates);
        candidates.sort_by_key(|candidate| candidate.id.time);
        candidates
    }

    /// The earlier reading wins a tie.
    fn keep_best(self, candidates: &mut Vec<Candidate>) {
        candidates.sort_by(|one, other| {
            let order = one.number.total_cmp(&other.number);
            let order = if self.is_top { order.reverse() } else { order };
            order.then(one.id.cmp(&other.id))
        });
        let mut seen = BTreeSet::new();
        candidates.retain(|it| it.tags.is_empty() || seen.insert(it.tags.clone()));
        candidates.truncate(self.places);
    }
}

pub(super) fn heap_bytes(candidates: &[Candidate]) -> usize {
    let of_one = |candidate: &Candidate| {
        let tags = candidate.tags.iter().map(|tag| size_of_val(tag) + tag.0.heap_bytes());
        size_of::<Candidate>() + candidate.shown.heap_bytes() + tags.sum::<usize>()
    };
    candidates.iter().map(of_one).sum()
}
