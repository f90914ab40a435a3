//! Sources of an export: the table or the pages of a node, or the tables of `--history`.
//!
//! Invariant: the export has the same bytes as one from pages. The table goes to a temporary file
//! first, so after any failure or doubt the export starts again with pages.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write},
};

use clap::value_parser;
use csv::{ByteRecord, Reader, Writer};
use weft_api::{
    FinalReading,
    content::table::CellStyle,
    series::{RunningSeries, SeriesPage},
    time_text::parse_span,
};
use weft_core::time::Time;
use weft_job::{Export, ExportedReading, ReadingQuery, Remote, Source, Task};
use weft_sdk::query::{MergedQuery, Query};
use weft_text::parse::wildcard_filter;

use super::{Args, Summary};
use crate::{
    data::DataProcess,
    failure::{Exit, Failure},
    output::Output,
    print::table::{
        rows::{CellFormat, io_error},
        wide::report_missing,
    },
};

const TIME: &str = "time";

/// The column of binary content. Only pages tell a sealed batch from other binary content.
const BINARY: &str = "data (hex)";

/// Passes each selected reading in the tables at `url` to `write`.
pub(super) fn read_history(
    query: &Query,
    url: &str,
    args: &Args,
    output: Output,
    mut write: impl FnMut(&ExportedReading) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let history = args.remote.remote(url, &args.query.target)?;
    read_tables(query, history, output, |reading| {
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

/// A complete table of the node.
pub(super) struct NodeTable {
    spool: File,
    /// Columns of `--columns`; empty for all columns.
    selected: Vec<String>,
    /// Position in the table of each column of the export.
    sources: Vec<usize>,
    /// Whether each column of the table has a value.
    is_used: Vec<bool>,
    summary: Summary,
}

impl NodeTable {
    /// `None` if the export needs pages.
    pub(super) async fn download(
        query: &Query,
        selected: &[String],
        style: CellStyle,
        spool: File,
    ) -> Option<Self> {
        // The table of a node without an index of series costs more than its pages.
        let newest = query.newest_times().await?;
        let mut columns = Vec::new();
        if !selected.is_empty() {
            for name in [TIME, BINARY].into_iter().chain(selected.iter().map(String::as_str)) {
                if !columns.iter().any(|known| known == name) {
                    columns.push(name.to_owned());
                }
            }
        }
        let mut download = query.download(&columns, style).await.ok()?;
        let mut writer = BufWriter::new(&spool);
        let mut is_whole_row = false;
        while let Some(bytes) = download.next_bytes().await.ok()? {
            writer.write_all(&bytes).ok()?;
            is_whole_row = bytes.last().map_or(is_whole_row, |last| *last == b'\n');
        }
        writer.into_inner().ok().filter(|_| is_whole_row)?;
        let sources = selected.iter().filter_map(|name| columns.iter().position(|it| it == name));
        let mut table = Self {
            spool,
            selected: selected.to_vec(),
            sources: sources.collect(),
            is_used: Vec::new(),
            summary: Summary::default(),
        };
        let (last_time, last_rows) = table.scan()?;
        // A proxy that speaks HTTP/1.0 to the node passes an aborted table on as a complete one.
        let end = newest.values().flatten().max().map_or(&[][..], String::as_bytes);
        let streams = newest.values().filter(|times| times.iter().any(|it| it.as_bytes() == end));
        ((last_time.as_slice(), last_rows) >= (end, streams.count())).then_some(table)
    }

    /// Checks all rows. Returns the time of the last row, and the number of rows with that time.
    fn scan(&mut self) -> Option<(Vec<u8>, usize)> {
        let mut reader = rows_of(&self.spool).ok()?;
        let header = reader.byte_headers().ok()?;
        let binary = header.iter().position(|name| name == BINARY.as_bytes());
        self.is_used = vec![false; header.len()];
        let mut row = ByteRecord::new();
        let mut last_time = Vec::new();
        let mut last_rows = 0;
        let mut time_ms = 0;
        while reader.read_byte_record(&mut row).ok()? {
            let time = row.get(0)?;
            if time != last_time {
                time_ms = parse_time(time)?;
                last_time = time.to_vec();
                last_rows = 0;
            }
            last_rows += 1;
            self.summary.add(time_ms, 1);
            self.is_used.iter_mut().zip(&row).for_each(|(used, cell)| *used |= !cell.is_empty());
        }
        let has_binary = binary.is_some_and(|at| self.is_used.get(at) == Some(&true));
        (!has_binary).then_some((last_time, last_rows))
    }

    /// Writes the selected columns, with times in the selected zone.
    pub(super) fn write(
        self,
        mut writer: Box<dyn Write>,
        format: &CellFormat,
        output: Output,
    ) -> io::Result<Summary> {
        let Self { spool, selected, mut sources, is_used, summary } = self;
        let unused =
            selected.iter().zip(&sources).filter(|(_, at)| is_used.get(**at) != Some(&true));
        report_missing(unused.map(|(name, _)| name), output);
        if selected.is_empty() {
            sources.extend(0..is_used.len());
        }
        writer.write_all(format.style.preamble())?;
        let mut writer = Writer::from_writer(writer);
        let mut reader = rows_of(&spool)?;
        let mut row = reader.byte_headers().map_err(io_error)?.clone();
        let mut time = TIME.to_owned();
        loop {
            let cell = |at: &usize| {
                if *at == 0 { time.as_bytes() } else { row.get(*at).unwrap_or_default() }
            };
            writer.write_record(sources.iter().map(cell)).map_err(io_error)?;
            if !reader.read_byte_record(&mut row).map_err(io_error)? {
                return writer.flush().map(|()| summary);
            }
            time =
                format.time(row.get(0).and_then(parse_time).expect("the scan has read each time"));
        }
    }
}

/// The first cell of each row is its time.
fn rows_of(mut spool: &File) -> io::Result<Reader<&File>> {
    spool.rewind()?;
    Ok(Reader::from_reader(spool))
}

fn parse_time(cell: &[u8]) -> Option<u64> {
    let time: jiff::Timestamp = str::from_utf8(cell).ok()?.parse().ok()?;
    time.as_millisecond().try_into().ok()
}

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
    #[arg(long, requires = "to", conflicts_with_all = ["span", "file_rows", "with_private"])]
    check: bool,
    /// Add the rows that --check finds missing; rows that another engine has deleted stay deleted
    #[arg(long, requires = "check")]
    repair: bool,
}

impl TableArgs {
    /// The task of the exporter.
    pub(super) fn task(&self, source: Source, history: Remote) -> Task {
        let Self { span: span_ms, file_rows, no_proofs, single_writer, check, repair } = *self;
        let source = Source { once: source.once || check, ..source };
        let proofs = !no_proofs;
        Task::Export(Export {
            source,
            history,
            span_ms,
            file_rows,
            proofs,
            single_writer,
            check,
            repair,
        })
    }
}

/// A span divides a day, so that no file has commits of two days.
fn parse_file_span(text: &str) -> Result<u64, &'static str> {
    let ms = parse_span(text).map(|span| span.as_millis());
    let ms = ms.filter(|ms| *ms >= 300_000 && 86_400_000_u64.is_multiple_of(*ms));
    ms.ok_or("expected a span from 5m to 1d that divides a day, such as 15m or 6h")
}

/// Passes each reading of `query` in the tables of `history` to `write`.
fn read_tables(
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
    let mut first_issuer = None;
    for line in process.0.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines()) {
        let line = line.map_err(Failure::failed)?;
        let Ok(reading) = serde_json::from_str::<ExportedReading>(&line) else {
            return process.finish().and(Err(Failure::failed("invalid output of weft-data")));
        };
        // The tables do not say which sensor a name means, and any account can post to it.
        let first: &String = first_issuer.get_or_insert_with(|| reading.issuer.clone());
        if *first != reading.issuer && selection.issuer.is_none() {
            let cause = format!(
                "{} is ambiguous: the tables have readings of {first} and of {}",
                query.stream, reading.issuer
            );
            return Err(Failure::usage(cause).next("select with --issuer ADDRESS or --all-issuers"));
        }
        write(&reading)?;
    }
    process.finish()?.iter().for_each(|note| output.note(note));
    if first_issuer.is_none() && wildcard_filter(query.stream.as_str()).is_some() {
        let cause =
            format!("no readings of a stream named '{}'; --history takes no pattern", query.stream);
        if selection.since.is_none() && selection.until.is_none() {
            let next = "use `weft sql --csv` with `where stream like 'hall/%'`";
            return Err(Failure::usage(cause).next(next));
        }
        // A stream can have this name, and readings at other times.
        output.note(&format!("note: {cause}"));
    }
    Ok(())
}
