//! `weft export --to`: writes the records of a source into tables, exactly once.
//!
//! Each table has its own cursor. The source continues at the lowest cursor, and a table skips the
//! records that it has.

pub(crate) mod check;
pub(crate) mod file;
pub(crate) mod network;
mod private;
mod table;
mod tables;
#[cfg(test)]
mod tests;

use std::{slice, time::Duration};

use serde_json::json;
use weft_job::Export;

use self::{
    network::NetworkFiles,
    private::PrivateExport,
    table::{Progress, TableSettings},
    tables::TableSet,
};
use crate::{
    coverage::{Coverage, describe_gaps},
    delta::DeltaLog,
    failure::{Exit, Failure},
    output::Output,
    rows::Table,
    source::{ERASURE_NOTE, Feed, Site, Source, omission_note},
    store::HistoryStore,
};

/// Pause between requests for the newest commits. Each such page adds one certificate.
const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn run(job: &Export, output: Output) -> Result<(), Failure> {
    let mut store = HistoryStore::open(&job.history)?;
    // Before the ledger is opened, so that the tables get the proofs of the listed chunks.
    let site = Site::open(&job.source, output).await?;
    let streams = match &site {
        Some(site) => site.streams().await?,
        None => Vec::new(),
    };
    let mut source = Source::open(&job.source, job.proofs, PAUSE, output).await?;
    if let Some(log) = DeltaLog::load(&store, Table::Readings).await? {
        log.check_network(&source.genesis.id().to_string())?;
    }
    store.prepare(job.single_writer, output).await?;
    if site.is_some() || source.feed != Feed::Ledger {
        store.close_to_others(&[Table::Readings.name(), Table::Chunks.name()])?;
    }
    let settings = TableSettings {
        genesis: source.genesis.id().to_string(),
        kind: source.genesis.kind,
        feed: source.feed.clone(),
        span_ms: job.span_ms,
        file_rows: job.file_rows,
        spans_days: false,
        accept_gap: job.source.accept_gap,
    };
    let written = tables_of(&source.feed, job.proofs);
    let mut tables = TableSet::open(&store, written, &settings, output).await?;
    let mut network = NetworkFiles::create(&store, &source, output).await?;
    source.resume(tables.resume()).await?;
    let mut private =
        site.map(|site| PrivateExport::new(site, &store, &settings, job.proofs, output));
    let reads_only_ledger = private.is_none() && source.feed == Feed::Ledger;
    let mut omitted = 0;
    if private.is_some() {
        output.note(ERASURE_NOTE);
    } else if reads_only_ledger {
        omitted = Site::count_streams(&job.source.node).await;
    }
    let omits = |tables: &TableSet| reads_only_ledger && (omitted > 0 || tables.has_chunks());
    if !job.source.once {
        report_gaps(&Vec::from_iter(tables.coverages()), output);
        if omits(&tables) {
            output.note(&omission_note(omitted));
        }
        output.note(&format!("exporting to {}; a file appears at the end of its span", store.url));
    }

    let span = tables.span();
    let ledger = copy(&mut source, Some(&mut network), &mut tables);
    let copied = match &mut private {
        None => ledger.await,
        // A gap in the ledger must not hold up readings of which the site has the only copy.
        Some(private) if job.source.once => private.pass(&streams).await.and(ledger.await),
        Some(private) => tokio::select! {
            copied = ledger => copied,
            Err(failure) = private.follow(span) => return Err(failure),
        },
    };
    if let Err(failure) = copied {
        return Err(tables.close_after(failure).await);
    }

    let gaps = report_gaps(&Vec::from_iter(tables.coverages()), output)
        + private.as_ref().map_or(0, PrivateExport::gaps);
    let omits_private = omits(&tables);
    if omits_private {
        output.note(&omission_note(omitted));
    }
    let url = &store.url;
    let until = tables.resume().cursor.map(|it| source.feed.name(it));
    let count = streams.len();
    let result = json!({
        "event": "done", "until": until, "gaps": gaps, "private_streams": count,
        "omits_private": omits_private,
    });
    output.show(&result, || match &until {
        Some(until) if gaps > 0 => format!("{url} ends with {until}, and has gaps"),
        Some(until) if omits_private => format!("{url} has the public data up to {until}"),
        Some(until) if private.is_some() => {
            format!("{url} has the ledger up to {until}, and the site's private streams ({count})")
        }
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
    mut network: Option<&mut NetworkFiles>,
    tables: &mut TableSet,
) -> Result<(), Failure> {
    loop {
        let records = source.next().await?;
        if let Some(network) = &mut network {
            network.add_handovers(records.as_deref().unwrap_or_default()).await?;
        }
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
