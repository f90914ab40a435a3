//! Stream patterns: runs one query per matching stream, and merges the readings by time.
//!
//! Invariant: each stream contributes the readings that its own name would select. The sensor
//! of the name, `--last` and `--at` therefore apply per stream. The user's site answers for its
//! private streams, which then have no query of their own.

use std::{collections::BTreeMap, sync::Arc, vec};

use futures_util::future::BoxFuture;
use weft_api::{
    FinalReading, StreamFilter, StreamSummary, TimeQuery,
    time_text::{self, TimeZone},
};
use weft_core::{time::Time, tx::StreamName};
use weft_site_api::rows::SiteRow;
use weft_text::parse::wildcard_filter;

use super::{PAGE_READINGS, Query, own_site::SiteRows};
use crate::{Error, ErrorKind, Notes};

/// Maximum number of streams of a pattern. A wider pattern is refused.
const STREAMS_MAX: usize = 10_000;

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
    /// The whole query, with the rows of the user's site. `None` unless that has such a stream.
    pub(super) site: Option<Box<(Query, SiteRows)>>,
    site_head: Option<SiteRow>,
    pub is_pattern: bool,
    /// Whether the pattern matches streams of partners that the query leaves out.
    has_omissions: bool,
    /// The latest `pruned_before` of all pages so far.
    pub pruned_before: Option<u64>,
    /// The `pruned_before` of the list of a pattern, which does not apply to private streams.
    pub listed_pruning: Option<u64>,
}

impl MergedQuery {
    /// Finds the streams that the name in `query` stands for.
    pub async fn open(query: &Query, notes: Notes) -> Result<Self, Error> {
        Self::open_with(query, true, notes).await
    }

    /// As [`Self::open`]. Without `positions`, the rows of a site lack their ledger positions.
    pub(super) fn open_with(
        query: &Query,
        positions: bool,
        notes: Notes,
    ) -> BoxFuture<'_, Result<Self, Error>> {
        Box::pin(Self::find_streams(query, positions, notes))
    }

    async fn find_streams(query: &Query, positions: bool, notes: Notes) -> Result<Self, Error> {
        let filter = query.selector.pattern(query.is_forced_pattern, notes).await;
        // The site would read the name of a stream such as `a/*` as a pattern.
        let is_misread = filter.is_none() && wildcard_filter(query.stream.as_str()).is_some();
        let mut site = None;
        if !is_misread {
            site = Box::pin(SiteRows::open(query, positions, notes)).await?;
        }
        let is_answered = |name: &str| site.as_ref().is_some_and(|it| it.streams.contains(name));
        let has_site_streams = site.as_ref().is_some_and(|site| !site.streams.is_empty());

        let (mut names, listed_pruning) = match &filter {
            None => (vec![(query.stream.clone(), None)], None),
            Some(filter) => match list(query, filter, notes).await {
                // The ledger learns of a private stream with its first proof.
                Err(error) if has_site_streams && error.kind() == ErrorKind::NotFound => {
                    (Vec::new(), None)
                }
                Err(error) if has_site_streams && query.with_unproved => {
                    notes.note(&format!("warning: other readings are missing: {error}"));
                    (Vec::new(), None)
                }
                listed => listed?,
            },
        };
        names.retain(|(name, _)| !is_answered(name.as_str()));
        let has_omissions = query.omit_partners(&mut names, |(_, listed)| listed.as_deref(), notes);
        let limit = BUFFERED_READINGS / names.len().max(1);
        let limit = limit.min(PAGE_READINGS.into()).try_into().ok();
        let start = |(stream, summary)| {
            let mut query = Query { stream, summary, ..query.clone() };
            query.selection.limit = limit;
            // The gateway has nothing for this stream, and could not say so during a standstill.
            query.private.sealed |=
                site.as_ref().is_some_and(|site| site.has_device_of(query.stream.as_str()));
            (query, vec::IntoIter::default())
        };
        let unread = (0..names.len()).rev().collect();
        let streams = names.into_iter().map(start).collect();
        let is_pattern = filter.is_some();
        let mut merged = Self {
            streams,
            heads: BTreeMap::new(),
            unread,
            site: None,
            site_head: None,
            is_pattern,
            has_omissions,
            pruned_before: None,
            listed_pruning,
        };
        if has_site_streams {
            merged.site = site.map(|rows| Box::new((query.clone(), rows)));
        }
        if is_pattern && !merged.streams.is_empty() {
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

    /// Whether the user's site answers for one of the streams.
    pub(crate) const fn has_site_streams(&self) -> bool {
        self.site.is_some()
    }

    /// Whether an unproved row of the site so far can stay unproved.
    pub fn can_stay_unproved(&self) -> bool {
        self.site.as_deref().is_some_and(|(_, rows)| rows.can_stay_unproved())
    }

    /// The query of each other stream, sorted by name.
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
        self.site.is_none() && !self.has_omissions
    }

    pub(crate) fn stream_count(&self) -> usize {
        self.streams.len() + self.site.as_deref().map_or(0, |(_, rows)| rows.streams.len())
    }

    /// Returns the next reading by time, then by ledger position.
    pub async fn next_reading(&mut self, notes: Notes) -> Result<Option<FinalReading>, Error> {
        Ok(self.next_row(notes).await?.map(FinalReading::from))
    }

    /// As [`Self::next_reading`], with the mark of a reading that is not proved yet.
    pub(crate) async fn next_row(&mut self, notes: Notes) -> Result<Option<SiteRow>, Error> {
        let is_live = self.site.as_deref().is_some_and(|(query, _)| query.with_unproved);
        while let Err(error) = self.fill_heads(notes).await {
            if !is_live {
                return Err(error);
            }
            // The owner's own readings must not depend on the ledger or on a partner.
            if error.kind() != ErrorKind::NotFound {
                notes.note(&format!("warning: other readings are missing: {error}"));
                self.unread.clear();
            }
        }
        if self.site_head.is_none()
            && let Some((query, rows)) = self.site.as_deref_mut()
        {
            self.site_head = rows.next(query, notes).await?;
        }
        if let Some(SiteRow { decoded, position, .. }) = &self.site_head {
            // A live reading can lack a position, so each of them follows the others of its time.
            let (commit, leaf) = match position {
                Some(position) if !is_live => (position.commit, position.leaf),
                _ => (u64::MAX, 0),
            };
            let order = (decoded.time, commit, leaf, decoded.item, decoded.part, usize::MAX);
            if self.heads.keys().next().is_none_or(|other| order < *other) {
                return Ok(self.site_head.take());
            }
        }
        let Some(((.., number), reading)) = self.heads.pop_first() else { return Ok(None) };
        self.unread.push(number);
        Ok(Some(reading.into()))
    }

    /// A stream that fails gets no further head.
    async fn fill_heads(&mut self, notes: Notes) -> Result<(), Error> {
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
        Ok(())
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
