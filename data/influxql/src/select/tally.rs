//! Tally: the different values of an interval, for `distinct` and `mode`.

use std::collections::{BTreeMap, btree_map::Entry};

use weft_series::RowId;

use crate::formula::{OrderedValue, Value};

/// Size of an entry without its text, in bytes. The nodes of a tree are at least half full.
const ENTRY_BYTES: usize = 2 * size_of::<(OrderedValue, Occurrences)>();

/// Size of the empty part of the first node, in bytes.
const TREE_BYTES: usize = 5 * ENTRY_BYTES;

pub(super) struct Tally(BTreeMap<OrderedValue, Occurrences>);

struct Occurrences {
    count: u64,
    first: RowId,
    last: RowId,
}

impl Tally {
    pub(super) fn of(id: RowId, value: Value) -> Self {
        Self(BTreeMap::from([(OrderedValue(value), Occurrences { count: 1, first: id, last: id })]))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        TREE_BYTES + self.0.keys().map(entry_bytes).sum::<usize>()
    }

    /// Returns the number of bytes that become free.
    pub(super) fn merge(&mut self, other: Self) -> usize {
        let mut freed = TREE_BYTES;
        for (value, more) in other.0 {
            match self.0.entry(value) {
                Entry::Vacant(entry) => drop(entry.insert(more)),
                Entry::Occupied(entry) => {
                    freed += entry_bytes(entry.key());
                    let known = entry.into_mut();
                    known.count += more.count;
                    known.first = known.first.min(more.first);
                    known.last = known.last.max(more.last);
                }
            }
        }
        freed
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The values in the order in which they first occurred.
    pub(super) fn into_values(self) -> impl Iterator<Item = Value> {
        let mut entries = Vec::from_iter(self.0);
        entries.sort_by_key(|(_, occurrences)| occurrences.first);
        entries.into_iter().map(|(value, _)| value.0)
    }

    /// The most frequent value. As in InfluxDB, the lower value wins a tie if no value repeats, or
    /// if it ended before the higher one began.
    pub(super) fn into_mode(self) -> Value {
        let mode = self.0.into_iter().reduce(|(lower, best), (higher, next)| {
            let wins_tie = next.count > 1 && next.first.time <= best.last.time;
            let wins = next.count > best.count || (next.count == best.count && wins_tie);
            if wins { (higher, next) } else { (lower, best) }
        });
        mode.map_or(Value::Null, |(value, _)| value.0)
    }
}

fn entry_bytes(value: &OrderedValue) -> usize {
    ENTRY_BYTES + value.0.heap_bytes()
}
