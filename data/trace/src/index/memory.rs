//! Trace store in memory, for the readings of a trace file.

use std::{collections::BTreeSet, ops::RangeInclusive};

use super::{Entry, IndexKey, Lookup, Order, Scan};

/// Records with their index.
#[derive(Clone, Debug, Default)]
pub struct MemoryLookup {
    entries: Vec<Entry>,
    index: BTreeSet<(IndexKey, Order)>,
}

impl MemoryLookup {
    /// Stores a record at the next position.
    pub fn push(&mut self, entry: Entry) {
        let order = entry.record.order(entry.recorded, self.entries.len() as u64);
        self.index.extend(entry.record.keys().into_iter().map(|key| (key, order)));
        self.entries.push(entry);
    }
}

impl Lookup for MemoryLookup {
    type Error = !;

    fn scan(
        &self,
        key: IndexKey,
        range: RangeInclusive<Order>,
        scan: Scan,
        limit: usize,
    ) -> Result<Vec<Order>, !> {
        let found = self.index.range((key, *range.start())..=(key, *range.end()));
        let found = found.map(|(_, order)| *order);
        Ok(match scan {
            Scan::Ascending => found.take(limit).collect(),
            Scan::Descending => found.rev().take(limit).collect(),
        })
    }

    fn entry(&self, position: u64) -> Result<Option<Entry>, !> {
        Ok(usize::try_from(position).ok().and_then(|index| self.entries.get(index)).cloned())
    }
}
