//! Table writer: cuts the records of a feed into spans, and appends one file per span.
//!
//! Invariant: one log entry adds a file and moves the cursor past its records, and only if the
//! cursor is still the one before these records. So each row is in the table exactly once.

use weft_core::{
    address::NetworkKind,
    time::{Span, Time},
};
use weft_formats::Rules;
use weft_job::CommitMark;

use super::file::{SpanFile, show_file};
use crate::{
    coverage::{Coverage, Gap},
    delta::{DeltaLog, GENESIS_PROPERTY, RULES_PROPERTY, action::Action},
    failure::Failure,
    output::Output,
    rows::{RowBuffer, Table},
    source::{Feed, Record},
    store::HistoryStore,
};

/// Table properties with their defaults.
const SPAN_MS: (&str, u64) = ("weft.span_ms", 3_600_000);
const FILE_ROWS: (&str, u64) = ("weft.file_rows", 4_000_000);

const DAY_MS: u64 = 86_400_000;

/// Time after its end at which a span is closed although no later record has arrived.
const IDLE_DELAY: Span = Span::from_secs(60);

/// Settings of all tables of a job.
#[derive(Clone)]
pub(super) struct TableSettings {
    pub(super) genesis: String,
    pub(super) kind: NetworkKind,
    pub(super) feed: Feed,
    pub(super) span_ms: Option<u64>,
    pub(super) file_rows: Option<u32>,
    /// Whether a span is a whole day. Each private stream of a site has files of its own, and one
    /// per hour would give millions.
    pub(super) spans_days: bool,
    pub(super) accept_gap: bool,
}

/// Whether the source may continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    InOrder,
    /// Another writer has changed the cursor, so the source must continue there.
    Moved,
}

pub(super) struct TableWriter {
    log: DeltaLog,
    settings: TableSettings,
    span_ms: u64,
    file_rows: usize,
    /// Last position in the table or in `rows`.
    cursor: Option<u64>,
    /// Commit of the last record in the table or in `rows`.
    mark: Option<CommitMark>,
    /// Number of the open span since 1970.
    span: Option<u64>,
    /// Position and commit time of the first record in `rows`.
    first: Option<(u64, Time)>,
    rows: RowBuffer,
    output: Output,
}

impl TableWriter {
    /// Opens a table, or creates it.
    pub(super) async fn open(
        store: &HistoryStore,
        table: Table,
        settings: &TableSettings,
        output: Output,
    ) -> Result<Self, Failure> {
        let wanted = [(SPAN_MS, settings.span_ms), (FILE_ROWS, settings.file_rows.map(u64::from))];
        let log = match DeltaLog::load(store, table).await? {
            Some(log) => log,
            None => {
                let limits =
                    wanted.map(|((key, default), it)| (key, it.unwrap_or(default).to_string()));
                let fixed = [
                    (RULES_PROPERTY, Rules::LATEST.number().to_string()),
                    (GENESIS_PROPERTY, settings.genesis.clone()),
                ];
                let all =
                    limits.into_iter().chain(fixed).map(|(key, it)| (key.to_owned(), Some(it)));
                DeltaLog::create(store, table, all.collect()).await?
            }
        };
        log.check_network(&settings.genesis)?;
        log.check_writable()?;
        let [span_ms, file_rows] = wanted.map(|((key, default), wanted)| {
            let actual = log.property(key).and_then(|text| text.parse().ok()).unwrap_or(default);
            if wanted.is_some_and(|wanted| wanted != actual) {
                output.note(&format!("note: the table {} keeps {key} = {actual}", table.name()));
            }
            actual.max(1)
        });
        let Coverage { cursor, mark, .. } = Coverage::of(&log, &settings.feed);
        Ok(Self {
            cursor,
            mark,
            rows: RowBuffer::new(table, settings.kind, log.rules()?),
            log,
            settings: settings.clone(),
            span_ms: if settings.spans_days { DAY_MS } else { span_ms },
            file_rows: file_rows.min(FILE_ROWS.1).try_into().unwrap_or(usize::MAX),
            span: None,
            first: None,
            output,
        })
    }

    /// Position after which the writer needs records; `None` for a new table.
    pub(super) const fn cursor(&self) -> Option<u64> {
        self.cursor
    }

    pub(super) const fn mark(&self) -> Option<CommitMark> {
        self.mark
    }

    pub(super) const fn table(&self) -> Table {
        self.log.table
    }

    pub(super) const fn span_ms(&self) -> u64 {
        self.span_ms
    }

    pub(super) fn has_files(&self) -> bool {
        self.log.files().next().is_some()
    }

    /// The part of the feed that the log has.
    pub(super) fn coverage(&self) -> Coverage {
        Coverage::of(&self.log, &self.settings.feed)
    }

    pub(super) async fn push_all(&mut self, records: &[Record]) -> Result<Progress, Failure> {
        for record in records {
            if self.push(record).await? == Progress::Moved {
                return Ok(Progress::Moved);
            }
        }
        Ok(Progress::InOrder)
    }

    /// Closes a span that has ended. Only a sealed feed can be silent for a whole span.
    pub(super) async fn handle_idle(&mut self, now: Time) -> Result<Progress, Failure> {
        let current = now.before(IDLE_DELAY).as_millis() / self.span_ms;
        if self.span.is_some_and(|span| span < current) {
            return self.flush().await;
        }
        Ok(Progress::InOrder)
    }

