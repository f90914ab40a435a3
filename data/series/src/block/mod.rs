//! Block: consecutive rows of one group of series, compressed by column, with a summary of each.
//!
//! Invariant: a block has at least one row, and its rows are ascending. Packing keeps each bit of
//! each number.
//!
//! When points merge, a [marked](crate::mark) row absorbs the earlier rows of its time.
//!
//! Of each field, the latest value remains. A block stays packed unless it has several rows of one
//! millisecond and a mark, or shares a millisecond with the next block.

mod body;
mod head;
mod wire;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::Range;
use std::sync::Arc;

use self::head::Head;
use crate::{Blocks, Column, Row, RowId, SeriesError, Summary};

/// Number of rows of a full block.
pub const BLOCK_ROWS_MAX: usize = 256;

/// Maximum size of the merged rows of one millisecond, in bytes. A query of more fails.
const INSTANT_BYTES_MAX: usize = 16 << 20;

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

    fn can_have_mark_at(&self, time: u64) -> bool {
        match &self.content {
            Content::Rows(rows) => rows.iter().any(|it| it.id.time == time && it.mark().is_some()),
            Content::Packed(head, _) => head.columns.iter().any(|(column, _)| column.is_mark()),
        }
    }

    fn merged(self) -> Result<Self, SeriesError> {
        let has_versions = match &self.content {
            Content::Rows(rows) => has_versions(rows),
            Content::Packed(head, _) => head.can_have_versions(),
        };
        if !has_versions {
            return Ok(self);
        }
        let mut points = BTreeMap::<_, Vec<Row>>::new();
        for mut row in self.into_rows()? {
            let versions = points.entry((row.id.time, row.rest_ns().to_bits())).or_default();
            if row.mark().is_some() {
                versions.drain(..).rev().for_each(|earlier| absorb(&mut row, earlier));
            }
            versions.push(row);
        }
        Self::new(points.into_values().flatten().collect()).ok_or(SeriesError::Damaged)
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

/// Merges the points in the `blocks` of one group.
pub fn merge_points<'a, E: From<SeriesError> + 'a>(
    blocks: Blocks<'a, E>,
    descending: bool,
) -> Blocks<'a, E> {
    let mut merger = Merger { blocks: blocks.peekable(), held: None, descending };
    Box::new(std::iter::from_fn(move || merger.next_block().transpose()))
}

/// Whether a marked row follows a row of the same millisecond.
fn has_versions(rows: &[Row]) -> bool {
    let mut pairs = rows.iter().zip(rows.iter().skip(1));
    pairs.any(|(earlier, row)| earlier.id.time == row.id.time && row.mark().is_some())
}

struct Merger<'a, E> {
    blocks: Peekable<Blocks<'a, E>>,
    /// The rows of one millisecond, which the next block can continue.
    held: Option<Block>,
    descending: bool,
}

impl<E: From<SeriesError>> Merger<'_, E> {
    fn next_block(&mut self) -> Result<Option<Block>, E> {
        let descending = self.descending;
        let first = self.held.take().map(Ok).or_else(|| self.blocks.next());
        let Some(mut block) = first.transpose()? else { return Ok(None) };
        loop {
            block = block.merged()?;
            let edge = if descending { block.first.time } else { block.last.time };
            let is_marked = block.can_have_mark_at(edge);
            if descending && !is_marked {
                return Ok(Some(block));
            }
            if is_marked && let Content::Rows(rows) = &mut block.content {
                // A query for the newest value ends before the held rows, and reads no more.
                if block.first.time != block.last.time {
                    self.held = Block::new(rows.extract_if(.., |it| it.id.time == edge).collect());
                    return Ok(Block::new(std::mem::take(rows)));
                }
                if rows.iter().map(Row::memory_bytes).sum::<usize>() > INSTANT_BYTES_MAX {
                    return Err(SeriesError::TooManyPoints(edge).into());
                }
            }
            let continues = |next: &Block| {
                let start = if descending { next.last.time } else { next.first.time };
                // A mark can still follow a few rows of this millisecond.
                let is_short = next.first.time == next.last.time
                    && block.row_count() + next.row_count() < 2 * BLOCK_ROWS_MAX;
                start == edge && (is_marked || is_short || next.can_have_mark_at(edge))
            };
            let next = self.blocks.next_if(|next| next.as_ref().map_or(true, continues));
            let Some(next) = next.transpose()? else { return Ok(Some(block)) };
            let mut rows = block.into_rows()?;
            rows.extend(next.into_rows()?);
            block = Block::new(rows).ok_or(SeriesError::Damaged)?;
        }
    }
}

