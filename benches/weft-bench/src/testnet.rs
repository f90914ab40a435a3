//! Test network: node processes, and the commands of an operator.

use std::{fs, path::Path};

use tokio::time::{Duration, Instant};
use weft_api::NodeClient;
use weft_cli::{
    failure::Failure,
    network::{Network, Plan},
};
use weft_core::{address::Address, epoch::PROTOCOL_GENESIS};
use weft_testing::Wait;

use crate::{
    cluster::{ClusterArgs, ClusterNode, Metrics, NodeSample, WORK_BITS},
    process::{free_ports, run_to_end, weft},
    usage::{Usage, memory_bytes},
};

/// Longest wait for one step. An idle validator without signing memory needs 70 s.
const STEP_TIME_MAX: Duration = Duration::from_secs(180);
/// Polling interval for the state of a node.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Nodes that run as child processes, the validators of the genesis first. Killed when dropped.
pub(super) struct Testnet {
    network: Network,
    pub(super) nodes: Vec<ClusterNode>,
    /// Indexes of the nodes in the committee.
    pub(super) validators: Vec<usize>,
    /// The settings of each node that starts, as `SECTION.KEY=VALUE`.
    settings: Vec<String>,
    /// A further setting for each of the first nodes.
    own_settings: Vec<String>,
}

impl Testnet {
    /// Starts a new network in `dir`, and waits until all nodes are ready.
    pub(super) async fn start(
        dir: &Path,
        validators: u16,
        followers: u16,
        settings: &[&str],
    ) -> Result<Self, Failure> {
        Self::start_with_work(dir, validators, followers, settings, WORK_BITS).await
    }

    /// Like [`Self::start`], with `work_bits` of proof of work in the genesis.
    pub(super) async fn start_with_work(
        dir: &Path,
        validators: u16,
        followers: u16,
        settings: &[&str],
        work_bits: u8,
    ) -> Result<Self, Failure> {
        let network = create_network(dir, validators, followers, work_bits)?;
        Self::launch(network, settings, Vec::new()).await
    }

    /// Starts the nodes of `network`, node N also with `own_settings[N]`.
    pub(super) async fn launch(
        network: Network,
        settings: &[&str],
        own_settings: Vec<String>,
    ) -> Result<Self, Failure> {
        let count = network.members.len();
        let validators = (0..network.genesis.committee.len()).collect();
        let settings = settings.iter().map(|setting| (*setting).to_owned()).collect();
        let mut net = Self { network, nodes: Vec::new(), validators, settings, own_settings };
        for index in 0..count {
            net.nodes.push(net.spawn(index).await?);
        }
        for index in 0..count {
            net.wait_until_ready(index).await?;
        }
        Ok(net)
    }

    /// Starts the validators of `args` in `dir`. Returns when all are connected to each other, and
    /// the protocol and round time of `args` are in force.
    pub(super) async fn cluster(
        dir: &Path,
        args: &ClusterArgs,
        settings: &[String],
    ) -> Result<Self, Failure> {
        let protocol = format!("machine.protocol_max={}", args.protocol);
        let settings = Vec::from_iter(settings.iter().chain([&protocol]).map(String::as_str));
        let net = Self::start(dir, args.nodes, 0, &settings).await?;
        net.wait_for_mesh().await?;
        if args.protocol > PROTOCOL_GENESIS {
            net.change(&["network", "upgrade"]).await?;
        }
        if let Some(millis) = args.round_ms {
            net.change(&["network", "set", "round_ms", &millis.to_string()]).await?;
        }
        Ok(net)
    }

    /// Waits until all nodes are connected to each other.
    pub(super) async fn wait_for_mesh(&self) -> Result<(), Failure> {
        for node in &self.nodes {
            let has_all = async || Ok(node.client.peers().await?.len() + 1 >= self.nodes.len());
            self.wait_for("the connections", has_all).await?;
        }
        Ok(())
    }

    /// Raises the protocol to the newest one that the nodes support, and kills the nodes.
    pub(super) async fn upgrade_and_stop(self) -> Result<Network, Failure> {
        self.change(&["network", "upgrade"]).await?;
        Ok(self.network)
    }

