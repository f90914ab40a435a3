//! File import: posts the readings of a file in groups and resumes an interrupted import.
//!
//! Invariant: each reading is posted exactly once, wherever an earlier command was killed. The
//! journal tells which body a reading became, and the node tells whether it has that body.
//!
//! To find rows that are posted already, two cursors read the stream from the time of the first row
//! on, forward and backward. So each stored reading is fetched once, for any order of the input.

use std::{io, ops::Range, time::Duration};

use tokio::time::{sleep, timeout};
use weft_api::{NodeClient, Poster, TimePage, TimeQuery};
use weft_core::{time::Time, units::Sequence};
use weft_import::{file::ReadingFile, known_rows::KnownRows};
use weft_input::{InputError, Item};
use weft_sdk::{
    account::Account,
    content::Destination,
    query::retry,
    session::sender::{Member, Sender},
};
use weft_text::format::date;

use super::{
    journal::{Digest, Import, Journal, Progress},
    note_skipped,
};
use crate::{failure::Failure, output::Output};

/// Readings per journal entry, without and with batches.
const GROUP_MAX: u64 = 256;
const BATCHED_GROUP_MAX: u64 = 4_096;

/// Maximum number of stored readings without a match, about 250 MB. Beyond it, the import fails.
const UNMATCHED_MAX: usize = 5_000_000;

/// Time for which an import waits until earlier readings of the account are final.
const FINALITY_PATIENCE: Duration = Duration::from_secs(10);

/// Readings per request: the maximum of a node.
const PAGE_READINGS: u16 = 1_000;

const POLL_PAUSE: Duration = Duration::from_millis(100);

/// Import of one file.
pub(super) struct Importer<'a, 's> {
    pub(super) account: &'a mut Account,
    pub(super) sender: &'a mut Sender<'s>,
    pub(super) overlap: Overlap<'a>,
    pub(super) destination: Destination<'a>,
    pub(super) output: Output,
    /// Whether the user was told that the journal is not writable.
    pub(super) is_unwritten: bool,
}

impl Importer<'_, '_> {
    /// Posts all readings of `file` that earlier commands did not post. An interrupted group keeps
    /// its form, whatever `is_batched` says.
    pub(super) async fn run(
        mut self,
        import: Import,
        file: &ReadingFile,
        is_batched: bool,
    ) -> Result<(), Failure> {
        let mut journal = Journal::open(self.account.stem());
        let begun = self.resume(journal.find(&import), file)?;
        let earlier = begun.as_ref().map_or(0, |progress| progress.posted);
        let new = self.find_new(file, begun.as_ref().map_or(0, Progress::end)).await?;
        if !is_batched {
            super::suggest(new.iter().map(|range| range.end - range.start).sum(), self.output);
        }
        let mut rows = Rows::new(file.items()?, self.destination);
        let posts = async {
            if let Some(group) = begun.filter(|progress| progress.count > 0) {
                let members = rows.read(&group)?;
                self.sender.post(Sequence(group.sequence), &members, true).await?;
            }
            for mut range in new {
                while !range.is_empty() {
                    let group = self.plan(&import, range.clone(), is_batched).await;
                    let members = rows.read(&group)?;
                    let (first, _) = self.sender.reserve(members.len()).await;
                    range.start = group.end();
                    let digest = rows.digest.text(&group);
                    self.keep(&mut journal, Progress { sequence: first.0, digest, ..group })
                        .await?;
                    self.sender.post(first, &members, false).await?;
                }
            }
            Ok(())
        };
        posts.await.map_err(|failure| interrupted(failure, earlier + self.sender.count))?;
        // The journal entry stays if readings have timestamps: a later command posts only new rows,
        // also if the node has deleted the others or does not show them.
        let ended = if file.has_times() {
            let end = Progress {
                import,
                posted: file.count,
                count: 0,
                sequence: 0,
                time: 0,
                batch: false,
                digest: String::new(),
            };
            rows.read(&end)?;
            journal.keep(Progress { digest: rows.digest.text(&end), ..end })
        } else {
            journal.forget(&import)
        };
        self.note_unwritten(ended);
        Ok(())
    }

    /// Returns the progress of an earlier command, unless its readings have changed in the file.
    fn resume(
        &self,
        found: Option<&Progress>,
        file: &ReadingFile,
    ) -> Result<Option<Progress>, Failure> {
        let Some(progress) = found else { return Ok(None) };
        let mut rows = Rows::new(file.items()?, self.destination);
        let is_same = progress.end() <= file.count && {
            rows.read(progress)?;
            rows.digest.text(progress) == progress.digest
        };
        if is_same {
            let posted = progress.posted;
            let count = file.count;
            let bound = if progress.count > 0 { "at least " } else { "" };
            self.output.note(&format!("{bound}{posted} of {count} readings are already posted"));
        } else if !file.has_times() {
            self.output.note("the file has changed since the last import: starting at its top");
        }
        Ok(is_same.then(|| progress.clone()))
    }

