//! Measurement of a node at one size: CPU time, memory, disk, reads, start-up and idle load.
//!
//! The node is restarted at the end. The bytes written by the first process are read before its
//! shutdown: they include its journal and the merges so far, but no later writes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_core::digest::TxId;

use super::Filler;
use crate::{bound::Split, node::Node, stats::Latencies, usage::Usage};
use weft_cli::{failure::Failure, network::Network};

/// Number of sequential reads.
const READS: usize = 2_000;

/// Distance between two reads in the sample. A prime number, so that all entries are used.
const STRIDE: usize = 7_919;

/// Cost of the last transactions before a size, with the lower bound for the same transactions. The
/// plain store has the same size as the store of the node.
pub(super) struct IngestCost {
    pub(super) count: usize,
    pub(super) before: Usage,
    pub(super) after: Usage,
    pub(super) bound: Split,
}

/// Start-up time and memory of a node with an empty store.
pub(super) struct EmptyNode {
    pub(super) start: Duration,
    pub(super) memory_bytes: u64,
}

/// Starts the node with an empty store.
pub(super) async fn start_empty(
    network: &Network,
    dir: &Path,
) -> Result<(Node, EmptyNode), Failure> {
    // The first start creates the store; the second one measures opening it.
    start(network, dir).await?.0.stop().await?;
    let (node, start) = start(network, dir).await?;
    let memory_bytes = node.usage()?.memory_bytes;
    Ok((node, EmptyNode { start, memory_bytes }))
}

/// Result of a measurement.
pub(super) struct Measurement {
    /// The restarted node.
    pub(super) node: Node,
    pub(super) cost: IngestCost,
    /// Resource usage before the restart.
    pub(super) usage: Usage,
    /// Bytes of transactions that the process received.
    pub(super) taken_bytes: u64,
    pub(super) stored_bytes: u64,
    pub(super) disk_bytes: u64,
    pub(super) reads: Latencies,
    /// Latencies of requests that do not read the store.
    pub(super) answers: Latencies,
    /// CPU load without requests, as a part of one core.
    pub(super) idle: f64,
    /// Time from a clean shutdown until the node is ready again.
    pub(super) start: Duration,
}

impl Measurement {
    /// Measures `node` after it ingested `cost`.
    pub(super) async fn take(
        filler: &mut Filler,
        node: Node,
        cost: IngestCost,
        idle: Duration,
        network: &Network,
        dir: &Path,
    ) -> Result<Self, Failure> {
        let (reads, answers) = reads(&node, &filler.sample).await?;
        let idle = idle_share(&node, idle).await?;
        let usage = node.usage()?;
        let disk_bytes = disk_bytes(&node).await?;
        node.stop().await?;
        let (node, start) = start(network, dir).await?;
        let taken_bytes = filler.bytes - std::mem::replace(&mut filler.bytes_before, filler.bytes);
        let stored_bytes = filler.bytes;
        Ok(Self {
            node,
            cost,
            usage,
            taken_bytes,
            stored_bytes,
            disk_bytes,
            reads,
            answers,
            idle,
            start,
        })
    }
}

/// Starts the node and measures the time until it is ready.
async fn start(network: &Network, dir: &Path) -> Result<(Node, Duration), Failure> {
    let began = Instant::now();
    let node = Node::start(network, 0, dir, &[]).await?;
    node.wait_for_commit(0).await?;
    Ok((node, began.elapsed()))
}

/// Measures reads of stored transactions of all ages, alternating with requests that do not read
/// the store.
async fn reads(node: &Node, sample: &[TxId]) -> Result<(Latencies, Latencies), Failure> {
    let mut reads = Latencies::default();
    let mut answers = Latencies::default();
    for number in 0..READS {
        let Some(id) = sample.get(number * STRIDE % sample.len()) else { break };
        let began = Instant::now();
        node.client().transaction(*id).await?;
        reads.record(began.elapsed());
        let began = Instant::now();
        node.client().clock().await?;
        answers.record(began.elapsed());
    }
    Ok((reads, answers))
}

/// CPU load of an idle node, as a part of one core.
async fn idle_share(node: &Node, time: Duration) -> Result<f64, Failure> {
    let before = node.usage()?;
    let began = Instant::now();
    sleep(time).await;
    let used = node.usage()?.cpu.saturating_sub(before.cpu);
    Ok(used.as_secs_f64() / began.elapsed().as_secs_f64())
}

async fn disk_bytes(node: &Node) -> Result<u64, Failure> {
    Ok(node.client().status().await?.store.disk_bytes)
}