    /// Approves a change, and waits until all nodes have a commit of its epoch.
    pub(super) async fn change(&self, command: &[&str]) -> Result<(), Failure> {
        let epoch = self.epoch().await?;
        self.approve(command).await?;
        self.wait_for_end_of(epoch).await?;
        for node in &self.nodes {
            let has_commit = async || Ok(node.client.tips().await?.anchor.round.epoch() > epoch);
            self.wait_for("a commit of the next epoch", has_commit).await?;
        }
        Ok(())
    }

    async fn spawn(&self, index: usize) -> Result<ClusterNode, Failure> {
        let log = self.network.dir().join(format!("node{index}.log"));
        let settings = self.settings.iter().chain(self.own_settings.get(index));
        let args = settings.map(|setting| format!("--set={setting}"));
        ClusterNode::start(&self.network, index, args, &log).await
    }

    pub(super) const fn network(&self) -> &Network {
        &self.network
    }

    pub(super) fn node(&self, index: usize) -> &ClusterNode {
        self.nodes.get(index).expect("benchmarks name the nodes that they started")
    }

    fn node_mut(&mut self, index: usize) -> &mut ClusterNode {
        self.nodes.get_mut(index).expect("benchmarks name the nodes that they started")
    }

    pub(super) fn client(&self, index: usize) -> &NodeClient {
        &self.node(index).client
    }

    /// Path of a file in the folder of the network.
    pub(super) fn path(&self, name: &str) -> String {
        self.network.dir().join(name).display().to_string()
    }

    /// Number of validators that decide.
    const fn quorum(&self) -> usize {
        self.validators.len() - (self.validators.len() - 1) / 3
    }

    /// Kills a node, and deletes all its data but the key.
    pub(super) fn lose_disk(&mut self, index: usize) -> Result<(), Failure> {
        self.node_mut(index).process.kill();
        fs::remove_dir_all(self.path(&format!("node{index}/store"))).map_err(Failure::failed)
    }

    /// Starts a node that has ended.
    pub(super) async fn restart(&mut self, index: usize) -> Result<(), Failure> {
        *self.node_mut(index) = self.spawn(index).await?;
        Ok(())
    }

    /// Waits until a node is up to date, and signs if it is a validator.
    pub(super) async fn wait_until_ready(&self, index: usize) -> Result<(), Failure> {
        let target = self.client(0).status().await?.finality.committed;
        let expected = if self.validators.contains(&index) { "active" } else { "follower" };
        self.wait_for(&format!("node {index} to be ready"), async || {
            let finality = self.client(index).status().await?.finality;
            let is_ready = self.client(index).readiness().await?.ready;
            Ok(is_ready && finality.signing == expected && finality.committed >= target)
        })
        .await
    }

    pub(super) async fn epoch(&self) -> Result<u32, Failure> {
        Ok(self.client(0).network().await?.epoch)
    }

    /// Waits until node 0 has left `epoch`.
    pub(super) async fn wait_for_end_of(&self, epoch: u32) -> Result<(), Failure> {
        self.wait_for("the next epoch", async || Ok(self.epoch().await? > epoch)).await
    }

    /// Polls until `is_done` returns true.
    pub(super) async fn wait_for(
        &self,
        subject: &str,
        is_done: impl AsyncFnMut() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let late = self.failure(&format!("waited {} s for {subject}", STEP_TIME_MAX.as_secs()));
        Wait::new(STEP_TIME_MAX, POLL_INTERVAL).try_until_async(late, is_done).await
    }

    /// Proposes and approves a change. Returns the time at which node 0 showed the last approval.
    pub(super) async fn approve(&self, command: &[&str]) -> Result<Instant, Failure> {
        let accepts = async || Ok(self.client(0).network().await?.accepts_proposals);
        self.wait_for("support of protocol 2", accepts).await?;
        let number = self.client(0).network().await?.next_number;
        let key = |index: &usize| format!("--key={}", self.path(&format!("node{index}/node.key")));
        let keys: Vec<String> = self.validators.iter().take(self.quorum()).map(key).collect();
        let mut args = [command, &["--node", self.client(0).url()]].concat();
        args.extend(keys.iter().map(String::as_str));
        let approved = async {
            let is_approved = async || Ok(self.client(0).network().await?.next_number > number);
            self.wait_for("the approvals", is_approved).await.map(|()| Instant::now())
        };
        tokio::try_join!(self.command(&args), approved).map(|((), at)| at)
    }

