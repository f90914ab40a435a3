//! `weft export --to --check`: compares tables with their source, and adds missing rows on request.
//!
//! The ledger is compared row by row. A sealed feed is read only where the tables record a gap,
//! because each read leaves an access receipt.

mod identity;
pub(super) mod table;

use std::time::Duration;

use serde_json::json;
use weft_job::Export;

use self::table::{TableCheck, Tally};
use super::{network::NetworkFiles, report_gaps, tables::CHOICES, tables_of};
use crate::{
    coverage::{Coverage, earliest_start},
    delta::DeltaLog,
    failure::{Exit, Failure},
    output::Output,
    rows::Table,
    source::{Feed, Resume, Source},
    store::HistoryStore,
};

pub(crate) async fn run(job: &Export, output: Output) -> Result<(), Failure> {
    let repair = job.repair;
    let mut store = HistoryStore::open(&job.history)?;
    let mut source = Source::open(&job.source, job.proofs, Duration::ZERO, output).await?;
    let genesis = source.genesis.id().to_string();
    DeltaLog::open(&store, Table::Readings).await?.check_network(&genesis)?;
    let mut network = None;
    if repair {
        store.prepare(job.single_writer, output).await?;
        network = Some(NetworkFiles::create(&store, &source, output).await?);
    }
    let mut checks = Vec::new();
    let mut unwritten = Vec::new();
    for table in tables_of(&source.feed, job.proofs) {
        match DeltaLog::load(&store, table).await? {
            Some(log) if log.cursor(&source.feed.app_id()).is_some() => {
                log.check_network(&genesis)?;
                let feed = &source.feed;
                let kind = source.genesis.kind;
                checks.push(TableCheck::open(log, feed, kind, repair, output).await?);
            }
            // A history of `--no-proofs` has no such table.
            None if table.is_for_proofs() => {}
            _ => unwritten.push(table.name()),
        }
    }
    let marks = checks.iter().filter_map(|check| check.coverage().mark).collect();
    let needed = Vec::from_iter(checks.iter().filter_map(TableCheck::needed));
    let cursor = needed.iter().map(|(after, _)| *after).min().flatten();
    source.resume(Resume { cursor, marks, choices: CHOICES }).await?;
    let end = needed.iter().map(|(_, last)| *last).max();
    let mut reached = None;
    while reached < end
        && let Some(records) = source.next().await?
    {
        if let Some(network) = &mut network {
            network.add_handovers(&records).await?;
        }
        for check in &mut checks {
            check.push_all(&records).await?;
        }
        reached = records.last().map(|record| record.cursor).or(reached);
    }
    let mut missing = 0;
    for check in &mut checks {
        let tally = check.finish().await?;
        report(check, &tally, repair, output);
        missing += tally.missing;
    }
    if missing > 0 && checks.iter().any(TableCheck::may_have_deletions) {
        output
            .note("note: a repair can add rows of an erased sensor; repeat each erasure after it");
    }
    let gaps = report_gaps(&aligned(&checks), output);
    let missing = if repair { 0 } else { missing };
    let gaps = if job.source.accept_gap { 0 } else { gaps };
    conclude(&store.url, &unwritten, missing, gaps)
}

/// The coverages as an exporter would record them: a table that begins late has a gap.
fn aligned(checks: &[TableCheck]) -> Vec<(Table, Coverage)> {
    let mut tables = Vec::from_iter(checks.iter().map(|it| (it.table(), it.coverage().clone())));
    if let Some(start) = earliest_start(checks.iter().map(TableCheck::coverage)) {
        for (_, coverage) in &mut tables {
            coverage.extend(&start);
        }
    }
    tables
}

fn report(check: &TableCheck, tally: &Tally, repair: bool, output: Output) {
    let Tally { rows, missing, deleted, undecided, repeated, foreign, .. } = *tally;
    let table = check.table().name();
    let feed = &check.coverage().feed;
    let names = |(first, last)| [first, last].map(|position| feed.name(position));
    let compared = tally.compared.map(names);
    let lacking = tally.lacking.map(names);
    let value = json!({
        "event": "checked", "table": table, "compared": compared, "rows": rows,
        "missing": missing, "missing_between": lacking, "added": if repair { missing } else { 0 },
        "deleted": deleted, "undecided": undecided, "repeated": repeated,
        "of_another_history": foreign,
    });
    output.show(&value, || {
        let Some([first, last]) = &compared else {
            return match feed {
                Feed::Ledger => format!("{table}: the node has none of its commits"),
                Feed::Sealed(_) => format!("{table}: no gap to fill; other chunks are not checked"),
            };
        };
        let mut text = format!("{table}: {rows} rows from {first} to {last}; {missing} ");
        text.push_str(if repair { "added" } else { "missing" });
        text.extend(lacking.iter().map(|[first, last]| format!(", between {first} and {last}")));
        let others = [
            (deleted, "deleted or updated by another engine"),
            (undecided, "absent, but the log no longer tells whether they were deleted"),
            (repeated, "further copies of rows"),
            (foreign, "further rows of another history"),
        ];
        text.extend(
            others.iter().filter(|it| it.0 > 0).map(|(rows, what)| format!("; {rows} {what}")),
        );
        text
    });
}

fn conclude(url: &str, unwritten: &[&str], missing: u64, gaps: usize) -> Result<(), Failure> {
    if !unwritten.is_empty() {
        let cause = format!("{url} has no export of this source in: {}", unwritten.join(", "));
        return Err(Failure::new(Exit::NotFound, cause).next("run the command without --check"));
    }
    if missing > 0 {
        return Err(Failure::new(Exit::NotFound, format!("rows that {url} lacks: {missing}"))
            .next("add them with --check --repair"));
    }
    if gaps > 0 {
        let next = "run --check --repair with a source that has the data, or pass --accept-gap";
        return Err(Failure::new(Exit::NotFound, format!("gaps of {url}: {gaps}")).next(next));
    }
    Ok(())
}
