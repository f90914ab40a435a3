//! Writes of the series index: runs, new series and progress in one atomic batch.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use fjall::OwnedWriteBatch;
use weft_core::{
    address::Address,
    codec::{Encode as _, Reader},
    tx::StreamName,
};
use weft_series::{BLOCK_ROWS_MAX, Block, CELLS_MAX, Row, Tags};

use super::{
    FIELDS_PER_GROUP_MAX, GROUPS_PER_STREAM_MAX, IndexError, Progress, RUNS_MAX,
    SERIES_PER_ISSUER_MAX, TAGS_BYTES_MAX, TimeIndex, overflow_tags,
    record::{self, Field, Group, Head, Stream},
};

/// Maximum number of groups whose runs the writer keeps count of. It reads the runs of the others.
const COUNTED_MAX: usize = 1 << 18;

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

    pub(super) fn counter(&mut self, key: Vec<u8>) -> Result<&mut u64, IndexError> {
        let mut stored = 0;
        if !self.counters.contains_key(&key)
            && let Some(value) = self.index.records.get(&key)?
        {
            stored = Reader::new(&value).u64()?;
        }
        Ok(self.counters.entry(key).or_insert(stored))
    }

    /// Replaces or removes a group, which this change must not read again.
    pub(super) fn set_group(&mut self, key: &[u8], group: Option<&Group>) {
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
}
