//! `weft export`: writes the final readings of streams as CSV, JSON Lines or Parquet.
//!
//! The node sorts by its time index, so this command keeps one page per stream in memory.
//! `weft-data` writes and reads the tables of `--to` and `--history`.
//!
//! Invariant: the output file appears only when the export is complete.

mod parquet;
mod rows;
mod tables;
mod wide;

use std::{
    io::{self, Write},
    path::PathBuf,
};

use serde_json::json;
use weft_client::host::{
    FinalReading,
    content::table::{self, CellStyle},
};
use weft_core::tx::ContentType;
use weft_job::ExportedReading;
use weft_sdk::query::{MergedQuery, Query};

use self::{
    parquet::Parquet,
    rows::{CellFormat, JsonLines, LongCsv},
    tables::TableArgs,
    wide::WideCsv,
};
use crate::{
    args::query::QueryArgs,
    data::{self, RemoteArgs, SourceArgs},
    failure::{Exit, Failure},
    files::destination::Destination,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'; `weft streams` lists the names
    #[arg(required_unless_present = "to")]
    stream: Option<String>,
    #[command(flatten)]
    query: QueryArgs,
    /// File to write; the endings .jsonl and .parquet select these formats [default: standard
    /// output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write CSV with one row per reading and one column per field (default)
    #[arg(long)]
    csv: bool,
    /// Write JSON Lines with the content as sent
    #[arg(long, conflicts_with_all = ["csv", "long", "columns", "raw"])]
    jsonl: bool,
    /// Write CSV with one row per value, and with ledger positions
    #[arg(long, conflicts_with = "columns")]
    long: bool,
    /// Write exactly these CSV columns, such as "time,temp (Cel)"; a name with a comma needs double
    /// quotes of its own
    #[arg(long, value_name = "NAME,..")]
    columns: Vec<String>,
    /// Omit the ' before text that a spreadsheet would execute as a formula
    #[arg(long)]
    raw: bool,
    /// Write CSV for Excel and LibreOffice, in which text such as 007 or 12E4 stays text
    #[arg(long, conflicts_with_all = ["raw", "jsonl", "to"])]
    spreadsheet: bool,
    /// Export the remaining readings if the node deleted a part of the range
    #[arg(long)]
    partial: bool,
    /// Read from the tables of --to, in place of a node; includes all issuers
    #[arg(long, value_name = "URL")]
    #[arg(conflicts_with_all = ["last", "jsonl", "partial", "share", "pattern", "committee"])]
    history: Option<String>,
    /// Write all streams into tables, in a folder or at s3://BUCKET/PREFIX; continues after the
    /// last exported transaction
    #[arg(long, value_name = "URL", conflicts_with_all = SINGLE_FILE_ARGS)]
    to: Option<String>,
    #[command(flatten)]
    tables: TableArgs,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Arguments that have no meaning for the tables of `--to`.
const SINGLE_FILE_ARGS: [&str; 19] = [
    "committee",
    "share",
    "sealed",
    "stream",
    "pattern",
    "since",
    "until",
    "last",
    "local",
    "issuer",
    "all_issuers",
    "out",
    "csv",
    "jsonl",
    "long",
    "columns",
    "raw",
    "partial",
    "history",
];

/// Writer of one output format.
trait Encoder {
    /// Returns the number of rows that the reading gives.
    fn write(&mut self, reading: &ExportedReading) -> io::Result<u64>;
    /// Writes the buffered rows.
    fn finish(self: Box<Self>, output: Output) -> io::Result<()>;
}

enum Format {
    JsonLines,
    LongCsv,
    Parquet,
    WideCsv(Vec<String>),
}

/// Written rows, and the times of the first and the last row in ms.
#[derive(Default)]
struct Summary {
    rows: u64,
    times: Option<(u64, u64)>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let target = &args.query.target;
    match (&args.stream, &args.to) {
        (_, Some(url)) => {
            let history = args.remote.remote(url, target)?;
            data::run(args.tables.task(args.source.source(target).await?, history), output)
        }
        (Some(stream), None) if !args.source.is_used() => write_file(stream, &args, output).await,
        _ => Err(Failure::usage("--once, --accept-gap and --gateway need --to")
            .next("omit them, or replace the stream by --to URL")),
    }
}

async fn write_file(stream: &str, args: &Args, output: Output) -> Result<(), Failure> {
    let format = Format::select(args, output)?;
    let query = args.query.query(stream, None, args.source.key.clone()).await?;
    let (destination, writer) = Destination::open(args.out.clone())?;
    let failed = |error| destination.failure(&error);
    let style = match (args.raw, args.spreadsheet) {
        (true, _) => CellStyle::Raw,
        (_, true) => CellStyle::Spreadsheet,
        _ => CellStyle::Guarded,
    };
    let cells = CellFormat { zone: query.zone.clone(), style };
    let mut encoder = format.encoder(writer, &destination, cells)?;
    let mut summary = Summary::default();
    let (mut sealed, skips_sealed) = (0_u64, !query.private.sealed);
    let mut write = |reading: &ExportedReading| {
        if skips_sealed && reading.decoded.content_type == ContentType::SEALED_BATCH.0 {
            sealed += 1;
            return Ok(());
        }
        let time = reading.decoded.time;
        summary.rows += encoder.write(reading).map_err(failed)?;
        summary.times.get_or_insert((time, time)).1 = time;
        Ok(())
    };
    let pruned_before = match &args.history {
        Some(url) => {
            let history = args.remote.remote(url, &args.query.target)?;
            tables::read(&query, history, output, write).map(|()| None)?
        }
        None => read_node(&query, args, output, &mut write).await?,
    };
    report_sealed(sealed, summary.rows, output)?;
    encoder.finish(output).map_err(failed)?;
    let Some(file) = destination.complete()? else { return Ok(()) };
    let (file, Summary { rows, times }) = (file.display().to_string(), summary);
    let (first, last) = times.unzip();
    let value = json!({
        "file": file, "rows": rows, "first_time": first, "last_time": last,
        "pruned_before": pruned_before,
    });
    let range = |(first, last)| format!(", {} to {}", query.format(first), query.format(last));
    let noun = if rows == 1 { "row" } else { "rows" };
    let range = times.map(range).unwrap_or_default();
    output.show(&value, || format!("wrote {file}: {rows} {noun}{range}"))
}

/// Reports skipped batches of private or paid streams. Fails if the export has no other row.
fn report_sealed(sealed: u64, rows: u64, output: Output) -> Result<(), Failure> {
    let next = "open them with --key, or with --share from the owner's `weft grant create`; \
                --sealed exports the batches";
    match (sealed, rows) {
        (0, _) => {}
        (_, 0) => return Err(Failure::new(Exit::Refused, "the readings are sealed").next(next)),
        _ => output.note(&format!("note: skipped {sealed} sealed batches; {next}")),
    }
    Ok(())
}

/// Passes each reading of `query` at the node to `write`. Returns the node's `pruned_before`.
async fn read_node(
    query: &Query,
    args: &Args,
    output: Output,
    mut write: impl FnMut(&ExportedReading) -> Result<(), Failure>,
) -> Result<Option<u64>, Failure> {
    let (mut pruned_before, mut position) = (None, None);
    let mut merged = MergedQuery::open(query, output.notes()).await?;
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

impl Format {
    fn select(args: &Args, output: Output) -> Result<Self, Failure> {
        let ending = args.out.as_ref().and_then(|file| file.extension()?.to_str());
        let is_csv = args.csv || args.spreadsheet || !args.columns.is_empty();
        let is_json = match ending.map(str::to_ascii_lowercase).as_deref() {
            Some("parquet") if is_csv || args.jsonl => {
                let cause = "a Parquet file has one row per value, and fixed columns";
                return Err(
                    Failure::usage(cause).next("omit --csv, --jsonl, --spreadsheet and --columns")
                );
            }
            Some("parquet") => return Ok(Self::Parquet),
            Some(ending @ ("xlsx" | "xls" | "ods" | "gz" | "zip")) => {
                let cause = format!("cannot write the format .{ending}");
                return Err(Failure::usage(cause).next("use FILE.csv, FILE.jsonl or FILE.parquet"));
            }
            Some(ending) => matches!(ending, "jsonl" | "ndjson" | "json"),
            None => output.is_json(),
        };
        Ok(if args.long {
            Self::LongCsv
        } else if args.jsonl || (is_json && !is_csv) {
            if args.history.is_some() {
                let cause = "tables contain values, and JSON Lines need the content as sent";
                return Err(Failure::usage(cause).next("use --csv, --long or `weft sql --json`"));
            }
            Self::JsonLines
        } else {
            Self::WideCsv(args.columns.iter().flat_map(|list| table::parse_columns(list)).collect())
        })
    }

    fn encoder(
        self,
        writer: Box<dyn Write + Send>,
        destination: &Destination,
        format: CellFormat,
    ) -> Result<Box<dyn Encoder>, Failure> {
        Ok(match self {
            Self::JsonLines => Box::new(JsonLines::new(writer, format)),
            Self::LongCsv => Box::new(LongCsv::new(writer, format)),
            Self::Parquet => Box::new(Parquet::start(writer)?),
            Self::WideCsv(columns) => {
                let spool = destination.temporary_file();
                let spool = spool.map_err(|error| destination.failure(&error))?;
                Box::new(WideCsv::new(writer, spool, columns, format))
            }
        })
    }
}
