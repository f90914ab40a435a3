//! Blocks of a sensor: the part of the series index that counts for one request.
//!
//! Invariant: no row, tag or field name comes from after the replacement of its signer, or from
//! before the start of a grant token. No row comes from a pruned commit.

use std::{cell::Cell, collections::BTreeSet, ops::Range, time::Instant};

use weft_core::{address::Address, machine::Archive, time::Time};
use weft_series::{Blocks, FieldKey, RowId, SeriesGroup, Visible};
use weft_storage::time_index::{
    LedgerPosition,
    series::{GroupId, SeriesReader},
};

use super::QUERY_TIME_MAX;
use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{indexed::IndexedStore, sensor::SensorSeries},
};

/// Maximum number of series that one query lists.
pub(in crate::api) const LISTED_MAX: usize = 1_000_000;

/// A group, and its rows that count.
#[derive(Clone, Copy, Debug)]
pub(in crate::api::routes) struct GroupKey {
    id: GroupId,
    pub(super) issuer: Address,
    /// The first position that does not count.
    pub(super) end: u64,
    /// For a grant token: the time after which readings were taken and committed.
    owned_since: Option<Time>,
}

/// The series index at one moment, with the limits of one query.
pub(super) struct SensorBlocks<'a> {
    index: SeriesReader<'a>,
    /// The first position that is not pruned.
    lowest: u64,
    deadline: Instant,
    listed: Cell<usize>,
}

impl<'a> SensorBlocks<'a> {
    pub(super) fn new(store: &IndexedStore<'a>) -> Self {
        Self {
            index: store.index.series_reader(),
            lowest: LedgerPosition::new(Archive::new(store.store).lowest(), 0).0,
            deadline: Instant::now() + QUERY_TIME_MAX,
            listed: Cell::new(0),
        }
    }

    pub(super) fn check_time(&self) -> ApiResult<()> {
        if Instant::now() < self.deadline {
            return Ok(());
        }
        let limit = QUERY_TIME_MAX.as_secs();
        Err(Problem::parameter(format!(
            "the query takes more than {limit} s; select fewer series or a shorter range"
        )))
    }

    /// The groups of all signers of a sensor.
    pub(super) fn groups(
        &self,
        stream: &str,
        signers: &[SensorSeries],
        owned_since: Option<Time>,
    ) -> ApiResult<Vec<SeriesGroup<GroupKey>>> {
        self.check_time()?;
        let mut groups = Vec::new();
        for signer in signers {
            let issuer = signer.series.issuer;
            let end = signer.end.map_or(u64::MAX, |commit| LedgerPosition::new(commit, 0).0);
            for group in self.index.groups(stream, &issuer) {
                let SeriesGroup { tags, mut fields, is_truncated, key: id } = group?;
                self.listed.set(self.listed.get() + fields.len().max(1));
                if self.listed.get() > LISTED_MAX {
                    let detail =
                        format!("more than {LISTED_MAX} series match; select fewer streams");
                    return Err(Problem::parameter(detail));
                }
                let key = GroupKey { id, issuer, end, owned_since };
                let is_whole = signer.end.is_none() && owned_since.is_none();
                if is_whole || self.keep_visible(&key, &mut fields)? {
                    groups.push(SeriesGroup { tags, fields, is_truncated, key });
                }
            }
        }
        Ok(groups)
    }

    /// Keeps the fields that a visible row has. Returns whether any row is visible.
    fn keep_visible(&self, key: &GroupKey, fields: &mut Vec<FieldKey>) -> ApiResult<bool> {
        let mut unseen = BTreeSet::from_iter(fields.iter().map(|field| field.name.clone()));
        let mut has_rows = false;
        for block in self.blocks(key, RowId::default()..RowId::END, true) {
            has_rows = true;
            for field in block?.columns().iter().filter_map(|column| column.field.as_ref()) {
                unseen.remove(field);
            }
            if unseen.is_empty() {
                break;
            }
        }
        fields.retain(|field| !unseen.contains(&field.name));
        Ok(has_rows)
    }

    pub(super) fn blocks(
        &self,
        key: &GroupKey,
        ids: Range<RowId>,
        descending: bool,
    ) -> Blocks<'_, Problem> {
        let since = key.owned_since.map(Time::as_millis);
        let visible = Visible {
            ids: ids.start.max(RowId::at(since.unwrap_or(0)))..ids.end,
            positions: self.lowest..key.end,
            committed_from: since.map_or(0, |since| since + 1),
        };
        let blocks = self.index.blocks(key.id, visible, descending);
        Box::new(blocks.map(|block| self.check_time().and_then(|()| Ok(block?))))
    }
}