    /// Runs `weft` without its question, and without its wait for the new epoch.
    async fn command(&self, args: &[&str]) -> Result<(), Failure> {
        let mut command = weft();
        command.args(args).args(["--yes", "--no-wait"]);
        command.env("HOME", self.network.dir());
        let next = format!("check the logs in {}", self.network.dir().display());
        run_to_end(command).await.map_err(|failure| failure.next(next))
    }

    /// Checks that all nodes have the newest commit of node 0. Returns its index.
    pub(super) async fn check_one_chain(&self) -> Result<u64, Failure> {
        let newest = self.client(0).commit(None).await?;
        for index in 0..self.nodes.len() {
            self.wait_until_ready(index).await?;
            if self.client(index).commit(Some(newest.index)).await?.id != newest.id {
                return Err(
                    self.failure(&format!("node {index} has another commit {}", newest.index))
                );
            }
        }
        Ok(newest.index)
    }

    /// Balance of an account on node `index`, in base units.
    pub(super) async fn balance(&self, index: usize, address: Address) -> Result<u64, Failure> {
        let account = self.client(index).account(&address.text(self.network.genesis.kind)).await?;
        account.ledger.balance.parse().map_err(Failure::failed)
    }

    pub(super) async fn check_balance(
        &self,
        index: usize,
        address: Address,
        expected: u64,
    ) -> Result<(), Failure> {
        let actual = self.balance(index, address).await?;
        if actual == expected {
            return Ok(());
        }
        let address = address.text(self.network.genesis.kind);
        Err(self.failure(&format!("{address} has {actual} on node {index} instead of {expected}")))
    }

    pub(super) fn failure(&self, cause: &str) -> Failure {
        Failure::failed(cause).next(format!("check the logs in {}", self.network.dir().display()))
    }

    /// Takes a sample of each node.
    pub(super) async fn read(&self) -> Result<Vec<NodeSample>, Failure> {
        let mut readings = Vec::new();
        for node in &self.nodes {
            let usage = Usage::of(node.process.id())?;
            let metrics = Metrics(node.client.metrics().await?);
            readings.push(NodeSample { usage, wire_bytes: self.wire_bytes(node).await?, metrics });
        }
        Ok(readings)
    }

    async fn wire_bytes(&self, node: &ClusterNode) -> Result<u64, Failure> {
        let mut peers = node.client.peers().await?;
        peers.retain(|peer| self.nodes.iter().any(|node| node.address.id == peer.id));
        Ok(peers.iter().map(|peer| peer.udp_sent_bytes).sum())
    }

    /// Resident memory of each node, in bytes.
    pub(super) fn memory_bytes(&self) -> Result<Vec<u64>, Failure> {
        self.nodes.iter().map(|node| memory_bytes(node.process.id())).collect()
    }

    /// Number of transactions that are ordered on every node.
    pub(super) async fn finals(&self) -> Result<u64, Failure> {
        let mut minimum = u64::MAX;
        for node in &self.nodes {
            let status = node.client.status().await?;
            minimum = minimum.min(status.position.0.saturating_sub(status.finality.unordered));
        }
        Ok(minimum)
    }
}

/// Creates the files of a network in `dir`, on free ports.
pub(super) fn create_network(
    dir: &Path,
    validators: u16,
    followers: u16,
    work_bits: u8,
) -> Result<Network, Failure> {
    let ports = free_ports(validators + followers)?;
    let plan = Plan { label: "bench", work_bits };
    // Validators are the nodes that exist when the genesis is created.
    Network::open_or_make(dir, &plan, ports.split_at(validators.into()).0)?;
    let network = Network::open_or_make(dir, &plan, &ports)?;
    for index in 0..ports.len() {
        network.write_config(index, &[])?;
    }
    Ok(network)
}
