//! `weft bench export`: measures `weft export --to`, and checks that each reading is one row.
//!
//! Invariant: a missing, repeated or altered row makes the command fail.
//!
//! The load is batches of many sensors, with values and times that vary.
//!
//! Invariant: a reading follows from its stream and number, so the check needs no memory.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use bytes::Bytes;
use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::sleep;
use weft_api::machine_time;
use weft_api::time_text::{self, TimeZone};
use weft_cli::failure::Failure;
use weft_cli::network::Network;
use weft_cli::output::Output;
use weft_core::codec::Encode as _;
use weft_core::market::batch::{Chunk, Reading};
use weft_core::time::{Span, Time};
use weft_core::tx::{ContentType, SealedBody};

use crate::attach::Attacher;
use crate::issuers::Issuers;
use crate::node::{self, Node};
use crate::peer::GossipPeer;
use crate::process::{FolderArgs, Service, weft};
use crate::stats::{hundredths, tenths};
use crate::usage::Usage;
use crate::workload::ISSUERS;

/// Transactions that are created and sent at once.
const PORTION: usize = 2_000;

/// Interval at which the usage of an exporter is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Number of sensors. The first transaction of each account belongs to another stream.
const STREAMS: usize = 64;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of readings, rounded up to whole batches of 64 streams
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000_000_000))]
    readings: u32,
    /// Readings per transaction
    #[arg(long, value_name = "N", default_value_t = 256)]
    #[arg(value_parser = value_parser!(u16).range(1..=256))]
    batch: u16,
    /// Empty location for the tables, such as s3://BUCKET/PREFIX [default: a folder]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("export")?;
    let dir = folder.path();
    let sensors = Sensors::new(args.readings as usize, args.batch.into());
    let network = node::network(&dir.join("net"), 0)?;
    let node = Node::start(&network, 0, &dir.join("node"), &[]).await?;
    let history = args.to.clone().unwrap_or_else(|| dir.join("history").display().to_string());
    let rows = sensors.per_stream() * STREAMS;
    let log = dir.join("export.log");
    let mut sender = Sender::open(&node, &network).await?;
    output.note(&format!("sending {rows} readings; files in {}", dir.display()));
    let empty = node.usage()?;
    for sent in (0..sensors.transactions).step_by(PORTION) {
        sender.send(&sensors, PORTION.min(sensors.transactions - sent)).await?;
    }
    let loaded = node.wait_until_idle().await?;
    let (cpu, peak) = export_once(&node, &history, &log).await?;
    let serving = node.usage()?.cpu.saturating_sub(loaded.cpu);
    output.note("comparing the tables with the readings");
    (0..STREAMS).try_for_each(|sensor| check_stream(&history, &sensors, sensor))?;
    let bytes = args.to.is_none().then(|| folder_bytes(&dir.join("history/readings")));
    let ingest = loaded.cpu.saturating_sub(empty.cpu);
    let value = json!({
        "bench": "export", "rows": rows, "exactly_once": true,
        "rows_per_cpu_second": rows as u128 * 1_000 / cpu.as_millis(),
        "peak_mib": tenths(peak as f64 / f64::from(1 << 20)),
        "bytes_per_row": bytes.map(|bytes| hundredths(bytes as f64 / rows as f64)),
        "node_cpu_percent": tenths(100.0 * serving.div_duration_f64(ingest)),
    });
    output.show(&value, || text(&value))?;
    drop(sender);
    node.stop().await?;
    folder.remove_if_temporary();
    Ok(())
}

