//! Query prover: checks each page of a query against proofs, and states what is proved.
//!
//! Invariant: a page passes only if a proof has issuer, stream, time and content of each row, in
//! this order. The last page passes only if no selected row of the range proof is missing.
//!
//! Left out on purpose: ids and positions of the rows of a range proof, which does not have them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::json;
use tokio::task::JoinSet;
use weft_api::{FinalReading, TimePage};
use weft_core::{digest::TxId, epoch::Trust};
use weft_text::{format::date, labels::labelled};

use super::{
    expected::{ExpectedRows, RowKey, selects},
    included::{DISTRUST, IncludedRows},
};
use crate::{Error, ErrorKind, Notes, query::Query};

/// Number of inclusion proofs that are requested at the same time.
const REQUESTS_MAX: usize = 16;

/// Number of issuers that the statement names.
const ISSUERS_MAX: usize = 16;

/// The proofs of the query of one stream.
#[derive(Clone)]
pub(crate) struct QueryProver {
    trust: Arc<Trust>,
    has_begun: bool,
    expected: Option<ExpectedRows>,
    /// The first and the last row so far.
    ends: Option<(RowKey, RowKey)>,
    /// Time, ledger position and number of the last singly proved row.
    last_single: Option<(u64, (u64, u32, u16), usize)>,
    /// The rows with the latest time that the range proof has covered.
    ranged: BTreeSet<RowKey>,
    issuers: BTreeSet<String>,
    rows: u64,
    /// Number of rows that the range proof does not cover.
    single: u64,
}

impl QueryProver {
    pub(crate) fn new(trust: Trust) -> Self {
        Self {
            trust: trust.into(),
            has_begun: false,
            expected: None,
            ends: None,
            last_single: None,
            ranged: BTreeSet::new(),
            issuers: BTreeSet::new(),
            rows: 0,
            single: 0,
        }
    }

    /// Fetches the range proof, once.
    pub(crate) async fn begin(&mut self, query: &Query, notes: Notes) -> Result<(), Error> {
        if !self.has_begun {
            self.expected = ExpectedRows::fetch(query, &self.trust, notes).await?;
            self.has_begun = true;
        }
        Ok(())
    }

    /// Checks a page of the node, or one `is_private` whose batches are proved already.
    pub(crate) async fn check(
        &mut self,
        query: &Query,
        page: &TimePage,
        is_private: bool,
    ) -> Result<(), Error> {
        // The statement about one issuer would hide the readings of another.
        self.expected.take_if(|expected| {
            let is_foreign = |row: &FinalReading| !is_private && row.issuer != expected.issuer;
            page.issuer.as_ref() != Some(&expected.issuer) || page.readings.iter().any(is_foreign)
        });
        let mut single = Vec::new();
        for row in &page.readings {
            let key = RowKey::new(&row.decoded, (!is_private).then_some(row.committed));
            self.check_selection(query, row, key)?;
            let range = self.expected.as_mut().filter(|expected| expected.issuer == row.issuer);
            if let Some(range) = range {
                if range.take(&key) {
                    if self.ranged.first().is_some_and(|earlier| earlier.time != key.time) {
                        self.ranged.clear();
                    }
                    self.ranged.insert(key);
                    continue;
                }
                if !is_private && (range.since..range.until).contains(&row.committed) {
                    return Err(false_row(
                        row,
                        "the range proof has no such reading at this place",
                    ));
                }
            }
            if !is_private && self.ranged.contains(&key) {
                return Err(false_row(row, "the answer repeats it"));
            }
            self.single += 1;
            single.extend((!is_private).then_some((row, key)));
        }
        if let Some((expected, before)) = self.expected.as_mut().zip(page.pruned_before) {
            expected.forget_before(before);
        }
        let mut proofs = BTreeMap::new();
        for group in single.chunks(REQUESTS_MAX) {
            self.fetch_proofs(query, group, &mut proofs).await?;
            for (row, key) in group {
                let proven = proofs.get(&row.id).expect("each row of the group has its proof");
                self.check_single(row, *key, proven)?;
            }
        }
        Ok(())
    }

