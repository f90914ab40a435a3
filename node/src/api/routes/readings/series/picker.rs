//! Picker: finds the readings of a query by time in the series index, by tags and fields.
//!
//! A pick reads one group after the other and keeps only the nearest rows. So its memory does not
//! grow with the number of groups, and each further group reads a shorter range.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

use weft_core::{address::Address, time::Time};
use weft_series::{Block, Row, RowId, Selector};
use weft_storage::time_index::{LedgerPosition, RowOrder};

use super::blocks::{GroupKey, SensorBlocks};
use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{
        PAGE_BYTES, indexed::IndexedStore, selection::Selection, sensor::SensorSeries,
    },
};

/// Size of one read. A read has at least one row.
#[derive(Clone, Copy)]
pub(in crate::api) struct Limit {
    pub(in crate::api) rows: usize,
    pub(in crate::api) bytes: usize,
}

/// The values of one reading.
#[derive(Clone)]
pub(in crate::api) struct Picked {
    pub(in crate::api) row: Row,
    /// The issuer, and its address as text.
    pub(in crate::api) issuer: Arc<(Address, String)>,
}

/// The selected groups of one stream.
#[derive(Clone)]
pub(in crate::api) struct Picker {
    sets: Vec<TagSet>,
}

/// The groups that have the same tags, one per signer.
#[derive(Clone, Default)]
struct TagSet {
    groups: Vec<(GroupKey, Arc<(Address, String)>)>,
    /// The oldest row that `last` selects.
    start: RowId,
}

impl Picker {
    /// Selects no position from `end` on.
    pub(in crate::api) fn open(
        store: &IndexedStore<'_>,
        stream: &str,
        signers: &[SensorSeries],
        selection: &Selection,
        end: LedgerPosition,
    ) -> ApiResult<Self> {
        let selector = &selection.selector;
        let mut sets = BTreeMap::<_, TagSet>::new();
        let mut issuers = BTreeMap::new();
        let blocks = SensorBlocks::new(store);
        for group in blocks.groups(stream, signers, selection.owned_since)? {
            let is_matched = selector.matches_tags(&group.tags);
            let ids = row_id(selection.range.start)..row_id(selection.range.end);
            if !is_matched
                && group.is_overflow()
                && blocks.blocks(&group.key, ids, false).next().is_some()
            {
                return Err(Problem::parameter(format!(
                    "readings of {stream} in this range exceed the limits of the series index, so \
                     tags cannot select them; omit tags"
                )));
            }
            let has_field = selector.fields.is_empty()
                || group.is_truncated
                || group.fields.iter().any(|field| selector.matches_field(&field.name));
            if has_field && is_matched {
                let mut key = group.key;
                key.end = key.end.min(end.0);
                let text = || Arc::new((key.issuer, key.issuer.text(store.kind)));
                let issuer = issuers.entry(key.issuer).or_insert_with(text).clone();
                sets.entry(group.tags).or_default().groups.push((key, issuer));
            }
        }
        Ok(Self { sets: sets.into_values().collect() })
    }

    /// Number of the selected sets of tags.
    pub(in crate::api) const fn len(&self) -> usize {
        self.sets.len()
    }

    /// Keeps the `last` newest rows of the range, or of each set of tags. Returns their number.
    pub(in crate::api) fn keep_last(
        &mut self,
        store: &IndexedStore<'_>,
        selection: &Selection,
        last: usize,
    ) -> ApiResult<usize> {
        let blocks = SensorBlocks::new(store);
        let together = if selection.is_per_series { 1 } else { self.sets.len().max(1) };
        let mut total = 0;
        for sets in self.sets.chunks_mut(together) {
            let mut newest =
                Selection { descending: true, every_ms: None, after: None, ..selection.clone() };
            let mut count = 0;
            while count < last {
                let limit = Limit { rows: last - count, bytes: PAGE_BYTES };
                let (rows, more) = pick(&blocks, sets, &newest, limit)?;
                count += rows.len();
                newest.after = rows.last().map(Picked::order);
                if !more {
                    break;
                }
            }
            let start = newest.after.map(row_id).unwrap_or_default();
            sets.iter_mut().for_each(|set| set.start = start);
            total += count;
        }
        Ok(total)
    }

    /// The rows after the cursor of `selection`, and whether further rows follow.
    pub(in crate::api) fn pick(
        &self,
        store: &IndexedStore<'_>,
        selection: &Selection,
        limit: Limit,
    ) -> ApiResult<(Vec<Picked>, bool)> {
        pick(&SensorBlocks::new(store), &self.sets, selection, limit)
    }
}

impl Picked {
    pub(in crate::api) const fn order(&self) -> RowOrder {
        let RowId { time, position, item, part } = self.row.id;
        RowOrder { time: Time::from_millis(time), position: LedgerPosition(position), item, part }
    }
}

const fn row_id(RowOrder { time, position, item, part }: RowOrder) -> RowId {
    RowId { time: time.as_millis(), position: position.0, item, part }
}

