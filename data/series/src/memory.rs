//! Source in memory, for readings that no index has.

use std::{collections::BTreeMap, ops::Range};

use weft_formats::{Decoded, series::Tags};

use crate::{
    BLOCK_ROWS_MAX, Block, Blocks, FieldKey, Row, RowId, SeriesError, SeriesGroup, Source,
};

/// Readings that were added in any order. The caller limits their number.
#[derive(Clone, Debug, Default)]
pub struct MemorySource {
    streams: BTreeMap<String, BTreeMap<Tags, BTreeMap<RowId, Row>>>,
}

impl MemorySource {
    /// Adds a reading. `position` tells readings apart that have the same time, item and part.
    pub fn add(&mut self, stream: &str, decoded: &Decoded, position: u64) {
        let (tags, row) = Row::of(decoded, position, decoded.time);
        let groups = self.streams.entry(stream.to_owned()).or_default();
        groups.entry(tags).or_default().insert(row.id, row);
    }
}

impl Source for MemorySource {
    type Key = (String, Tags);
    type Error = SeriesError;

    fn streams(&self, prefix: &str) -> Result<Vec<String>, SeriesError> {
        Ok(self.streams.keys().filter(|name| name.starts_with(prefix)).cloned().collect())
    }

    fn groups(
        &self,
        stream: &str,
        _: &Range<u64>,
    ) -> Result<Vec<SeriesGroup<Self::Key>>, SeriesError> {
        let group = |(tags, rows): (&Tags, &BTreeMap<RowId, Row>)| {
            let mut fields = BTreeMap::<&str, bool>::new();
            for (name, cell) in rows.values().flat_map(Row::fields) {
                *fields.entry(name).or_default() |= cell.value.is_some();
            }
            let key = |(name, has_numbers): (&str, _)| FieldKey { name: name.into(), has_numbers };
            SeriesGroup {
                tags: tags.clone(),
                fields: fields.into_iter().map(key).collect(),
                is_truncated: false,
                key: (stream.to_owned(), tags.clone()),
            }
        };
        Ok(self.streams.get(stream).into_iter().flatten().map(group).collect())
    }

    fn blocks(
        &self,
        (stream, tags): &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, SeriesError> {
        let group = self.streams.get(stream).and_then(|groups| groups.get(tags));
        let ids = RowId::at(times.start)..RowId::at(times.end.max(times.start));
        let mut rows = group.into_iter().flat_map(move |rows| rows.range(ids.clone()));
        Box::new(std::iter::from_fn(move || {
            let next = || if descending { rows.next_back() } else { rows.next() };
            let taken = std::iter::from_fn(next).take(BLOCK_ROWS_MAX);
            Block::new(taken.map(|(_, row)| row.clone()).collect()).map(Ok)
        }))
    }
}
