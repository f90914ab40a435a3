//! Pack: the values of some readings of a stream, as blocks for each set of tags.
//!
//! ```text
//! the catalog; for each of its groups: 1 and a block with its length 4, repeated; 0
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use weft_core::codec::{Decode as _, Encode as _, Reader, encode_blob};
use weft_series::{BLOCK_ROWS_MAX, Block, Column, Row, SeriesError, Tags};

use super::{
    MEMORY_BYTES_MAX, QueryError,
    catalog::{Catalog, NAME_BYTES},
    scanner::Found,
};

/// Approximate size of a packed block in memory, without its bytes.
const BLOCK_BYTES: usize = 512;

pub(super) struct Pack {
    pub(super) catalog: Catalog,
    groups: BTreeMap<Tags, Vec<Block>>,
    /// Approximate size in memory.
    pub(super) bytes: usize,
}

/// Collects readings in any order.
#[derive(Default)]
pub(super) struct Packer {
    catalog: Catalog,
    groups: BTreeMap<Tags, Vec<Row>>,
    /// One copy of each column, for all cells.
    columns: BTreeSet<Arc<Column>>,
    bytes: usize,
}

impl Pack {
    /// The blocks with these tags, ascending.
    pub(super) fn blocks(&self, tags: &Tags) -> &[Block] {
        self.groups.get(tags).map_or(&[], Vec::as_slice)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.catalog.to_bytes();
        for blocks in self.groups.values() {
            for block in blocks {
                bytes.push(1);
                encode_blob(&block.to_bytes(), &mut bytes);
            }
            bytes.push(0);
        }
        bytes
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, SeriesError> {
        let damaged = |_| SeriesError::Damaged;
        let mut reader = Reader::new(bytes);
        let catalog = Catalog::decode(&mut reader).map_err(damaged)?;
        let mut groups = BTreeMap::new();
        let mut size = bytes.len() + 2 * catalog.bytes();
        for tags in catalog.tags() {
            let mut blocks = Vec::new();
            while reader.flag().map_err(damaged)? {
                blocks
                    .push(Block::from_bytes(reader.blob("block", bytes.len()).map_err(damaged)?)?);
            }
            size += BLOCK_BYTES * blocks.len();
            groups.insert(tags.clone(), blocks);
        }
        Ok(Self { catalog, groups, bytes: size })
    }
}

impl Packer {
    /// Approximate size in memory.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes + 2 * self.catalog.bytes()
    }

    pub(super) fn add(&mut self, found: &Found) -> Result<(), QueryError> {
        let (tags, mut row) = Row::of(&found.decoded, found.position, found.sent);
        self.catalog.add(&tags, &row, &found.decoded)?;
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
        self.groups.entry(tags).or_default().push(row);
        if self.bytes > MEMORY_BYTES_MAX {
            return Err(QueryError::TooLarge("the readings of a stream; select a shorter range"));
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Pack {
        let bytes = self.bytes();
        let split = |(tags, mut rows): (Tags, Vec<Row>)| {
            rows.sort_by_key(|row| row.id);
            let mut rows = rows.into_iter();
            let next = || Block::new(rows.by_ref().take(BLOCK_ROWS_MAX).collect());
            (tags, std::iter::from_fn(next).collect())
        };
        Pack { catalog: self.catalog, groups: self.groups.into_iter().map(split).collect(), bytes }
    }
}
