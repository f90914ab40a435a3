//! `weft forward`: sends each final value to another system. `weft-data` does the work.

use std::path::PathBuf;

use weft_api::StreamFilter;
use weft_job::{Forward, Task};

use crate::{
    args::series::SeriesArgs,
    data::{self, RemoteArgs, SourceArgs},
    failure::Failure,
    output::Output,
    target::Target,
};

const TARGETS: &str = "\
Targets:
  nats://HOST:4222/PREFIX                 NATS JetStream, subject PREFIX.hall.temp; TLS: nats+tls://
  kafka://HOST:9092/TOPIC                 Kafka, with the stream as key; TLS: kafka+tls://
  mqtt://HOST:1883/PREFIX                 MQTT 5, topic PREFIX/hall/temp; TLS: mqtts://
  https://HOST/PATH                       webhook, signed with WEFT_WEBHOOK_SECRET
  prometheus+https://HOST/api/v1/write    Prometheus remote write, metric weft_reading
PREFIX and TOPIC default to weft. HOST:PORT,HOST:PORT names several brokers of a cluster.

Variables, in the environment or in the file of --credentials:
  WEFT_TARGET_PASSWORD    password for USER@HOST; without a user, a token of NATS or Prometheus
  WEFT_TARGET_SASL        Kafka: PLAIN (default), SCRAM-SHA-256 or SCRAM-SHA-512
  WEFT_TARGET_CREDS       NATS: a .creds file, or a file with an NKey seed
  WEFT_TARGET_CERT        PEM file with a client certificate
  WEFT_TARGET_KEY         PEM file with its key, unless the file of the certificate has the key";

#[derive(Debug, clap::Args)]
#[command(after_help = TARGETS)]
pub(crate) struct Args {
    /// The target; see below
    url: String,
    /// Only streams that match one of these patterns, such as 'hall/*' [default: all streams]
    #[arg(long, value_name = "PATTERN")]
    streams: Vec<StreamFilter>,
    /// Also send what other accounts post under the name of a sensor [default: only the readings
    /// of your device, or of the oldest published name]
    #[arg(long)]
    all_issuers: bool,
    #[command(flatten)]
    series: SeriesArgs,
    /// File with the position of the last acknowledged message; one file per target and selection
    #[arg(long, value_name = "FILE", default_value = "weft-forward.cursor")]
    cursor: PathBuf,
    /// Continue at the cursor although the URL of the target or the selection has changed, or
    /// although it has sent all issuers so far; earlier readings are not sent again
    #[arg(long)]
    adopt_cursor: bool,
    /// Without a cursor file, begin with new readings [default: with the oldest stored reading]
    #[arg(long)]
    from_now: bool,
    /// Omit the message with this id, which the target refuses
    #[arg(long, value_name = "ID")]
    skip: Vec<String>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let selector = args.series.selector()?;
    let task = Task::Forward(Forward {
        target: args.remote.remote(&args.url, &args.target)?,
        source: args.source.source(&args.target).await?,
        streams: args.streams.iter().map(ToString::to_string).collect(),
        selector,
        cursor: args.cursor,
        adopt_cursor: args.adopt_cursor,
        from_now: args.from_now,
        callers: args.source.callers(),
        all_issuers: args.all_issuers,
        skip: args.skip,
    });
    data::run(task, output)
}
