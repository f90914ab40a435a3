//! Test environment: a network of one node, a gateway and its devices.

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use tempfile::TempDir;
use weft_api::{Cursor, NodeClient, Reading};
use weft_core::{
    committee::Committee,
    genesis::Genesis,
    keys::{HostKey, Scheme, Sign as _},
    params::Params,
};
use weft_gateway::{Clock, Config, Gateway, hosted::Host};
use weft_keys::Seed;
use weft_node::{Clock as NodeClock, Node};
use weft_registry::{Device, Registrar, Token};
pub(crate) use weft_testing::DEADLINE;
use weft_testing::WAIT;

/// Files and genesis of a network with one node, and the devices of a gateway.
pub(crate) struct TestNetwork {
    dir: TempDir,
    pub(crate) genesis: Genesis,
}

impl TestNetwork {
    pub(crate) fn new() -> Self {
        let params = Params { work_bits: 2, ..Params::dev() };
        let mut genesis = Genesis::without_finality("test", params);
        let validator = seed().key().unwrap().public_key().clone();
        genesis.committee = Committee::of([validator]).unwrap();
        genesis.check().unwrap();
        Self { dir: tempfile::tempdir().unwrap(), genesis }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts the node, with finality.
    pub(crate) async fn node(&self) -> (Node, NodeClient) {
        self.node_at(NodeClock::start()).await
    }

    /// Starts the node with `clock`, on the files of the previous one, which must have stopped.
    pub(crate) async fn node_at(&self, clock: NodeClock) -> (Node, NodeClient) {
        self.node_with(clock, |_| ()).await
    }

    /// Starts the node with changed settings.
    pub(crate) async fn node_with(
        &self,
        clock: NodeClock,
        change: impl FnOnce(&mut weft_node::Config),
    ) -> (Node, NodeClient) {
        self.start_node(&seed(), clock, change).await
    }

    /// Starts the node without the key of the validator, so that each body stays open.
    pub(crate) async fn follower(&self) -> (Node, NodeClient) {
        self.start_node(
            &Seed { scheme: Scheme::MlDsa44, bytes: [200; 32] },
            NodeClock::start(),
            |_| (),
        )
        .await
    }

    pub(crate) async fn start_node(
        &self,
        seed: &Seed,
        clock: NodeClock,
        change: impl FnOnce(&mut weft_node::Config),
    ) -> (Node, NodeClient) {
        let mut config = weft_node::Config::default();
        config.node.data_dir = self.path("node");
        config.p2p.listen = loopback();
        config.api.listen = loopback();
        config.store.cache_bytes = 8 << 20;
        change(&mut config);
        let node = Node::start(config, self.genesis.clone(), seed, clock).await.unwrap();
        let client = NodeClient::new(&format!("http://{}", node.api_addr())).unwrap();
        (node, client)
    }

    /// Returns the configuration of a gateway for the node at `node`.
    pub(crate) fn config(&self, node: &str) -> Config {
        let mut config = Config::default();
        config.gateway.data_dir = self.path("gateway");
        config.gateway.devices_file = self.path("devices.toml");
        // The tests pass their keys in memory.
        config.gateway.key_file = "agent:none".into();
        node.clone_into(&mut config.gateway.node);
        config.mqtt.listen = loopback();
        config.http.listen = loopback();
        config.coap.listen = loopback();
        config
    }

    pub(crate) async fn gateway(&self, node: &str) -> Gateway {
        self.gateway_with(self.config(node)).await
    }

    pub(crate) async fn gateway_with(&self, config: Config) -> Gateway {
        self.gateway_at(config, &Clock::default()).await
    }

    /// Starts a gateway with `clock`.
    pub(crate) async fn gateway_at(&self, config: Config, clock: &Clock) -> Gateway {
        open(config, 9, clock).await
    }

    /// Starts another gateway with its own key and queue.
    pub(crate) async fn other_gateway_at(&self, node: &str, clock: &Clock) -> Gateway {
        let mut config = self.config(node);
        config.gateway.data_dir = self.path("other-gateway");
        open(config, 8, clock).await
    }

    /// Adds a device and returns its token. Call it before starting the gateway, which then knows
    /// the device immediately.
    pub(crate) fn device(&self, name: &str) -> String {
        self.device_with(name, |_| ())
    }

    pub(crate) fn device_with(&self, name: &str, change: impl FnOnce(&mut Device)) -> String {
        let token = Token::generate().unwrap();
        let mut device = Device::new(token.hash());
        change(&mut device);
        self.change(|registrar| {
            registrar.registry.devices.insert(name.parse().unwrap(), device);
        });
        token.as_str().to_owned()
    }

    /// Removes a file or a store of the stopped gateway on purpose.
    pub(crate) fn forget(&self, name: &str) {
        let path = self.path(name);
        std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path)).unwrap();
        weft_gateway::GatewayFiles::of(&self.config("")).forget(&[path]).unwrap();
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Registrar)) {
        let mut registrar = Registrar::open(&self.path("devices.toml")).unwrap();
        change(&mut registrar);
        registrar.store().unwrap();
    }
}