fn pick(
    blocks: &SensorBlocks<'_>,
    sets: &[TagSet],
    selection: &Selection,
    limit: Limit,
) -> ApiResult<(Vec<Picked>, bool)> {
    let descending = selection.descending;
    let after = selection.after.map(row_id);
    let is_new = |id| after.is_none_or(|after| if descending { id < after } else { id > after });
    let Range { start, end } = selection.unfinished();
    let range = row_id(start)..row_id(end);
    let mut nearest =
        Nearest { rows: BTreeMap::new(), bytes: 0, limit, range, descending, more: false };
    for set in sets {
        let range = nearest.range.start.max(set.start)..nearest.range.end;
        let open = |(key, _): &(GroupKey, _)| {
            thin(blocks.blocks(key, range.clone(), descending), selection).peekable()
        };
        let mut signers = Vec::from_iter(set.groups.iter().map(open));
        let mut filter = Filter::new(selection);
        loop {
            // A failure has no key, and comes first.
            let heads = signers.iter_mut().zip(&set.groups).filter_map(|(rows, (_, issuer))| {
                Some((rows.peek()?.as_ref().ok().map(|row| row.id), rows, issuer))
            });
            let next = heads.min_by(|(one, ..), (other, ..)| match (one, other) {
                (Some(one), Some(other)) if descending => other.cmp(one),
                _ => one.cmp(other),
            });
            let Some((row, issuer)) = next.and_then(|(_, rows, it)| Some((rows.next()?, it)))
            else {
                break;
            };
            let row = row?;
            if !nearest.range.contains(&row.id) {
                break;
            }
            if (set.groups.len() == 1 || filter.admits(&row)) && is_new(row.id) {
                nearest.insert(Picked { row, issuer: issuer.clone() });
            }
        }
    }
    let rows = nearest.rows.into_values();
    Ok((if descending { rows.rev().collect() } else { rows.collect() }, nearest.more))
}

/// The rows of one group that the selection admits, in its order.
fn thin(
    mut blocks: impl Iterator<Item = ApiResult<Block>>,
    selection: &Selection,
) -> impl Iterator<Item = ApiResult<Row>> {
    let mut filter = Filter::new(selection);
    let mut rows = Vec::new().into_iter();
    let mut next = move || -> ApiResult<Option<Row>> {
        loop {
            match if selection.descending { rows.next_back() } else { rows.next() } {
                Some(row) if filter.admits(&row) => return Ok(Some(row)),
                Some(_) => {}
                None => {
                    let Some(block) = blocks.next().transpose()? else { return Ok(None) };
                    if !filter.skips(&block) {
                        rows = block.into_rows()?.into_iter();
                    }
                }
            }
        }
    };
    std::iter::from_fn(move || next().transpose())
}

/// Admits the rows with a selected field; with `every`, only the first per interval and field.
struct Filter<'a> {
    selector: &'a Selector,
    every_ms: Option<u64>,
    /// Number of the current interval, and the fields that already have a row there.
    interval: Option<u64>,
    seen: BTreeSet<String>,
}

impl<'a> Filter<'a> {
    const fn new(selection: &'a Selection) -> Self {
        let Selection { selector, every_ms, .. } = selection;
        Self { selector, every_ms: *every_ms, interval: None, seen: BTreeSet::new() }
    }

    fn admits(&mut self, row: &Row) -> bool {
        let selector = self.selector;
        let fields = || row.fields().map(|(name, _)| name).filter(|it| selector.matches_field(it));
        if !selector.fields.is_empty() && fields().next().is_none() {
            return false;
        }
        let Some(ms) = self.every_ms else { return true };
        let interval = row.id.time / ms;
        let mut is_first = self.interval.replace(interval) != Some(interval);
        if is_first {
            self.seen.clear();
        }
        for name in fields() {
            is_first |= !self.seen.contains(name) && self.seen.insert(name.to_owned());
        }
        is_first
    }

    /// Whether the head of a block shows that none of its rows is admitted.
    fn skips(&self, block: &Block) -> bool {
        let is_current =
            |ms| [block.first(), block.last()].iter().all(|id| Some(id.time / ms) == self.interval);
        let is_current = self.every_ms.is_some_and(is_current);
        let is_wanted = |name: &String| {
            self.selector.matches_field(name) && !(is_current && self.seen.contains(name))
        };
        (is_current || !self.selector.fields.is_empty())
            && !block.columns().iter().filter_map(|column| column.field.as_ref()).any(is_wanted)
    }
}

/// The first rows in the order of a query, of those that were inserted.
struct Nearest {
    rows: BTreeMap<RowId, Picked>,
    bytes: usize,
    limit: Limit,
    /// The range of the query, without the rows that are known to be too far.
    range: Range<RowId>,
    descending: bool,
    more: bool,
}

impl Nearest {
    fn insert(&mut self, picked: Picked) {
        self.bytes += picked.row.memory_bytes();
        self.rows.insert(picked.row.id, picked);
        while self.rows.len() > self.limit.rows
            || (self.bytes > self.limit.bytes && self.rows.len() > 1)
        {
            let farthest =
                if self.descending { self.rows.pop_first() } else { self.rows.pop_last() };
            let Some((id, picked)) = farthest else { break };
            self.bytes -= picked.row.memory_bytes();
            self.more = true;
            if self.descending {
                self.range.start = row_id(picked.order().successor());
            } else {
                self.range.end = id;
            }
        }
    }
}
