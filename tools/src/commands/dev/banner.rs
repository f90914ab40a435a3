//! Banner of `weft dev`: a few lines at the start, and all addresses and commands in a file.
//!
//! Invariant: each command in the banner can be copied and run.

use std::{env, net::IpAddr, time::Duration};

use serde_json::json;
use weft_api::NodeClient;
use weft_core::digest::BodyId;
use weft_gateway::Addresses;
use weft_node::{Node, config::ByteSize};
use weft_sdk::{account::address_of, devices::names::gateway_account};
use weft_text::files::{is_taken, replace_private_file};

use super::{
    demo::{STREAM, Sensor},
    folder::BANNER,
    gateway::DemoGateway,
    reach::api_url,
};
use crate::{
    failure::Failure,
    network::{ACCOUNTS, Network, SENSOR_KEY},
    output::Output,
    time::ms,
};

const OPEN: &str = "not encrypted, and anybody there can read and post";

/// The banner: addresses, accounts and example commands.
pub(super) struct Banner<'a> {
    pub(super) network: &'a Network,
    pub(super) nodes: &'a [Node],
    pub(super) sensor: &'a Sensor,
    pub(super) gateway: &'a DemoGateway,
    pub(super) took: Duration,
    /// Key file, address and balance of each funded account.
    pub(super) accounts: Vec<(String, String, String)>,
    /// With `--lan`: the addresses of this machine.
    pub(super) hosts: Option<Vec<IpAddr>>,
    pub(super) disk_max: Option<ByteSize>,
}

