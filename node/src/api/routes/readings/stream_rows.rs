//! Rows of one stream: the readings of a query by time, from the time index or the series index.

use std::{ops::Range, sync::Arc};

use weft_api::FinalReading;
use weft_core::{digest::TxId, time::Time};
use weft_storage::time_index::{IndexError, LedgerPosition, Row, RowOrder};

use super::{
    indexed::IndexedStore,
    selection::Selection,
    sensor::SensorSeries,
    series::{Limit, Picked, Picker},
};
use crate::api::http::problem::ApiResult;

/// A selected reading that is not loaded yet.
#[derive(Clone)]
pub(super) enum Entry {
    Indexed(Row),
    Picked(Picked),
}

impl Entry {
    pub(super) const fn order(&self) -> RowOrder {
        match self {
            Self::Indexed(row) => row.order,
            Self::Picked(picked) => picked.order(),
        }
    }
}

/// A query of one stream, which continues from read to read.
#[derive(Clone)]
pub(super) struct StreamRows {
    pub(super) stream: Arc<str>,
    signers: Vec<SensorSeries>,
    /// The selection, after the last row that was read.
    selection: Selection,
    /// The first position that the query omits.
    end: LedgerPosition,
    picker: Option<Picker>,
}

impl StreamRows {
    pub(super) fn open(
        store: &IndexedStore<'_>,
        stream: &str,
        signers: Vec<SensorSeries>,
        selection: Selection,
        end: LedgerPosition,
    ) -> ApiResult<Self> {
        let open = || Picker::open(store, stream, &signers, &selection, end);
        let picker = selection.uses_series.then(open).transpose()?;
        let picker = picker.filter(|picker| !selection.is_cheaper_by_time(picker.len()));
        Ok(Self { stream: stream.into(), signers, selection, end, picker })
    }

    /// Number of the selected sets of tags, or 1 for the time index.
    pub(super) fn width(&self) -> usize {
        self.picker.as_ref().map_or(1, Picker::len)
    }

    /// The earliest time that a selected reading can have.
    pub(super) fn oldest(&self) -> Option<Time> {
        let first = self.signers.iter().map(|one| one.series.first).min()?;
        Some(first.max(self.selection.range.start.time))
    }

    /// Moves the start of the range to the rows that `last` selects. Returns their number.
    pub(super) fn keep_last(&mut self, store: &IndexedStore<'_>) -> ApiResult<usize> {
        let Some(last) = self.selection.last else { return Ok(0) };
        if let Some(picker) = self.picker.as_mut().filter(|_| self.selection.needs_series()) {
            return picker.keep_last(store, &self.selection, last);
        }
        let mut count = 0;
        for row in self.indexed(store, &self.selection.range, true).take(last) {
            self.selection.range.start = row?.order;
            count += 1;
        }
        Ok(count)
    }

    /// The next rows, and whether further rows follow.
    pub(super) fn read(
        &mut self,
        store: &IndexedStore<'_>,
        limit: Limit,
    ) -> ApiResult<(Vec<Entry>, bool)> {
        if let Some(picker) = &self.picker {
            let (rows, more) = picker.pick(store, &self.selection, limit)?;
            self.selection.after = rows.last().map(Picked::order).or(self.selection.after);
            return Ok((rows.into_iter().map(Entry::Picked).collect(), more));
        }
        let count = limit.rows.min(limit.bytes / size_of::<Entry>()).max(1);
        let mut entries = Vec::new();
        let descending = self.selection.descending;
        let mut rows = self.indexed(store, &self.selection.remainder(), descending);
        while let Some(row) = rows.next().transpose()? {
            if entries.len() == count {
                return Ok((entries, true));
            }
            entries.push(Entry::Indexed(row));
            self.selection.after = Some(row.order);
            if self.selection.every_ms.is_some() {
                rows = self.indexed(store, &self.selection.remainder(), descending);
            }
        }
        Ok((entries, false))
    }

    /// Loads a reading. `None` for a reading that is pruned, or closed to a grant token.
    pub(super) fn load(
        &self,
        store: &mut IndexedStore<'_>,
        entry: &Entry,
    ) -> ApiResult<Option<FinalReading>> {
        let row = match entry {
            Entry::Indexed(row) => *row,
            Entry::Picked(picked) => self.find(store, picked)?,
        };
        let since = self.selection.owned_since;
        Ok(store.reading(&row)?.filter(|one| since < Some(Time::from_millis(one.committed))))
    }

    /// The row of the time index, which spares the search for the transaction in its commit.
    fn find(&self, store: &IndexedStore<'_>, picked: &Picked) -> ApiResult<Row> {
        let order = picked.order();
        let series = self.signers.iter().map(|one| one.series);
        let series = Vec::from_iter(series.filter(|series| series.issuer == picked.issuer.0));
        let found = store.index.rows(&series, &(order..order.successor()), false).next();
        Ok(found.transpose()?.unwrap_or(Row { order, tx: TxId::ZERO }))
    }

    fn indexed(
        &self,
        store: &IndexedStore<'_>,
        range: &Range<RowOrder>,
        descending: bool,
    ) -> impl Iterator<Item = Result<Row, IndexError>> + use<> {
        let end = self.end;
        let rows = store.rows(&self.signers, range, descending);
        rows.filter(move |row| !row.as_ref().is_ok_and(|row| row.order.position >= end))
    }
}
