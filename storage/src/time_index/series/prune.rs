//! Pruning of the series index: removes the rows, fields and groups of pruned commits, in steps.

use fjall::Guard;
use weft_core::{codec::Decode as _, time::Time, units::CommitIndex};
use weft_series::{Block, RowId, SeriesError, Visible};

use super::{
    IndexError, SeriesWriter,
    record::{self, Group, Stream},
    write::Change,
};
use crate::time_index::LedgerPosition;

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

impl SeriesWriter {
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
