//! `weft export`: writes final readings as CSV, JSON Lines, line protocol or Parquet.
//!
//! The node sorts by its time index, so this command keeps one page per stream in memory.
//! `weft-data` writes and reads the tables of `--to` and `--history`.
//!
//! Invariant: the output file appears only when the export is complete.

mod parquet;
mod source;
mod summaries;

use std::{io::Write, path::PathBuf};

use serde_json::json;
use weft_api::content::table::{self, CellStyle};
use weft_job::ExportedReading;
use weft_sdk::query::{MergedQuery, Query, is_sealed};

use self::{
    parquet::Parquet,
    source::{NodeTable, TableArgs},
    summaries::SummaryTable,
};
use crate::{
    args::query::QueryArgs,
    data::{self, RemoteArgs, SourceArgs},
    failure::{Exit, Failure},
    files::destination::Destination,
    output::Output,
    print::{
        intervals::{NO_NUMBERS, NO_SUCH_READINGS},
        table::{
            Encoder,
            portable::{CsvAsSent, LineProtocol},
            rows::{CellFormat, JsonLines, LongCsv},
            wide::WideCsv,
        },
    },
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'; `weft streams` lists the names
    #[arg(required_unless_present = "to")]
    stream: Option<String>,
    #[command(flatten)]
    query: QueryArgs,
    /// File to write; the endings .jsonl, .lp and .parquet select these formats [default:
    /// standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write CSV with one row per reading and one column per field (default)
    #[arg(long)]
    csv: bool,
    /// Write JSON Lines with the content as sent
    #[arg(long, conflicts_with_all = ["csv", "long", "columns", "raw"])]
    jsonl: bool,
    /// Write CSV with the content as sent, which `weft import` reads without loss
    #[arg(long, conflicts_with_all = CONTENT_CONFLICTS)]
    as_sent: bool,
    /// Write the line protocol of InfluxDB, with the stream as the measurement
    #[arg(long, conflicts_with_all = CONTENT_CONFLICTS, conflicts_with_all = ["csv", "as_sent"])]
    line_protocol: bool,
    /// Write CSV with one row per value, and with ledger positions
    #[arg(long, conflicts_with = "columns")]
    long: bool,
    /// Write exactly these CSV columns, such as "time,temp (Cel)"; a name with a comma needs double
    /// quotes of its own
    #[arg(long, value_name = "NAME,..", conflicts_with = "summary")]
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
    /// Read from the tables of --to, in place of a node; a stream of several accounts needs
    /// --issuer or --all-issuers
    #[arg(long, value_name = "URL")]
    #[arg(conflicts_with_all = ["last", "jsonl", "partial", "share", "pattern", "committee"])]
    #[arg(conflicts_with = "sensor_signature")]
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

/// Arguments that have no meaning for a file with the content as sent.
const CONTENT_CONFLICTS: [&str; 8] =
    ["jsonl", "long", "columns", "raw", "spreadsheet", "summary", "history", "to"];

/// Arguments that have no meaning for the tables of `--to`.
const SINGLE_FILE_ARGS: [&str; 24] = [
    "sensor_signature",
    "market_dir",
    "tags",
    "fields",
    "summary",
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

enum Format {
    CsvAsSent,
    JsonLines,
    LineProtocol,
    LongCsv,
    Parquet,
    WideCsv(Vec<String>),
}

/// Written rows, the times of the first and the last row in ms, and the node's `pruned_before`.
#[derive(Default)]
struct Summary {
    rows: u64,
    times: Option<(u64, u64)>,
    pruned_before: Option<u64>,
}

impl Summary {
    fn add(&mut self, time_ms: u64, rows: u64) {
        self.rows += rows;
        self.times.get_or_insert((time_ms, time_ms)).1 = time_ms;
    }
}

/// An export to one file.
struct FileExport<'a> {
    args: &'a Args,
    query: &'a Query,
    destination: &'a Destination,
    output: Output,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let target = &args.query.target;
    match (&args.stream, &args.to) {
        (_, Some(url)) => {
            let history = args.remote.remote(url, target)?;
            let task = args.tables.task(args.source.source(target).await?, history);
            data::run(task, output)
        }
        (Some(stream), None) if !args.source.is_used() => write_file(stream, &args, output).await,
        _ => Err(Failure::usage("--once, --accept-gap, --with-private and --gateway need --to")
            .next("omit them, or replace the stream by --to URL")),
    }
}

async fn write_file(stream: &str, args: &Args, output: Output) -> Result<(), Failure> {
    let format = Format::select(args, output)?;
    let options = args.query.options()?;
    let client = args.query.target.library(args.source.key.as_deref(), output)?;
    if args.history.is_none() {
        client.internal().flush_streams(stream).await;
    }
    let query = client.internal().query(stream, &options, args.query.committee.as_deref()).await?;
    let query = query.without_partners(format.is_portable()).await?;
    let (destination, writer) = Destination::open(args.out.clone())?;
    let export = FileExport { args, query: &query, destination: &destination, output };
    let summary = if args.query.summary.statistics().is_empty() {
        let summary = export.write_readings(format, writer).await?;
        if summary.rows == 0 && !query.filter.selector.is_all() {
            output.note(NO_SUCH_READINGS);
        }
        summary
    } else {
        export.write_summaries(&format, writer).await?
    };
    let Some(file) = destination.complete()? else { return Ok(()) };
    let file = file.display().to_string();
    let Summary { rows, times, pruned_before } = summary;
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

impl FileExport<'_> {
    async fn write_summaries(
        &self,
        format: &Format,
        writer: Box<dyn Write>,
    ) -> Result<Summary, Failure> {
        let Self { args, query, destination, output } = *self;
        let page = source::summarise(query, args, output).await?;
        if page.series.is_empty() {
            output.note(NO_NUMBERS);
        }
        let table = SummaryTable {
            series: &page.series,
            statistics: &args.query.summary.statistics(),
            has_intervals: args.query.summary.every.is_some(),
            cells: self.cells(),
        };
        let summary = table.write(format, writer).map_err(|error| destination.failure(&error))?;
        Ok(Summary { pruned_before: page.pruned_before, ..summary })
    }

    async fn write_readings(
        &self,
        format: Format,
        writer: Box<dyn Write + Send>,
    ) -> Result<Summary, Failure> {
        let Self { args, query, destination, output } = *self;
        let failed = |error| destination.failure(&error);
        let merged = match args.history {
            Some(_) => None,
            None => Some(MergedQuery::open(query, output.notes()).await?),
        };
        if let Some(merged) = &merged
            && let Some(table) = self.download(&format, merged).await
        {
            let pruned_before = source::check_table(query, merged, args, output).await?;
            let summary = table.write(writer, &self.cells(), output).map_err(failed)?;
            return Ok(Summary { pruned_before, ..summary });
        }
        let is_portable = format.is_portable();
        let mut encoder = format.encoder(writer, destination, self.cells(), query)?;
        let mut summary = Summary::default();
        let mut sealed = 0_u64;
        let write = |reading: &ExportedReading| {
            if !query.private.sealed && is_sealed(&reading.decoded) {
                sealed += 1;
            } else if is_portable
                && let Some(stream) = query.name_with_partner(&reading.stream, &reading.issuer)
            {
                let renamed = ExportedReading { stream, ..reading.clone() };
                summary.add(reading.decoded.time, encoder.write(&renamed).map_err(failed)?);
            } else {
                summary.add(reading.decoded.time, encoder.write(reading).map_err(failed)?);
            }
            Ok(())
        };
        let mut pruned_before = None;
        if let Some(merged) = merged {
            pruned_before = source::read_node(query, merged, args, output, write).await?;
        } else if let Some(url) = &args.history {
            source::read_history(query, url, args, output, write)?;
        }
        report_sealed(sealed, summary.rows, output)?;
        encoder.finish(output).map_err(failed)?;
        Ok(Summary { pruned_before, ..summary })
    }

    /// The node's table, if it gives the same file as pages do.
    async fn download(&self, format: &Format, merged: &MergedQuery) -> Option<NodeTable> {
        let Format::WideCsv(columns) = format else { return None };
        // The names in a header do not tell which columns the fields of `--field` have.
        let has_columns = self.query.filter.selector.fields.is_empty() || !columns.is_empty();
        // The table of a site has the readings of its owner in place of sealed batches.
        if !has_columns || self.query.private.sealed || !merged.has_shared_table().await {
            return None;
        }
        let spool = self.destination.temporary_file().ok()?;
        NodeTable::download(self.query, columns, self.cells().style, spool).await
    }

    fn cells(&self) -> CellFormat {
        let style = match (self.args.raw, self.args.spreadsheet) {
            (true, _) => CellStyle::Raw,
            (_, true) => CellStyle::Spreadsheet,
            _ => CellStyle::Guarded,
        };
        CellFormat { zone: self.query.zone.clone(), style }
    }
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

impl Format {
    /// Whether the format is meant for an import. It has no issuer, so only the name of a stream
    /// can tell whose readings it has.
    const fn is_portable(&self) -> bool {
        matches!(self, Self::CsvAsSent | Self::LineProtocol)
    }

    fn select(args: &Args, output: Output) -> Result<Self, Failure> {
        let ending = args.out.as_ref().and_then(|file| file.extension()?.to_str());
        let is_csv = args.csv || args.spreadsheet || !args.columns.is_empty();
        let is_summary = !args.query.summary.statistics().is_empty();
        let is_json = match ending.map(str::to_ascii_lowercase).as_deref() {
            Some("parquet") if args.as_sent || args.line_protocol => {
                let cause = "a Parquet file has one row per value, and fixed columns";
                return Err(Failure::usage(cause).next("omit --as-sent and --line-protocol"));
            }
            Some("lp") if !(is_csv || args.jsonl || args.long || args.raw || args.as_sent) => {
                if is_summary || args.history.is_some() {
                    let cause = "line protocol needs the content as sent, from a node or a site";
                    return Err(Failure::usage(cause).next("use FILE.csv"));
                }
                return Ok(Self::LineProtocol);
            }
            Some("parquet") if is_csv || args.jsonl => {
                let cause = "a Parquet file has one row per value, and fixed columns";
                return Err(
                    Failure::usage(cause).next("omit --csv, --jsonl, --spreadsheet and --columns")
                );
            }
            Some("parquet") if is_summary => {
                return Err(Failure::usage("a Parquet file has readings, and no statistics")
                    .next("use FILE.csv or FILE.jsonl"));
            }
            Some("parquet") => return Ok(Self::Parquet),
            Some(ending @ ("xlsx" | "xls" | "ods" | "gz" | "zip")) => {
                let cause = format!("cannot write the format .{ending}");
                return Err(Failure::usage(cause).next("use FILE.csv, FILE.jsonl or FILE.parquet"));
            }
            Some(ending) => matches!(ending, "jsonl" | "ndjson" | "json"),
            None => output.is_json(),
        };
        Ok(if args.line_protocol {
            Self::LineProtocol
        } else if args.as_sent {
            Self::CsvAsSent
        } else if args.long {
            Self::LongCsv
        } else if args.jsonl || (is_json && !is_csv) {
            if args.history.is_some() && !is_summary {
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
        query: &Query,
    ) -> Result<Box<dyn Encoder>, Failure> {
        Ok(match self {
            Self::CsvAsSent => Box::new(CsvAsSent::new(writer, format)),
            Self::LineProtocol => Box::new(LineProtocol::new(writer, format)),
            Self::JsonLines => Box::new(JsonLines::new(writer, format)),
            Self::LongCsv => Box::new(LongCsv::new(writer, format)),
            Self::Parquet => Box::new(Parquet::start(writer)?),
            Self::WideCsv(columns) => {
                let spool = destination.temporary_file();
                let spool = spool.map_err(|error| destination.failure(&error))?;
                Box::new(WideCsv::new(
                    writer,
                    spool,
                    columns,
                    query.filter.selector.clone(),
                    format,
                ))
            }
        })
    }
}
