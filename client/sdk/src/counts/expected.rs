//! Expected rows: the rows that a query by device time must return, according to a range proof.
//!
//! A range has ledger times, and a reading can be committed at any time after it was taken. So the
//! range begins before the query and ends at the newest certified state.

use std::collections::{BTreeMap, BTreeSet};

use weft_api::{
    StreamCount, TimeQuery, codes,
    content::{CLOCK_AHEAD_MAX, Decoded, Rules},
    machine_time,
};
use weft_core::{
    count::CountedReading,
    digest::{DIGEST_BYTES, Hasher},
    epoch::Trust,
    halt::GAP_MAX,
    time::Time,
    tx::StreamName,
};
use weft_report::log::decode;
use weft_text::argument::{SINCE, UNTIL};

use super::{
    download::{PATIENCE, RangeParts},
    manage::list,
};
use crate::{
    Error, Notes,
    query::{Query, retry},
};

/// Maximum number of rows of one stream, about 1 GB. A query with more fails.
const ROWS_MAX: usize = 10_000_000;

/// A confirmation time under which each device time counts.
pub(super) const LATEST: Time = Time::from_millis(u64::MAX);

/// A row, ordered as in a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowKey {
    pub(super) time: u64,
    /// Time of the commit; `None` for a row of a private chunk, which a gateway has sent.
    pub(super) committed: Option<u64>,
    content: [u8; DIGEST_BYTES],
}

/// The rows of a proven span that a query has not returned yet.
#[derive(Clone)]
pub(super) struct ExpectedRows {
    pub(super) issuer: String,
    /// The span, in ms of ledger time.
    pub(super) since: u64,
    pub(super) until: u64,
    /// The commit whose state the proof has.
    pub(super) commit: u64,
    /// Each row with its place in the proof, which orders the rows of one moment.
    rows: BTreeSet<(RowKey, usize)>,
    /// The row that was taken last, with its place.
    taken: Option<(RowKey, usize)>,
    /// The rows of the first moment that the query has returned, with their places.
    first: Vec<(RowKey, usize)>,
    /// Rows that are dated far ahead of their commit, with their key at the time of the commit. The
    /// proof lacks the confirmation time, so a node may show either form.
    ahead: BTreeMap<RowKey, RowKey>,
}

impl RowKey {
    /// The key of a row of a page. The key omits `item`, which depends on the rest of a bundle.
    pub(super) fn new(row: &Decoded, committed: Option<u64>) -> Self {
        let Decoded { time, part, content_type, text, data, values, .. } = row;
        let json = serde_json::to_vec(&(part, content_type, text, data, values));
        let json = json.expect("numbers and texts are valid JSON");
        let content = Hasher::personal(b"weft.row").chain(&json).finish();
        Self { time: *time, committed, content }
    }

    /// The times by which a page is sorted. Rows of one moment follow in ledger order.
    pub(super) const fn moment(&self) -> (u64, Option<u64>) {
        (self.time, self.committed)
    }

    /// The key that a proven row has in a page. Parsing JSON can change a number's last bit.
    pub(super) fn of_proven(mut row: Decoded, committed: Option<u64>) -> Self {
        if committed.is_some() {
            for number in row.values.iter_mut().filter_map(|value| value.value.as_mut()) {
                let sent = serde_json::Value::from(*number).to_string();
                *number = serde_json::from_str(&sent).unwrap_or(*number);
            }
        }
        Self::new(&row, committed)
    }
}

/// Whether `query` selects a row with this time, apart from its `last`.
pub(super) fn selects(query: &TimeQuery, time_ms: u64) -> bool {
    let time = Time::from_millis(time_ms);
    query.since.is_none_or(|since| since <= time)
        && query.until.is_none_or(|until| time < until)
        && query.at.is_none_or(|at| time <= at)
}

impl ExpectedRows {
    /// `None` unless the query selects a counted stream of one issuer. Must precede the first page,
    /// so that the pages have each reading of the proof.
    pub(super) async fn fetch(
        query: &Query,
        trust: &Trust,
        notes: Notes,
    ) -> Result<Option<Self>, Error> {
        let Some((count, earliest)) = find_count(query, notes).await? else { return Ok(None) };
        let since = earliest.min(machine_time()).before(CLOCK_AHEAD_MAX).before(GAP_MAX);
        if count.end.is_some_and(|end| end <= since.as_millis()) {
            return Ok(None);
        }
        let rest = Some(((since.as_millis() > count.provable_since).then_some(since), None));
        let issuer = &count.issuer;
        let mut parts = RangeParts { query, trust, issuer, rest, patience: PATIENCE, notes };
        let mut expected = Self {
            issuer: issuer.clone(),
            since: u64::MAX,
            until: 0,
            commit: 0,
            rows: BTreeSet::new(),
            taken: None,
            first: Vec::new(),
            ahead: BTreeMap::new(),
        };
        while let Some((mut part, commit)) = parts.next().await? {
            let (since, until) = part.claimed_span();
            expected.since = expected.since.min(since.as_millis());
            expected.until = until.as_millis();
            expected.commit = commit.0;
            for entry in part.readings_mut() {
                expected.add(entry, &query.stream, &query.selection);
            }
            if expected.rows.len() > ROWS_MAX {
                return Err(Error::usage(format!("cannot verify more than {ROWS_MAX} readings"))
                    .next(format!("split the range with {SINCE} and {UNTIL}")));
            }
        }
        Ok(Some(expected))
    }

