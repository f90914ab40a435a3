//! Merge of points: a [marked](crate::mark) row absorbs the earlier rows of its time.
//!
//! Of each field, the latest value remains. A block stays packed unless it has several rows of one
//! millisecond and a mark, or shares a millisecond with the next block.

use std::{collections::BTreeMap, iter::Peekable};

use super::{BLOCK_ROWS_MAX, Block, Content};
use crate::{Blocks, Row, SeriesError};

/// Maximum size of the merged rows of one millisecond, in bytes. A query of more fails.
const INSTANT_BYTES_MAX: usize = 16 << 20;

/// Merges the points in the `blocks` of one group.
pub fn merge_points<'a, E: From<SeriesError> + 'a>(
    blocks: Blocks<'a, E>,
    descending: bool,
) -> Blocks<'a, E> {
    let mut merger = Merger { blocks: blocks.peekable(), held: None, descending };
    Box::new(std::iter::from_fn(move || merger.next_block().transpose()))
}

/// Whether a marked row follows a row of the same millisecond.
pub(super) fn has_versions(rows: &[Row]) -> bool {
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

impl Block {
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

/// Adds the fields that only the `earlier` row has.
fn absorb(row: &mut Row, mut earlier: Row) {
    let is_new = |field: &str| row.fields().all(|(own, _)| own != field);
    earlier.cells.retain(|cell| cell.column.field.as_deref().is_some_and(is_new));
    row.cells.append(&mut earlier.cells);
    row.cells.sort_by(|one, other| one.column.cmp(&other.column));
}

#[cfg(test)]
mod tests {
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
            assert!(matches!(block.content, Content::Packed(..)));
            assert_eq!(block.summaries().len(), 1);
        }
    }

    #[test]
    fn only_different_points_of_a_millisecond_have_a_limit() {
        let fields = format!("a=\"{0}\",b=\"{0}\",air=\"{0}\"", "x".repeat(1_000));
        let rows =
            |step| (0..6_000).map(|it| row(&fields, START_NS + it * step, true, it)).collect();
        assert_eq!(merge(rows(0), 256, true).unwrap()[0].row_count(), 1);
        assert!(matches!(merge(rows(1), 256, true), Err(SeriesError::TooManyPoints(_))));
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
