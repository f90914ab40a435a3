//! Table check: compares one table with its feed, window by window.
//!
//! Invariant: an absent row is missing only if it lies in a recorded gap, or if the log shows that
//! no engine has removed a file with its commit. So a repair never undoes a deletion.
//!
//! Invariant: all windows are compared with the version of the table that the check began with.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
    ops::Range,
};

use arrow_array::{BooleanArray, Int64Array, RecordBatch, TimestampMicrosecondArray};
use arrow_select::filter::filter_record_batch;
use weft_core::{address::NetworkKind, time::Time, units::CommitIndex};
use weft_formats::history::HistoryPosition;

use super::identity;
use crate::{
    coverage::{Coverage, Gap},
    delta::{Deletions, DeltaLog, action::Action},
    export::file::{SpanFile, show_file},
    failure::Failure,
    output::Output,
    parquet_file::{StoredFile, column, may_overlap},
    rows::{RowBuffer, Table},
    source::{Feed, Record},
};

/// Rows at which a window ends with its commit.
const WINDOW_ROWS: usize = 1 << 20;

const DAY_MS: u64 = 86_400_000;

/// Name of the `txn` that counts the entries of repairs, so that only one repair adds a row.
const REPAIRS: &str = "weft.repairs";

/// Numbers of rows by their result.
#[derive(Clone, Debug, Default)]
pub(in crate::export) struct Tally {
    /// First and last position that the source had.
    pub(super) compared: Option<(u64, u64)>,
    /// Positions around all missing rows.
    pub(super) lacking: Option<(u64, u64)>,
    pub(super) rows: u64,
    pub(in crate::export) missing: u64,
    pub(in crate::export) deleted: u64,
    pub(in crate::export) undecided: u64,
    /// Further copies of rows in the table.
    pub(super) repeated: u64,
    /// Rows of the table whose commit has another time in the ledger.
    pub(in crate::export) foreign: u64,
}

pub(in crate::export) struct TableCheck {
    log: DeltaLog,
    coverage: Coverage,
    /// Name, size and commits of each file.
    files: Vec<(String, u64, Range<u64>)>,
    deletions: Deletions,
    /// The expected value of [`REPAIRS`]; `None` without a repair.
    repairs: Option<u64>,
    window: Option<Window>,
    rows: RowBuffer,
    /// The last commit of the previous window, with the identities of its rows there.
    shared: (u64, Vec<u64>),
    tally: Tally,
    output: Output,
}

/// Consecutive records of one day, either all in gaps or all outside of them.
struct Window {
    records: Gap,
    is_gap: bool,
    /// The time of each commit, in ms since the Unix epoch.
    times: BTreeMap<u64, u64>,
}

impl TableCheck {
    pub(in crate::export) async fn open(
        log: DeltaLog,
        feed: &Feed,
        kind: NetworkKind,
        repair: bool,
        output: Output,
    ) -> Result<Self, Failure> {
        log.check_rows_readable()?;
        if repair {
            log.check_writable()?;
        }
        Ok(Self {
            coverage: Coverage::with_start(&log, feed).await?,
            files: log.files().map(|(name, add)| (name, add.size, add.bounds("commit"))).collect(),
            deletions: log.deletions().await?,
            repairs: repair.then(|| log.cursor(REPAIRS).unwrap_or(0)),
            window: None,
            shared: Default::default(),
            rows: RowBuffer::new(log.table, kind, log.rules()?),
            tally: Tally::default(),
            log,
            output,
        })
    }

    pub(super) const fn table(&self) -> Table {
        self.log.table
    }

    pub(super) const fn coverage(&self) -> &Coverage {
        &self.coverage
    }

