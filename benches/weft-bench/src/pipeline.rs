//! `weft bench pipeline`: compares the CPU time of a node with bare libraries.
//!
//! The node is a separate process and the only validator. This process is its only peer and gossips
//! transactions that were signed before. The reference is the lower bound for the same transactions
//! ([`bound::measure`]), measured in the same rounds.
//!
//! Left out on purpose: latency (`weft bench load`), several nodes, and the HTTP API.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use clap::value_parser;
use serde_json::{Value, json};
use weft_core::params::PAYLOAD_BYTES_MAX;

use crate::{
    bound::{self, STAGES, Split},
    node::{self, Node},
    process::FolderArgs,
    stats::{by_name, hundredths, median, split, tenths},
    usage::{GROUPS, Usage, cores},
    workload::Workload,
};
use weft_cli::{failure::Failure, network::Network, output::Output};

/// Default sizes of readings, in bytes.
const SIZES: [u16; 2] = [32, 1_024];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of readings of each size
    #[arg(
        long,
        value_name = "N",
        default_value_t = 30_000,
        value_parser = value_parser!(u32).range(1_000..=200_000),
    )]
    count: u32,
    /// Sizes of readings in bytes, measured separately [default: 32,1024]
    #[arg(
        long,
        value_name = "B,B..",
        value_delimiter = ',',
        value_parser = value_parser!(u16).range(0..PAYLOAD_BYTES_MAX as i64 - 64),
    )]
    bytes: Vec<u16>,
    /// Number of measurements; the report contains the median
    #[arg(
        long,
        value_name = "N",
        default_value_t = 3,
        value_parser = value_parser!(u8).range(1..=20),
    )]
    rounds: u8,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("pipeline")?;
    let network = node::network(&folder.path().join("net"), 0)?;
    let sizes = if args.bytes.is_empty() { &SIZES[..] } else { &args.bytes };
    for size in sizes {
        let value = measure(
            &network,
            folder.path(),
            args.count as usize,
            (*size).into(),
            args.rounds,
            output,
        )
        .await?;
        output.show(&value, || text(&value))?;
    }
    folder.remove_if_temporary();
    Ok(())
}

/// Measures `count` readings of one size, with the stores in `dir`.
pub(super) async fn measure(
    network: &Network,
    dir: &Path,
    count: usize,
    bytes: usize,
    round_count: u8,
    output: Output,
) -> Result<Value, Failure> {
    output.note(&format!("signing {count} readings of {bytes} bytes"));
    let mut workload = Workload::new(&network.genesis, bytes)?;
    let load =
        Load { registrations: workload.registrations()?, readings: workload.readings(count)? };
    let keys = workload.keys();
    let work_bits = network.genesis.params.work_bits;
    let mut rounds = Vec::new();
    for round in 0..round_count {
        let dir = dir.join(format!("{bytes}-{round}"));
        let bound = bound::measure(&load.readings, &keys, work_bits, &dir.join("bare"))?;
        let node = take(network, &dir.join("node"), &load).await?;
        output.note(&format!(
            "round {round}: lower bound {:.1} us, node {:.1} us of CPU time per transaction",
            bound.sum(),
            node.cpu_us(count)
        ));
        rounds.push(Round { bound, node });
    }
    Ok(report(count, bytes, &rounds))
}

/// Lower bound and node, measured one after the other.
struct Round {
    bound: Split,
    node: Taken,
}

impl Round {
    /// Ratio of the lower bound to the node's CPU time. 1 means no overhead.
    fn ratio(&self, count: usize) -> f64 {
        self.bound.sum() / self.node.cpu_us(count)
    }
}

/// Time and resource usage of a node for all readings.
#[derive(Clone, Copy, Debug)]
struct Taken {
    wall: Duration,
    before: Usage,
    after: Usage,
}

impl Taken {
    fn cpu_us(&self, count: usize) -> f64 {
        self.after.cpu_us(&self.before, count)
    }

    fn group_us(&self, group: usize, count: usize) -> f64 {
        self.after.group_us(&self.before, group, count)
    }
}

/// Transactions of a round.
struct Load {
    registrations: Vec<Bytes>,
    readings: Vec<Bytes>,
}

/// Measures a new node with its store in `dir`.
async fn take(network: &Network, dir: &Path, load: &Load) -> Result<Taken, Failure> {
    let node = Node::start(network, 0, dir, &[]).await?;
    let peer = node.connect_peer(network).await?;
    node.ingest(&load.registrations, &peer).await?;
    let before = node.usage()?;
    let began = Instant::now();
    node.ingest(&load.readings, &peer).await?;
    Ok(Taken { wall: began.elapsed(), before, after: node.usage()? })
}

fn report(count: usize, bytes: usize, rounds: &[Round]) -> Value {
    let median = |figure: &dyn Fn(&Round) -> f64| median(rounds.iter().map(figure).collect());
    let stage =
        |at: usize| median(&move |round| round.bound.0.get(at).copied().unwrap_or_default());
    let group = |at: usize| median(&move |round| round.node.group_us(at, count));
    json!({
        "event": "pipeline", "readings": count, "bytes": bytes, "rounds": rounds.len(),
        "cores": cores(),
        "bound_us": tenths(median(&|round| round.bound.sum())),
        "bound_split_us": by_name(&STAGES, stage),
        "aws_lc_check_us": tenths(median(&|round| round.bound.aws_lc_check_us())),
        "node_us": tenths(median(&|round| round.node.cpu_us(count))),
        "node_split_us": by_name(&GROUPS, group),
        "node_per_second": median(&|round| count as f64 / round.node.wall.as_secs_f64()).round(),
        "ratio": hundredths(median(&|round| round.ratio(count))),
    })
}

pub(super) fn text(value: &Value) -> String {
    format!(
        "{} readings of {} bytes, median of {} rounds on {} cores; CPU time per transaction\n\
         lower bound  {} us: {}\n\
         node         {} us: {}\n\
         ratio        {}; {} transactions/s from the socket to final and durable\n",
        value["readings"],
        value["bytes"],
        value["rounds"],
        value["cores"],
        value["bound_us"],
        split(&value["bound_split_us"], &STAGES),
        value["node_us"],
        split(&value["node_split_us"], &GROUPS),
        value["ratio"],
        value["node_per_second"],
    )
}
