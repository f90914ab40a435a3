//! `weft export --to`: writes the records of a source into tables, exactly once.
//!
//! Each table has its own cursor. The source continues at the lowest cursor, and a table skips the
//! records that it has.

pub(crate) mod check;
pub(crate) mod file;
pub(crate) mod network;
mod table;
mod tables;
#[cfg(test)]
mod tests;

use std::{path::Path, slice, time::Duration};

use serde_json::json;
use weft_job::Export;

use self::{
    network::NetworkFiles,
    table::{Progress, TableSettings},
    tables::TableSet,
};
use crate::{
    coverage::{Coverage, describe_gaps},
    delta::DeltaLog,
    failure::{Exit, Failure},
    output::Output,
    rows::Table,
    source::{Feed, Source},
    store::HistoryStore,
};

/// Pause between requests for the newest commits. Each such page adds one certificate.
const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn run(job: &Export, key: Option<&Path>, output: Output) -> Result<(), Failure> {
    let mut store = HistoryStore::open(&job.history)?;
    let mut source = Source::open(&job.source, key, job.proofs, PAUSE, output).await?;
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
    let written = tables_of(&source.feed, job.proofs);
    let mut tables = TableSet::open(&store, written, &settings, output).await?;
    let mut network = NetworkFiles::create(&store, &source, output).await?;
    source.resume(tables.resume()).await?;
    if !job.source.once {
        report_gaps(&Vec::from_iter(tables.coverages()), output);
        output.note(&format!("exporting to {}; a file appears at the end of its span", store.url));
    }
    if let Err(failure) = copy(&mut source, &mut network, &mut tables).await {
        return Err(tables.close_after(failure).await);
    }
    let gaps = report_gaps(&Vec::from_iter(tables.coverages()), output);
    let url = &store.url;
    let until = tables.resume().cursor.map(|it| source.feed.name(it));
    output.show(&json!({ "event": "done", "until": until, "gaps": gaps }), || match &until {
        Some(until) if gaps > 0 => format!("{url} ends with {until}, and has gaps"),
        Some(until) => format!("{url} is complete up to {until}"),
        None => "nothing is final yet".to_owned(),
    });
    if tables.has_found_gap && !job.source.accept_gap {
        let cause =
            format!("an earlier export has left out rows of {url}; the gap is now recorded");
        return Err(Failure::new(Exit::NotFound, cause).next("add the rows with --check --repair"));
    }
    Ok(())
}

/// Writes records up to the end of the source.
async fn copy(
    source: &mut Source,
    network: &mut NetworkFiles,
    tables: &mut TableSet,
) -> Result<(), Failure> {
    loop {
        let records = source.next().await?;
        network.add_handovers(records.as_deref().unwrap_or_default()).await?;
        match tables.write(records.as_deref()).await? {
            Progress::Moved => source.resume(tables.resume()).await?,
            Progress::InOrder if records.is_none() => return Ok(()),
            Progress::InOrder => {}
        }
    }
}

/// The tables that get rows of a feed.
fn tables_of(feed: &Feed, proofs: bool) -> impl Iterator<Item = Table> {
    Table::ALL.into_iter().filter(move |table| match feed {
        Feed::Ledger => proofs || !table.is_for_proofs(),
        Feed::Sealed(_) => matches!((table, proofs), (Table::Readings, _) | (Table::Chunks, true)),
    })
}

/// Names the gaps of all tables and the start of the first, which all share. Returns the number of
/// gaps.
fn report_gaps(tables: &[(Table, Coverage)], output: Output) -> usize {
    for (number, (table, coverage)) in tables.iter().enumerate() {
        let notes =
            describe_gaps(*table, slice::from_ref(coverage), |it| it.first() > 0 || number == 0);
        notes.iter().for_each(|note| output.note(note));
    }
    let gaps = tables.iter().map(|(_, coverage)| coverage.gaps.len()).sum();
    if gaps > 0 {
        output.note(
            "note: `weft export --to .. --check --repair` fills gaps from a source that \
             has the data",
        );
    }
    gaps
}
