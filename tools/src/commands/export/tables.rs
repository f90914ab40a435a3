//! Tables of the history: the arguments of `weft export --to`, and readings from `--history`.

use std::{
    collections::BTreeSet,
    io::{BufRead as _, BufReader},
};

use clap::value_parser;
use weft_client::host::{series::Selector, time_text::parse_span};
use weft_core::time::Time;
use weft_job::{Export, ExportedReading, Options, ReadingQuery, Remote, Source, Task};
use weft_sdk::query::{Query, wildcard_filter};

use crate::{
    data::{self, DataProcess},
    failure::Failure,
    output::Output,
};

/// Arguments for the tables of `--to`.
#[derive(Debug, clap::Args)]
pub(super) struct TableArgs {
    /// Time that one file of a new table covers, 5m to 1d [default: 1h]
    #[arg(long, value_name = "SPAN", value_parser = parse_file_span, requires = "to")]
    span: Option<u64>,
    /// Rows at which a file of a new table ends [default: 4000000]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=4_000_000))]
    #[arg(requires = "to")]
    file_rows: Option<u32>,
    /// Omit the tables for proofs, which take 2.6 kB per transaction
    #[arg(long, requires = "to")]
    no_proofs: bool,
    /// Allow a store that ignores conditional writes; then only one exporter may run
    #[arg(long, requires = "to")]
    single_writer: bool,
    /// Compare the existing tables with the ledger, as far as the node has it, and write nothing;
    /// missing rows give exit code 5, and so do gaps without --accept-gap
    #[arg(long, requires = "to", conflicts_with_all = ["span", "file_rows"])]
    check: bool,
    /// Add the rows that --check finds missing; rows that another engine has deleted stay deleted
    #[arg(long, requires = "check")]
    repair: bool,
}

impl TableArgs {
    /// Replaces this process by the exporter.
    pub(super) fn run(
        &self,
        source: Source,
        history: Remote,
        output: Output,
    ) -> Result<(), Failure> {
        let Self { span: span_ms, file_rows, no_proofs, single_writer, check, repair } = *self;
        let source = Source { once: source.once || check, ..source };
        let proofs = !no_proofs;
        let job = Export { source, history, span_ms, file_rows, proofs, single_writer };
        let mut options = Options::default();
        options.check = check;
        options.repair = repair;
        data::run_with(Task::Export(job), Selector::default(), options, output)
    }
}

/// A span divides a day, so that no file has commits of two days.
fn parse_file_span(text: &str) -> Result<u64, &'static str> {
    let ms = parse_span(text).map(|span| span.as_millis());
    let ms = ms.filter(|ms| *ms >= 300_000 && 86_400_000_u64.is_multiple_of(*ms));
    ms.ok_or("expected a span from 5m to 1d that divides a day, such as 15m or 6h")
}

/// Passes each reading of `query` in the tables of `history` to `write`.
pub(super) fn read(
    query: &Query,
    history: Remote,
    output: Output,
    mut write: impl FnMut(&ExportedReading) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let selection = &query.selection;
    let mut process = DataProcess::start(Task::Readings(ReadingQuery {
        history,
        stream: query.stream.to_string(),
        since: selection.since.map(Time::as_millis),
        until: selection.until.map(Time::as_millis),
        issuer: selection.issuer.clone().filter(|issuer| issuer != "all"),
    }))?;
    let mut issuers = BTreeSet::new();
    for line in process.0.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines()) {
        let line = line.map_err(Failure::failed)?;
        let Ok(reading) = serde_json::from_str::<ExportedReading>(&line) else {
            return process.finish().and(Err(Failure::failed("invalid output of weft-data")));
        };
        write(&reading)?;
        if issuers.len() < 2 {
            issuers.insert(reading.issuer);
        }
    }
    process.finish()?.iter().for_each(|note| output.note(note));
    if issuers.is_empty() && wildcard_filter(query.stream.as_str()).is_some() {
        let cause =
            format!("no readings of a stream named '{}'; --history takes no pattern", query.stream);
        if selection.since.is_none() && selection.until.is_none() {
            let next = "use `weft sql --csv` with `where stream like 'hall/%'`";
            return Err(Failure::usage(cause).next(next));
        }
        // A stream can have this name, and readings at other times.
        output.note(&format!("note: {cause}"));
    }
    if issuers.len() > 1 && selection.issuer.is_none() {
        output.note("note: the rows are of several accounts; select one with --issuer ADDRESS");
    }
    Ok(())
}
