//! Tests of the exporter on a store in memory, and their common parts.

mod checks;
mod one_table;
mod stops;

use arrow_json::LineDelimitedWriter;
use weft_core::address::NetworkKind;

use super::{
    table::{Progress, TableSettings},
    tables::TableSet,
    tables_of,
};
use crate::{
    delta::DeltaLog,
    failure::Failure,
    output::Output,
    parquet_file::StoredFile,
    rows::Table,
    source::{Feed, Record},
    store::HistoryStore,
};

/// Records per page.
const PAGE: usize = 3;

/// One run with `--once` at a node that has `records`.
async fn export(
    store: &HistoryStore,
    records: &[Record],
    proofs: bool,
    accept_gap: bool,
) -> Result<TableSet, Failure> {
    let (genesis, kind, feed) = ("a".to_owned(), NetworkKind::Test, Feed::Ledger);
    let settings = TableSettings {
        genesis,
        kind,
        feed,
        span_ms: None,
        file_rows: None,
        spans_days: false,
        accept_gap,
    };
    let written = tables_of(&settings.feed, proofs);
    let mut tables = TableSet::open(store, written, &settings, Output::new(true)).await?;
    'seek: loop {
        let cursor = tables.resume().cursor;
        let rest = records.split_at(records.partition_point(|it| Some(it.position) <= cursor)).1;
        for page in rest.chunks(PAGE).map(Some).chain([None]) {
            if tables.write(page).await? == Progress::Moved {
                continue 'seek;
            }
        }
        return Ok(tables);
    }
}

/// The records from a commit on, as a node has them that has pruned.
fn from_commit(records: &[Record], commit: u64) -> &[Record] {
    records.split_at(records.partition_point(|record| record.commit() < commit)).1
}

/// The sorted rows of each table, as JSON.
async fn rows(store: &HistoryStore) -> Vec<Vec<String>> {
    let mut tables = Vec::new();
    for table in Table::ALL {
        let mut lines = LineDelimitedWriter::new(Vec::new());
        for (name, add) in DeltaLog::open(store, table).await.unwrap().files() {
            let file = StoredFile::open(store, &name, add.size).await.unwrap();
            let mut batches = file.read(|_| true).unwrap();
            while let Some(mut batch) = batches.next().await.unwrap() {
                // The JSON writer knows no zone by its name. `commit` determines these times.
                for name in ["time", "committed"] {
                    batch.schema().index_of(name).map(|at| batch.remove_column(at)).ok();
                }
                lines.write(&batch).unwrap();
            }
        }
        let text = String::from_utf8(lines.into_inner()).unwrap();
        let mut rows = Vec::from_iter(text.lines().map(str::to_owned));
        rows.sort();
        tables.push(rows);
    }
    tables
}

/// The rows of an undisturbed export.
async fn expected_rows(records: &[Record]) -> Vec<Vec<String>> {
    let store = HistoryStore::in_memory();
    export(&store, records, true, false).await.unwrap();
    rows(&store).await
}
