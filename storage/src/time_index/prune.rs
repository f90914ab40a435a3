//! Pruning of the time index: removes the rows of pruned commits, in bounded steps.
//!
//! The store prunes by commit, and the index is sorted by the time of readings. A sweep therefore
//! scans each series up to the latest time that a pruned reading can have.

use fjall::Readable as _;
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    time::Time,
    units::CommitIndex,
};

use super::{IndexError, Row, RowOrder, Series, TimeIndex, record};

/// State of one pass over all series.
#[derive(Debug)]
pub struct Sweep {
    lowest: CommitIndex,
    horizon: Time,
    /// Lowest key of a series that is not finished.
    series: Vec<u8>,
    /// Lowest row of that series that is not scanned.
    row: RowOrder,
}

impl Sweep {
    /// Starts to remove the rows of commits below `lowest`. All of their times must be before
    /// `horizon`.
    pub fn new(lowest: CommitIndex, horizon: Time) -> Self {
        Self { lowest, horizon, series: record::LISTED.start.into(), row: RowOrder::default() }
    }
}

impl TimeIndex {
    /// Scans at most `limit` rows of one series. Returns `None` at the end of the pass.
    pub fn sweep(&self, sweep: Sweep, limit: usize) -> Result<Option<Sweep>, IndexError> {
        let at = self.database.snapshot();
        let mut listed = at.range(&self.records, sweep.series..record::LISTED.end.into());
        let Some(guard) = listed.next() else { return Ok(None) };
        let (key, issuer) = guard.into_inner()?;
        let name = record::name(&key);
        if let Some(series) = self.series(&name, &Address::from_bytes(&issuer)?)? {
            let scanned = self.rows_of(&at, &series, &(sweep.row..RowOrder::at(sweep.horizon)));
            let mut rows: Vec<Row> = scanned.take(limit).collect::<Result<_, _>>()?;
            let resume = rows.last().filter(|_| rows.len() == limit).map(|last| last.order);
            rows.retain(|row| row.order.position.commit() < sweep.lowest);
            let is_listed = rows.is_empty() || self.remove(&name, series, &rows)?;
            if let Some(last) = resume.filter(|_| is_listed) {
                return Ok(Some(Sweep { series: key.to_vec(), row: last.successor(), ..sweep }));
            }
        }
        Ok(Some(Sweep { series: [&*key, &[0]].concat(), row: RowOrder::default(), ..sweep }))
    }

    /// Removes sorted `rows`, and the series with its last row. Returns whether the series remains.
    fn remove(&self, name: &str, series: Series, rows: &[Row]) -> Result<bool, IndexError> {
        let at = self.database.snapshot();
        let mut writes = self.database.batch();
        for row in rows {
            writes.remove(&self.records, record::row(series.id, row.order));
        }
        let is_removed = |row: &Row| rows.binary_search_by_key(&row.order, |it| it.order).is_ok();
        let all = self.rows_of(&at, &series, &(RowOrder::default()..RowOrder::END));
        let mut remaining = all.filter(|row| !row.as_ref().is_ok_and(is_removed));
        let first = remaining.next().transpose()?;
        let key = record::series(name, &series.issuer);
        self.summaries.remove(&key);
        if let Some(first) = first {
            let last = remaining.next_back().transpose()?.unwrap_or(first).order.time;
            let rows = series.rows.saturating_sub(rows.len() as u64);
            let series = Series { rows, first: first.order.time, last, ..series };
            writes.insert(&self.records, key, series.to_bytes());
        } else {
            writes.remove(&self.records, key);
            writes.remove(&self.records, record::listed(name, series.id));
            match self.issuer_count(name)?.saturating_sub(1) {
                0 => writes.remove(&self.records, record::stream(name)),
                count => writes.insert(&self.records, record::stream(name), count.to_le_bytes()),
            }
        }
        self.database.write(writes)?;
        Ok(first.is_some())
    }
}
