//! Stream patterns: runs one query per matching stream, and merges the readings by time.
//!
//! Invariant: each stream contributes the readings that its own name would select. The sensor
//! of the name, `--last` and `--at` therefore apply per stream.

use std::{collections::BTreeMap, sync::Arc, vec};

use weft_client::host::{
    FinalReading, StreamFilter, StreamSummary, TimeQuery,
    time_text::{self, TimeZone},
};
use weft_core::{time::Time, tx::StreamName};
use weft_text::parse::wildcard_filter;

use super::{PAGE_READINGS, Query};
use crate::{Error, ErrorKind, Notes};

/// Maximum number of streams of a pattern. A wider pattern is refused.
pub const STREAMS_MAX: usize = 10_000;

/// Number of readings in the pages of all streams together.
const BUFFERED_READINGS: usize = 4 * STREAMS_MAX;

/// Time, commit, leaf, item and part, then the number of the stream.
type ReadingOrder = (u64, u64, u32, u16, u16, usize);

/// A name, with its entry in the list of a pattern.
type NamedStream = (StreamName, Option<Arc<StreamSummary>>);

/// A query of one or more streams.
pub struct MergedQuery {
    /// Each query with the rest of its page.
    streams: Vec<(Query, vec::IntoIter<FinalReading>)>,
    /// The next reading of each stream that is neither unread nor complete.
    heads: BTreeMap<ReadingOrder, FinalReading>,
    /// Numbers of the streams that need a head.
    unread: Vec<usize>,
    pub is_pattern: bool,
    /// The latest `pruned_before` of all pages so far.
    pub pruned_before: Option<u64>,
    /// The `pruned_before` of the list of a pattern, which does not apply to private streams.
    pub listed_pruning: Option<u64>,
}

impl MergedQuery {
    /// Finds the streams that the name in `query` stands for.
    pub async fn open(query: &Query, notes: Notes) -> Result<Self, Error> {
        let filter = query.selector.pattern(query.is_forced_pattern, notes).await;
        let (names, listed_pruning) = match &filter {
            Some(filter) => list(query, filter, notes).await?,
            None => (vec![(query.stream.clone(), None)], None),
        };
        let limit = (BUFFERED_READINGS / names.len()).min(PAGE_READINGS.into()).try_into().ok();
        let start = |(stream, summary)| {
            let mut query = Query { stream, summary, ..query.clone() };
            query.selection.limit = limit;
            (query, vec::IntoIter::default())
        };
        let unread = (0..names.len()).rev().collect();
        let streams = names.into_iter().map(start).collect();
        let is_pattern = filter.is_some();
        let mut merged = Self {
            streams,
            heads: BTreeMap::new(),
            unread,
            is_pattern,
            pruned_before: None,
            listed_pruning,
        };
        if is_pattern {
            merged.take_listed_readings(query).await;
        }
        Ok(merged)
    }

    /// Completes each query for the newest reading that the list of streams has already answered.
    async fn take_listed_readings(&mut self, whole: &Query) {
        let TimeQuery { at: None, since: None, until: None, last: Some(1), .. } = whole.selection
        else {
            return;
        };
        let newest = if whole.filter.is_all() { None } else { whole.newest_times().await };
        for (query, readings) in &mut self.streams {
            if !query.has_only_issuer() || !query.is_in_shared_answer().await {
                continue;
            }
            let Some(last) = query.summary.as_ref().and_then(|it| it.last.clone()) else {
                continue;
            };
            let time = time_text::format(Time::from_millis(last.decoded.time), &TimeZone::UTC);
            let times =
                newest.as_ref().map(|all| all.get(&last.stream).map_or(&[][..], Vec::as_slice));
            let is_selected = query.selects(&last.decoded);
            let is_only = !query.filter.per_series
                || times.map_or_else(|| last.decoded.series().tags.is_empty(), |it| *it == [time]);
            if is_selected && is_only {
                *readings = vec![last].into_iter();
            } else if is_selected || !times.is_some_and(<[_]>::is_empty) {
                continue;
            }
            query.is_complete = true;
            self.pruned_before = self.listed_pruning;
        }
    }

    /// Leaves out the private readings of the streams for which `has_public` has an answer, and so
    /// the whole stream if that answer is false.
    pub(crate) fn leave_private(&mut self, has_public: impl Fn(&str) -> Option<bool>) {
        for (query, _) in &mut self.streams {
            if let Some(has_public) = has_public(query.stream.as_str()) {
                query.private.sealed = true;
                query.is_complete |= !has_public;
            }
        }
    }

    /// The query of each stream, sorted by name.
    pub fn queries(&self) -> impl Iterator<Item = &Query> {
        self.streams.iter().map(|(query, _)| query)
    }

    /// Whether the node's table for the whole name has exactly the readings of these queries.
    pub async fn has_shared_table(&self) -> bool {
        for query in self.queries() {
            let has_prefix = query.selector.issuer.as_ref().is_some_and(|it| it.prefix.is_some());
            let is_misread = match self.is_pattern {
                true => has_prefix,
                false => wildcard_filter(query.stream.as_str()).is_some(),
            };
            if is_misread || !query.is_in_shared_answer().await {
                return false;
            }
        }
        true
    }

    pub const fn stream_count(&self) -> usize {
        self.streams.len()
    }

    /// Returns the next reading by time, then by ledger position.
    pub async fn next_reading(&mut self, notes: Notes) -> Result<Option<FinalReading>, Error> {
        while let Some(number) = self.unread.pop()
            && let Some((query, readings)) = self.streams.get_mut(number)
        {
            if let Some(reading) = readings.next() {
                let FinalReading { decoded, commit, leaf, .. } = &reading;
                let order = (decoded.time, *commit, *leaf, decoded.item, decoded.part, number);
                self.heads.insert(order, reading);
            } else if let Some(page) = query.next_page(notes).await? {
                self.pruned_before = self.pruned_before.max(page.pruned_before);
                *readings = page.readings.into_iter();
                self.unread.push(number);
            }
        }
        let Some(((.., number), reading)) = self.heads.pop_first() else { return Ok(None) };
        self.unread.push(number);
        Ok(Some(reading))
    }
}

/// Lists at least one stream, and each once. Also returns the `pruned_before` of the node.
async fn list(
    query: &Query,
    filter: &StreamFilter,
    notes: Notes,
) -> Result<(Vec<NamedStream>, Option<u64>), Error> {
    let mut after = None::<String>;
    let mut names = BTreeMap::new();
    let pruned_before = loop {
        let page = query.selector.streams(filter, after.as_deref(), notes).await?;
        for stream in page.streams {
            let name = StreamName::parse(&stream.name).map_err(Error::failed)?;
            names.insert(name, Some(Arc::new(stream)));
        }
        if names.len() > STREAMS_MAX {
            let cause = format!("more than {STREAMS_MAX} streams match '{filter}'");
            return Err(Error::usage(cause).next("narrow the pattern, or use `weft export --to`"));
        }
        if !page.more {
            break page.pruned_before;
        }
        after = Some(page.next);
    };
    if names.is_empty() {
        let cause = format!("no stream matches '{filter}'");
        return Err(Error::new(ErrorKind::NotFound, cause).next("list the names: weft streams"));
    }
    Ok((names.into_iter().collect(), pruned_before))
}
