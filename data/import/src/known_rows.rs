//! Known rows: the readings of a stream by time and content, to recognize them in another export.
//!
//! Invariant: a stored row matches at most one row of the input, so equal rows of a file all count.
//!
//! Content is compared by value. A file that was saved again has the same content, although it may
//! have another order of columns, other row numbers, and other spellings of numbers and times.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hash as _,
};

use siphasher::sip128::{Hasher128 as _, SipHasher24};
use weft_formats::{Decoded, NamedValue};

use super::table::UNIT_SUFFIX;

/// Names of columns that number the rows of one export.
const ROW_NUMBERS: [&str; 2] = ["#", "No."];

/// Smallest magnitude at which different integers can be the same `f64`: 2^53.
const INEXACT_MIN: f64 = 9_007_199_254_740_992.0;

/// Multiset of rows.
pub struct KnownRows {
    /// Columns or members with the time.
    time_names: Vec<String>,
    counts: BTreeMap<(u64, [u8; 16]), u32>,
}

impl KnownRows {
    pub const fn new(time_names: Vec<String>) -> Self {
        Self { time_names, counts: BTreeMap::new() }
    }

    /// Number of different rows that have no match yet.
    pub fn count(&self) -> usize {
        self.counts.len()
    }

    pub fn insert(&mut self, row: &Decoded) {
        *self.counts.entry(self.key(row)).or_default() += 1;
    }

    /// Removes one row that equals `row`. Returns whether there was one.
    pub fn take(&mut self, row: &Decoded) -> bool {
        let key = self.key(row);
        let Some(count) = self.counts.remove(&key) else { return false };
        if count > 1 {
            self.counts.insert(key, count - 1);
        }
        true
    }

    /// Whether a row without a match has this time.
    pub fn has_time(&self, time_ms: u64) -> bool {
        self.counts.range((time_ms, [0; 16])..=(time_ms, [u8::MAX; 16])).next().is_some()
    }

    fn key(&self, row: &Decoded) -> (u64, [u8; 16]) {
        let find = |name: &String| {
            let is_same = |value: &&NamedValue| value.name.eq_ignore_ascii_case(name.trim());
            Some(row.find(name).or_else(|| row.values.iter().find(is_same))?.name.as_str())
        };
        let ignored: BTreeSet<_> =
            self.time_names.iter().filter_map(find).chain(ROW_NUMBERS).collect();
        // One export can have a row of units that another export lacks.
        let is_unit = |name: &str| {
            name.strip_suffix(UNIT_SUFFIX).is_some_and(|owner| row.find(owner).is_some())
        };
        let values = row
            .leaves()
            .filter(|value| !ignored.contains(value.name.as_str()) && !is_unit(&value.name));
        let mut content: Vec<_> =
            values.map(|value| (row.label(value), normal_form(value))).collect();
        content.retain(|(_, value)| !value.is_empty());
        content.sort_unstable();
        let mut hasher = SipHasher24::new();
        (content, &row.data).hash(&mut hasher);
        (row.time, hasher.finish128().as_bytes())
    }
}

fn normal_form(value: &NamedValue) -> String {
    let exact = value.value.filter(|number| number.abs() < INEXACT_MIN);
    exact.map_or_else(|| value.to_string(), |number| number.to_string())
}
