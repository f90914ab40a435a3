//! Packing: moves the runs of a group into its blocks. A late row joins the block of its time.

use fjall::UserKey;
use weft_series::{BLOCK_ROWS_MAX, Block, Row, RowId};

use super::{
    IndexError,
    record::{self, Group},
    write::Change,
};

/// Size of the unpacked rows above which a block ends early, in bytes.
const BLOCK_BYTES: usize = 256 << 10;

impl Change<'_> {
    /// The keys and the rows of the stored runs of a group.
    pub(super) fn runs(&self, group: &Group) -> Result<(Vec<UserKey>, Vec<Row>), IndexError> {
        let mut keys = Vec::new();
        let mut rows = Vec::new();
        for guard in self.index.database.range(group.runs()) {
            let (key, value) = guard.into_inner()?;
            keys.push(key);
            rows.extend(Block::from_bytes(&value)?.into_rows()?);
        }
        Ok((keys, rows))
    }

    /// Packs the stored runs and `rows`. The caller writes `group`.
    pub(super) fn pack(&mut self, group: &mut Group, mut rows: Vec<Row>) -> Result<(), IndexError> {
        let (keys, earlier) = self.runs(group)?;
        keys.into_iter().for_each(|key| self.writes.remove(&self.index.records, key));
        rows.extend(earlier);
        rows.sort_by_key(|row| row.id);
        for row in &rows {
            group.runs_from = group.runs_from.max(row.id.position + 1);
            for (name, _) in row.fields() {
                let Some(field) = group.fields.get_mut(name) else { continue };
                field.position = field.position.max(row.id.position);
            }
        }
        let newest = self.block(group.id, RowId::default(), true)?;
        let end = newest.as_ref().map(Block::last);
        while let Some(first) = rows.first().map(|row| row.id) {
            let covering = self.block(group.id, first, false)?;
            if let Some(block) = covering.filter(|block| Some(block.last()) != end) {
                let late = rows.drain(..rows.partition_point(|row| row.id <= block.last()));
                self.replace(group.id, Some(block), late.collect(), false)?;
                continue;
            }
            let is_appended = Some(first) > end;
            let open = newest.filter(|block| !is_appended || block.row_count() < BLOCK_ROWS_MAX);
            return self.replace(group.id, open, rows, is_appended);
        }
        Ok(())
    }

    /// The first or the last of the blocks that end at or after `from`.
    fn block(&self, group: u64, from: RowId, last: bool) -> Result<Option<Block>, IndexError> {
        let mut found = self.index.database.range(record::blocks(group, from));
        let guard = if last { found.next_back() } else { found.next() };
        guard.map(|guard| Ok(Block::from_bytes(&guard.value()?)?)).transpose()
    }

    /// Replaces `old` by blocks with its rows and `rows`. Appended rows fill each block. Late rows
    /// leave equal room in all blocks, or each further late row would split off a block of one row.
    fn replace(
        &mut self,
        group: u64,
        old: Option<Block>,
        mut rows: Vec<Row>,
        is_appended: bool,
    ) -> Result<(), IndexError> {
        let mut replaced = old.as_ref().map(Block::last);
        rows.extend(old.map(Block::into_rows).transpose()?.unwrap_or_default());
        rows.sort_by_key(|row| row.id);
        let bytes: usize = rows.iter().map(Row::memory_bytes).sum();
        let blocks = rows.len().div_ceil(BLOCK_ROWS_MAX).max(bytes.div_ceil(BLOCK_BYTES));
        let is_filled = is_appended && bytes <= BLOCK_BYTES;
        let size = if is_filled { BLOCK_ROWS_MAX } else { rows.len().div_ceil(blocks) };
        let mut rows = rows.into_iter();
        while let Some(block) = Block::new(rows.by_ref().take(size).collect()) {
            replaced.take_if(|last| *last == block.last());
            let key = record::block(group, block.last());
            self.writes.insert(&self.index.records, key, block.to_bytes());
        }
        if let Some(last) = replaced {
            self.writes.remove(&self.index.records, record::block(group, last));
        }
        Ok(())
    }
}
