//! `weft import`: brings earlier readings from a file into the private devices of a site.

use std::path::PathBuf;

use weft_sdk::{Settings, site::imports::ImportSettings};

use crate::{
    failure::Failure,
    import::site::{self, Consent},
    output::Output,
    target::open_client,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// CSV, JSON Lines, line protocol, or a file of `influx_inspect export` or of `weft export`;
    /// also compressed with gzip
    file: PathBuf,
    /// DEVICE/STREAM for CSV and JSON Lines, and DEVICE for the other formats [default: the device
    /// with the name of each database or device in the file]
    #[arg(long, value_name = "TARGET")]
    to: Option<String>,
    /// Import only this database or device of the file
    #[arg(long, value_name = "NAME")]
    from: Option<String>,
    /// Check the file and show its times and fields, but store nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask after the preview. Without a terminal, there is no question
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
    #[command(flatten)]
    rows: RowArgs,
}

/// The site parses these options, as it does for the console.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options for rows")]
struct RowArgs {
    /// Column or JSON member with the time, also as a path such as rx.0.time [default: the only
    /// one with times]. Use it twice for a date column and a time column
    #[arg(long, value_name = "COLUMN")]
    time: Vec<String>,
    /// Time zone of times without one, such as Europe/Berlin, UTC or -05:00 [default: an offset in
    /// the name of the time column]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    zone: Option<String>,
    /// Format of ambiguous times: day-first, month-first, year-first, excel or unix
    #[arg(long, value_name = "FORMAT")]
    time_format: Option<String>,
    /// Encoding of the text, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Column separator: one character, or `tab`
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// Decimal mark of numbers: point or comma
    #[arg(long, value_name = "MARK")]
    decimal: Option<String>,
    /// Line number of the column names
    #[arg(long, value_name = "LINE")]
    header: Option<u64>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { file, to, from, dry_run, yes, rows } = args;
    let RowArgs { time, zone, time_format, encoding, separator, decimal, header } = rows;
    let settings =
        ImportSettings { to, from, time, zone, time_format, encoding, separator, decimal, header };
    let consent = match (dry_run, yes) {
        (true, _) => Consent::PreviewOnly,
        (_, true) => Consent::Given,
        _ => Consent::AskAtTerminal,
    };
    let site = open_client(Settings::default(), output)?.internal().require_site()?;
    site::import(&site, &file, &settings, consent, output).await
}
