//! `weft export`: writes the final readings of a stream as CSV or JSON Lines, sorted by time.
//!
//! The node sorts by its time index, so this command keeps one page in memory.
//!
//! Invariant: the output file appears only when the export is complete.

mod destination;
mod rows;
mod wide;

use std::{
    io::{self, Write},
    path::PathBuf,
};

use serde_json::json;
use weft_client::host::{FinalReading, time_text::TimeZone};

use self::{
    destination::Destination,
    rows::{CellFormat, JsonLines, LongCsv},
    wide::WideCsv,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    query::{Query, QueryArgs},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    query: QueryArgs,
    /// File to write; the ending .jsonl selects JSON Lines [default: standard output]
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
    /// Write exactly these CSV columns, such as "time,temp (Cel)"
    #[arg(long, value_name = "NAME,..", value_delimiter = ',')]
    columns: Vec<String>,
    /// Omit the ' before text that a spreadsheet would execute as a formula
    #[arg(long)]
    raw: bool,
    /// Export the remaining readings if the node deleted a part of the range
    #[arg(long)]
    partial: bool,
}

/// Writer of one output format.
trait Encoder {
    /// Returns the number of rows that the reading gives.
    fn write(&mut self, reading: &FinalReading) -> io::Result<u64>;
    /// Writes the buffered rows.
    fn finish(self: Box<Self>, output: Output) -> io::Result<()>;
}

enum Format {
    JsonLines,
    LongCsv,
    WideCsv(Vec<String>),
}

/// Written rows, and the times of the first and the last row in ms.
#[derive(Default)]
struct Summary {
    rows: u64,
    times: Option<(u64, u64)>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let format = Format::select(&args, output)?;
    let mut query = Query::new(args.query, None)?;
    let (destination, writer) = Destination::open(args.out)?;
    let failed = |error| destination.failure(&error);
    let encoder = format.encoder(writer, &destination, query.zone.clone(), args.raw);
    let (mut encoder, mut summary) = (encoder.map_err(failed)?, Summary::default());
    let mut pruned_before = None;
    while let Some(page) = query.next_page(output).await? {
        if let Some(before) = page.pruned_before.filter(|before| pruned_before < Some(*before)) {
            let position = summary.times.map(|(_, last)| last);
            check_pruning(&query, before, position, args.partial, output)?;
            pruned_before = Some(before);
        }
        for reading in &page.readings {
            let time = reading.decoded.time;
            summary.rows += encoder.write(reading).map_err(failed)?;
            summary.times.get_or_insert((time, time)).1 = time;
        }
    }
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

/// Fails if the node deleted readings that the export still needs. `position` is the time of the
/// last written row.
fn check_pruning(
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
            let next = "select an archive node with --node, or repeat the command with --partial";
            return Err(Failure::new(Exit::NotFound, cause).next(next));
        }
        Some(_) | None => output.note(&format!("note: {pruning}")),
    }
    Ok(())
}

impl Format {
    fn select(args: &Args, output: Output) -> Result<Self, Failure> {
        let ending = args.out.as_ref().and_then(|file| file.extension()?.to_str());
        let is_json = match ending.map(str::to_ascii_lowercase).as_deref() {
            Some(ending @ ("parquet" | "xlsx" | "xls" | "ods" | "gz" | "zip")) => {
                let cause = format!("cannot write the format .{ending}");
                return Err(Failure::usage(cause).next("use --out FILE.csv or --out FILE.jsonl"));
            }
            Some(ending) => matches!(ending, "jsonl" | "ndjson" | "json"),
            None => output.is_json(),
        };
        Ok(if args.long {
            Self::LongCsv
        } else if args.jsonl || (is_json && !args.csv && args.columns.is_empty()) {
            Self::JsonLines
        } else {
            Self::WideCsv(args.columns.iter().map(|name| name.trim().to_owned()).collect())
        })
    }

    fn encoder(
        self,
        writer: Box<dyn Write>,
        destination: &Destination,
        zone: TimeZone,
        raw: bool,
    ) -> io::Result<Box<dyn Encoder>> {
        let format = CellFormat { zone, raw };
        Ok(match self {
            Self::JsonLines => Box::new(JsonLines::new(writer, format)),
            Self::LongCsv => Box::new(LongCsv::new(writer, format)),
            Self::WideCsv(columns) => {
                Box::new(WideCsv::new(writer, destination.temporary_file()?, columns, format))
            }
        })
    }
}
