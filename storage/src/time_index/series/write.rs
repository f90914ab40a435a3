//! Writes of the series index: runs, new series and progress in one atomic batch.
//!
//! Packing moves the runs of a group into its blocks. A late row joins the block of its time.
//!
//! Pruning removes the rows, fields and groups of pruned commits, in steps.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use fjall::{Guard, OwnedWriteBatch, UserKey};
use weft_core::address::Address;
use weft_core::codec::{Decode as _, Encode as _, Reader};
use weft_core::time::Time;
use weft_core::tx::StreamName;
use weft_core::units::CommitIndex;
use weft_series::{BLOCK_ROWS_MAX, Block, CELLS_MAX, Row, RowId, SeriesError, Tags, Visible};

use super::record::{self, Field, Group, Head, Stream};
use super::{
    FIELDS_PER_GROUP_MAX, GROUPS_PER_STREAM_MAX, IndexError, Progress, RUNS_MAX,
    SERIES_PER_ISSUER_MAX, TAGS_BYTES_MAX, TimeIndex, overflow_tags,
};
use crate::time_index::LedgerPosition;

/// Maximum number of groups whose runs the writer keeps count of. It reads the runs of the others.
const COUNTED_MAX: usize = 1 << 18;

/// Size of the unpacked rows above which a block ends early, in bytes.
const BLOCK_BYTES: usize = 256 << 10;

/// Rows to write, by stream, issuer and tags.
#[derive(Debug, Default)]
pub struct SeriesBatch {
    streams: BTreeMap<Stream, BTreeMap<Tags, Vec<Row>>>,
}

impl SeriesBatch {
    /// Adds a row. All rows of a transaction must be added to the same batch.
    pub fn add(&mut self, stream: &StreamName, issuer: &Address, tags: Tags, row: Row) {
        let groups = self.streams.entry(Stream::new(stream.as_str(), issuer)).or_default();
        groups.entry(tags).or_default().push(row);
    }
}

/// The only writer of a series index.
#[derive(Debug)]
pub struct SeriesWriter {
    pub(super) index: Arc<TimeIndex>,
    /// Numbers of runs and of their rows, by the id of the group.
    pub(super) unpacked: HashMap<u64, (usize, usize)>,
    pub(super) series_max: u64,
    pub(super) groups_max: u64,
}

/// One atomic write, with the counters that it changes.
pub(super) struct Change<'a> {
    pub(super) index: &'a TimeIndex,
    pub(super) writes: OwnedWriteBatch,
    counters: BTreeMap<Vec<u8>, u64>,
}

impl<'a> Change<'a> {
    pub(super) fn new(index: &'a TimeIndex) -> Self {
        Self { index, writes: index.database.batch(), counters: BTreeMap::new() }
    }

    fn counter(&mut self, key: Vec<u8>) -> Result<&mut u64, IndexError> {
        let mut stored = 0;
        if !self.counters.contains_key(&key)
            && let Some(value) = self.index.records.get(&key)?
        {
            stored = Reader::new(&value).u64()?;
        }
        Ok(self.counters.entry(key).or_insert(stored))
    }

    /// Replaces or removes a group, which this change must not read again.
    fn set_group(&mut self, key: &[u8], group: Option<&Group>) {
        self.index.summaries.remove(key);
        match group {
            Some(group) => self.writes.insert(&self.index.records, key, group.to_bytes()),
            None => self.writes.remove(&self.index.records, key),
        }
    }

    pub(super) fn commit(mut self) -> Result<(), IndexError> {
        for (key, count) in self.counters {
            match count {
                0 => self.writes.remove(&self.index.records, key),
                count => self.writes.insert(&self.index.records, key, count.to_le_bytes()),
            }
        }
        Ok(self.index.database.write(self.writes)?)
    }
}

impl SeriesWriter {
    /// The writer of the series in `index`.
    pub fn new(index: Arc<TimeIndex>) -> Self {
        let series_max = SERIES_PER_ISSUER_MAX;
        let groups_max = GROUPS_PER_STREAM_MAX;
        Self { index, unpacked: HashMap::new(), series_max, groups_max }
    }