/// Runs an exporter to its end. Returns its CPU time and the peak of its memory in bytes.
async fn export_once(node: &Node, history: &str, log: &Path) -> Result<(Duration, u64), Failure> {
    let mut command = weft();
    command.args(["export", "--to", history, "--node", node.client().url(), "--once"]);
    let mut exporter = Service::spawn("the exporter", command.stdout(Stdio::null()), log)?;
    let mut cpu = SAMPLE_INTERVAL;
    let mut peak = 0;
    loop {
        if let Ok(usage) = Usage::of(exporter.id()) {
            cpu = cpu.max(usage.cpu);
            peak = peak.max(usage.memory_bytes);
        }
        match exporter.ended()? {
            Some(status) if status.success() => return Ok((cpu, peak)),
            Some(_) => return Err(exporter.failure_with_log("failed")),
            None => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

/// Compares times and values of a stream in the tables with those of its sensor.
fn check_stream(history: &str, sensors: &Sensors, sensor: usize) -> Result<(), Failure> {
    let stream = Sensors::stream(sensor);
    let mut command = weft();
    command.args(["export", &stream, "--history", history, "--all-issuers", "--columns=time,temp"]);
    let mut child = command.stdout(Stdio::piped()).spawn().map_err(Failure::failed)?;
    let lines = child.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
    let expected = (0..sensors.per_stream()).map(|number| {
        let (time, value) = sensors.reading(sensor, number);
        format!("{},{value}", time_text::format(time, &TimeZone::UTC))
    });
    let is_equal = lines.skip(1).map_while(Result::ok).eq(expected);
    if child.wait().map_err(Failure::failed)?.success() && is_equal {
        return Ok(());
    }
    Err(Failure::failed(format!("the rows of {stream} in {history} differ from the readings")))
}

fn folder_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| folder_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

pub(crate) fn text(value: &Value) -> String {
    let field = |name| value.get(name).unwrap_or(&Value::Null);
    format!(
        "{} rows, each exactly once\n{} rows/s per core, peak {} MiB, {} bytes per row\n\
         the export took the node {} % of its CPU time for these transactions",
        field("rows"),
        field("rows_per_cpu_second"),
        field("peak_mib"),
        field("bytes_per_row"),
        field("node_cpu_percent"),
    )
}

/// Readings of all sensors: one per second each, with a jitter of up to 255 ms.
#[derive(Clone, Copy)]
struct Sensors {
    start: Time,
    batch: usize,
    transactions: usize,
}

impl Sensors {
    /// At least `readings` readings, which end now.
    fn new(readings: usize, batch: usize) -> Self {
        let transactions = readings.div_ceil(batch).next_multiple_of(STREAMS);
        let seconds = transactions / STREAMS * batch + 1;
        Self { start: machine_time().before(Span::from_secs(seconds as u64)), batch, transactions }
    }

    fn stream(sensor: usize) -> String {
        format!("hall-{sensor}/temp")
    }

    const fn per_stream(&self) -> usize {
        self.transactions / STREAMS * self.batch
    }

    /// Time and value: a slow cycle with noise, with two decimals.
    fn reading(&self, sensor: usize, number: usize) -> (Time, String) {
        // The finaliser of SplitMix64.
        let mut noise = ((number * STREAMS + sensor) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        noise = (noise ^ noise >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        noise ^= noise >> 27;
        let hundredths = 1_500 + (number as u64 / 60 % 1_000).abs_diff(500) + noise % 50;
        let time = self.start + Span::from_millis(number as u64 * 1_000 + (noise >> 56));
        (time, (hundredths as f64 / 100.0).to_string())
    }

    fn content(&self, transaction: usize) -> (String, Reading) {
        let sensor = transaction % STREAMS;
        let first = transaction / STREAMS * self.batch;
        let reading = |number| {
            let (time, value) = self.reading(sensor, number);
            Reading { time, content_type: ContentType::TEXT, bytes: value.into_bytes() }
        };
        let chunk = Chunk::new((first..first + self.batch).map(reading).collect());
        let bytes = chunk.expect("the arguments limit the size of a batch").to_bytes();
        let batch = Reading { content_type: ContentType::BATCH, bytes, ..reading(first) };
        (Self::stream(sensor), batch)
    }
}

/// Sends the transactions of the sensors to a node.
struct Sender<'a> {
    node: &'a Node,
    peer: GossipPeer,
    issuers: Issuers,
    attacher: Attacher,
}

impl<'a> Sender<'a> {
    /// Connects to the node, and registers the accounts.
    async fn open(node: &'a Node, network: &Network) -> Result<Self, Failure> {
        let peer = node.connect_peer(network).await?;
        let attacher = Attacher::new(&network.genesis);
        let issuers = Issuers::generate(&network.genesis, ISSUERS)?;
        let mut sender = Self { node, peer, issuers, attacher };
        let bodies = sender.issuers.register()?;
        sender.ingest(bodies).await?;
        Ok(sender)
    }

    /// Sends the next `count` transactions, and waits until they are final.
    async fn send(&mut self, sensors: &Sensors, count: usize) -> Result<(), Failure> {
        let bodies = self.issuers.sign_each(count, |place| sensors.content(place - ISSUERS))?;
        self.ingest(bodies).await
    }

    async fn ingest(&mut self, bodies: Vec<SealedBody>) -> Result<(), Failure> {
        self.attacher.update_tips(&self.node.client().tips().await?);
        let attach = |body| Bytes::from(self.attacher.attach_body(body).to_bytes());
        self.node.ingest(&Vec::from_iter(bodies.into_iter().map(attach)), &self.peer).await
    }
}
