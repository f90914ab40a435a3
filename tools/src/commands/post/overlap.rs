//! Overlap of an import with its stream: finds the rows that the account has already posted.
//!
//! Two cursors read the stream from the time of the first row on, forward and backward, and only as
//! far as the input reaches. So each stored reading is fetched once, for any order of the input.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use weft_client::host::{NodeClient, Poster, TimePage, TimeQuery};
use weft_core::time::Time;
use weft_sdk::{
    content::{Destination, Item},
    query::retry,
    text::date,
};

use crate::{failure::Failure, import::known_rows::KnownRows, output::Output};

/// Maximum number of stored readings without a match, about 250 MB. Beyond it, the import fails.
const UNMATCHED_MAX: usize = 5_000_000;

/// Time for which an import waits until earlier readings of the account are final.
const FINALITY_PATIENCE: Duration = Duration::from_secs(10);

/// Readings per request: the maximum of a node.
const PAGE_READINGS: u16 = 1_000;

const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Comparison of one input with its stream.
pub(super) struct Overlap<'a> {
    node: &'a NodeClient,
    destination: Destination<'a>,
    issuer: String,
    /// First sequence number of this command, whose own readings are no overlap.
    first_sequence: u64,
    /// Cursors with further pages; `None` before the first row.
    cursors: Option<Vec<Cursor>>,
    known: KnownRows,
    /// Time before which the node has no readings, until the user was told.
    pruned_before_ms: Option<u64>,
    has_noted_revision: bool,
    output: Output,
}

struct Cursor {
    query: TimeQuery,
    /// Time of the last reading. The next page can have further readings of that time.
    reached_ms: u64,
}

impl Cursor {
    const fn has_passed(&self, time_ms: u64) -> bool {
        if self.query.descending { self.reached_ms < time_ms } else { self.reached_ms > time_ms }
    }
}

impl<'a> Overlap<'a> {
    /// `time_names`: columns or members with the time.
    pub(super) async fn new(
        node: &'a NodeClient,
        poster: &Poster,
        destination: Destination<'a>,
        time_names: &[String],
        output: Output,
    ) -> Self {
        let first_sequence = poster.next_sequence().await;
        Self {
            node,
            destination,
            issuer: poster.address(),
            first_sequence: first_sequence.0,
            cursors: first_sequence.registers().then(Vec::new),
            known: KnownRows::new(time_names.to_vec()),
            pruned_before_ms: None,
            has_noted_revision: false,
            output,
        }
    }

    /// Whether no further item can match a stored reading or cause a note.
    pub(super) fn is_exhausted(&self) -> bool {
        self.cursors.as_ref().is_some_and(Vec::is_empty)
            && self.known.count() == 0
            && self.pruned_before_ms.is_none()
    }

    /// Whether the stream has the item. An item without its own times is always new.
    pub(super) async fn is_posted(&mut self, item: &Item) -> Result<bool, Failure> {
        let (rows, true) = self.destination.timed_rows(item) else { return Ok(false) };
        let mut found = 0;
        for row in &rows {
            self.fetch_until(row.time).await?;
            if self.known.take(row) {
                found += 1;
            } else {
                self.note_doubts(&item.place, row.time);
            }
        }
        if found > 0 && found < rows.len() {
            let cause = format!("the stream already has {found} of its {} readings", rows.len());
            return Err(Failure::usage(cause)
                .during(&item.place)
                .next("remove those records; `weft export` lists the posted ones"));
        }
        Ok(found > 0)
    }

    fn note_doubts(&mut self, place: &str, time_ms: u64) {
        if let Some(before) = self.pruned_before_ms.take_if(|before| time_ms < *before) {
            self.note_blind(&format!("this node deleted the readings before {}", date(before)));
        }
        if !self.has_noted_revision && self.known.has_time(time_ms) {
            self.has_noted_revision = true;
            self.output.note(&format!(
                "{place}: the stream has other content for {}; both readings are kept",
                date(time_ms)
            ));
        }
    }

    fn note_blind(&self, cause: &str) {
        self.output.note(&format!("rows of an earlier import may be posted again: {cause}"));
    }

    async fn fetch_until(&mut self, time_ms: u64) -> Result<(), Failure> {
        let is_first = self.cursors.is_none();
        let mut cursors = match self.cursors.take() {
            Some(cursors) => cursors,
            None => self.begin(time_ms).await,
        };
        while let Some(at) = cursors.iter().position(|cursor| !cursor.has_passed(time_ms)) {
            let mut cursor = cursors.swap_remove(at);
            let Some(page) = self.fetch(&cursor.query).await? else {
                cursors.clear();
                break;
            };
            if is_first {
                self.pruned_before_ms = page.pruned_before;
            }
            let earlier = page.readings.iter().filter(|one| one.sequence < self.first_sequence);
            earlier.for_each(|reading| self.known.insert(&reading.decoded));
            if self.known.count() > UNMATCHED_MAX {
                let cause = format!(
                    "the stream has over {UNMATCHED_MAX} other readings in the period of the input"
                );
                return Err(Failure::usage(cause).next("split the input into shorter periods"));
            }
            cursor.reached_ms =
                page.readings.last().map_or(cursor.reached_ms, |last| last.decoded.time);
            cursor.query.after = Some(page.next);
            cursors.extend(page.more.then_some(cursor));
        }
        self.cursors = Some(cursors);
        Ok(())
    }

    async fn begin(&self, time_ms: u64) -> Vec<Cursor> {
        let finality = async {
            while self
                .node
                .account(&self.issuer)
                .await
                .is_ok_and(|one| one.ledger.consumed < one.next)
            {
                sleep(POLL_PAUSE).await;
            }
        };
        if timeout(FINALITY_PATIENCE, finality).await.is_err() {
            self.note_blind("the last readings of this account are not final");
        }
        let issuer = Some(self.issuer.clone());
        let time = Some(Time::from_millis(time_ms));
        let all = TimeQuery { issuer, limit: Some(PAGE_READINGS), ..TimeQuery::default() };
        let forward = TimeQuery { since: time, ..all.clone() };
        let backward = TimeQuery { until: time, descending: true, ..all };
        vec![
            Cursor { query: forward, reached_ms: time_ms },
            Cursor { query: backward, reached_ms: time_ms.saturating_sub(1) },
        ]
    }

    /// `None` if the node does not show the stream: posting needs no permission to read.
    async fn fetch(&self, query: &TimeQuery) -> Result<Option<TimePage>, Failure> {
        let request =
            async || match self.node.readings_by_time(self.destination.stream, query).await {
                Err(error) if !error.is_transient() => {
                    self.note_blind(&format!("cannot read the stream: {error}"));
                    Ok(None)
                }
                page => page.map(Some),
            };
        Ok(retry(true, self.output.notes(), request).await?)
    }
}