impl Banner<'_> {
    /// Prints the short text, and stores the full one in the folder.
    pub(super) fn show(&self, is_quiet: bool, output: Output) -> Result<(), Failure> {
        let nodes: Vec<_> =
            self.nodes.iter().enumerate().map(|(at, node)| self.node(at, node)).collect();
        let value = json!({
            "event": "ready", "ready_ms": ms(self.took),
            "genesis": self.network.genesis.id().to_string(), "dir": self.network.dir(),
            "nodes": nodes, "lan": self.hosts,
            "accounts": self.accounts.iter().map(|(key, address, balance)| {
                json!({ "key": key, "address": address, "balance": balance })
            }).collect::<Vec<_>>(),
            "gateway": self.gateway.shown(), "console": self.gateway.console,
            "sensor": { "address": self.sensor.address(), "stream": STREAM,
                "key": self.network.dir().join(SENSOR_KEY) },
        });
        replace_private_file(&self.network.dir().join(BANNER), &self.full_text())?;
        let mut text = self.short_text();
        if !is_quiet {
            let last = self.nodes.len().saturating_sub(1);
            text.push_str(&format!(
                "Readings as they arrive at node {last}, with the time until they were final there \
                 (UTC; --quiet hides them):\n"
            ));
        }
        output.show(&value, || text)
    }

    fn node(&self, at: usize, node: &Node) -> serde_json::Value {
        let api = api_url(node);
        let p2p = node.p2p_addr().to_string();
        let key = self.network.key_file(at);
        json!({ "node": node.id().to_string(), "api": api, "p2p": p2p, "key": key })
    }

    fn title(&self) -> String {
        let count = self.nodes.len();
        let number = self.network.genesis.network();
        let took = self.took.as_secs_f64();
        let noun = if count == 1 { "node" } else { "nodes" };
        format!("weft dev: {count} {noun}, network {number}, ready in {took:.1} s")
    }

    fn short_text(&self) -> String {
        let url = self.nodes.first().map(api_url).unwrap_or_default();
        let dir = self.network.dir().display();
        let limit = match self.disk_max {
            Some(size) => format!("each node keeps at most {size} of history"),
            None => "no size limit; --set node.disk_max=500MB sets one".to_owned(),
        };
        format!(
            "{}\n  console   {}\n  explorer  {url}/ (open it in a browser)\n  LAN       {}\n  \
             folder    {dir} ({limit})\n\
             Try in another terminal; {BANNER} in the folder has more:\n  \
             export WEFT_NODE={url}\n{}\
             Stop with Ctrl-C. The next run continues this network; --reset starts a new one.\n",
            self.title(),
            self.gateway.console,
            self.lan_text(),
            self.gateway.first_try(),
        )
    }

    fn lan_text(&self) -> String {
        let Some(hosts) = &self.hosts else {
            return "closed; --lan admits sensors and browsers of other machines".to_owned();
        };
        let Addresses { mqtt, http, coap, .. } = self.gateway.addresses();
        let api = self.nodes.first().map_or(0, |node| node.api_addr().port());
        let [mqtt, http, coap] = [mqtt, http, coap].map(|address| address.port());
        let mut hosts = Vec::from_iter(hosts.iter().map(IpAddr::to_string)).join(" or ");
        if hosts.is_empty() {
            hosts = "this machine has no address yet".to_owned();
        }
        format!("{hosts}: MQTT {mqtt}, HTTP {http}, CoAP {coap}, explorer {api}; {OPEN}")
    }

    fn full_text(&self) -> String {
        let dir = self.network.dir().display();
        let mut text = self.title() + "\n\n  node  API                     QUIC             key\n";
        for (at, node) in self.nodes.iter().enumerate() {
            let api = api_url(node);
            let p2p = node.p2p_addr().to_string();
            let key = self.network.key_file(at);
            text.push_str(&format!("  {at:<4}  {api:<22}  {p2p:<15}  {}\n", key.display()));
        }
        text.push_str(&format!("\n  console   {}", self.gateway.console));
        if let Some(node) = self.nodes.first() {
            text.push_str(&format!("\n  explorer  {}/ (open it in a browser)", api_url(node)));
        }
        text.push_str(&format!("\n  LAN       {}", self.lan_text()));
        let sensor = self.sensor.address();
        text.push_str(&format!(
            "\n  sensor    {sensor}\n            posts this machine's telemetry to node 0 \
             once a second, in the stream {STREAM:?}\n  folder    {dir}\n"
        ));
        if let Some(gateway) = gateway_account(&self.network.dir().join("devices.toml")) {
            let address = gateway.text(self.network.genesis.kind);
            text.push_str(&format!("  gateway   {address}\n            signs plain readings\n"));
        }
        text.push_str("\n  account                     balance       address\n");
        for (key, address, balance) in &self.accounts {
            let name = key.rsplit(std::path::is_separator).next().unwrap_or(key);
            text.push_str(&format!("  {name:<26}  {balance:<12}  {address}\n"));
        }
        text.push_str(&self.tries());
        text.push_str(&self.gateway.tries());
        text
    }

    /// Commands to copy into another terminal.
    fn tries(&self) -> String {
        let first = self.nodes.first().map(api_url).unwrap_or_default();
        let last = self.nodes.last().map(api_url).unwrap_or_default();
        let dir = quoted(&self.network.dir().display().to_string());
        // The program as the user called it, since it may not be in `PATH`.
        let weft = env::args().next().unwrap_or_else(|| "weft".to_owned());
        format!(
            "\nTry in another terminal:\n  export WEFT_NODE={first}\n  export DIR={dir}\n  \
             export WEFT_DEVICES=$DIR/devices.toml\n  \
             {weft} balance --key $DIR/demo0.key\n  \
             {weft} send $({weft} address --key $DIR/demo1.key) 5000 --key $DIR/demo0.key \
             | tee sent\n  \
             {weft} proof $(head -1 sent) --out sent.proof\n  \
             {weft} verify sent.proof --committee $DIR/genesis.toml\n  \
             {weft} faucet --faucet-key $DIR/faucet.key --key $DIR/demo2.key\n  \
             {weft} tail hall/temp --node {last} &\n  \
             {weft} post hall/temp --data '{{\"v\":21.4,\"u\":\"Cel\"}}'\n  \
             {weft} status\n  curl '{first}/v1/streams/{STREAM}/readings?limit=1'\n"
        )
    }
}

/// Prints the command that buys the sensor's readings with a funded account.
pub(super) fn offered(
    offer: BodyId,
    network: &Network,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let weft = env::args().next().unwrap_or_else(|| "weft".to_owned());
    let key = quoted(&network.dir().join("demo0.key").display().to_string());
    let buy = format!("{weft} market buy {offer} --max 1000 --key {key} --node {}", node.url());
    let page = format!("{}/market", node.url().to_string().trim_end_matches('/'));
    let value = json!({ "event": "market", "offer": offer.to_string(), "buy": buy });
    output.show(&value, || {
        format!(
            "\nThe sensor's readings are also for sale, for 1 base unit each, at \
             {page} and with:\n  {buy}\n"
        )
    })
}

/// Quotes a text as one word for a shell.
fn quoted(text: &str) -> String {
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// Key file, address and balance of each account that the genesis funds and whose key is in the
/// folder.
pub(super) async fn accounts(
    network: &Network,
    node: &NodeClient,
) -> Result<Vec<(String, String, String)>, Failure> {
    let mut accounts = Vec::new();
    for (name, _) in ACCOUNTS {
        let file = network.dir().join(name);
        if !is_taken(&file) {
            continue;
        }
        let address = address_of(Some(&file))?.text(network.genesis.kind);
        let balance = node.account(&address).await?.ledger.balance;
        accounts.push((file.display().to_string(), address, balance));
    }
    Ok(accounts)
}