    /// Writes a batch that ends at `progress`.
    pub fn write(&mut self, batch: SeriesBatch, progress: Progress) -> Result<(), IndexError> {
        let index = self.index.clone();
        let mut change = Change::new(&index);
        let next_id = index.read::<Head>(&record::HEAD)?.map_or(0, |head| head.next_id);
        let mut head = Head { progress, next_id };
        for (stream, mut groups) in batch.streams {
            let mut overflow = groups.remove(&overflow_tags()).unwrap_or_default();
            for (tags, rows) in groups {
                let key = stream.group(&tags);
                let is_short = key.len() <= stream.groups().start.len() + TAGS_BYTES_MAX;
                let stored = if is_short { index.summary(&key)? } else { None };
                if stored.is_some() || (is_short && self.has_room(&mut change, &stream)?) {
                    self.append(&mut change, &mut head, &stream, key, stored, rows)?;
                } else {
                    overflow.extend(rows);
                }
            }
            if !overflow.is_empty() {
                let key = stream.group(&overflow_tags());
                let stored = index.summary(&key)?;
                self.append(&mut change, &mut head, &stream, key, stored, overflow)?;
            }
        }
        change.writes.insert(&index.records, record::HEAD, head.to_bytes());
        change.commit()
    }

    /// Scans at most `limit` blocks of one group. Returns `None` at the end of the pass.
    pub fn sweep(
        &mut self,
        sweep: SeriesSweep,
        limit: usize,
    ) -> Result<Option<SeriesSweep>, IndexError> {
        let next = self.index.database.range(sweep.group.clone()..record::GROUPS.end.into()).next();
        let Some((key, value)) = next.map(Guard::into_inner).transpose()? else { return Ok(None) };
        let mut group = Group::from_bytes(&value)?;
        if sweep.row == RowId::default() {
            self.pack_expired(&key, &mut group, sweep.lowest)?;
        }
        if let Some(row) = self.sweep_blocks(&sweep, group.id, limit)? {
            return Ok(Some(SeriesSweep { group: key.to_vec(), row, ..sweep }));
        }
        self.remove_unused(&key, group, sweep.lowest)?;
        Ok(Some(SeriesSweep { group: [&*key, &[0]].concat(), row: RowId::default(), ..sweep }))
    }

    fn has_room(&self, change: &mut Change<'_>, stream: &Stream) -> Result<bool, IndexError> {
        Ok(*change.counter(stream.group_count())? < self.groups_max
            && *change.counter(stream.series_count())? < self.series_max)
    }

    /// Adds rows to a group, which is new if nothing is `stored`.
    fn append(
        &mut self,
        change: &mut Change<'_>,
        head: &mut Head,
        stream: &Stream,
        key: Vec<u8>,
        stored: Option<Group>,
        rows: Vec<Row>,
    ) -> Result<(), IndexError> {
        let mut is_changed = stored.is_none();
        let mut group = stored.unwrap_or_default();
        if is_changed {
            group.id = head.next_id;
            head.next_id += 1;
            *change.counter(stream.group_count())? += 1;
        }
        is_changed |= self.list_fields(change, stream, &mut group, &rows)?;
        let (runs, unpacked) = match self.unpacked.remove(&group.id) {
            Some(counts) => counts,
            None => change.runs(&group).map(|(keys, rows)| (keys.len(), rows.len()))?,
        };
        let mut counts = (runs + 1, unpacked + rows.len());
        if counts.0 >= RUNS_MAX || counts.1 >= BLOCK_ROWS_MAX {
            change.pack(&mut group, rows)?;
            counts = (0, 0);
            is_changed = true;
        } else if let Some(run) = Block::new(rows) {
            let key = record::run(group.id, run.lowest_position());
            change.writes.insert(&change.index.records, key, run.to_bytes());
        }
        if self.unpacked.len() < COUNTED_MAX {
            self.unpacked.insert(group.id, counts);
        }
        if is_changed {
            change.set_group(&key, Some(&group));
        }
        Ok(())
    }

    /// Adds the new fields of `rows` within the limits. Returns whether the group has changed.
    fn list_fields(
        &self,
        change: &mut Change<'_>,
        stream: &Stream,
        group: &mut Group,
        rows: &[Row],
    ) -> Result<bool, IndexError> {
        let was_truncated = group.is_truncated;
        let mut is_changed = false;
        for row in rows {
            group.is_truncated |= row.is_partial && row.labels().count() == CELLS_MAX;
            for (name, cell) in row.fields() {
                let has_numbers = cell.value.is_some();
                if let Some(field) = group.fields.get_mut(name) {
                    is_changed |= has_numbers && !field.has_numbers;
                    field.has_numbers |= has_numbers;
                    continue;
                }
                let count = change.counter(stream.series_count())?;
                if *count >= self.series_max || group.fields.len() == FIELDS_PER_GROUP_MAX {
                    group.is_truncated = true;
                    continue;
                }
                *count += 1;
                let field = Field { has_numbers, position: row.id.position };
                group.fields.insert(name.to_owned(), field);
                is_changed = true;
            }
        }
        Ok(is_changed || group.is_truncated != was_truncated)
    }

