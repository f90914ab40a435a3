//! Merge: orders the blocks of segments whose times overlap, and loads each segment when it is due.
//!
//! A block that overlaps no other one stays packed.

use std::{collections::BTreeMap, ops::Range};

use weft_series::{Block, RowId};

use super::QueryError;

/// Maximum number of rows that are loaded and not returned yet.
const ROWS_MAX: usize = 500_000;

/// Place of a row in the order of the query.
type Rank = (u64, u64, u16, u16);

/// Blocks that do not overlap, in the order of a query.
pub(super) struct OrderedBlocks<Load> {
    /// The lowest rank and the number of each part that is not loaded. The next part is the last.
    parts: Vec<(Rank, usize)>,
    load: Load,
    /// The loaded blocks, by their lowest rank. No two rows of a stream have the same rank.
    blocks: BTreeMap<Rank, Block>,
    rows: usize,
    descending: bool,
}

impl<Load: FnMut(usize) -> Result<Vec<Block>, QueryError>> OrderedBlocks<Load> {
    /// `parts` has the times of each part, and the number for which `load` returns its blocks.
    pub(super) fn new(parts: Vec<(Range<u64>, usize)>, descending: bool, load: Load) -> Self {
        let lowest = |(times, number): (Range<u64>, usize)| {
            let nearest = if descending { times.end } else { times.start };
            (rank(RowId::at(nearest), descending), number)
        };
        let mut parts = Vec::from_iter(parts.into_iter().map(lowest));
        parts.sort_unstable_by(|one, other| other.cmp(one));
        Self { parts, load, blocks: BTreeMap::new(), rows: 0, descending }
    }

    fn next_block(&mut self) -> Result<Option<Block>, QueryError> {
        while let Some((_, number)) = self.parts.pop_if(|(lowest, _)| {
            self.blocks.first_key_value().is_none_or(|(loaded, _)| *lowest <= *loaded)
        }) {
            (self.load)(number)?.into_iter().for_each(|block| self.insert(block));
            if self.rows > ROWS_MAX {
                return Err(QueryError::TooLarge("unordered readings; select a shorter range"));
            }
        }
        let Some((_, block)) = self.blocks.pop_first() else { return Ok(None) };
        self.rows -= block.row_count();
        let loaded = self.blocks.keys().next();
        let limit = loaded.into_iter().chain(self.parts.last().map(|(lowest, _)| lowest)).min();
        let descending = self.descending;
        let farthest = rank(if descending { block.first() } else { block.last() }, descending);
        let Some(&limit) = limit.filter(|limit| **limit <= farthest) else {
            return Ok(Some(block));
        };
        let rows = block.into_rows()?.into_iter();
        let (due, later) = rows.partition(|row| rank(row.id, descending) < limit);
        Block::new(later).into_iter().for_each(|block| self.insert(block));
        Ok(Block::new(due))
    }

    fn insert(&mut self, block: Block) {
        let nearest = if self.descending { block.last() } else { block.first() };
        self.rows += block.row_count();
        self.blocks.insert(rank(nearest, self.descending), block);
    }
}

impl<Load: FnMut(usize) -> Result<Vec<Block>, QueryError>> Iterator for OrderedBlocks<Load> {
    type Item = Result<Block, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_block().transpose()
    }
}

const fn rank(RowId { time, position, item, part }: RowId, descending: bool) -> Rank {
    if descending { (!time, !position, !item, !part) } else { (time, position, item, part) }
}
