//! `weft tail`: follows streams. A terminal gets the lines of `weft read`, and a program gets JSON.

mod feed;

use std::path::PathBuf;

use weft_api::{
    Cursor,
    content::foreign,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_sdk::{ALL_ISSUERS, Share};
use weft_site_api::api::SiteReading;
use weft_text::{format::selected_values, labels::labelled, parse::time_zone};

use self::feed::{TailOptions, TailReading, tail, tail_live};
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
    /// Only readings posted by this address, label or device [default: your device, the oldest
    /// published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Readings of all accounts that post to the stream
    #[arg(long, conflicts_with = "issuer")]
    all_issuers: bool,
    /// Read the name as a pattern, even if a stream of yours has exactly this name
    #[arg(long)]
    pattern: bool,
    /// On a terminal: show times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    local: bool,
    /// At a site: print your private readings at their arrival, not after their proof; JSON then
    /// has only time, stream and values [default: on for a terminal]
    #[arg(long, conflicts_with_all = ["from", "issuer", "all_issuers", "share", "sealed"])]
    live: bool,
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
    let zone = time_zone(args.local)?;
    args.target.check_cursor(args.from)?;
    let client = args.target.library(args.key.as_deref(), output)?;
    let is_plain = args.from.is_none() && args.issuer.is_none() && args.share.is_none();
    let is_plain = is_plain && !args.all_issuers && !args.sealed;
    let has_site = client.internal().site().is_some();
    let is_live = args.live || (is_plain && has_site && output.is_for_terminal());
    let options = TailOptions {
        after: args.from,
        issuer: if args.all_issuers { Some(ALL_ISSUERS.to_owned()) } else { args.issuer },
        is_pattern: args.pattern,
        limit: args.limit,
        share: args.share,
        is_sealed: args.sealed,
        series: series.clone(),
        skips_sealed_of: None,
    };
    if is_live {
        let show = |reading: SiteReading| {
            if !output.is_for_terminal() {
                return output.value(&reading);
            }
            let time = time_text::format(Time::from_millis(reading.decoded.time), &zone);
            let values = selected_values(&reading.decoded, &series);
            output.line(&format!("{time}  {}  {values}", foreign::line(&reading.stream)))
        };
        return tail_live(&client, &args.stream, options, output.notes(), show).await;
    }
    let show = |reading: TailReading| {
        if !output.is_for_terminal() {
            return output.value(&reading);
        }
        lines(&reading, &options, &zone).iter().try_for_each(|line| output.line(line))
    };
    tail(&client, &args.stream, &options, output.notes(), show).await
}

/// One line per time of the reading.
fn lines(tailed: &TailReading, options: &TailOptions, zone: &TimeZone) -> Vec<String> {
    let TailReading { reading, decoded, .. } = tailed;
    let has_all_issuers = options.issuer.as_deref() == Some(ALL_ISSUERS);
    let mut lines = Vec::new();
    for decoded in decoded {
        let mut cells = vec![time_text::format(Time::from_millis(decoded.time), zone)];
        cells.push(foreign::line(&reading.content.stream).into());
        cells.extend(has_all_issuers.then(|| labelled(&reading.issuer)));
        cells.push(selected_values(decoded, &options.series));
        lines.push(cells.join("  "));
    }
    lines
}
