//! Gateway configuration: one type per section of the configuration file.
//!
//! Sources in ascending order of priority, as for a node (`weft_node::config`): file, environment
//! variables (`WEFT_GATEWAY_SECTION__KEY`), command-line flags.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize};
use weft_api::{DEFAULT_NODES, time_text::parse_span};
use weft_core::{
    address::{Address, AddressError},
    time::Span,
};
use weft_registry::parse_address;
use weft_tls::cors::Origin;

/// The settings of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Files, and the connection to the node.
    pub gateway: GatewayConfig,
    /// Settings for all devices, and web pages.
    pub devices: DevicesConfig,
    /// MQTT listener.
    pub mqtt: MqttConfig,
    /// HTTP listener, with MQTT over WebSocket, receipts and metrics.
    pub http: HttpConfig,
    /// CoAP listener.
    pub coap: CoapConfig,
    /// TLS of the MQTT and HTTP listeners.
    pub tls: TlsConfig,
    /// Message queue.
    pub queue: QueueConfig,
}

/// A span from one second to one hour, or `off`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProofInterval {
    seconds: u64,
}

impl ProofInterval {
    /// The interval of a site.
    pub const MINUTE: Self = Self { seconds: 60 };

    /// Zero if the interval is off.
    pub const fn duration(self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

impl TryFrom<String> for ProofInterval {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if matches!(text.trim(), "off" | "0" | "0s") {
            return Ok(Self::default());
        }
        match parse_span(text.trim()).map(|span| span.as_millis() / 1_000) {
            Some(seconds @ 1..=3_600) => Ok(Self { seconds }),
            _ => Err(format!("invalid interval {text:?}; write off, or 1s to 1h, such as 60s")),
        }
    }
}

impl From<ProofInterval> for String {
    fn from(ProofInterval { seconds }: ProofInterval) -> Self {
        if seconds == 0 { "off".to_owned() } else { format!("{seconds}s") }
    }
}

/// Files, and the connection to the node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GatewayConfig {
    /// Directory of the queue, created if missing. Only one gateway may use it. Default
    /// `weft-gateway`.
    pub data_dir: PathBuf,
    /// File with the gateway's secret seed, mode 0600, or a key URI (`credential:`, `agent:`,
    /// `pkcs11:`). Default `weft-gateway.key`.
    pub key_file: PathBuf,
    /// Device registry, managed by `weft device`. Default `devices.toml`.
    pub devices_file: PathBuf,
    /// URL of the node's API, http or https. Several URLs, separated by commas, are tried in order;
    /// only nodes of the queue's network are used. Default
    /// `http://127.0.0.1:14265,http://127.0.0.1:4811`.
    pub node: String,
    /// PEM file with certificate authorities to trust in addition to those of the system, for an
    /// https node. Empty: none. Default empty.
    pub ca_file: PathBuf,
    /// Whether the node computes the proof of work, within its quota, instead of this machine.
    /// Default false.
    pub attach_at_node: bool,
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            data_dir: "weft-gateway".into(),
            key_file: "weft-gateway.key".into(),
            devices_file: "devices.toml".into(),
            node: DEFAULT_NODES.to_owned(),
            ca_file: PathBuf::new(),
            attach_at_node: false,
        }
    }
}

/// Settings for all devices, and web pages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DevicesConfig {
    /// Addresses of owners. Each of their claimed devices gets a token for 24 h from `weft device
    /// login`. Default empty.
    pub owners: Vec<OwnerAddress>,
    /// The earlier name of `http.cors_origins`. The origins of both lists count. Default none.
    pub cors_origins: Vec<Origin>,
    /// Whether public readings share a transaction above 4 readings per second, from protocol 8 on:
    /// `on`, `off`, or `auto`, which is `off` for a queue that a program without bundles created.
    /// Such programs cannot verify the proof of a bundled reading. Default `auto`.
    pub bundle: BundleMode,
}

/// Use of bundles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BundleMode {
    /// On, unless a program without bundles created the queue.
    #[default]
    Auto,
    /// On.
    On,
    /// Off.
    Off,
}

