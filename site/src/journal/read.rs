//! Reading the journal: joins the streams that a login may see, the newest entries first.
//!
//! Invariant: a page has all entries of each millisecond that it touches, so one time is a cursor.

use std::{cmp::Reverse, collections::BTreeSet};

use serde::{Deserialize, Serialize};
use weft_gateway::live::{JournalHandle, LiveQuery};
use weft_report::journal::{NOTE, OWNER_STREAM, SITE_STREAM, device_of};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::credentials::LoginRole;

use super::{Entry, is_of_devices, stream_of, stream_of_kind};
use crate::{readings::failure, site::Site};

/// Default and maximum number of the entries at which a page ends.
const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;

/// Entries that one request examines for its filters. The page can then be short, or empty.
const EXAMINED_MAX: usize = 20_000;

/// A selection of entries. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default)]
pub struct JournalQuery {
    pub since: Option<u64>,
    /// Exclusive.
    pub until: Option<u64>,
    pub device: Option<String>,
    /// Without any, all kinds.
    pub kinds: Vec<String>,
    /// With 0, the default.
    pub limit: usize,
}

/// Answer of `GET /journal`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct JournalPage {
    /// The newest is first.
    pub entries: Vec<ListedEntry>,
    /// The `until` of the next page; `None` after the last one.
    pub next: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedEntry {
    #[serde(flatten)]
    pub entry: Entry,
    /// Whether the ledger has the batch of the entry.
    pub proved: bool,
}

/// An entry with the time of its reading, which the gateway corrects if the site's clock is wrong.
type DatedEntry = (u64, ListedEntry);

pub(crate) async fn read(
    site: &Site,
    query: &JournalQuery,
    role: LoginRole,
) -> Result<JournalPage, Error> {
    let journal = &site.parts()?.journal;
    let streams = select_streams(site, query, role).await?;
    let limit = if query.limit == 0 { LIMIT_DEFAULT } else { query.limit.min(LIMIT_MAX) };
    // Under 0.4.0, a new device could continue the claim of a removed one, and so its stream.
    let taken_over = query.device.as_ref().map_or(0, |device| site.rights.taken_over(device));
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut until = query.until;
    let mut count = limit;
    loop {
        let (entries, next) = newest(journal, &streams, query.since, until, count).await?;
        for (time, listed) in entries {
            // The queue forgets ids after a while, and then stores a late repeat.
            let is_new = seen.insert((listed.entry.id.clone(), listed.entry.time));
            let is_of_predecessor = listed.entry.kind == NOTE && listed.entry.time < taken_over;
            if is_new && !is_of_predecessor && query.selects(&listed.entry) {
                found.push((time, listed));
            }
        }
        if next.is_none() || found.len() >= limit || seen.len() >= EXAMINED_MAX {
            let next = keep_newest(&mut found, limit).or(next);
            let entries = found.into_iter().map(|(_, listed)| listed).collect();
            return Ok(JournalPage { entries, next });
        }
        until = next;
        count = LIMIT_MAX;
    }
}

impl JournalQuery {
    fn selects(&self, entry: &Entry) -> bool {
        (self.kinds.is_empty() || self.kinds.contains(&entry.kind))
            && (self.device.is_none() || self.device == entry.device)
    }

    pub(crate) fn has_kind(&self, test: impl Fn(&str) -> bool) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|kind| test(kind))
    }
}

async fn select_streams(
    site: &Site,
    query: &JournalQuery,
    role: LoginRole,
) -> Result<Vec<String>, Error> {
    // The notes on an earlier device with this name must not pass for those of the present one.
    let mut present = None;
    if let Some(device) = &query.device {
        match stream_of(site, device).await {
            Ok(stream) => present = Some(stream),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    let mut streams = site.parts()?.journal.streams().await.map_err(failure)?;
    streams.retain(|stream| match device_of(stream) {
        Some(device) => {
            query.has_kind(is_of_devices)
                && query.device.as_ref().is_none_or(|wanted| wanted == device)
                && present.as_ref().is_none_or(|present| present == stream)
        }
        None => {
            let is_open = stream == SITE_STREAM || (stream == OWNER_STREAM && role.is_owner());
            is_open && query.has_kind(|kind| stream_of_kind(kind) == stream)
        }
    });
    Ok(streams)
}

/// Returns the newest `count` entries of `streams`, and their oldest time if more can precede them.
async fn newest(
    journal: &JournalHandle,
    streams: &[String],
    since: Option<u64>,
    until: Option<u64>,
    count: usize,
) -> Result<(Vec<DatedEntry>, Option<u64>), Error> {
    let mut entries = Vec::new();
    let mut boundary = None;
    for stream in streams {
        let range = LiveQuery { since: boundary.or(since), until, ..LiveQuery::default() };
        let last = LiveQuery { last: u32::try_from(count).ok(), ..range.clone() };
        let mut rows = journal.read(stream, last).await.map_err(failure)?;
        if rows.len() >= count {
            // The count can end among the entries of one millisecond.
            boundary = rows.first().map(|row| row.decoded.time);
            let whole = LiveQuery { since: boundary, ..range };
            rows = journal.read(stream, whole).await.map_err(failure)?;
            entries.retain(|(time, _)| Some(*time) >= boundary);
        }
        for row in rows.into_iter().rev() {
            let entry = row.decoded.text.and_then(|text| Entry::parse(text.as_bytes()));
            let listed = entry.map(|entry| ListedEntry { entry, proved: row.is_proved });
            entries.extend(listed.map(|listed| (row.decoded.time, listed)));
        }
        boundary = keep_newest(&mut entries, count).or(boundary);
    }
    Ok((entries, boundary))
}

/// Sorts the newest first, and keeps `count` entries with all others of their milliseconds. Returns
/// the oldest time that is left, if an entry was dropped.
fn keep_newest<T>(entries: &mut Vec<(u64, T)>, count: usize) -> Option<u64> {
    entries.sort_by_key(|(time, _)| Reverse(*time));
    let oldest = entries.get(count.checked_sub(1)?)?.0;
    let kept = entries.partition_point(|(time, _)| *time >= oldest);
    let has_more = kept < entries.len();
    entries.truncate(kept);
    has_more.then_some(oldest)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn pages_have_each_entry_once_despite_equal_times(
            times in vec(0..8_u64, 0..40),
            count in 1..6_usize,
        ) {
            let all = Vec::from_iter(times.into_iter().zip(0..));
            let mut listed = Vec::new();
            let mut until = Some(u64::MAX);
            while let Some(end) = until {
                let mut page = Vec::from_iter(all.iter().copied().filter(|(time, _)| *time < end));
                until = keep_newest(&mut page, count);
                listed.extend(page);
            }
            let mut expected = all;
            expected.sort_by_key(|(time, _)| Reverse(*time));
            prop_assert_eq!(listed, expected);
        }
    }
}
