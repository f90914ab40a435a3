//! `weft count`: starts, ends and lists the counts that make a stream provably complete.

use std::path::PathBuf;

use clap::Subcommand;
use weft_sdk::{Client, CountOptions, StreamCount};
use weft_text::{format::date, labels::labelled};

use crate::{devices::SignerArgs, failure::Failure, output::Output, print::list::List};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Count the later readings of streams; locks a bond for each stream
    Start {
        /// Names of the streams, such as box-7/temp or OWNER/DEVICE/STREAM
        #[arg(required = true, value_name = "STREAM")]
        streams: Vec<String>,
        /// Key file of the issuer, which consents that your account pays [default: the key file of
        /// the gateway beside the registry]
        #[arg(long, value_name = "FILE")]
        issuer_key: Option<PathBuf>,
        #[command(flatten)]
        scope: ScopeArgs,
    },
    /// End counts, as payer or owner; they stay provable for 366 days, and then the bonds return
    End {
        /// Names of the streams
        #[arg(required = true, value_name = "STREAM")]
        streams: Vec<String>,
        #[command(flatten)]
        scope: ScopeArgs,
    },
    /// List running and ended counts
    List {
        /// Name of one stream [default: all streams of your account and of your gateway]
        stream: Option<String>,
        #[command(flatten)]
        scope: ScopeArgs,
    },
}

/// Arguments that select the issuer and the payer.
#[derive(Debug, clap::Args)]
struct ScopeArgs {
    /// Address, label or device that posts the readings [default: the signer of your device, or
    /// else your account]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Registry file or URL of the gateway [default: that of this folder or machine]
    #[arg(long, value_name = "FILE|URL", env = "WEFT_DEVICES")]
    devices: Option<PathBuf>,
    #[command(flatten)]
    signer: SignerArgs,
}

impl ScopeArgs {
    fn open(self, output: Output) -> Result<(Client, CountOptions), Failure> {
        let mut options = CountOptions::default();
        options.issuer = self.issuer;
        Ok((self.signer.client_for(self.devices.as_deref(), output)?, options))
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let counts = match args.action {
        Action::Start { streams, issuer_key, scope } => {
            let (client, mut options) = scope.open(output)?;
            options.issuer_key = issuer_key;
            client
                .count_streams(&Vec::from_iter(streams.iter().map(String::as_str)), &options)
                .await?
        }
        Action::End { streams, scope } => {
            let (client, options) = scope.open(output)?;
            client.end_counts(&Vec::from_iter(streams.iter().map(String::as_str)), &options).await?
        }
        Action::List { stream, scope } => {
            let (client, options) = scope.open(output)?;
            client.counts(stream.as_deref(), &options).await?
        }
    };
    if counts.is_empty() {
        output.note("note: no counts; start one with `weft count start STREAM`, or see --issuer");
    }
    let mut list = List::new(["STREAM", "PERIOD", "COUNT", "ISSUER", "PRUNING"], output);
    counts.iter().try_for_each(|count| list.add(count, || cells(count)))?;
    list.finish()
}

fn cells(count: &StreamCount) -> [String; 5] {
    let StreamCount { stream, issuer, readings, start, end, provable_since, .. } = count;
    let first = start.saturating_add(1);
    let mut period = format!("counted from {}", date(first));
    period.extend(end.map(|end| format!(" until {}", date(end))));
    let mut pruning = String::new();
    if *provable_since > first {
        pruning = format!("provable at this node from {}", date(*provable_since));
    }
    let issuer = format!("issuer {}", labelled(issuer));
    [stream.clone(), period, format!("{readings} readings or batches"), issuer, pruning]
}