pub(crate) async fn open(config: Config, key: u8, clock: &Clock) -> Gateway {
    let key = HostKey::from_seed(Scheme::MlDsa44, &[key; 32]).unwrap();
    Gateway::open(config, Host::default(), Arc::new(key), clock.clone()).await.unwrap()
}

pub(crate) fn seed() -> Seed {
    Seed { scheme: Scheme::MlDsa44, bytes: [5; 32] }
}

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

/// Returns an address without a node: a port that the system never assigns.
pub(crate) fn unreachable_node() -> String {
    "http://127.0.0.1:1".to_owned()
}

/// Returns the readings of `stream` once a node has at least `count` of them.
pub(crate) async fn readings(node: &NodeClient, stream: &str, count: usize) -> Vec<Reading> {
    let found = WAIT.retry_async(async || {
        let found = node.readings(stream, Cursor(0), 1_000, Some("all")).await.unwrap().items;
        if found.len() < count {
            return Err(format!("{} of {count} readings", found.len()));
        }
        Ok(found)
    });
    found.await.unwrap()
}

/// Returns the texts of readings.
pub(crate) fn texts(readings: &[Reading]) -> Vec<&str> {
    readings.iter().filter_map(|reading| reading.content.text.as_deref()).collect()
}

/// Sends an HTTP POST; returns status and response.
pub(crate) async fn post(
    gateway: &Gateway,
    path: &str,
    token: &str,
    headers: &[(&str, &str)],
    body: impl Into<Vec<u8>>,
) -> (u16, serde_json::Value) {
    let url = format!("http://{}{path}", gateway.addresses().http);
    let client = weft_testing::http_client();
    let mut request = client.post(url).header("authorization", format!("Bearer {token}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = request.body(body.into()).send().await.unwrap();
    let status = response.status().as_u16();
    (status, response.json().await.unwrap_or_default())
}

/// Sends an HTTP GET to the gateway.
pub(crate) async fn get(gateway: &Gateway, path: &str, token: &str) -> (u16, String) {
    let url = format!("http://{}{path}", gateway.addresses().http);
    let client = weft_testing::http_client();
    let request = client.get(url).header("authorization", format!("Bearer {token}"));
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// Returns the receipt of a message once it is final.
pub(crate) async fn final_receipt(
    gateway: &Gateway,
    location: &str,
    token: &str,
) -> serde_json::Value {
    let receipt = WAIT.retry_async(async || {
        let (status, text) = get(gateway, location, token).await;
        assert_eq!(status, 200, "{text}");
        let receipt: serde_json::Value = serde_json::from_str(&text).unwrap();
        if receipt["state"] == "final" { Ok(receipt) } else { Err(text) }
    });
    receipt.await.unwrap()
}

/// Posts a reading of the device that `stream` begins with, and waits until the reading is final.
pub(crate) async fn post_final(gateway: &Gateway, stream: &str, token: &str, body: &[u8]) {
    let (status, answer) = post(gateway, &format!("/up/{stream}"), token, &[], body).await;
    assert_eq!(status, 201, "{answer}");
    let (device, _) = stream.split_once('/').unwrap();
    let location = format!("/receipts/{device}/{}", answer["messages"][0].as_str().unwrap());
    assert_eq!(final_receipt(gateway, &location, token).await["outcome"], "applied");
}