    /// Closes the open span.
    pub(super) async fn flush(&mut self) -> Result<Progress, Failure> {
        let (Some(last), Some(_)) = (self.cursor, self.span.take()) else {
            return Ok(Progress::InOrder);
        };
        let before = self.logged();
        let mark = self.mark;
        self.log.refresh().await?;
        match (self.first.take(), self.rows.take()) {
            _ if self.logged() != before || before == Some(last) => {}
            (None, _) => self.advance(last, mark, Vec::new()).await.map(drop)?,
            (Some((first, committed)), batches) => {
                let stem = self.settings.feed.name(first);
                let file =
                    SpanFile::create(&self.log, &stem, committed, last, mark, batches).await?;
                let add = Action { add: Some(file.add.clone()), ..Action::default() };
                if self.advance(file.last, file.mark, vec![add]).await? {
                    show_file(&self.log, &file, self.output);
                }
            }
        }
        self.rewind();
        let is_own = (self.cursor, self.mark) == (Some(last), mark);
        Ok(if is_own { Progress::InOrder } else { Progress::Moved })
    }

    /// Sets the first cursor of the feed, unless the table has one.
    pub(super) async fn begin(&mut self, start: &Gap) -> Result<(), Failure> {
        if self.cursor.is_none() {
            self.log.refresh().await?;
            if self.logged().is_none() {
                self.advance(start.last(), None, start.actions(&self.settings.feed)).await?;
            }
            self.rewind();
        }
        Ok(())
    }

    /// The coverage, also with the start of a table of an earlier program.
    pub(super) async fn coverage_with_start(&self) -> Result<Coverage, Failure> {
        Coverage::with_start(&self.log, &self.settings.feed).await
    }

    /// Records the `start` of the whole history. Returns whether the table begins later than that,
    /// by its coverage `own`, and so gets a gap.
    pub(super) async fn extend(&mut self, mut own: Coverage, start: &Gap) -> Result<bool, Failure> {
        let recorded = self.coverage().start;
        let gap = own.extend(start);
        if own.start.is_none() || own.start == recorded {
            return Ok(false);
        }
        let parts = own.start.iter().chain(&gap);
        let actions = Vec::from_iter(parts.flat_map(|part| part.actions(&own.feed)));
        self.log.refresh().await?;
        let mut is_written = false;
        while !is_written && self.coverage().start == recorded {
            is_written = self.log.try_append("WRITE", actions.clone()).await?;
        }
        self.rewind();
        Ok(is_written && gap.is_some())
    }

    async fn push(&mut self, record: &Record) -> Result<Progress, Failure> {
        if self.cursor >= Some(record.position) {
            return Ok(Progress::InOrder);
        }
        let before = record.position - 1;
        let span = record.committed.as_millis() / self.span_ms;
        let is_next = self.cursor == Some(before);
        if (!is_next || self.span != Some(span)) && self.flush().await? == Progress::Moved {
            return Ok(Progress::Moved);
        }
        if !is_next {
            self.skip_to(before, record.committed).await?;
            if self.cursor != Some(before) {
                return Ok(Progress::Moved);
            }
        }
        self.rows.add(record);
        self.cursor = Some(record.cursor);
        self.span = Some(span);
        self.mark = record.mark.or(self.mark);
        if self.rows.rows() > 0 {
            self.first.get_or_insert((record.position, record.committed));
        }
        if self.rows.is_full(self.file_rows) { self.flush().await } else { Ok(Progress::InOrder) }
    }

    /// Records a gap up to `last`, unless another exporter moves the cursor.
    async fn skip_to(&mut self, last: u64, until: Time) -> Result<(), Failure> {
        self.log.refresh().await?;
        let feed = self.settings.feed.clone();
        if let Some(old) = self.cursor.filter(|_| self.logged() == self.cursor) {
            let failure = feed.gap(old, last + 1);
            if !self.settings.accept_gap {
                return Err(failure);
            }
            let since = self.mark.map_or(0, |mark| mark.time);
            let gap = Gap { positions: old + 1..=last, since, until: until.as_millis() };
            if self.advance(last, None, gap.actions(&feed)).await? {
                let table = self.log.table.name();
                self.output.note(&format!("note: gap in the table {table}: {}", failure.cause));
            }
        }
        self.rewind();
        Ok(())
    }

    /// Appends `actions` and sets the cursor, unless another exporter moves the cursor first. The
    /// history of that exporter must be compared with that of the source.
    async fn advance(
        &mut self,
        last: u64,
        mark: Option<CommitMark>,
        mut actions: Vec<Action>,
    ) -> Result<bool, Failure> {
        actions.extend(Coverage::advance(&self.settings.feed, last, mark));
        let expected = self.logged();
        while self.logged() == expected {
            if self.log.try_append("WRITE", actions.clone()).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Continues at the cursor of the log. No span is open.
    fn rewind(&mut self) {
        Coverage { cursor: self.cursor, mark: self.mark, .. } = self.coverage();
    }

    fn logged(&self) -> Option<u64> {
        self.log.cursor(&self.settings.feed.app_id())
    }
}
