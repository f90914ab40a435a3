//! Sources of an export: the table or the pages of a node, or the tables of `--history`.

use weft_client::host::{
    FinalReading,
    series::{RunningSeries, SeriesPage},
};
use weft_job::ExportedReading;
use weft_sdk::query::{MergedQuery, Query};

use super::{Args, tables};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// Passes each selected reading in the tables at `url` to `write`.
pub(super) fn read_history(
    query: &Query,
    url: &str,
    args: &Args,
    output: Output,
    mut write: impl FnMut(&ExportedReading) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let history = args.remote.remote(url, &args.query.target)?;
    tables::read(query, history, output, |reading| {
        if query.selects(&reading.decoded) { write(reading) } else { Ok(()) }
    })
}

/// The statistics of the selected series.
pub(super) async fn summarise(
    query: &Query,
    args: &Args,
    output: Output,
) -> Result<SeriesPage, Failure> {
    let every = args.query.summary.every.as_deref();
    let Some(url) = &args.history else {
        let page = query.summarise(every, output.notes()).await?;
        if let Some(before) = page.pruned_before {
            check_pruning(query, before, None, args.partial, output).await?;
        }
        return Ok(page);
    };
    let mut running = RunningSeries::new(query.series_query(every)?, query.stream.as_str());
    read_history(query, url, args, output, |it| running.add(&it.decoded).map_err(Failure::usage))?;
    let page = running.finish();
    query.report_gaps(&page, output.notes());
    Ok(page)
}

/// Gives the notes and errors of the pages that a table of the node has replaced. Returns the
/// node's `pruned_before`.
pub(super) async fn check_table(
    query: &Query,
    merged: &MergedQuery,
    args: &Args,
    output: Output,
) -> Result<Option<u64>, Failure> {
    let mut pruned_before = merged.listed_pruning;
    for stream in merged.queries() {
        let page = stream.report_issuers(output.notes()).await?;
        pruned_before = pruned_before.max(page.and_then(|page| page.pruned_before));
    }
    if let Some(before) = pruned_before {
        check_pruning(query, before, None, args.partial, output).await?;
    }
    Ok(pruned_before)
}

/// Passes each reading of `query` at the node to `write`. Returns the node's `pruned_before`.
pub(super) async fn read_node(
    query: &Query,
    mut merged: MergedQuery,
    args: &Args,
    output: Output,
    mut write: impl FnMut(&ExportedReading) -> Result<(), Failure>,
) -> Result<Option<u64>, Failure> {
    let mut pruned_before = None;
    let mut position = None;
    loop {
        let reading = merged.next_reading(output.notes()).await?;
        if let Some(before) = merged.pruned_before.filter(|before| pruned_before < Some(*before)) {
            check_pruning(query, before, position, args.partial, output).await?;
            pruned_before = Some(before);
        }
        let Some(reading) = reading else { return Ok(pruned_before) };
        let FinalReading { decoded, stream, issuer, commit, leaf, committed, .. } = reading;
        position = Some(decoded.time);
        write(&ExportedReading { decoded, stream, issuer, commit, leaf, committed })?;
    }
}

/// Fails if the node deleted readings that the export still needs. `position` is the time of the
/// last written row.
async fn check_pruning(
    query: &Query,
    before: u64,
    position: Option<u64>,
    partial: bool,
    output: Output,
) -> Result<(), Failure> {
    let pruning = query.describe_pruning(before);
    match position.or(query.selection.since.map(|since| since.as_millis())) {
        Some(start) if start >= before => {}
        Some(start) if !partial => {
            let cause = format!("{pruning}; the export needs those from {}", query.format(start));
            let next = match query.history_url().await {
                Some(url) => format!("repeat the command with --history {url}, or with --partial"),
                None => "select an archive node with --node, or repeat the command with --partial"
                    .to_owned(),
            };
            return Err(Failure::new(Exit::NotFound, cause).next(next));
        }
        Some(_) | None => output.note(&format!("note: {pruning}")),
    }
    Ok(())
}