    /// Packs the runs if one of them is pruned.
    fn pack_expired(
        &mut self,
        key: &[u8],
        group: &mut Group,
        lowest: u64,
    ) -> Result<(), IndexError> {
        let expired = group.runs().start..record::run(group.id, lowest.max(group.runs_from));
        if self.index.database.range(expired).next().is_none() {
            return Ok(());
        }
        let mut change = Change::new(&self.index);
        change.pack(group, Vec::new())?;
        change.set_group(key, Some(group));
        self.unpacked.remove(&group.id);
        change.commit()
    }

    /// Returns the row at which to continue, if blocks remain.
    fn sweep_blocks(
        &self,
        sweep: &SeriesSweep,
        group: u64,
        limit: usize,
    ) -> Result<Option<RowId>, IndexError> {
        let records = &self.index.records;
        let mut change = Change::new(&self.index);
        let kept = Visible { positions: sweep.lowest..u64::MAX, ..Visible::during(&(0..u64::MAX)) };
        let mut resume = None;
        for (number, guard) in
            self.index.database.range(record::blocks(group, sweep.row)).enumerate()
        {
            let block = Block::from_bytes(&guard.value()?)?;
            let last = block.last();
            if block.first().time >= sweep.horizon || number == limit {
                resume = (number == limit).then_some(block.first());
                break;
            }
            if block.lowest_position() >= sweep.lowest {
                continue;
            }
            let rest = block.restrict(&kept)?;
            if rest.as_ref().map(Block::last) != Some(last) {
                change.writes.remove(records, record::block(group, last));
            }
            if let Some(rest) = rest {
                change.writes.insert(records, record::block(group, rest.last()), rest.to_bytes());
            }
        }
        change.commit().map(|()| resume)
    }

    /// Removes the fields that no row has any more, and a group without rows.
    fn remove_unused(
        &mut self,
        key: &[u8],
        mut group: Group,
        lowest: u64,
    ) -> Result<(), IndexError> {
        let mut change = Change::new(&self.index);
        let (stream, _) = Stream::of_group(key).ok_or(SeriesError::Damaged)?;
        let listed = group.fields.len();
        if group.fields.values().any(|field| field.position < lowest) {
            let (_, recent) = change.runs(&group)?;
            let is_recent =
                |name: &str| recent.iter().any(|row| row.fields().any(|(it, _)| it == name));
            group.fields.retain(|name, field| field.position >= lowest || is_recent(name));
        }
        let is_empty =
            group.runs_from <= lowest && self.index.database.range(group.runs()).next().is_none();
        if !is_empty && group.fields.len() == listed {
            return Ok(());
        }
        let series = change.counter(stream.series_count())?;
        *series = series.saturating_sub((listed - group.fields.len()) as u64);
        if is_empty {
            let groups = change.counter(stream.group_count())?;
            *groups = groups.saturating_sub(1);
            change.set_group(key, None);
            self.unpacked.remove(&group.id);
        } else {
            change.set_group(key, Some(&group));
        }
        change.commit()
    }
}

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
    fn pack(&mut self, group: &mut Group, mut rows: Vec<Row>) -> Result<(), IndexError> {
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

/// State of one pass over all groups.
#[derive(Debug)]
pub struct SeriesSweep {
    /// The lowest position that stays.
    lowest: u64,
    horizon: u64,
    /// Lowest key of a group that is not finished.
    group: Vec<u8>,
    /// The blocks of that group that end below this row are finished.
    row: RowId,
}

impl SeriesSweep {
    /// Starts to remove the rows of commits below `lowest`. All of their times must be before
    /// `horizon`.
    pub fn new(lowest: CommitIndex, horizon: Time) -> Self {
        let lowest = LedgerPosition::new(lowest, 0).0;
        let horizon = horizon.as_millis();
        Self { lowest, horizon, group: record::GROUPS.start.into(), row: RowId::default() }
    }
}
