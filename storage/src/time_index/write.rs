//! Writes of the time index: rows, summaries and progress in one atomic batch, and pruning.
//!
//! Pruning removes the rows of pruned commits, in bounded steps. The store prunes by commit, and
//! the index is sorted by the time of readings. A sweep therefore scans each series up to the
//! latest time that a pruned reading can have.

use std::collections::BTreeMap;

use fjall::{Readable as _, Slice};
use weft_core::address::Address;
use weft_core::codec::{Decode as _, Encode as _};
use weft_core::time::Time;
use weft_core::tx::StreamName;
use weft_core::units::CommitIndex;

use super::{IndexError, Progress, Row, RowOrder, Series, TimeIndex, record};

/// Rows to write, by stream and issuer.
#[derive(Debug, Default)]
pub struct IndexBatch {
    streams: BTreeMap<StreamName, BTreeMap<Address, Vec<Row>>>,
}

impl IndexBatch {
    /// Adds the rows of one transaction in one stream. Each row must be added once, in ledger
    /// order, and all rows of a transaction to the same batch.
    pub fn add(&mut self, stream: StreamName, issuer: Address, rows: impl Iterator<Item = Row>) {
        self.streams.entry(stream).or_default().entry(issuer).or_default().extend(rows);
    }
}

impl TimeIndex {
    /// Writes a batch that ends at `progress`. Only one thread may write and sweep.
    pub fn write(&self, batch: &IndexBatch, progress: Progress) -> Result<(), IndexError> {
        let mut writes = self.database.batch();
        let mut begun = BTreeMap::<_, u64>::new();
        let mut summaries = Vec::new();
        for (stream, issuers) in &batch.streams {
            let name = stream.as_str();
            let mut new_issuers = 0;
            for (&issuer, rows) in issuers {
                let Some(Row { order, .. }) = rows.first() else { continue };
                let key = record::series(name, &issuer);
                let mut series = self.summary(&key)?.unwrap_or_else(|| {
                    let number = begun.entry(order.position).or_default();
                    let id = record::series_id(order.position, *number);
                    *number += 1;
                    new_issuers += 1;
                    writes.insert(&self.records, record::listed(name, id), issuer.to_bytes());
                    Series { id, issuer, rows: 0, first: order.time, last: order.time }
                });
                for row @ Row { order, .. } in rows {
                    writes.insert(&self.records, record::row(series.id, *order), row.value());
                    series.rows += 1;
                    series.first = series.first.min(order.time);
                    series.last = series.last.max(order.time);
                }
                summaries.push((key, Slice::from(series.to_bytes())));
            }
            if new_issuers > 0 {
                let count = self.issuer_count(name)? + new_issuers;
                writes.insert(&self.records, record::stream(name), count.to_le_bytes());
            }
        }
        for (key, value) in &summaries {
            writes.insert(&self.records, key.as_slice(), value.clone());
        }
        let head = record::Head { progress, version_1_end: self.version_1_end()? };
        writes.insert(&self.records, record::PROGRESS, head.to_bytes());
        self.database.write(writes)?;
        for (key, value) in summaries {
            self.summaries.insert(key, value);
        }
        Ok(())
    }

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
            // The time only bounds the scan. A late reading has an old time in a commit that stays.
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