    pub(super) const fn may_have_deletions(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// The cursor after which the check needs records, and the last position that it needs.
    pub(super) fn needed(&self) -> Option<(Option<u64>, u64)> {
        if self.coverage.feed == Feed::Ledger {
            return Some((None, self.coverage.cursor?));
        }
        let first = self.coverage.missing().next()?;
        let last = self.coverage.missing().last()?;
        Some((first.first().checked_sub(1), last.last()))
    }

    pub(in crate::export) async fn push_all(&mut self, records: &[Record]) -> Result<(), Failure> {
        let is_ledger = self.coverage.feed == Feed::Ledger;
        for record in records {
            let position = record.position;
            let time = record.committed.as_millis();
            let is_gap = self.coverage.missing().any(|gap| gap.positions.contains(&position));
            let is_needed = is_gap || (is_ledger && Some(position) <= self.coverage.cursor);
            if !is_needed || record.cursor < position {
                continue;
            }
            let continues = self.window.as_ref().is_some_and(|window| {
                let is_in_commit = is_ledger && window.times.contains_key(&record.commit());
                (window.is_gap, window.records.last() + 1) == (is_gap, position)
                    && window.records.since / DAY_MS == time / DAY_MS
                    && (is_in_commit || !self.rows.is_full(WINDOW_ROWS))
            });
            if !continues {
                self.close_window().await?;
            }
            let records = Gap { positions: position..=record.cursor, since: time, until: time };
            let window =
                self.window.get_or_insert(Window { records, is_gap, times: BTreeMap::new() });
            window.records.positions = window.records.first()..=record.cursor;
            window.records.until = time;
            window.times.insert(record.commit(), time);
            self.rows.add(record);
        }
        Ok(())
    }

    pub(in crate::export) async fn finish(&mut self) -> Result<Tally, Failure> {
        self.close_window().await.map(|()| self.tally.clone())
    }

    async fn close_window(&mut self) -> Result<(), Failure> {
        let Some(window) = self.window.take() else { return Ok(()) };
        let mut expected = Vec::new();
        let mut absent = HashMap::<u64, u32>::new();
        for batch in self.rows.take() {
            let identities = identity::of_rows(self.log.table, &batch)?;
            identities.iter().for_each(|identity| *absent.entry(*identity).or_default() += 1);
            self.tally.rows += identities.len() as u64;
            expected.push((batch, identities));
        }
        if self.coverage.feed == Feed::Ledger {
            // A gap can begin inside a commit. A stored row stands for one row of the commit.
            let earlier = self.replace_shared(&window, &expected)?;
            earlier.into_iter().for_each(|identity| *absent.entry(identity).or_default() += 1);
            self.subtract_stored(&window, &mut absent).await?;
        }
        let mut missing = Vec::new();
        let mut digest = 0_u64;
        for (batch, identities) in expected {
            let commits = column::<Int64Array>(&batch, "commit")?.values();
            let is_missing = identities.iter().zip(commits).map(|(identity, commit)| {
                let is_missing =
                    take_one(&mut absent, *identity) && self.count(&window, commit.unsigned_abs());
                digest = digest.wrapping_add(if is_missing { *identity } else { 0 });
                is_missing
            });
            let rows = filter_record_batch(&batch, &BooleanArray::from(Vec::from_iter(is_missing)));
            missing.extend(Some(rows.map_err(Failure::failed)?).filter(|it| it.num_rows() > 0));
        }
        widen(&mut self.tally.compared, window.records.first(), window.records.last());
        match self.repairs {
            Some(_) if window.is_gap || !missing.is_empty() => {
                self.add(&window, missing, digest).await
            }
            _ => Ok(()),
        }
    }

    /// Keeps the rows of the last commit of a window. Returns those of its first commit that belong
    /// to the previous window.
    fn replace_shared(
        &mut self,
        window: &Window,
        rows: &[(RecordBatch, Vec<u64>)],
    ) -> Result<Vec<u64>, Failure> {
        let last = HistoryPosition(window.records.last()).commit().0;
        let mut kept = Vec::new();
        for (batch, identities) in rows {
            let all = identities.iter().zip(column::<Int64Array>(batch, "commit")?.values());
            kept.extend(all.filter(|(_, commit)| commit.unsigned_abs() == last).map(|it| *it.0));
        }
        let (commit, earlier) = mem::replace(&mut self.shared, (last, kept));
        Ok(if window.times.contains_key(&commit) { earlier } else { Vec::new() })
    }

    /// Removes the rows that the table has from `absent`.
    async fn subtract_stored(
        &mut self,
        window: &Window,
        absent: &mut HashMap<u64, u32>,
    ) -> Result<(), Failure> {
        let [first, last] = [window.records.first(), window.records.last()]
            .map(|position| HistoryPosition(position).commit().0);
        // The next window can have equal rows of the last commit.
        let whole = first..HistoryPosition(window.records.last()).next().commit().0;
        let commits = first.cast_signed()..last.cast_signed() + 1;
        for (name, size, _) in self.files.iter().filter(|it| it.2.start <= last && first < it.2.end)
        {
            let file = StoredFile::open(&self.log.store, name, *size).await?;
            let mut batches = file.read(|group| may_overlap(group, "commit", &commits))?;
            while let Some(batch) = batches.next().await? {
                let indexes = column::<Int64Array>(&batch, "commit")?.values();
                let times = column::<TimestampMicrosecondArray>(&batch, "committed")?.values();
                let rows = identity::of_rows(self.log.table, &batch)?.into_iter();
                for (identity, (commit, micros)) in rows.zip(indexes.iter().zip(times)) {
                    let is_whole = whole.contains(&commit.unsigned_abs());
                    let is_repeated = !take_one(absent, identity) && absent.contains_key(&identity);
                    self.tally.repeated += u64::from(is_repeated && is_whole);
                    let expected = window.times.get(&commit.unsigned_abs());
                    let is_foreign =
                        expected.is_some_and(|ms| *ms != micros.unsigned_abs() / 1_000);
                    self.tally.foreign += u64::from(is_foreign);
                }
            }
        }
        Ok(())
    }

    /// Counts an absent row. Returns whether the row is missing.
    fn count(&mut self, window: &Window, commit: u64) -> bool {
        let tally = &mut self.tally;
        let records = &window.records;
        if !window.is_gap && self.deletions.is_logged(commit) {
            tally.deleted += 1;
            return false;
        }
        if !window.is_gap && self.deletions.is_unknown(commit) {
            tally.undecided += 1;
            return false;
        }
        let (first, last) = match self.coverage.feed {
            Feed::Ledger => {
                let index = CommitIndex(commit);
                (HistoryPosition::new(index, 0).0, HistoryPosition::end_of(index).0)
            }
            Feed::Sealed(_) => (records.first(), records.last()),
        };
        widen(&mut tally.lacking, first, last);
        tally.missing += 1;
        true
    }

    /// One entry adds the rows and shortens the gaps. Equal rows give an equal name, so a repair
    /// after a crash finds its file.
    async fn add(
        &mut self,
        window: &Window,
        rows: Vec<RecordBatch>,
        digest: u64,
    ) -> Result<(), Failure> {
        let records = &window.records;
        let expected = self.repairs.unwrap_or(0);
        let mut actions = vec![Action::txn(REPAIRS.to_owned(), expected + 1)];
        self.log.refresh().await?;
        let mut file = None;
        if !rows.is_empty() {
            let stem = format!("{}-{digest:016x}", self.coverage.feed.name(records.first()));
            let committed = Time::from_millis(records.since);
            let last = records.last();
            let created =
                SpanFile::create(&self.log, &stem, committed, last, None, rows.into_iter()).await?;
            let created = file.insert(created);
            actions.push(Action { add: Some(created.add.clone()), ..Action::default() });
        }
        while self.log.cursor(REPAIRS).unwrap_or(0) == expected {
            // An exporter can have turned a part of the start into a gap.
            let mut current = Coverage::of(&self.log, &self.coverage.feed);
            current.start = current.start.or_else(|| self.coverage.start.clone());
            if self
                .log
                .try_append("WRITE", [current.fill(records), actions.clone()].concat())
                .await?
            {
                self.coverage.fill(records);
                self.repairs = Some(expected + 1);
                file.inspect(|file| show_file(&self.log, file, self.output));
                return Ok(());
            }
        }
        let cause = format!("another repair writes to the table {}", self.log.table.name());
        Err(Failure::failed(cause).next("repeat the command when that repair has ended"))
    }
}

/// Removes one row with this identity. Returns false if there is none.
fn take_one(rows: &mut HashMap<u64, u32>, identity: u64) -> bool {
    rows.get_mut(&identity).filter(|count| **count > 0).map(|count| *count -= 1).is_some()
}

fn widen(bounds: &mut Option<(u64, u64)>, first: u64, last: u64) {
    *bounds = Some(bounds.map_or((first, last), |(min, max)| (min.min(first), max.max(last))));
}
