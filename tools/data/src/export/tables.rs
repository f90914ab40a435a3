//! Table set: the writers of all tables of one feed.
//!
//! Invariant: all tables have one start, which is in a log before the first row. A table that a
//! crash or `--no-proofs` has left without a cursor begins there, not where the others continue.

use std::time::Duration;

use weft_api::machine_time;

use super::table::{Progress, TableSettings, TableWriter};
use crate::{
    coverage::{Coverage, Gap, earliest_start},
    failure::{Exit, Failure},
    output::Output,
    rows::Table,
    source::{Record, Resume},
    store::HistoryStore,
};

/// The rows of both histories would have equal keys, so the tables cannot continue.
pub(super) const CHOICES: &str = "select a node with the history of the tables with --node, or \
                                  keep these tables and export to a new location";

pub(super) struct TableSet {
    writers: Vec<TableWriter>,
    /// Whether this run has recorded that an earlier program began a table too late.
    pub(super) has_found_gap: bool,
    output: Output,
}

impl TableSet {
    /// Opens the tables, or creates them.
    pub(super) async fn open(
        store: &HistoryStore,
        tables: impl Iterator<Item = Table>,
        settings: &TableSettings,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut set = Self { writers: Vec::new(), has_found_gap: false, output };
        for table in tables {
            set.writers.push(TableWriter::open(store, table, settings, output).await?);
        }
        set.align().await.map(|()| set)
    }

    /// The place at which the source continues. A table without a cursor needs the oldest record.
    pub(super) fn resume(&self) -> Resume {
        let marks = self.writers.iter().filter_map(TableWriter::mark).collect();
        let cursor = self.writers.iter().map(TableWriter::cursor).min().flatten();
        Resume { cursor, marks, choices: CHOICES }
    }

    pub(super) fn coverages(&self) -> impl Iterator<Item = (Table, Coverage)> {
        self.writers.iter().map(|writer| (writer.table(), writer.coverage()))
    }

    /// The time that one file covers.
    pub(super) fn span(&self) -> Duration {
        Duration::from_millis(self.writers.first().map_or(0, TableWriter::span_ms))
    }

    /// Whether the tables list sealed batches.
    pub(super) fn has_chunks(&self) -> bool {
        self.writers.iter().any(|writer| writer.table() == Table::Chunks && writer.has_files())
    }

    /// Passes one result of the source to the tables. `None` is the end of the source.
    pub(super) async fn write(&mut self, records: Option<&[Record]>) -> Result<Progress, Failure> {
        if let Some([oldest, ..]) = records
            && let Some(new) = self.writers.iter_mut().find(|writer| writer.cursor().is_none())
        {
            // The first log decides between exporters whose nodes have other oldest records.
            let start = Gap::start(oldest.position - 1, oldest.committed.as_millis());
            new.begin(&start).await?;
            self.align().await?;
            if self.resume().cursor != Some(start.last()) {
                return Ok(Progress::Moved);
            }
        }
        for writer in &mut self.writers {
            let progress = match records {
                None => writer.flush().await?,
                Some([]) => writer.handle_idle(machine_time()).await?,
                Some(records) => writer.push_all(records).await?,
            };
            if progress == Progress::Moved {
                return Ok(progress);
            }
        }
        Ok(Progress::InOrder)
    }

    /// Writes the open spans after the `failure` that ends the export, unless the store has failed.
    /// If the node has pruned or lost their records, the spans are the only copy.
    pub(super) async fn close_after(&mut self, mut failure: Failure) -> Failure {
        for writer in &mut self.writers {
            if failure.exit == Exit::Failed {
                break;
            }
            match writer.flush().await {
                Err(later) if later.exit == Exit::Failed => failure = later,
                Err(refusal) => self.output.note(&format!("note: {}", refusal.cause)),
                Ok(_) => {}
            }
        }
        failure
    }

    /// Gives all tables the earliest start that one of them has.
    async fn align(&mut self) -> Result<(), Failure> {
        let mut coverages = Vec::new();
        for writer in &self.writers {
            coverages.push(writer.coverage_with_start().await?);
        }
        let Some(start) = earliest_start(coverages.iter()) else { return Ok(()) };
        let has_rows = coverages.iter().any(|it| it.cursor > Some(start.last()));
        for (writer, own) in self.writers.iter_mut().zip(coverages) {
            if own.cursor.is_some() {
                self.has_found_gap |= writer.extend(own, &start).await?;
                continue;
            }
            writer.begin(&start).await?;
            if has_rows {
                let name = writer.table().name();
                self.output.note(&format!(
                    "note: the table {name} begins with the others; if you have erased a sensor, \
                     repeat that after this export"
                ));
            }
        }
        Ok(())
    }
}
