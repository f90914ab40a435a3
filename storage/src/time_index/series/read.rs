//! Reads of the series index: the groups of a stream, and their blocks in the order of time.

use std::{fmt, iter};

use fjall::{Guard, Readable as _, Snapshot};
use weft_core::{address::Address, codec::Decode as _};
use weft_series::{Block, Blocks, FieldKey, Row, RowId, SeriesError, SeriesGroup, Visible};

use super::{
    IndexError, TimeIndex, overflow_tags,
    record::{self, Field, Group, Stream},
};

/// Identifies a group, also for a later reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupId {
    id: u64,
    runs_from: u64,
}

/// The series index at one moment.
pub struct SeriesReader<'a> {
    index: &'a TimeIndex,
    at: Snapshot,
}

impl TimeIndex {
    /// A reader of the series index as it is now.
    pub fn series_reader(&self) -> SeriesReader<'_> {
        SeriesReader { index: self, at: self.database.snapshot() }
    }
}

impl SeriesReader<'_> {
    /// The groups of one issuer. Includes those of pruned commits until a sweep removes them.
    pub fn groups(
        &self,
        stream: &str,
        issuer: &Address,
    ) -> impl Iterator<Item = Result<SeriesGroup<GroupId>, IndexError>> + use<> {
        self.at.range(&self.index.records, Stream::new(stream, issuer).groups()).map(|guard| {
            let (key, value) = guard.into_inner()?;
            let (_, tags) = Stream::of_group(&key).ok_or(SeriesError::Damaged)?;
            let Group { id, runs_from, is_truncated, fields } = Group::from_bytes(&value)?;
            let field = |(name, Field { has_numbers, .. })| FieldKey { name, has_numbers };
            Ok(SeriesGroup {
                is_truncated: is_truncated || tags == overflow_tags(),
                tags,
                fields: fields.into_iter().map(field).collect(),
                key: GroupId { id, runs_from },
            })
        })
    }

    /// The visible rows of a group, in blocks that do not overlap.
    pub fn blocks(
        &self,
        group: GroupId,
        visible: Visible,
        descending: bool,
    ) -> Blocks<'static, IndexError> {
        if visible.ids.is_empty() {
            return Box::new(iter::empty());
        }
        let recent = match self.recent(group, &visible) {
            Ok(recent) => recent,
            Err(error) => return Box::new(iter::once(Err(error))),
        };
        let stored = self.stored(group.id, &visible, descending);
        let stored = stored.map(move |block| Ok(block?.restrict(&visible)?));
        Box::new(merge(stored.filter_map(Result::transpose), recent, descending))
    }

    /// The visible rows of the runs, sorted.
    fn recent(&self, group: GroupId, visible: &Visible) -> Result<Vec<Row>, IndexError> {
        let keys = record::run(group.id, group.runs_from)..record::run(group.id, u64::MAX);
        let mut rows = Vec::new();
        for guard in self.at.range(&self.index.records, keys) {
            if let Some(run) = parse(guard)?.restrict(visible)? {
                rows.extend(run.into_rows()?);
            }
        }
        rows.sort_by_key(|row| row.id);
        Ok(rows)
    }

    /// The blocks that can have rows in the range. The first one that ends after it is the last.
    fn stored(
        &self,
        group: u64,
        visible: &Visible,
        descending: bool,
    ) -> Blocks<'static, IndexError> {
        let start = visible.ids.start;
        let end = visible.ids.end;
        let range = |keys| self.at.range(&self.index.records, keys).map(parse);
        let inside = range(record::block(group, start)..record::block(group, end));
        let border = (end < RowId::END).then(|| range(record::blocks(group, end)).take(1));
        let border = border.into_iter().flatten();
        if descending {
            Box::new(border.chain(inside.rev()))
        } else {
            Box::new(inside.chain(border))
        }
    }
}

fn parse(guard: Guard) -> Result<Block, IndexError> {
    Ok(Block::from_bytes(&guard.value()?)?)
}

/// Adds each of the sorted `recent` rows to the first of `blocks` that does not precede that row.
fn merge(
    mut blocks: impl Iterator<Item = Result<Block, IndexError>>,
    mut recent: Vec<Row>,
    descending: bool,
) -> impl Iterator<Item = Result<Block, IndexError>> {
    let mut waiting = None;
    let mut next = move || -> Result<_, IndexError> {
        let Some(block) = waiting.take().map(Ok).or_else(|| blocks.next()).transpose()? else {
            return Ok(Block::new(recent.split_off(0)));
        };
        let before = recent.partition_point(|row| row.id < block.first());
        let within = recent.partition_point(|row| row.id <= block.last());
        let mut rows: Vec<_> =
            if descending { recent.split_off(before) } else { recent.drain(..within).collect() };
        if rows.is_empty() {
            return Ok(Some(block));
        }
        if before == within {
            waiting = Some(block);
        } else {
            rows.extend(block.into_rows()?);
        }
        Ok(Block::new(rows))
    };
    iter::from_fn(move || next().transpose())
}

impl fmt::Debug for SeriesReader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SeriesReader").finish_non_exhaustive()
    }
}
