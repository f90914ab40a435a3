//! `weft export --to`: writes the records of a source into tables, exactly once.
//!
//! Each table has its own cursor. The source continues at the lowest cursor, and a table skips the
//! records that it has.

mod file;
pub(crate) mod network;
mod table;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde_json::json;
use weft_client::host::machine_time;
use weft_job::Export;

use self::{
    network::NetworkFiles,
    table::{Progress, TableSettings, TableWriter},
};
use crate::{
    delta::DeltaLog,
    failure::Failure,
    output::Output,
    rows::Table,
    source::{Feed, Record, Source},
    store::HistoryStore,
};

/// Pause between requests for the newest commits. Each such page adds one certificate.
const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn run(job: &Export, output: Output) -> Result<(), Failure> {
    let mut store = HistoryStore::open(&job.history)?;
    let mut source = Source::open(&job.source, job.proofs, PAUSE, output).await?;
    if let Some(log) = DeltaLog::load(&store, Table::Readings).await? {
        log.check_network(&source.genesis.id().to_string())?;
    }
    store.prepare(job.single_writer, output).await?;
    let settings = TableSettings {
        genesis: source.genesis.id().to_string(),
        kind: source.genesis.kind,
        feed: source.feed.clone(),
        span_ms: job.span_ms,
        file_rows: job.file_rows,
        accept_gap: job.source.accept_gap,
    };
    let mut writers = Vec::new();
    for table in Table::ALL.into_iter().filter(|table| is_written(*table, &source.feed, job.proofs))
    {
        writers.push(TableWriter::open(&store, table, &settings, output).await?);
    }
    let mut network = NetworkFiles::create(&store, &source, output).await?;
    source.seek(lowest_cursor(&writers));
    if !job.source.once {
        output.note(&format!("exporting to {}; a file appears at the end of its span", store.url));
    }
    loop {
        let records = source.next().await?;
        network.add_handovers(records.as_deref().unwrap_or_default()).await?;
        match write(&mut writers, records.as_deref()).await? {
            Progress::Moved => source.seek(lowest_cursor(&writers)),
            Progress::InOrder if records.is_none() => break,
            Progress::InOrder => {}
        }
    }
    let until = lowest_cursor(&writers).map(|cursor| source.feed.name(cursor));
    output.show(&json!({ "event": "done", "until": until }), || match &until {
        Some(until) => format!("{} is complete up to {until}", store.url),
        None => "nothing is final yet".to_owned(),
    });
    Ok(())
}

const fn is_written(table: Table, feed: &Feed, proofs: bool) -> bool {
    match feed {
        Feed::Ledger => proofs || !table.is_for_proofs(),
        Feed::Sealed(_) => matches!((table, proofs), (Table::Readings, _) | (Table::Chunks, true)),
    }
}

/// A new table begins where the others continue.
fn lowest_cursor(writers: &[TableWriter]) -> Option<u64> {
    writers.iter().filter_map(TableWriter::cursor).min()
}

/// Passes one result of the source to the tables. `None` is the end of the source.
async fn write(
    writers: &mut [TableWriter],
    records: Option<&[Record]>,
) -> Result<Progress, Failure> {
    for writer in writers {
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