    /// The rows from `start` on that the stream does not have.
    async fn find_new(
        &mut self,
        file: &ReadingFile,
        start: u64,
    ) -> Result<Vec<Range<u64>>, Failure> {
        let mut earliest = Time::from_millis(u64::MAX);
        if start > 0 {
            for (_, item) in (0..).zip(file.items()?).filter(|(at, _)| *at >= start) {
                earliest = earliest.min(item?.time.unwrap_or(Time::ZERO));
            }
        }
        let mut new = Vec::<Range<u64>>::new();
        let mut skipped = 0;
        for (at, item) in (0..).zip(file.items()?) {
            if at >= start && self.overlap.is_exhausted() {
                let first = new.pop_if(|range| range.end == at).map_or(at, |range| range.start);
                new.push(first..file.count);
                break;
            }
            let item = item?;
            if at < start {
                // A row of the journal uses up its stored reading, which a new row could equal.
                if item.time.is_none_or(|time| time >= earliest) {
                    self.overlap.is_posted(&item).await?;
                }
            } else if self.overlap.is_posted(&item).await? {
                skipped += 1;
            } else if let Some(range) = new.last_mut().filter(|range| range.end == at) {
                range.end += 1;
            } else {
                new.push(at..at + 1);
            }
        }
        note_skipped(skipped, self.output);
        Ok(new)
    }

    /// Plans a group with the first of `rows`, still without sequence and digest. The reading that
    /// registers the account is a group of its own.
    async fn plan(&self, import: &Import, rows: Range<u64>, batch: bool) -> Progress {
        let limit = match (self.sender.poster.next_sequence().await.registers(), batch) {
            (true, _) => 1,
            (false, false) => GROUP_MAX,
            (false, true) => BATCHED_GROUP_MAX,
        };
        Progress {
            import: import.clone(),
            posted: rows.start,
            count: limit.min(rows.end - rows.start),
            sequence: 0,
            time: self.destination.now().as_millis(),
            batch,
            digest: String::new(),
        }
    }

    /// Writes a group to the journal, after the stored sequence number that reserves its sequences.
    async fn keep(&mut self, journal: &mut Journal, progress: Progress) -> Result<(), Failure> {
        self.account.remember(self.sender.poster).await?;
        let kept = journal.keep(progress);
        self.note_unwritten(kept);
        Ok(())
    }

    /// Notes once that an interrupted import cannot be resumed.
    fn note_unwritten(&mut self, written: io::Result<()>) {
        if let Err(error) = written
            && !std::mem::replace(&mut self.is_unwritten, true)
        {
            let key = self.account.stem().display();
            let what = "an interrupted import cannot be resumed";
            self.output.note(&format!("cannot write the journal beside {key} ({error}): {what}"));
        }
    }
}

/// Position in the rows of a file, with the digest of all rows before.
struct Rows<'a, I> {
    items: I,
    next: u64,
    digest: Digest,
    destination: Destination<'a>,
}

impl<'a, I: Iterator<Item = Result<Item, InputError>>> Rows<'a, I> {
    fn new(items: I, destination: Destination<'a>) -> Self {
        Self { items, next: 0, digest: Digest::default(), destination }
    }

    /// Advances to the end of a group, and returns the contents of its bodies.
    fn read(&mut self, group: &Progress) -> Result<Vec<Member>, Failure> {
        let shortened = || Failure::failed("the file became shorter during the import");
        let mut members = Vec::new();
        while self.next < group.end() {
            let item = self.items.next().ok_or_else(shortened)??;
            let reading = self.destination.reading(&item, Time::from_millis(group.time));
            self.digest.add(&reading, item.time.is_some());
            if self.next >= group.posted {
                members.push(Member::new(item.place, reading));
            }
            self.next += 1;
        }
        Ok(if group.batch { Member::pack(&members) } else { members })
    }
}

fn interrupted(failure: Failure, posted: u64) -> Failure {
    if posted == 0 {
        return failure;
    }
    let again = "run the same command again to post the rest";
    let next = failure.next_step().map_or(again.to_owned(), |step| format!("{step}; then {again}"));
    failure.during(format!("after {posted} readings")).next(next)
}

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
    fn is_exhausted(&self) -> bool {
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