/// Address of an owner, as text with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct OwnerAddress(String, Address);

impl OwnerAddress {
    /// Returns the account.
    pub const fn address(&self) -> Address {
        self.1
    }
}

impl TryFrom<String> for OwnerAddress {
    type Error = AddressError;

    fn try_from(text: String) -> Result<Self, AddressError> {
        parse_address(text.trim()).map(|address| Self(text, address))
    }
}

impl From<OwnerAddress> for String {
    fn from(owner: OwnerAddress) -> Self {
        owner.0
    }
}

/// MQTT listener.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MqttConfig {
    /// TCP address; port 0 selects a free port. Default `127.0.0.1:1883`: tokens are readable
    /// without TLS, so only this machine is served.
    pub listen: SocketAddr,
    /// TCP address for MQTT over TLS, used if [`TlsConfig`] has a certificate. Default
    /// `0.0.0.0:8883`.
    pub tls_listen: SocketAddr,
    /// Maximum concurrent connections; further ones wait to be accepted. Each needs up to 128 KiB
    /// of memory. Default 16,384.
    pub connections_max: usize,
    /// Clients that may subscribe to readings without a login, if the node needs no reader token:
    /// `none`, `local` (this machine, not over WebSocket) or `all`. Behind a TCP proxy on this
    /// machine every client is local. Default `local`.
    pub anonymous_readers: AnonymousReaders,
}

/// Clients that may subscribe to the readings of an open node without a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AnonymousReaders {
    /// No client.
    None,
    /// Clients with a loopback address, except over WebSocket.
    Local,
    /// All clients that reach the gateway.
    All,
}

impl AnonymousReaders {
    pub(crate) const fn admits(self, is_local: bool) -> bool {
        matches!((self, is_local), (Self::All, _) | (Self::Local, true))
    }
}

impl Default for MqttConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 1883)),
            tls_listen: SocketAddr::from(([0, 0, 0, 0], 8883)),
            connections_max: 16_384,
            anonymous_readers: AnonymousReaders::Local,
        }
    }
}

/// HTTP listener.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HttpConfig {
    /// TCP address; port 0 selects a free port. Default `127.0.0.1:4880`.
    pub listen: SocketAddr,
    /// TCP address for HTTPS, used if [`TlsConfig`] has a certificate. Default `0.0.0.0:4883`.
    pub tls_listen: SocketAddr,
    /// Maximum concurrent connections; further ones wait to be accepted. Default 4,096.
    pub connections_max: usize,
    /// Maximum concurrent connections per client address (an IPv4 address or an IPv6 /64); further
    /// ones are closed. Clients on this machine have no limit. Default 1,024.
    pub connections_per_client: usize,
    /// Origins of web pages that may call the HTTP routes (CORS), such as `https://example.org`, or
    /// `*` for all pages. Default none.
    pub cors_origins: Vec<Origin>,
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 4880)),
            tls_listen: SocketAddr::from(([0, 0, 0, 0], 4883)),
            connections_max: 4_096,
            connections_per_client: 1_024,
            cors_origins: Vec::new(),
        }
    }
}

/// CoAP listener.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CoapConfig {
    /// UDP address; port 0 selects a free port. Default `127.0.0.1:5683`: CoAP is not encrypted,
    /// so only this machine is served.
    pub listen: SocketAddr,
    /// Maximum concurrent requests; further ones are dropped, and clients retransmit them. Default
    /// 1,024.
    pub requests_max: usize,
}

impl Default for CoapConfig {
    fn default() -> Self {
        Self { listen: SocketAddr::from(([127, 0, 0, 1], 5683)), requests_max: 1_024 }
    }
}

/// TLS certificate. Both files are reloaded when one of them changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsConfig {
    /// PEM file with the certificate chain; empty: no TLS. Default empty.
    pub certificate_file: PathBuf,
    /// PEM file with the private key. Default empty.
    pub key_file: PathBuf,
}

impl TlsConfig {
    /// Whether TLS is configured.
    pub fn is_on(&self) -> bool {
        !self.certificate_file.as_os_str().is_empty()
    }
}

