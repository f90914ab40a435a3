//! `weft bench sync`: measures how fast a new node syncs, and compares its CPU time with bare
//! libraries.
//!
//! The first node is the only validator. A second one joins with an empty store: once from a
//! snapshot, and once as an archive that replays all commits. The measurement ends when the new
//! node is ready and has the last commit of the first node. Both methods check all bytes and
//! signatures, so they have the same lower bound per transaction: [`bound::measure`].
//!
//! A node that lacks no more than the keep window (docs/spec/network.md, some 64 seconds
//! under load) replays commits in both cases. So the first node is filled for a longer time by
//! default. The field `by` contains the method that the new node reports.
//!
//! Left out on purpose: several validators, and network delays.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use clap::value_parser;
use serde_json::{Value, json};

use crate::{
    bound::{self, Split},
    node::{self, Node},
    process::FolderArgs,
    stats::{hundredths, tenths},
    usage::Usage,
    workload::{ReadingSize, Workload},
};
use weft_cli::{failure::Failure, network::Network, output::Output};

/// Maximum number of transactions that are created and sent at once, some ten megabytes.
const PORTION: usize = 10_000;

/// Portions per second, each final before the next one. Each takes three rounds.
const PORTIONS_PER_SECOND: usize = 6;

/// Sync methods with the arguments of the new node.
const METHODS: [(&str, &[&str]); 2] = [("snapshot", &[]), ("archive", &["--archive"])];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of transactions to sync
    #[arg(
        long,
        value_name = "N",
        default_value_t = 100_000,
        value_parser = value_parser!(u32).range(100..=100_000_000),
    )]
    count: u32,
    /// Minimum duration of filling the first node, in seconds; a snapshot omits only transactions
    /// that are older than 64 s
    #[arg(
        long,
        value_name = "S",
        default_value_t = 100,
        value_parser = value_parser!(u16).range(1..=3_600),
    )]
    busy_seconds: u16,
    #[command(flatten)]
    size: ReadingSize,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("sync")?;
    let network = node::network(&folder.path().join("net"), 1)?;
    let count = args.count as usize;
    let bytes = args.size.bytes();
    let node = Node::start(&network, 0, &folder.path().join("node"), &[]).await?;
    output.note(&format!("filling a node with {count} readings of {bytes} bytes"));
    let mut workload = Workload::new(&network.genesis, bytes)?;
    let portions = usize::from(args.busy_seconds) * PORTIONS_PER_SECOND;
    let portion = count.div_ceil(portions).min(PORTION);
    let last = fill(&node, &network, &mut workload, count, portion).await?;
    let work_bits = network.genesis.params.work_bits;
    let bound = bound::measure(&last, &workload.keys(), work_bits, &folder.path().join("bare"))?;
    for (method, args) in METHODS {
        output.note(&format!("syncing a second node: {method}"));
        let joined = join(&network, &node, &folder.path().join(method), args).await?;
        let value = report(method, count, &joined, &bound);
        output.show(&value, || text(&value))?;
    }
    node.stop().await?;
    folder.remove_if_temporary();
    Ok(())
}

/// Fills `node` with `count` transactions and returns the last ones.
async fn fill(
    node: &Node,
    network: &Network,
    workload: &mut Workload,
    count: usize,
    portion: usize,
) -> Result<Vec<Bytes>, Failure> {
    let peer = node.connect_peer(network).await?;
    let registrations = workload.registrations()?;
    node.ingest(&registrations, &peer).await?;
    let mut left = count.saturating_sub(registrations.len());
    let mut last = Vec::new();
    while left > 0 {
        let portion = workload.readings(portion.min(left))?;
        node.ingest(&portion, &peer).await?;
        workload.update_tips(&node.client().tips().await?);
        left -= portion.len();
        last.extend(portion);
        last.drain(..last.len().saturating_sub(PORTION));
    }
    Ok(last)
}

/// Time and resource usage of a sync.
struct SyncResult {
    wall: Duration,
    usage: Usage,
    /// Number of transactions after the sync.
    transactions: u64,
    /// Method that the node reports; none if it lacked too little for a sync.
    by: Option<String>,
}

/// Starts a node with an empty store in `dir` and measures its sync from `node`.
async fn join(
    network: &Network,
    node: &Node,
    dir: &Path,
    args: &[&str],
) -> Result<SyncResult, Failure> {
    let target = node.client().status().await?.finality.committed;
    let began = Instant::now();
    let joiner = Node::start(network, 1, dir, args).await?;
    let by = joiner.wait_for_commit(target).await?;
    let wall = began.elapsed();
    let usage = joiner.usage()?;
    let transactions = joiner.client().status().await?.position.0;
    joiner.stop().await?;
    Ok(SyncResult { wall, usage, transactions, by })
}

fn report(method: &str, count: usize, joined: &SyncResult, bound: &Split) -> Value {
    let transactions = joined.transactions.max(1) as f64;
    let node_us = joined.usage.cpu.as_secs_f64() * 1e6 / transactions;
    json!({
        "event": "sync", "way": method, "by": joined.by, "stored": count,
        "transactions": joined.transactions, "seconds": hundredths(joined.wall.as_secs_f64()),
        "per_second": (transactions / joined.wall.as_secs_f64()).round(),
        "node_us": tenths(node_us), "bound_us": tenths(bound.sum()),
        "ratio": hundredths(bound.sum() / node_us),
    })
}

pub(super) fn text(value: &Value) -> String {
    format!(
        "{}: {} of {} transactions in {} s, {} per second, synced by {}\n\
         lower bound  {} us of CPU time per transaction\n\
         node         {} us of CPU time per transaction\n\
         ratio        {}\n",
        value["way"].as_str().unwrap_or_default(),
        value["transactions"],
        value["stored"],
        value["seconds"],
        value["per_second"],
        value["by"].as_str().unwrap_or("gossip"),
        value["bound_us"],
        value["node_us"],
        value["ratio"],
    )
}
