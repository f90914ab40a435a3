//! Stream patterns: runs one query per matching stream, and merges the readings by time.
//!
//! Invariant: each stream contributes the readings that its own name would select. The sensor
//! of the name, `--last` and `--at` therefore apply per stream.

use std::{
    collections::{BTreeMap, BTreeSet},
    vec,
};

use weft_client::host::{FinalReading, StreamFilter};
use weft_core::tx::StreamName;

use super::{PAGE_READINGS, Query};
use crate::{Error, ErrorKind, Notes};

/// Maximum number of streams of a pattern. A wider pattern is refused.
pub const STREAMS_MAX: usize = 10_000;

/// Number of readings in the pages of all streams together.
const BUFFERED_READINGS: usize = 4 * STREAMS_MAX;

/// Time, commit, leaf, item and part, then the number of the stream.
type ReadingOrder = (u64, u64, u32, u16, u16, usize);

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
}

impl MergedQuery {
    /// Finds the streams that the name in `query` stands for.
    pub async fn open(query: &Query, notes: Notes) -> Result<Self, Error> {
        let names = match query.selector.pattern(query.is_forced_pattern, notes).await {
            Some(filter) => Some(list(query, &filter, notes).await?),
            None => None,
        };
        let is_pattern = names.is_some();
        let names = names.unwrap_or_else(|| vec![query.stream.clone()]);
        let limit = (BUFFERED_READINGS / names.len()).min(PAGE_READINGS.into()).try_into().ok();
        let start = |stream| {
            let mut query = Query { stream, is_match: is_pattern, ..query.clone() };
            query.selection.limit = limit;
            (query, vec::IntoIter::default())
        };
        let unread = (0..names.len()).rev().collect();
        let streams = names.into_iter().map(start).collect();
        Ok(Self { streams, heads: BTreeMap::new(), unread, is_pattern, pruned_before: None })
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

/// The filter of a name with wildcards.
pub fn wildcard_filter(name: &str) -> Option<StreamFilter> {
    name.parse().ok().filter(StreamFilter::has_wildcard)
}

/// Lists at least one stream, and each once.
async fn list(
    query: &Query,
    filter: &StreamFilter,
    notes: Notes,
) -> Result<Vec<StreamName>, Error> {
    let (mut after, mut names) = (None::<String>, BTreeSet::new());
    loop {
        let page = query.selector.streams(filter, after.as_deref(), notes).await?;
        for stream in &page.streams {
            names.insert(StreamName::parse(&stream.name).map_err(Error::failed)?);
        }
        if names.len() > STREAMS_MAX {
            let cause = format!("more than {STREAMS_MAX} streams match '{filter}'");
            return Err(Error::usage(cause).next("narrow the pattern, or use `weft export --to`"));
        }
        if !page.more {
            break;
        }
        after = Some(page.next);
    }
    if names.is_empty() {
        let cause = format!("no stream matches '{filter}'");
        return Err(Error::new(ErrorKind::NotFound, cause).next("list the names: weft streams"));
    }
    Ok(names.into_iter().collect())
}