/// Message queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct QueueConfig {
    /// Maximum queued messages; further ones are refused. Each needs about 100 bytes of memory.
    /// Default 1,000,000.
    pub messages_max: usize,
    /// Maximum size of the queue on disk, in bytes. Default 1 GiB.
    pub bytes_max: u64,
    /// Guaranteed rate of lagging devices, in messages per second. A device lags if its oldest
    /// message has waited for more than 30 s. Beyond this rate, live devices have priority. Default
    /// 200.
    pub drain_per_second: u32,
    /// Maximum readings per body, for devices with batching. Default 256.
    pub batch_messages: usize,
    /// Maximum time that the first reading of a batch waits for others, in milliseconds, up to one
    /// hour. Default 10,000.
    pub batch_wait_ms: u64,
    /// `device`: a transaction contains readings of one device. `fleet`: the readings of all
    /// devices form encrypted chunks that stay at the gateway, and the ledger gets one sealed batch
    /// per chunk (docs/spec/private-streams.md). Default `device`.
    pub seal: SealMode,
    /// Time after which a fleet chunk is deleted, whether an exporter has read it or not: a number
    /// with the unit s, m, h or d. Default `62d`.
    pub fleet_keep: KeepTime,
    /// Time for which private readings gather, from `1s` to `1h`. The batches of all streams then
    /// share bundles, which costs far less disk. Readers with a Grant get each reading that much
    /// later. Default `off`; `60s` at a site.
    pub proof_interval: ProofInterval,
}

/// Unit of the readings that share a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SealMode {
    /// One device.
    Device,
    /// All devices of the gateway.
    Fleet,
}

/// Span of at least one second, as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeepTime(String, Span);

impl KeepTime {
    /// Returns the span.
    pub const fn span(&self) -> Span {
        self.1
    }
}

impl TryFrom<String> for KeepTime {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match parse_span(text.trim()).filter(|span| *span >= Span::from_secs(1)) {
            Some(span) => Ok(Self(text, span)),
            None => Err(format!("invalid span {text:?}; write at least 1s, such as 62d or 12h")),
        }
    }
}

impl From<KeepTime> for String {
    fn from(keep: KeepTime) -> Self {
        keep.0
    }
}

impl Default for QueueConfig {
    fn default() -> Self {
        Self {
            messages_max: 1_000_000,
            bytes_max: 1 << 30,
            drain_per_second: 200,
            batch_messages: 256,
            batch_wait_ms: 10_000,
            seal: SealMode::Device,
            fleet_keep: KeepTime("62d".to_owned(), Span::from_secs(62 * 86_400)),
            proof_interval: ProofInterval::default(),
        }
    }
}

const COUNT_RULE: &str = "must be at least 1, and at most 2^20 connections, 2^16 requests, \
    2^28 messages, 256 readings and 3,600,000 ms of a body";

impl Config {
    /// Checks all limits. Returns the first invalid setting with its value and the violated rule.
    pub fn check(&self) -> Result<(), (&'static str, u64, &'static str)> {
        let queue = &self.queue;
        let counts = [
            ("mqtt.connections_max", self.mqtt.connections_max as u64, 1 << 20),
            ("http.connections_max", self.http.connections_max as u64, 1 << 20),
            ("http.connections_per_client", self.http.connections_per_client as u64, 1 << 20),
            ("coap.requests_max", self.coap.requests_max as u64, 1 << 16),
            ("queue.messages_max", queue.messages_max as u64, 1 << 28),
            ("queue.drain_per_second", queue.drain_per_second.into(), 1 << 20),
            ("queue.batch_messages", queue.batch_messages as u64, 256),
            ("queue.batch_wait_ms", queue.batch_wait_ms, 3_600_000),
        ];
        for (key, actual, most) in counts {
            if actual == 0 || actual > most {
                return Err((key, actual, COUNT_RULE));
            }
        }
        if queue.bytes_max < 1 << 20 {
            let rule = "must be at least 1 MiB, so that the longest message fits";
            return Err(("queue.bytes_max", queue.bytes_max, rule));
        }
        Ok(())
    }
}