/// Adds the fields that only the `earlier` row has.
fn absorb(row: &mut Row, mut earlier: Row) {
    let is_new = |field: &str| row.fields().all(|(own, _)| own != field);
    earlier.cells.retain(|cell| cell.column.field.as_deref().is_some_and(is_new));
    row.cells.append(&mut earlier.cells);
    row.cells.sort_by(|one, other| one.column.cmp(&other.column));
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use weft_core::tx::ContentType;
    use weft_formats::line_protocol;

    use super::*;

    const START_NS: u64 = 1_760_000_000_000_000_000;

    fn row(fields: &str, time_ns: u64, is_marked: bool, position: u64) -> Row {
        let mut line = format!("air {fields} {time_ns}");
        if is_marked {
            line = crate::marked_line(&line_protocol::detect(&line).unwrap()[0]);
        }
        let decoded = weft_formats::decode("air", ContentType::TEXT, line.as_bytes(), 0);
        Row::of(&decoded[0], position, 0).1
    }

    /// Packs the rows in blocks of `size`, and returns the merged blocks in ascending order.
    fn merge(mut rows: Vec<Row>, size: usize, descending: bool) -> Result<Vec<Block>, SeriesError> {
        rows.sort_by_key(|row| row.id);
        let pack = |rows: &[Row]| Block::from_bytes(&Block::new(rows.to_vec()).unwrap().to_bytes());
        let blocks = rows.chunks(size).map(pack);
        if !descending {
            return merge_points(Box::new(blocks), false).collect();
        }
        Vec::from_iter(merge_points(Box::new(blocks.rev()), true)).into_iter().rev().collect()
    }

    #[test]
    fn points_with_one_version_stay_packed() {
        let rows = (0..64).map(|it| row("t=1", START_NS + it * 1_000_000, true, it));
        for block in merge(rows.collect(), 32, false).unwrap() {
            assert_matches!(block.content, Content::Packed(..));
            assert_eq!(block.summaries().len(), 1);
        }
    }

    #[test]
    fn only_different_points_of_a_millisecond_have_a_limit() {
        let fields = format!("a=\"{0}\",b=\"{0}\",air=\"{0}\"", "x".repeat(1_000));
        let rows =
            |step| (0..6_000).map(|it| row(&fields, START_NS + it * step, true, it)).collect();
        assert_eq!(merge(rows(0), 256, true).unwrap()[0].row_count(), 1);
        assert_matches!(merge(rows(1), 256, true), Err(SeriesError::TooManyPoints(_)));
    }

    proptest! {
        #[test]
        fn latest_value_wins_wherever_blocks_end(
            writes in prop::collection::vec((0..900_u64, "[abc]", any::<bool>()), 1..120),
            times in prop_oneof![1..20_u64, 20..900_u64],
            size in 1..40_usize,
            descending: bool,
        ) {
            let mut rows = Vec::new();
            let mut points = Vec::<(u64, BTreeMap<String, f64>)>::new();
            for ((step, field, is_marked), number) in writes.into_iter().zip(0_u32..) {
                let time = START_NS + step % times * 500_000;
                rows.push(row(&format!("{field}={number}"), time, is_marked, number.into()));
                let replaced = points.extract_if(.., |point| is_marked && point.0 == time);
                let mut values = BTreeMap::from_iter(replaced.flat_map(|point| point.1));
                values.insert(field, number.into());
                points.push((time, values));
            }
            points.sort_by_key(|point| point.0 / 1_000_000);
            let blocks = merge(rows, size, descending).unwrap();
            let found = blocks.into_iter().flat_map(|block| block.into_rows().unwrap()).map(|row| {
                Vec::from_iter(row.fields().map(|(name, it)| (name.to_owned(), it.value.unwrap())))
            });
            let wanted = points.into_iter().map(|point| Vec::from_iter(point.1));
            prop_assert_eq!(Vec::from_iter(found), Vec::from_iter(wanted));
        }
    }
}
