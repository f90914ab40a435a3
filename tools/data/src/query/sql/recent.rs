//! Unfinished span: the rows after the cursors of the tables, from a node.

use std::time::Duration;

use arrow_array::RecordBatch;
use weft_job::Sql;

use crate::{
    coverage::Coverage,
    delta::DeltaLog,
    failure::{Exit, Failure},
    output::Output,
    rows::RowBuffer,
    source::{Feed, Resume, Source},
};

/// Maximum number of rows per table.
const ROWS_MAX: usize = 4_000_000;

/// Returns the further rows of each table. A node that cannot give them causes a note.
pub(super) async fn read(
    job: &Sql,
    logs: &[DeltaLog],
    output: Output,
) -> Result<Option<Vec<Vec<RecordBatch>>>, Failure> {
    let Some(node) = job.node.as_ref().filter(|_| !logs.is_empty()) else { return Ok(None) };
    let node =
        weft_job::Node { url: node.url.clone(), ca: node.ca.clone(), token: node.token.clone() };
    let source = weft_job::Source {
        node,
        sealed: None,
        accept_gap: false,
        once: true,
        with_private: false,
        committee: None,
    };
    match fetch(&source, logs, output).await {
        Err(failure) if failure.exit != Exit::Failed => {
            output.note(&format!("note: the result has only exported rows: {}", failure.cause));
            Ok(None)
        }
        result => result,
    }
}

async fn fetch(
    job: &weft_job::Source,
    logs: &[DeltaLog],
    output: Output,
) -> Result<Option<Vec<Vec<RecordBatch>>>, Failure> {
    let proofs = logs.iter().any(|log| log.table.is_for_proofs());
    let mut source = Source::open(job, proofs, Duration::ZERO, output).await?;
    let mut tables = Vec::new();
    for log in logs {
        log.check_network(&source.genesis.id().to_string())?;
        tables.push((
            log.cursor(&Feed::Ledger.app_id()),
            RowBuffer::new(log.table, source.genesis.kind, log.rules()?),
        ));
    }
    // A table without this cursor has only sealed streams.
    let Some(mut cursor) = tables.iter().filter_map(|(cursor, _)| *cursor).min() else {
        return Ok(None);
    };
    let marks = Vec::from_iter(logs.iter().filter_map(|it| Coverage::of(it, &Feed::Ledger).mark));
    let last = source.node.status().await?.finality.committed;
    // A query does not wait for the node.
    if marks.iter().any(|mark| mark.index > last) {
        return Err(Failure::usage("the node lacks commits that the tables have"));
    }
    source.resume(Resume { cursor: Some(cursor), marks, choices: "" }).await?;
    while let Some(records) = source.next().await? {
        if records.is_empty() {
            return Err(Failure::new(Exit::Refused, "the node certifies no commits"));
        }
        for record in records {
            if record.position != cursor + 1 {
                return Err(Feed::Ledger.gap(cursor, record.position));
            }
            cursor = record.cursor;
            let behind =
                tables.iter_mut().filter(|(own, _)| own.is_some_and(|own| own < record.position));
            behind.for_each(|(_, rows)| rows.add(&record));
        }
        if tables.iter().any(|(_, rows)| rows.is_full(ROWS_MAX)) {
            return Err(Failure::usage("the tables are too far behind; run `weft export --to`"));
        }
    }
    Ok(Some(tables.iter_mut().map(|(_, rows)| rows.take().collect()).collect()))
}
