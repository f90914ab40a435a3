//! Deployment under test: the validators of `weft init`, and a gateway that posts to the first one.
//!
//! The measured program creates its own network, so each release runs with its own defaults.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_api::NodeClient;
use weft_cli::{
    failure::Failure,
    network::{Network, Plan},
    ports::loopback,
};
use weft_core::{
    address::Address,
    keys::{HostKey, Sign as _},
};
use weft_keys::{genesis_file, key_file::Seed};
use weft_registry::{Quota, Token};

use super::{Args, relay::CountingRelay};
use crate::{
    cluster::{Metrics, NodeSample},
    gateway::{
        Connection, Load, Protocol,
        process::{Files, Gateway},
        register_with,
    },
    process::{free_ports, run_to_end, weft},
    testnet::Testnet,
    usage::Usage,
};

/// Interval between two looks at the queue of the gateway. Each costs the gateway CPU time.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The processes. Killed when dropped.
pub(super) struct Deployment {
    gateway: Gateway,
    /// Reads the metrics of the gateway.
    gateway_api: NodeClient,
    pub(super) gateway_key: HostKey,
    /// Address of the account of the gateway.
    pub(super) issuer: String,
    tokens: Vec<Token>,
    /// Lies between the gateway and its node.
    relay: CountingRelay,
    pub(super) net: Testnet,
    pub(super) protocol: u16,
}

/// The counters of all processes at one moment.
pub(super) struct Sample {
    pub(super) protocol: u16,
    pub(super) gateway: Usage,
    pub(super) nodes: Vec<NodeSample>,
    /// Bytes between the gateway and its node.
    pub(super) api_bytes: u64,
}

impl Deployment {
    /// Starts the processes in `dir`, and waits until the gateway has its account.
    pub(super) async fn start(args: &Args, dir: &Path) -> Result<Self, Failure> {
        let files = Files::make(Some(dir), 0)?;
        let ports = free_ports(args.nodes)?;
        let api = ports.first().ok_or_else(|| Failure::failed("no free port"))?.api_address();
        let init = format!("init --nodes {} --out net --base-port {}", args.nodes, api.port());
        let mut command = weft();
        command.args(init.split(' ')).current_dir(dir).env("WEFT_CONTEXT", "");
        run_to_end(command).await?;
        let dir = dir.join("net");
        let (genesis, protocol) = genesis_file::load_with_protocol(&dir.join("genesis.toml"))?;
        let plan = Plan { label: &genesis.label, work_bits: genesis.params.work_bits };
        let network = Network::open_or_make(&dir, &plan, &ports)?;
        // `init` numbers the ports in a row, and the reserved ones can have gaps.
        for index in 0..ports.len() {
            network.write_config(index, &[])?;
        }
        let net = Testnet::launch(network, &[], Vec::new()).await?;
        net.wait_for_mesh().await?;
        for node in &net.nodes {
            let is_upgraded = async || Ok(node.client.network().await?.config.protocol == protocol);
            net.wait_for("the protocol of a new network", is_upgraded).await?;
        }

        let relay = CountingRelay::start(api).await.map_err(Failure::failed)?;
        let tokens = register_with(&files, args.sensors, false, Quota::default())?;
        let gateway =
            Gateway::start(&files, &format!("http://{}", relay.address), &args.set).await?;
        let gateway_api = NodeClient::new(&format!("http://{}", loopback(gateway.http_port)))?;
        let gateway_key = Seed::load(&files.key())?.key()?;
        let issuer = Address::of(gateway_key.public_key().id()).text(genesis.kind);
        let is_registered = async || Ok(net.client(0).account(&issuer).await?.next > 0);
        net.wait_for("the registration of the gateway", is_registered).await?;
        Ok(Self { gateway, gateway_api, gateway_key, issuer, tokens, relay, net, protocol })
    }

    /// Logs in all sensors of `load`.
    pub(super) async fn connect(&self, load: Load) -> Result<Vec<Connection>, Failure> {
        let token = |sensor: u32| self.tokens.get(sensor as usize).map(|token| token.as_str());
        load.connect_all(loopback(self.gateway.mqtt_port), Protocol::Mqtt, token).await
    }

    /// The node that the benchmark reads. The gateway uses another one, if there is another.
    pub(super) fn last_node(&self) -> &NodeClient {
        self.net.client(self.net.nodes.len() - 1)
    }

    /// The folder with the store of the last node.
    pub(super) fn store(&self) -> PathBuf {
        self.net.path(&format!("node{}/store", self.net.nodes.len() - 1)).into()
    }

    /// Waits until the gateway has no open reading, and the last node can prove all of them.
    pub(super) async fn wait_until_certified(&self, patience: Duration) -> Result<(), Failure> {
        let until = Instant::now() + patience;
        loop {
            let metrics = Metrics(self.gateway_api.metrics().await?);
            let waiting = metrics.sum("weft_gateway_waiting_messages");
            if waiting + metrics.sum("weft_gateway_outgoing_bodies") == 0.0 {
                break;
            }
            if Instant::now() > until {
                let cause = format!("{waiting} readings still wait after {} s", patience.as_secs());
                return Err(Failure::failed(cause).next("lower --rate, or raise --patience"));
            }
            sleep(POLL_INTERVAL).await;
        }
        let newest = self.net.client(0).status().await?.finality.committed;
        let is_certified =
            async || Ok(self.last_node().status().await?.finality.certified >= newest);
        self.net.wait_for("a certificate", is_certified).await
    }

    pub(super) async fn sample(&self) -> Result<Sample, Failure> {
        Ok(Sample {
            protocol: self.protocol,
            gateway: Usage::of(self.gateway.process.id())?,
            nodes: self.net.read().await?,
            api_bytes: self.relay.bytes(),
        })
    }
}
