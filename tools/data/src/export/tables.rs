//! Table set: the writers of all tables of one feed.
//!
//! Invariant: all tables have one start, which is in a log before the first row. A table that a
//! crash or `--no-proofs` has left without a cursor begins there, not where the others continue.

use weft_client::host::machine_time;

use super::table::{Progress, TableSettings, TableWriter};
use crate::{
    coverage::{Coverage, Gap},
    failure::Failure,
    output::Output,
    rows::Table,
    source::{Record, Resume},
    store::HistoryStore,
};

/// The rows of both histories would have equal keys, so the tables cannot continue.
pub(super) const CHOICES: &str = "select a node with the history of the tables with --node, or \
                                  keep these tables and export to a new location";

pub(super) struct TableSet(Vec<TableWriter>);

impl TableSet {
    /// Opens the tables, or creates them.
    pub(super) async fn open(
        store: &HistoryStore,
        tables: impl Iterator<Item = Table>,
        settings: &TableSettings,
        output: Output,
    ) -> Result<Self, Failure> {
        let mut set = Self(Vec::new());
        for table in tables {
            set.0.push(TableWriter::open(store, table, settings, output).await?);
        }
        set.align().await.map(|()| set)
    }

    /// The place at which the source continues. A table without a cursor needs the oldest record.
    pub(super) fn resume(&self) -> Resume {
        let marks = self.0.iter().filter_map(TableWriter::mark).collect();
        let cursor = self.0.iter().map(TableWriter::cursor).min().flatten();
        Resume { cursor, marks, choices: CHOICES }
    }

    pub(super) fn coverages(&self) -> impl Iterator<Item = (Table, Coverage)> {
        self.0.iter().map(|writer| (writer.table(), writer.coverage()))
    }

    /// Passes one result of the source to the tables. `None` is the end of the source.
    pub(super) async fn write(&mut self, records: Option<&[Record]>) -> Result<Progress, Failure> {
        if let Some([oldest, ..]) = records
            && let Some(new) = self.0.iter_mut().find(|writer| writer.cursor().is_none())
        {
            // The first log decides between exporters whose nodes have other oldest records.
            let start = Gap::start(oldest.position - 1, oldest.committed.as_millis());
            new.begin(&start).await?;
            self.align().await?;
            if self.resume().cursor != Some(start.last()) {
                return Ok(Progress::Moved);
            }
        }
        for writer in &mut self.0 {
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

    /// Gives all tables the earliest start that one of them has.
    async fn align(&mut self) -> Result<(), Failure> {
        let mut starts = Vec::new();
        for writer in &self.0 {
            starts.push(writer.start().await?);
        }
        let Some(start) = starts.iter().flatten().min_by_key(|it| it.last()) else { return Ok(()) };
        for (writer, own) in self.0.iter_mut().zip(&starts) {
            match own {
                Some(own) => writer.extend(own, start).await?,
                None => writer.begin(start).await?,
            }
        }
        Ok(())
    }
}
