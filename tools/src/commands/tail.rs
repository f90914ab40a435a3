//! `weft tail`: follows streams and prints one JSON value per reading.

use std::{
    io::{self, IsTerminal as _},
    path::PathBuf,
};

use weft_client::host::Cursor;
use weft_sdk::{ALL_ISSUERS, Share, internal::tail::TailOptions};

use crate::{args::series::SeriesArgs, failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'
    stream: String,
    /// Start after this cursor from earlier output of the same node; 0 = from the first stored
    /// reading [default: new readings only]
    #[arg(long, value_name = "CURSOR")]
    from: Option<Cursor>,
    /// Only readings posted by this address, label or device [default on a terminal: your device,
    /// the oldest published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Readings of all accounts that post to the stream [default in a pipe and with --json]
    #[arg(long, conflicts_with = "issuer")]
    all_issuers: bool,
    /// Read the name as a pattern, even if a stream of yours has exactly this name
    #[arg(long)]
    pattern: bool,
    /// Stop after this many readings; a batch or a bundle is printed as a whole
    #[arg(long, value_name = "COUNT")]
    limit: Option<u64>,
    /// Key file that opens private streams, and whose devices come first [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Grant and gateway of a private device, as `weft grant create` prints them; needed once
    #[arg(long, value_name = "GRANT@ID@HOST:PORT", conflicts_with = "sealed")]
    share: Option<Share>,
    /// For a private or paid stream: print the sealed batches on the ledger
    #[arg(long)]
    sealed: bool,
    #[command(flatten)]
    series: SeriesArgs,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let series = args.series.selector()?;
    args.target.check_cursor(args.from)?;
    let client = args.target.library(args.key.as_deref(), output)?;
    let options = TailOptions {
        after: args.from,
        issuer: if args.all_issuers { Some(ALL_ISSUERS.to_owned()) } else { args.issuer },
        // Programs receive the readings of all issuers, which is a released interface.
        hides_others: io::stdout().is_terminal() && !output.is_json(),
        is_pattern: args.pattern,
        limit: args.limit,
        share: args.share,
        is_sealed: args.sealed,
        series,
    };
    client.internal().tail(&args.stream, &options, |reading| output.value(&reading)).await
}
