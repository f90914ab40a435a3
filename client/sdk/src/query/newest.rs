//! Newest rows: applies `last` to readings that come in any order, per stream or per series.

use std::collections::BTreeMap;

use weft_api::{SeriesFilter, content::Decoded, series::Tags};

/// The newest rows of each group, by time and then by arrival.
pub(crate) struct NewestRows<T> {
    /// `None` keeps all rows.
    last: Option<u32>,
    groups: BTreeMap<Tags, BTreeMap<(u64, u64), T>>,
    offered: u64,
    kept: usize,
}

/// The group in which `last` counts a reading; `None` if `filter` omits the reading.
pub(crate) fn group_of(filter: &SeriesFilter, decoded: &Decoded) -> Option<Tags> {
    let group = || if filter.per_series { decoded.series().tags } else { Tags::default() };
    filter.selector.matches(decoded).then(group)
}

impl<T> NewestRows<T> {
    pub(crate) const fn new(last: Option<u32>) -> Self {
        Self { last, groups: BTreeMap::new(), offered: 0, kept: 0 }
    }

    pub(crate) fn offer(&mut self, group: Tags, time_ms: u64, row: T) {
        let rows = self.groups.entry(group).or_default();
        self.offered += 1;
        rows.insert((time_ms, self.offered), row);
        if self.last.is_some_and(|last| rows.len() > last as usize) {
            rows.pop_first();
        } else {
            self.kept += 1;
        }
    }

    pub(crate) const fn count(&self) -> usize {
        self.kept
    }

    /// Whether older readings need no search. A group with tags suggests further groups.
    pub(crate) fn is_full(&self) -> bool {
        self.last.is_some_and(|last| self.kept >= last as usize)
            && self.groups.keys().all(Tags::is_empty)
    }

    pub(crate) fn has_group(&self, group: &Tags) -> bool {
        self.groups.contains_key(group)
    }

    /// The time of the oldest row of a group that has all its rows, in ms.
    pub(crate) fn start_of_full(&self, group: &Tags) -> Option<u64> {
        let rows = self.groups.get(group)?;
        let (time_ms, _) = rows.keys().next()?;
        if rows.len() < self.last? as usize { None } else { Some(*time_ms) }
    }

    /// Takes the rows of `group` from `other`, in place of the own ones.
    pub(crate) fn replace_group(&mut self, group: &Tags, mut other: Self) {
        self.kept -= self.groups.remove(group).map_or(0, |rows| rows.len());
        for ((time_ms, _), row) in other.groups.remove(group).unwrap_or_default() {
            self.offer(group.clone(), time_ms, row);
        }
    }

    /// The rows of all groups, the oldest first.
    pub(crate) fn into_rows(self) -> impl Iterator<Item = T> {
        BTreeMap::from_iter(self.groups.into_values().flatten()).into_values()
    }
}