    /// Fails if the pages have omitted a row. Otherwise reports the statement as a note.
    pub(crate) fn finish(
        &mut self,
        query: &Query,
        is_private: bool,
        notes: Notes,
    ) -> Result<(), Error> {
        let Self { rows, single, .. } = *self;
        let stream = query.stream.as_str();
        let Some(expected) = self.expected.take() else {
            let issuers = Vec::from_iter(self.issuers.iter().map(|issuer| labelled(issuer)));
            let by = if rows == 0 { String::new() } else { format!(" by {}", issuers.join(", ")) };
            let text = format!(
                "proved: {rows} readings of {stream}{by}, each by its own proof; completeness is \
                 not proved, because the node shows no count of one issuer for this range"
            );
            let proved = json!({
                "stream": stream, "issuers": self.issuers, "readings": rows, "range": null,
            });
            notes.note_with(&text, &[("proved", proved)]);
            return Ok(());
        };
        let ExpectedRows { since, until, commit, .. } = expected;
        let issuer = expected.issuer.clone();
        let unread = self.check_missing(query, expected, is_private)?;
        let mut text = format!(
            "proved: all selected readings that {} committed to {stream} from {} until {}, as of \
             commit {commit}; commits outside of that span can have further readings",
            labelled(&issuer),
            date(since),
            date(until)
        );
        if single > 0 {
            text += &format!(
                "\n{single} of the {rows} readings lie outside of that statement: each has its own \
                 proof, and their completeness is not proved"
            );
        }
        if unread > 0 {
            text += &format!(
                "\nexcept for {unread} sealed batches or public readings that the gateway has not \
                 released; `--sealed` shows them"
            );
        }
        let range = json!({
            "issuer": issuer, "since": since, "until": until, "commit": commit,
            "outside": single, "unopened": unread,
        });
        let proved =
            json!({ "stream": stream, "issuers": self.issuers, "readings": rows, "range": range });
        notes.note_with(&text, &[("proved", proved)]);
        Ok(())
    }

    /// Returns the number of rows on the ledger that the page of a gateway cannot have.
    fn check_missing(
        &self,
        query: &Query,
        expected: ExpectedRows,
        is_private: bool,
    ) -> Result<u64, Error> {
        let is_full = query.selection.last.is_some_and(|last| self.rows >= last.into());
        let oldest = self.ends.filter(|_| is_full).map(|(first, _)| first);
        let omitted = |key: RowKey| {
            let stream = &query.stream;
            let time = date(key.time);
            let cause = format!("the answer omits the reading of {stream} at {time}");
            Err(Error::new(ErrorKind::NotProven, cause).next(DISTRUST))
        };
        if let Some(oldest) = oldest.filter(|oldest| !expected.begins_a_tail(*oldest)) {
            return omitted(oldest);
        }
        let mut unread = 0;
        for key in expected.missing(&query.selection) {
            if oldest.is_some_and(|it| key.moment() <= it.moment()) {
                continue;
            }
            if is_private && key.committed.is_some() {
                unread += 1;
                continue;
            }
            return omitted(key);
        }
        Ok(unread)
    }

    fn check_selection(
        &mut self,
        query: &Query,
        row: &FinalReading,
        key: RowKey,
    ) -> Result<(), Error> {
        let account = query.selector.account().filter(|_| key.committed.is_some());
        if row.stream != query.stream.as_str()
            || account.is_some_and(|account| !account.eq_ignore_ascii_case(&row.issuer))
            || !selects(&query.selection, key.time)
        {
            return Err(false_row(row, "the query does not select it"));
        }
        let (first, last) = self.ends.unwrap_or((key, key));
        if key.moment() < last.moment() {
            return Err(false_row(row, "it is out of order"));
        }
        self.ends = Some((first, key));
        self.rows += 1;
        if self.issuers.len() < ISSUERS_MAX && !self.issuers.contains(&row.issuer) {
            self.issuers.insert(row.issuer.clone());
        }
        Ok(())
    }

    async fn fetch_proofs(
        &self,
        query: &Query,
        group: &[(&FinalReading, RowKey)],
        proofs: &mut BTreeMap<TxId, IncludedRows>,
    ) -> Result<(), Error> {
        let ids = group.iter().map(|(row, _)| row.id).filter(|id| !proofs.contains_key(id));
        let mut requests = JoinSet::new();
        for id in BTreeSet::from_iter(ids) {
            let node = query.selector.node.clone();
            let trust = self.trust.clone();
            requests.spawn(async move {
                IncludedRows::fetch(&node, id, &trust).await.map(|rows| (id, rows))
            });
        }
        while let Some(answer) = requests.join_next().await {
            proofs.extend([answer.map_err(Error::failed)??]);
        }
        Ok(())
    }

    fn check_single(
        &mut self,
        row: &FinalReading,
        key: RowKey,
        proven: &IncludedRows,
    ) -> Result<(), Error> {
        if !proven.has_origin_of(row) {
            return Err(false_row(row, "its proof has another issuer, stream or position"));
        }
        let mut places = proven.numbers_of(key).map(|number| (key.time, proven.position(), number));
        let place = places.find(|place| Some(*place) > self.last_single);
        let cause = "its proof has another time, content or order";
        self.last_single = Some(place.ok_or_else(|| false_row(row, cause))?);
        Ok(())
    }
}

fn false_row(row: &FinalReading, cause: &str) -> Error {
    let stream = &row.stream;
    let time = date(row.decoded.time);
    let cause = format!("the answer has a false reading of {stream} at {time}: {cause}");
    Error::new(ErrorKind::NotProven, cause).next(DISTRUST)
}
