//! File import: posts the readings of a file in groups and resumes an interrupted import.
//!
//! Invariant: each reading is posted exactly once, wherever an earlier command was killed. The
//! journal tells which body a reading became, and the node tells whether it has that body.

use std::{io, ops::Range};

use weft_core::{time::Time, units::Sequence};
use weft_sdk::{
    account::Account,
    content::{Destination, Item},
    session::sender::{Member, Sender},
};

use super::{
    batching,
    journal::{Digest, Import, Journal, Progress},
    note_skipped,
    overlap::Overlap,
};
use crate::{failure::Failure, import::file::ReadingFile, output::Output};

/// Readings per journal entry, without and with batches.
const GROUP_MAX: u64 = 256;
const BATCHED_GROUP_MAX: u64 = 4_096;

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
            batching::suggest(new.iter().map(|range| range.end - range.start).sum(), self.output);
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

impl<'a, I: Iterator<Item = Result<Item, Failure>>> Rows<'a, I> {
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
