//! Rows: the readings of one stream in a range, by their tags and sorted by time.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    rc::Rc,
    sync::Arc,
};

use weft_market::access::ReadableStream;
use weft_series::{BLOCK_ROWS_MAX, Block, Column, Row, Tags};

use super::{
    MEMORY_BYTES_MAX, QueryError,
    catalog::{NAME_BYTES, tags_bytes},
    scanner::{Found, Scanner},
};

pub(super) struct Rows {
    readable: ReadableStream,
    times: Range<u64>,
    groups: BTreeMap<Tags, Rc<Vec<Row>>>,
}

/// Rows in the order of their arrival.
#[derive(Default)]
struct Unsorted {
    groups: BTreeMap<Tags, Vec<Row>>,
    /// One copy of each column, for all cells.
    columns: BTreeSet<Arc<Column>>,
    bytes: usize,
}

impl Rows {
    /// Reads the readings in `times` from `chunks`.
    pub(super) fn load(
        scanner: &Scanner,
        readable: &ReadableStream,
        times: &Range<u64>,
        chunks: Vec<Range<u64>>,
    ) -> Result<Self, QueryError> {
        let mut rows = Unsorted::default();
        for chunks in chunks {
            scanner.visit(readable, chunks, |found| {
                if times.contains(&found.decoded.time) { rows.add(&found) } else { Ok(()) }
            })?;
        }
        let sort = |(tags, mut rows): (Tags, Vec<Row>)| {
            rows.sort_by_key(|row| row.id);
            (tags, Rc::new(rows))
        };
        let groups = rows.groups.into_iter().map(sort).collect();
        Ok(Self { readable: readable.clone(), times: times.clone(), groups })
    }

    pub(super) fn is_of(&self, readable: &ReadableStream, times: &Range<u64>) -> bool {
        self.readable == *readable && self.times == *times
    }

    /// The rows with these tags, in ascending blocks.
    pub(super) fn blocks(&self, tags: &Tags) -> impl DoubleEndedIterator<Item = Block> + use<> {
        let rows = self.groups.get(tags).cloned().unwrap_or_default();
        (0..rows.len().div_ceil(BLOCK_ROWS_MAX))
            .filter_map(move |number| Block::new(rows.chunks(BLOCK_ROWS_MAX).nth(number)?.to_vec()))
    }
}

impl Unsorted {
    fn add(&mut self, found: &Found<'_>) -> Result<(), QueryError> {
        let (tags, mut row) = Row::of(found.decoded, found.chunk, found.sent);
        row.cells.shrink_to_fit();
        for cell in &mut row.cells {
            if let Some(known) = self.columns.get(&cell.column) {
                cell.column = known.clone();
                continue;
            }
            let Column { label, field, unit } = &*cell.column;
            let names = [Some(label), field.as_ref(), unit.as_ref()].into_iter().flatten();
            self.bytes += names.map(|name| NAME_BYTES + name.len()).sum::<usize>();
            self.columns.insert(cell.column.clone());
        }
        self.bytes += row.memory_bytes();
        let group = self.groups.entry(tags).or_insert_with_key(|tags| {
            self.bytes += tags_bytes(tags);
            Vec::new()
        });
        group.push(row);
        if self.bytes > MEMORY_BYTES_MAX {
            return Err(QueryError::TooLarge("the readings of a stream; select a shorter range"));
        }
        Ok(())
    }
}
