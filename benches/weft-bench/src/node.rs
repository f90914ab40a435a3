//! Node under test: a process with an empty store that is the only validator of its network.
//!
//! [`Workload`](crate::workload::Workload) creates its transactions, and `bound` measures bare
//! libraries on the same ones. CPU time and memory are those of the node's process, without the
//! load generator.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use tokio::time::sleep;
use weft_api::NodeClient;
use weft_cli::{failure::Failure, network::Network};
use weft_core::message::Message;
use weft_testing::Wait;

use crate::{
    cluster::{ClusterNode, WORK_BITS},
    peer::GossipPeer,
    testnet::create_network,
    usage::Usage,
};

/// Ingest limit of the node in bytes per second: effectively none.
const UNLIMITED: u64 = 1 << 40;

/// Polling interval for the state of the node.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long a node may take to become ready or idle.
const TIMEOUT: Duration = Duration::from_secs(3_600);
const WAIT: Wait = Wait::new(TIMEOUT, POLL_INTERVAL);

/// How long the node may make no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A node is idle if it takes less than [`IDLE_CPU`] of CPU time in [`IDLE_INTERVAL`].
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
const IDLE_CPU: Duration = Duration::from_millis(50);

/// Maximum number of sent transactions that are not attached yet.
const IN_FLIGHT_MAX: u64 = 4_096;

/// Creates a network in `dir` with one validator and `followers` other nodes, on free ports.
pub(super) fn network(dir: &Path, followers: u16) -> Result<Network, Failure> {
    create_network(dir, 1, followers, WORK_BITS)
}

/// A running node. Killed when dropped.
pub(super) struct Node {
    member: ClusterNode,
}

impl Node {
    /// Starts node `index` of `network` with its store in `dir`, and waits until it accepts
    /// connections.
    pub(super) async fn start(
        network: &Network,
        index: usize,
        dir: &Path,
        more: &[&str],
    ) -> Result<Self, Failure> {
        let store = dir.display().to_string();
        let rate = format!("machine.take_bytes_per_s={UNLIMITED}");
        let args = ["--data-dir", store.as_str(), "--set", rate.as_str()];
        let args = args.iter().chain(more).map(|arg| (*arg).to_owned());
        let log = network.dir().join(if index == 0 { "node.log" } else { "follower.log" });
        Ok(Self { member: ClusterNode::start(network, index, args, &log).await? })
    }

    /// Client for the API of the node.
    pub(super) const fn client(&self) -> &NodeClient {
        &self.member.client
    }

    /// Connects a peer to the node.
    pub(super) async fn connect_peer(&self, network: &Network) -> Result<GossipPeer, Failure> {
        GossipPeer::connect(&network.genesis, self.member.address, [0; 2]).await
    }

    /// Sends `load` as fast as the node ingests it, and waits until all of it is final. The number
    /// of transactions in flight is limited, so neither side drops any.
    pub(super) async fn ingest(&self, load: &[Bytes], peer: &GossipPeer) -> Result<(), Failure> {
        let began = self.member.client.status().await?.position.0;
        let total = load.len() as u64;
        let mut sent = 0;
        let mut rest = load.iter();
        let mut seen = 0;
        let mut still = Duration::ZERO;
        loop {
            let status = self.member.client.status().await?;
            let attached = status.position.0.saturating_sub(began);
            // With a single validator, an ordered transaction is final.
            if attached == total && status.finality.unordered == 0 {
                return Ok(());
            }
            while sent < attached + IN_FLIGHT_MAX
                && let Some(bytes) = rest.next()
            {
                peer.send(Message::Transaction(bytes.clone()));
                sent += 1;
            }
            sleep(POLL_INTERVAL).await;
            still = if attached > seen { Duration::ZERO } else { still + POLL_INTERVAL };
            seen = attached;
            if still > STALL_TIMEOUT {
                return Err(self.failed(&format!("stopped at {attached} of {total} transactions")));
            }
        }
    }

    /// Waits until the node is ready and has executed `commit`. Returns the sync method that the
    /// node reports, if it had to sync.
    pub(super) async fn wait_for_commit(&self, commit: u64) -> Result<Option<String>, Failure> {
        let mut by: Option<String> = None;
        WAIT.try_until_async(self.failed("is not ready"), async || {
            let status = self.member.client.status().await?;
            by = status.sync.map(|sync| sync.by).or(by.take());
            Ok(status.finality.committed >= commit && self.member.client.readiness().await?.ready)
        })
        .await?;
        Ok(by)
    }

    /// Waits until indexing and compaction of a load have ended. Returns the usage at that time.
    pub(super) async fn wait_until_idle(&self) -> Result<Usage, Failure> {
        let began = Instant::now();
        let mut before = self.usage()?;
        loop {
            sleep(IDLE_INTERVAL).await;
            let usage = self.usage()?;
            if usage.cpu.saturating_sub(before.cpu) < IDLE_CPU {
                return Ok(usage);
            }
            if began.elapsed() >= TIMEOUT {
                return Err(self.failed("does not become idle"));
            }
            before = usage;
        }
    }

    /// Sends a shutdown signal and waits until the node has stopped.
    pub(super) async fn stop(mut self) -> Result<(), Failure> {
        let status = self.member.process.stop().await?;
        if status.success() { Ok(()) } else { Err(self.failed(&format!("ended with {status}"))) }
    }

    /// Resource usage of the node.
    pub(super) fn usage(&self) -> Result<Usage, Failure> {
        Usage::of(self.member.process.id())
    }

    fn failed(&self, what: &str) -> Failure {
        self.member.process.failure(what)
    }
}
