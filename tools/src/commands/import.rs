//! `weft import`: brings earlier readings from a file into the private devices of a site.

use std::path::PathBuf;

use crate::{
    failure::Failure,
    import::site::{self, Consent, RowArgs},
    output::Output,
    site::open_site,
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

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { file, to, from, dry_run, yes, rows } = args;
    let settings = rows.into_settings(from, to);
    let consent = match (dry_run, yes) {
        (true, _) => Consent::PreviewOnly,
        (_, true) => Consent::Given,
        _ => Consent::AskAtTerminal,
    };
    let site = open_site(output)?;
    site::import(&site, &file, &settings, consent, output).await
}
