//! Block: consecutive rows of one group of series, compressed by column, with a summary of each.
//!
//! Invariant: a block has at least one row, and its rows are ascending. Packing keeps each bit of
//! each number.

mod body;
mod head;
mod merge;
mod wire;

use std::{borrow::Cow, collections::BTreeMap, ops::Range, sync::Arc};

use self::head::Head;
pub use self::merge::merge_points;
use crate::{Column, Row, RowId, SeriesError, Summary};

/// Number of rows of a full block.
pub const BLOCK_ROWS_MAX: usize = 256;

/// Rows that are unpacked only when they are needed.
#[derive(Clone, Debug)]
pub struct Block {
    first: RowId,
    last: RowId,
    content: Content,
}

#[derive(Clone, Debug)]
enum Content {
    Rows(Vec<Row>),
    Packed(Head, Vec<u8>),
}

/// The rows that a reader may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visible {
    /// Their keys.
    pub ids: Range<RowId>,
    /// Their positions.
    pub positions: Range<u64>,
    /// The lowest value of [`Row::committed`].
    pub committed_from: u64,
}

impl Visible {
    /// All rows in a range of times.
    pub const fn during(times: &Range<u64>) -> Self {
        let ids = RowId::at(times.start)..RowId::at(times.end);
        Self { ids, positions: 0..u64::MAX, committed_from: 0 }
    }

    fn contains(&self, id: RowId, position: u64, committed: u64) -> bool {
        self.ids.contains(&id)
            && self.positions.contains(&position)
            && committed >= self.committed_from
    }
}

impl Block {
    /// Sorts the rows. `None` if there are none.
    pub fn new(mut rows: Vec<Row>) -> Option<Self> {
        rows.sort_by_key(|row| row.id);
        Some(Self { first: rows.first()?.id, last: rows.last()?.id, content: Content::Rows(rows) })
    }

    /// Reads the result of [`Self::to_bytes`]. Unpacks only a block of very few rows.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SeriesError> {
        let mut reader = wire::Reader(bytes);
        let head = Head::read(&mut reader).ok_or(SeriesError::Damaged)?;
        if !head.has_summaries() {
            return body::read(&head, reader.0).and_then(Self::new).ok_or(SeriesError::Damaged);
        }
        let first = head.first;
        let last = head.last;
        Ok(Self { first, last, content: Content::Packed(head, reader.0.to_vec()) })
    }

    /// The packed form.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match &self.content {
            Content::Rows(rows) => {
                let head = Head::of(self.first, self.last, rows);
                head.write(&mut bytes);
                body::write(&head, rows, &mut bytes);
            }
            Content::Packed(head, body) => {
                head.write(&mut bytes);
                bytes.extend_from_slice(body);
            }
        }
        bytes
    }

    /// Key of the oldest row.
    pub const fn first(&self) -> RowId {
        self.first
    }

    /// Key of the newest row.
    pub const fn last(&self) -> RowId {
        self.last
    }

    /// Number of rows.
    pub const fn row_count(&self) -> usize {
        match &self.content {
            Content::Rows(rows) => rows.len(),
            Content::Packed(head, _) => head.rows,
        }
    }

    /// The lowest position of any row.
    pub fn lowest_position(&self) -> u64 {
        self.head().lowest_position
    }

    /// The columns that have a cell in any row.
    pub fn columns(&self) -> Vec<Arc<Column>> {
        self.head().columns.iter().map(|(column, _)| column.clone()).collect()
    }

    /// The summary of each field that has numbers. Several columns can have the same field.
    pub fn summaries(&self) -> Vec<(Arc<Column>, Summary)> {
        match &self.content {
            Content::Packed(head, _) => {
                let columns = head.columns.iter().filter(|(column, _)| column.field.is_some());
                columns.filter_map(|(column, it)| Some((column.clone(), (*it)?))).collect()
            }
            Content::Rows(rows) => summarise(rows),
        }
    }

    /// Unpacks the rows.
    pub fn into_rows(self) -> Result<Vec<Row>, SeriesError> {
        match self.content {
            Content::Rows(rows) => Ok(rows),
            Content::Packed(head, body) => body::read(&head, &body).ok_or(SeriesError::Damaged),
        }
    }

    /// The visible rows; `None` if there are none. A block that is visible as a whole stays packed.
    pub fn restrict(self, visible: &Visible) -> Result<Option<Self>, SeriesError> {
        if let Content::Packed(head, _) = &self.content {
            let is_outside = head.last < visible.ids.start || head.first >= visible.ids.end;
            if is_outside || head.highest_position < visible.positions.start {
                return Ok(None);
            }
            if visible.contains(head.first, head.lowest_position, head.earliest_commit)
                && visible.contains(head.last, head.highest_position, head.earliest_commit)
            {
                return Ok(Some(self));
            }
        }
        let mut rows = self.into_rows()?;
        rows.retain(|row| visible.contains(row.id, row.id.position, row.committed));
        Ok(Self::new(rows))
    }

    fn head(&self) -> Cow<'_, Head> {
        match &self.content {
            Content::Rows(rows) => Cow::Owned(Head::of(self.first, self.last, rows)),
            Content::Packed(head, _) => Cow::Borrowed(head),
        }
    }
}

/// The summary of each column of a field that has numbers.
pub(crate) fn summarise(rows: &[Row]) -> Vec<(Arc<Column>, Summary)> {
    let mut found = BTreeMap::<&Column, usize>::new();
    let mut summaries = Vec::<(Arc<Column>, Summary)>::new();
    for row in rows {
        let numbers = row.fields().filter_map(|(_, cell)| Some((&cell.column, cell.value?)));
        for (number, (column, value)) in numbers.enumerate() {
            let summary = Summary::of(row.id, value);
            // Most rows have the columns of the first row.
            let is_usual = summaries.get(number).is_some_and(|(it, _)| Arc::ptr_eq(it, column));
            let place =
                if is_usual { number } else { *found.entry(column).or_insert(summaries.len()) };
            match summaries.get_mut(place) {
                Some((_, known)) => known.merge(&summary),
                None => summaries.push((column.clone(), summary)),
            }
        }
    }
    summaries
}