    /// Removes a row that the query has returned. False if the proof has no such row left, after
    /// the previous row of the same moment.
    pub(super) fn take(&mut self, key: &RowKey) -> bool {
        // The client itself orders the rows of private chunks.
        let previous =
            self.taken.filter(|(it, _)| it.committed.is_some() && it.moment() == key.moment());
        let find = |key: RowKey, from| self.rows.range((key, from)..=(key, usize::MAX)).next();
        let Some(&row) = find(*key, previous.map_or(0, |(_, place)| place)) else {
            let corrected = self.ahead.get(key).and_then(|key| find(*key, 0)).copied();
            return corrected.is_some_and(|row| self.rows.remove(&row));
        };
        if self.first.first().is_none_or(|(first, _)| first.moment() == key.moment()) {
            self.first.push(row);
        }
        self.taken = Some(row);
        self.rows.remove(&row)
    }

    /// Whether the returned rows of the moment of `oldest` are the last ones of that moment, as in
    /// the answer to a query for the newest readings.
    pub(super) fn begins_a_tail(&self, oldest: RowKey) -> bool {
        let uncertain = BTreeSet::from_iter(self.ahead.values());
        let counts = |(key, _): &&(RowKey, usize)| {
            key.committed.is_some() && key.moment() == oldest.moment() && !uncertain.contains(key)
        };
        let returned = Vec::from_iter(self.first.iter().filter(counts));
        let mut all = Vec::from_iter(self.rows.iter().chain(&self.first).filter(counts));
        all.sort_unstable_by_key(|(_, place)| place);
        // Equal rows are interchangeable, so places do not count.
        returned.iter().rev().zip(all.iter().rev()).all(|(one, other)| one.0 == other.0)
    }

    /// Begins the span at the oldest commit that the node still has.
    pub(super) fn forget_before(&mut self, ledger_ms: u64) {
        if ledger_ms > self.since {
            // The node can have pruned earlier commits of the same time.
            self.since = ledger_ms.saturating_add(1).min(self.until);
            self.rows.retain(|(key, _)| key.committed.is_none_or(|time| time > ledger_ms));
        }
    }

    /// The rows that `query` selects in each of their forms, and that it has not returned.
    pub(super) fn missing(self, query: &TimeQuery) -> impl Iterator<Item = RowKey> {
        let elsewhere = self.ahead.into_iter().filter(|(ahead, _)| !selects(query, ahead.time));
        let elsewhere = BTreeSet::from_iter(elsewhere.map(|(_, corrected)| corrected));
        let keys = self.rows.into_iter().map(|(key, _)| key);
        keys.filter(move |key| selects(query, key.time) && !elsewhere.contains(key))
    }

    fn add(&mut self, entry: &CountedReading, stream: &StreamName, query: &TimeQuery) {
        let committed = entry.chunk.is_none().then_some(entry.committed.as_millis());
        let (rows, stated) = forms(entry, stream);
        let mut stated = stated.into_iter();
        for row in rows {
            let ahead = stated.next().filter(|stated| *stated != row);
            if ahead.iter().chain([&row]).any(|one| selects(query, one.time)) {
                let key = RowKey::of_proven(row, committed);
                self.rows.insert((key, self.rows.len()));
                self.ahead.extend(ahead.map(|row| (RowKey::of_proven(row, committed), key)));
            }
        }
    }
}

/// The rows of `entry`. If they depend on the confirmation time, also the rows as they are stated.
fn forms(entry: &CountedReading, stream: &StreamName) -> (Vec<Decoded>, Vec<Decoded>) {
    let under =
        |confirmed| decode(Rules::LATEST, entry, stream, Some(confirmed)).unwrap_or_default();
    match decode(Rules::LATEST, entry, stream, None) {
        Some(rows) => (rows, Vec::new()),
        None => (under(entry.committed), under(LATEST)),
    }
}

/// The newest count of the stream, and the earliest device time that the query selects.
async fn find_count(query: &Query, notes: Notes) -> Result<Option<(StreamCount, Time)>, Error> {
    let Query { selector, stream, selection, .. } = query;
    let first = TimeQuery { limit: Some(1), ..selection.clone() };
    let found = async {
        let page = retry(false, notes, || selector.page(stream.as_str(), &first)).await?;
        let Some(issuer) = &page.issuer else { return Ok(None) };
        let oldest = page.readings.first().filter(|_| selection.last.is_some());
        let earliest = oldest.map(|row| Time::from_millis(row.decoded.time)).or(selection.since);
        let count = list(&selector.node, issuer, Some(stream.as_str())).await?.pop();
        Ok::<_, Error>(count.map(|count| (count, earliest.unwrap_or_default())))
    };
    match found.await {
        // A reader with a Grant needs no token for its chunks.
        Err(error) if matches!(error.code(), Some(codes::FORBIDDEN | codes::UNAUTHORIZED)) => {
            Ok(None)
        }
        found => found,
    }
}
