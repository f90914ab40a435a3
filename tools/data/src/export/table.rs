//! Table writer: cuts the records of a feed into spans, and appends one file per span.
//!
//! Invariant: one log entry adds a file and moves the cursor past its records, and only if the
//! cursor is before the first row of the file. So each row is in the table exactly once.

use serde_json::json;
use weft_core::{
    address::NetworkKind,
    time::{Span, Time},
};
use weft_formats::Rules;

use super::file::SpanFile;
use crate::{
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
        Ok(Self {
            cursor: log.cursor(&settings.feed.app_id()),
            rows: RowBuffer::new(table, settings.kind, log.rules()?),
            log,
            settings: settings.clone(),
            span_ms,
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
        self.log.refresh().await?;
        match (self.first.take(), self.rows.take()) {
            _ if self.logged() < before => {}
            (None, _) => self.advance(last, last, Vec::new()).await.map(drop)?,
            (Some((first, _)), _) if self.logged() >= Some(first) => {}
            (Some((first, committed)), batches) => {
                let stem = self.settings.feed.name(first);
                let file = SpanFile::create(&self.log, (&stem, committed), last, batches).await?;
                let (name, rows) =
                    (format!("{}/{}", self.log.table.name(), file.add.path), file.rows);
                let add = Action { add: Some(file.add), ..Action::default() };
                if self.advance(first, file.last, vec![add]).await? {
                    let value = json!({ "event": "file", "file": name, "rows": rows });
                    let noun = if rows == 1 { "row" } else { "rows" };
                    self.output.show(&value, || format!("wrote {name}: {rows} {noun}"));
                }
            }
        }
        self.cursor = self.logged();
        Ok(if self.cursor == Some(last) { Progress::InOrder } else { Progress::Moved })
    }

    async fn push(&mut self, record: &Record) -> Result<Progress, Failure> {
        if self.cursor >= Some(record.position) {
            return Ok(Progress::InOrder);
        }
        let (before, span) = (record.position - 1, record.committed.as_millis() / self.span_ms);
        let is_next = self.cursor == Some(before);
        if (!is_next || self.span != Some(span)) && self.flush().await? == Progress::Moved {
            return Ok(Progress::Moved);
        }
        if !is_next {
            self.skip_to(before).await?;
            if self.cursor != Some(before) {
                return Ok(Progress::Moved);
            }
        }
        self.rows.add(record);
        (self.cursor, self.span) = (Some(record.cursor), Some(span));
        if self.rows.rows() > 0 {
            self.first.get_or_insert((record.position, record.committed));
        }
        if self.rows.is_full(self.file_rows) { self.flush().await } else { Ok(Progress::InOrder) }
    }

    /// Sets the first cursor of the feed, or records a gap, unless another exporter moves the
    /// cursor.
    async fn skip_to(&mut self, cursor: u64) -> Result<(), Failure> {
        self.log.refresh().await?;
        let feed = self.settings.feed.clone();
        match self.cursor {
            _ if self.logged() != self.cursor => {}
            None => self.advance(0, cursor, Vec::new()).await.map(drop)?,
            Some(old) if self.settings.accept_gap => {
                let gap = Action::txn(format!("{}.gap.{}", feed.app_id(), old + 1), cursor);
                if self.advance(old + 1, cursor, vec![gap]).await? {
                    let (table, cause) = (self.log.table.name(), feed.gap(old, cursor + 1).cause);
                    self.output.note(&format!("note: gap in the table {table}: {cause}"));
                }
            }
            Some(old) => return Err(feed.gap(old, cursor + 1)),
        }
        self.cursor = self.logged();
        Ok(())
    }

    /// Appends `actions` and sets the cursor to `last`, unless the cursor has reached `first`.
    async fn advance(
        &mut self,
        first: u64,
        last: u64,
        mut actions: Vec<Action>,
    ) -> Result<bool, Failure> {
        actions.push(Action::txn(self.settings.feed.app_id(), last));
        // A cursor that has moved back needs the earlier records first.
        let expected = self.logged()..Some(first);
        while expected.contains(&self.logged()) {
            if self.log.try_append("WRITE", actions.clone()).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn logged(&self) -> Option<u64> {
        self.log.cursor(&self.settings.feed.app_id())
    }
}
