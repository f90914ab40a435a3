//! Reads of the time index: stream names, issuers, and rows in the order of time.

use std::{collections::BTreeMap, iter, ops::Range};

use fjall::{Guard, Readable as _, Snapshot};
use weft_core::{
    address::Address,
    codec::{Decode as _, Reader},
};

use super::{IndexError, LedgerPosition, Row, RowOrder, Series, TimeIndex, record};

impl TimeIndex {
    /// Names that begin with `prefix` and sort after `after`, ascending by their bytes.
    pub fn streams(
        &self,
        prefix: &str,
        after: &str,
    ) -> impl Iterator<Item = Result<String, IndexError>> {
        // No name contains the byte 0x00, and UTF-8 has no byte 0xff.
        let end = [record::stream(prefix), vec![0xff]].concat();
        let start = [record::stream(after), vec![0]].concat().max(record::stream(prefix));
        let found =
            (start < end).then(|| self.database.snapshot().range(&self.records, start..end));
        found.into_iter().flatten().map(|guard| Ok(record::name(&guard.key()?)))
    }

    /// Number of issuers of a stream; 0 for an unknown stream.
    pub fn issuer_count(&self, stream: &str) -> Result<u64, IndexError> {
        let found = self.records.get(record::stream(stream))?;
        Ok(found.map_or(Ok(0), |value| Reader::new(&value).u64())?)
    }

    /// At most `limit` series of a stream, in the order of their first transactions.
    pub fn issuers(&self, stream: &str, limit: usize) -> Result<Vec<Series>, IndexError> {
        let key = |id| record::listed(stream, LedgerPosition(id));
        let found = self.database.snapshot().range(&self.records, key(0)..key(u64::MAX));
        let series = |guard: Guard| self.series(stream, &Address::from_bytes(&guard.value()?)?);
        found.map(series).filter_map(Result::transpose).take(limit).collect()
    }

    /// The series of one issuer.
    pub fn series(&self, stream: &str, issuer: &Address) -> Result<Option<Series>, IndexError> {
        self.read(&record::series(stream, issuer))
    }

    /// Rows of several series in `range`, merged in order. Includes rows of pruned commits until a
    /// sweep removes those rows.
    pub fn rows(
        &self,
        series: &[Series],
        range: &Range<RowOrder>,
        descending: bool,
    ) -> impl Iterator<Item = Result<Row, IndexError>> + use<> {
        let at = self.database.snapshot();
        let open = |series| Box::new(self.rows_of(&at, series, range));
        let mut unread: Vec<_> = series.iter().map(open).collect();
        let mut heads = BTreeMap::new();
        iter::from_fn(move || {
            while let Some(mut rows) = unread.pop() {
                match if descending { rows.next_back() } else { rows.next() } {
                    Some(Ok(row)) => drop(heads.insert(row.order, (row, rows))),
                    Some(Err(error)) => return Some(Err(error)),
                    None => {}
                }
            }
            let (_, (row, rows)) = if descending { heads.pop_last() } else { heads.pop_first() }?;
            unread.push(rows);
            Some(Ok(row))
        })
    }

    /// Starts at the oldest row, because deleted rows before that row slow a scan down.
    pub(super) fn rows_of(
        &self,
        at: &Snapshot,
        series: &Series,
        range: &Range<RowOrder>,
    ) -> impl DoubleEndedIterator<Item = Result<Row, IndexError>> + use<> {
        let start = range.start.max(RowOrder::at(series.first));
        let keys = record::row(series.id, start)..record::row(series.id, range.end);
        let found = (start < range.end).then(|| at.range(&self.records, keys));
        found.into_iter().flatten().map(|guard| {
            let (key, value) = guard.into_inner()?;
            Ok(Row::parse(&key, &value)?)
        })
    }
}
