//! Settings of one node, chosen by its operator.
//!
//! Three layers override each other: a TOML file, environment variables (`WEFT_SECTION__KEY`), and
//! the settings of the caller (flags). An unknown key is an error that names the key and its layer.
//!
//! Invariant: a node can run with every [`Config`] that passes [`Config::check`].
//!
//! Left out on purpose: parameters that all nodes share (`weft_core::params`, in the genesis), and
//! timers of the machine (`weft_core::machine::Limits`, of which only the sizes are here).

mod byte_size;
mod currency;
mod hint;
mod history_url;
mod layers;
mod market;
mod origin;
mod period;
mod retention;
mod tls;

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize, Serializer};
use weft_core::{
    address::{Address, AddressError, NetworkKind},
    digest::NodeId,
    epoch::{PROTOCOL_NEWEST, PROTOCOL_RELEASED},
    machine::WindowBudget,
    time::Span,
};

pub use byte_size::{ByteSize, ParseByteSizeError};
pub use currency::CurrencyConfig;
pub use history_url::{HistoryUrl, ParseHistoryUrlError};
pub use layers::{ConfigError, InForce, Setting, explain, load};
pub use market::MarketConfig;
pub use origin::{ParseOriginError, WebOrigin};
pub use period::{ParsePeriodError, Period};
pub use retention::{ParseRetentionError, Retention};
pub use tls::TlsConfig;
pub(crate) use tls::unusable;
pub use weft_api::Readers;
pub use weft_api::{FixedPeer, ParsePeerError};

/// The settings of a node.
///
/// Each key needs a default that TOML can express, because the defaults are the schema.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Files.
    pub node: NodeConfig,
    /// Peer-to-peer network.
    pub p2p: P2pConfig,
    /// The HTTP API.
    pub api: ApiConfig,
    /// TLS of the HTTP API.
    pub tls: TlsConfig,
    /// The store.
    pub store: StoreConfig,
    /// The machine thread.
    pub machine: MachineConfig,
    /// The checks before the machine.
    pub ingest: IngestConfig,
    /// Purchases of streams for local applications.
    pub market: MarketConfig,
    /// Logging.
    pub log: LogConfig,
    /// Texts about the base unit, which anybody can read at `GET /v1/market/currency`.
    pub currency: CurrencyConfig,
    /// The other sites of the network, if this node is part of a site. No file or flag sets this.
    #[serde(skip)]
    pub site: Option<SitePeers>,
    /// Time for which the process of a site has waited for this start. No file or flag sets this.
    #[serde(skip)]
    pub outage: Span,
}

/// The nodes that the validator of a site asks for their chains before it signs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SitePeers {
    /// All other members of the network. The site admits and dials them itself.
    pub members: Vec<NodeId>,
    /// The members with a direct link to this site. After a restore, the validator waits for them.
    pub links: Vec<NodeId>,
    /// Whether the validator waits for nobody. The commits that only members have are then lost.
    pub accepts_rollback: bool,
}

/// Files and history of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NodeConfig {
    /// Directory of the store, created if missing and used by one node at a time. Default
    /// `weft-data` in the working directory, which needs no special permissions.
    pub data_dir: PathBuf,
    /// File with the secret seed of the node, mode 0600, or a key URI (`credential:`, `agent:`,
    /// `pkcs11:`). Default `weft-data/node.key`.
    pub key_file: PathBuf,
    /// File with the genesis, the same for all nodes of a network. Default `genesis.toml`.
    pub genesis_file: PathBuf,
    /// Retention of final transactions in ledger time: a number with the unit s, m, h or d. Data
    /// that other nodes need to sync is kept longer: some minutes under load, up to 5 hours when
    /// idle. Default `unlimited`: only `disk_max` limits the history.
    pub retention: Retention,
    /// Size limit of the store, such as `20GB` or `1.5 TiB`, at least 500 MB. The node deletes the
    /// oldest readings above it. A disk that fills first makes the node refuse new readings, and
    /// outside a site delete old ones if its peers keep adding to the store. Default empty.
    #[serde(with = "none_is_empty")]
    pub disk_max: Option<ByteSize>,
    /// Whether to keep the complete history, whatever `retention` says, and to sync commit by
    /// commit. At the disk limit an archive refuses new readings. Default false.
    pub archive: bool,
    /// URL of the tables of `weft export --to`, such as `s3://acme-history`. The node names the URL
    /// to clients that ask for pruned data, and never opens it. Default empty.
    #[serde(with = "none_is_empty")]
    pub history: Option<HistoryUrl>,
    /// Whether all accounts count as funded near the disk limit, so that the readings of anybody
    /// can displace old ones. Default false.
    pub exempt_all: bool,
    /// Addresses that count as funded near the disk limit, in addition to those in the file
    /// `exempt-accounts` of the data directory. Default none.
    pub exempt_accounts: Vec<AccountAddress>,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            data_dir: "weft-data".into(),
            key_file: "weft-data/node.key".into(),
            genesis_file: "genesis.toml".into(),
            retention: Retention::default(),
            disk_max: None,
            archive: false,
            history: None,
            exempt_all: false,
            exempt_accounts: Vec::new(),
        }
    }
}

/// Address of an account, as text with a valid checksum.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct AccountAddress {
    text: String,
    pub(crate) address: Address,
}

impl TryFrom<String> for AccountAddress {
    type Error = AddressError;

    fn try_from(text: String) -> Result<Self, AddressError> {
        // Settings are read before the genesis, which has the kind of the network.
        let parse = |kind| Address::parse(&text, kind);
        let address = parse(NetworkKind::Test).or_else(|_| parse(NetworkKind::Public))?;
        Ok(Self { text, address })
    }
}

impl Serialize for AccountAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// Peer-to-peer network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct P2pConfig {
    /// UDP address for other nodes; port 0 selects a free port. Default `0.0.0.0:4810`: nodes
    /// should be reachable.
    pub listen: SocketAddr,
    /// Address that is advertised to other nodes, for nodes behind a port forwarding. If empty,
    /// peers use the port of `listen` with the IP address that they see. Default empty.
    #[serde(with = "none_is_empty")]
    pub advertise: Option<SocketAddr>,
    /// Peers that are always connected and never dropped, each as `id@host:port`. Separated by
    /// commas in an environment variable or flag. Default none.
    pub peers: Vec<FixedPeer>,
    /// Connections that the node tries to keep by dialling. More connections lower the latency of
    /// gossip and cost bandwidth. Default 8.
    pub peers_target: usize,
    /// Maximum number of connections; further ones are rejected. Default 64.
    pub peers_max: usize,
    /// Size of the send queue of one peer, in bytes. A peer whose queue is full is disconnected as
    /// too slow. The worst case is this times `peers_max`. Default 4 MiB.
    pub send_bytes: usize,
    /// Size of the received and unprocessed events of all peers, in bytes. When full, the node
    /// reads its peers in turn. Small on purpose: a queue here delays all issuers, while a queue at
    /// a peer delays that peer alone. Default 512 KiB, some 200 transactions.
    pub receive_bytes: u32,
    /// Whether only the nodes of `p2p.peers` become peers, and so get the ledger. A site also
    /// admits its members. Default false; true at a site.
    pub listed_only: bool,
    /// Memory for wider receive windows on long links, in equal shares for the validators and the
    /// nodes of `p2p.peers`. Sending to them may take twice as much. With 0, a link carries 320 KiB
    /// of transactions per round trip. Default 64 MiB.
    pub window_budget_bytes: u64,
}

impl Default for P2pConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([0, 0, 0, 0], 4810)),
            advertise: None,
            peers: Vec::new(),
            peers_target: 8,
            peers_max: 64,
            send_bytes: 4 << 20,
            receive_bytes: 512 << 10,
            listed_only: false,
            window_budget_bytes: WindowBudget::DEFAULT_BYTES,
        }
    }
}

/// The HTTP API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ApiConfig {
    /// TCP address for HTTP; port 0 selects a free port. Default `127.0.0.1:4811`: this machine
    /// only, since HTTP is not encrypted. Use `tls_listen` or a reverse proxy for other machines.
    pub listen: SocketAddr,
    /// TCP address for HTTPS, used if [`TlsConfig`] names a certificate; port 0 selects a free
    /// port. Default `0.0.0.0:4813`.
    pub tls_listen: SocketAddr,
    /// `open`: every client reads everything. `tokens`: reading needs a token of `weft token new`;
    /// posting needs none. Peers receive all data in both cases. Default `open`.
    pub readers: Readers,
    /// Origins of web pages that may call the API (CORS), such as `https://example.org`, or `*` for
    /// all pages. Default none.
    pub cors_origins: Vec<WebOrigin>,
    /// Maximum number of open connections; further ones wait to be accepted. Default 1,024.
    pub connections_max: usize,
    /// Maximum number of open connections per client; further ones are closed. Clients on this
    /// machine have no such limit, since a proxy serves many. Default 256.
    pub connections_per_client: usize,
    /// Maximum number of open event streams; further ones get 503. Default 256.
    pub subscribers_max: usize,
    /// Events buffered for a slow subscriber. A subscriber that falls further behind is
    /// disconnected and told where to resume. An event costs a pointer, and the oldest one keeps
    /// its transaction in memory: at most 32 KiB each. Default 4,096.
    pub subscriber_buffer: usize,
    /// Timeout of a request, in milliseconds, event streams excepted. Default 30,000.
    pub request_timeout_ms: u64,
    /// Timeout of a submission, in milliseconds. The client then gets 504, and the submission may
    /// still succeed. Must not exceed `request_timeout_ms`. Default 20,000.
    pub submit_timeout_ms: u64,
    /// Maximum number of submissions in flight, of at most 32 KiB each; further ones get 503.
    /// Default 1,024.
    pub submissions_max: usize,
    /// Proof of work that the node does for one client, in hashes per second. A client is an IPv4
    /// address or an IPv6 /64; all users of a proxy are one client. Work of `n` bits counts 2^n
    /// hashes: 4,096 for a reading on a dev network, 4,194,304 for a registration. Default
    /// 2,097,152, about a tenth of one core with AVX2.
    pub work_per_second: u64,
    /// Proof of work that one client can save up, in hashes. Default 67,108,864: 16 registrations.
    pub work_burst: u64,
    /// Clients with a quota in memory. Clients with a full quota are evicted first. Default 16,384.
    pub clients_max: usize,
    /// Bodies that wait for proof of work; further ones get 503. Default 256.
    pub work_queue: usize,
    /// Whether a buyer needs no reader token for the sealed batches of a listed offer, and for
    /// their proofs. Default false; true at a site.
    pub open_offers: bool,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 4811)),
            tls_listen: SocketAddr::from(([0, 0, 0, 0], 4813)),
            readers: Readers::Open,
            cors_origins: Vec::new(),
            connections_max: 1_024,
            connections_per_client: 256,
            subscribers_max: 256,
            subscriber_buffer: 4_096,
            request_timeout_ms: 30_000,
            submit_timeout_ms: 20_000,
            submissions_max: 1_024,
            work_per_second: 1 << 21,
            work_burst: 1 << 26,
            clients_max: 16_384,
            work_queue: 256,
            open_offers: false,
        }
    }
}

/// The store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StoreConfig {
    /// Cache for blocks read from disk, in bytes. Default 64 MiB.
    pub cache_bytes: u64,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self { cache_bytes: 64 << 20 }
    }
}

/// The machine thread.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MachineConfig {
    /// Size of the transactions in the live DAG, in bytes. The oldest are evicted from memory and
    /// stay in the store. Memory use is about a tenth of this. Default 1 GiB.
    pub live_bytes: u64,
    /// Size of all transactions that wait for a missing parent, in bytes. The oldest are evicted.
    /// Default 64 MiB.
    pub waiting_bytes: u64,
    /// Throughput limit for new transactions, in bytes per second. Set it below the capacity of
    /// this machine, which `weft bench pipeline` measures. Up to one second of excess transactions
    /// is queued; fair queueing serves issuers by weight (docs/spec/network.md). Default 32 MiB,
    /// some 9,000 transactions. The node also admits twice as much fuel of agreements per second.
    pub take_bytes_per_s: u64,
    /// Checked inputs that wait for the machine. When full, checking stops. Small on purpose, since
    /// a queue here delays all issuers. Default 256, a tenth of a second of work.
    pub queue: usize,
    /// Inputs handled per commit to the store. More inputs share one sync, and each waits longer.
    /// Default 256.
    pub group_max: usize,
    /// Newest protocol version that this node signals and executes. The node stops when the network
    /// switches to a newer one. Default 8, the newest released version.
    pub protocol_max: u16,
    /// Time without a commit before which this validator refuses `weft committee recover`: a number
    /// with the unit s, m, h or d. Default `1m`, far above the longest leader timeout.
    pub recovery_after: Period,
}

impl Default for MachineConfig {
    fn default() -> Self {
        Self {
            live_bytes: 1 << 30,
            waiting_bytes: 64 << 20,
            take_bytes_per_s: 32 << 20,
            queue: 256,
            group_max: 256,
            protocol_max: PROTOCOL_RELEASED,
            recovery_after: Period { seconds: 60 },
        }
    }
}

/// The checks before the machine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct IngestConfig {
    /// Transactions checked per batch. More use the cores better. Default 256.
    pub batch_max: usize,
    /// Entries in each of the two generations of the filter of seen transactions, about 200 bytes
    /// each. Default 131,072.
    pub seen_max: usize,
    /// Keys in each of the two generations of the key cache, about 1.5 KiB each. Default 8,192.
    pub keys_max: usize,
    /// Size of the cache of expanded keys, in bytes: 20 KiB per ML-DSA-44 key, 36 KiB per ML-DSA-65
    /// key. A check without a cached key takes three times as long. 0 disables the cache. Default
    /// 64 MiB.
    pub expanded_key_bytes: u64,
    /// Size of all transactions that wait for their signing key, in bytes. The oldest are evicted.
    /// Default 32 MiB.
    pub held_bytes: u64,
    /// Size of the transactions of one peer that wait for their signing key, in bytes. Default 4
    /// MiB.
    pub held_bytes_per_peer: u64,
}

impl Default for IngestConfig {
    fn default() -> Self {
        Self {
            batch_max: 256,
            seen_max: 131_072,
            keys_max: 8_192,
            expanded_key_bytes: 64 << 20,
            held_bytes: 32 << 20,
            held_bytes_per_peer: 4 << 20,
        }
    }
}

/// Logging.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// `text` for people, `json` for programs. Default `text`.
    pub format: LogFormat,
    /// Filter in the syntax of `tracing`: `level` or `target=level`, separated by commas. Default
    /// `info`.
    pub filter: String,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { format: LogFormat::Text, filter: "info".into() }
    }
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Writes a missing value as an empty string, so that every key has a default that the layers can
/// show and override.
mod none_is_empty {
    use std::{fmt::Display, str::FromStr};

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(super) fn serialize<T, S>(value: &Option<T>, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Display,
        S: Serializer,
    {
        match value {
            None => serializer.serialize_str(""),
            Some(value) => serializer.collect_str(value),
        }
    }

    pub(super) fn deserialize<'de, T, D>(deserializer: D) -> Result<Option<T>, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        let text = String::deserialize(deserializer)?;
        if text.is_empty() { Ok(None) } else { text.parse().map(Some).map_err(D::Error::custom) }
    }
}

impl Config {
    /// Returns an error for settings that a node cannot run with.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.tls.check()?;
        let disk_max = self.node.disk_max.map_or(u64::MAX, |size| size.0);
        within("node.disk_max", disk_max, 500_000_000, u64::MAX, DISK_RULE)?;
        let api = &self.api;
        let counts = [
            ("p2p.peers_max", self.p2p.peers_max),
            ("api.connections_max", api.connections_max),
            ("api.connections_per_client", api.connections_per_client),
            ("api.subscriber_buffer", api.subscriber_buffer),
            ("api.submissions_max", api.submissions_max),
            ("api.clients_max", api.clients_max),
            ("api.work_queue", api.work_queue),
            ("machine.queue", self.machine.queue),
            ("machine.group_max", self.machine.group_max),
            ("ingest.batch_max", self.ingest.batch_max),
            ("ingest.seen_max", self.ingest.seen_max),
            ("ingest.keys_max", self.ingest.keys_max),
        ];
        for (key, count) in counts {
            within(key, count as u64, 1, 1 << 24, "it must be between 1 and 2^24")?;
        }
        let held = &self.ingest;
        let tried = self.p2p.peers_target as u64;
        let target = self.p2p.peers_max as u64;
        let wait = api.submit_timeout_ms;
        within("p2p.peers_target", tried, 0, target, "it must not be above p2p.peers_max")?;
        let send = self.p2p.send_bytes as u64;
        let receive = self.p2p.receive_bytes.into();
        within("p2p.send_bytes", send, 1 << 16, 1 << 32, QUEUE_RULE)?;
        within("p2p.receive_bytes", receive, 1 << 16, 1 << 32, QUEUE_RULE)?;
        within("api.submit_timeout_ms", wait, 1, api.request_timeout_ms, SUBMIT_RULE)?;
        within("api.request_timeout_ms", api.request_timeout_ms, 1, 3_600_000, TIMEOUT_RULE)?;
        within("api.work_burst", api.work_burst, 1 << 16, 1 << 48, BURST_RULE)?;
        within("api.work_per_second", api.work_per_second, 1, 1 << 48, "it must be 1 to 2^48")?;
        within("store.cache_bytes", self.store.cache_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        within("machine.live_bytes", self.machine.live_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        within("machine.waiting_bytes", self.machine.waiting_bytes, 1 << 20, 1 << 40, CACHE_RULE)?;
        let taken = self.machine.take_bytes_per_s;
        within("machine.take_bytes_per_s", taken, 1 << 16, 1 << 40, TAKE_RULE)?;
        let protocol = self.machine.protocol_max.into();
        let newest = PROTOCOL_NEWEST.into();
        within("machine.protocol_max", protocol, 1, newest, PROTOCOL_RULE)?;
        let expanded = self.ingest.expanded_key_bytes;
        within("ingest.expanded_key_bytes", expanded, 0, 1 << 40, "it must be at most 1 TiB")?;
        within("ingest.held_bytes", held.held_bytes, 1 << 16, 1 << 40, HELD_RULE)?;
        let per_peer = held.held_bytes_per_peer;
        within("ingest.held_bytes_per_peer", per_peer, 1 << 16, held.held_bytes, HELD_RULE)
    }
}

const DISK_RULE: &str = "it must be at least 500 MB; write a size with its unit, such as 20GB";
const SUBMIT_RULE: &str = "it must be at least 1 and not above api.request_timeout_ms";
const TIMEOUT_RULE: &str = "it must be between 1 and 3,600,000 (an hour)";
const BURST_RULE: &str = "it must be between 2^16 and 2^48: one body must fit into it";
const CACHE_RULE: &str = "it must be between 1 MiB and 1 TiB";
const PROTOCOL_RULE: &str = "it must be 1 to 8, the protocol versions of this program";
const _: () = assert!(PROTOCOL_NEWEST == 8, "PROTOCOL_RULE lists the versions");
const TAKE_RULE: &str = "it must be between 64 KiB and 1 TiB";
const QUEUE_RULE: &str = "it must be between 64 KiB and 4 GiB";
const HELD_RULE: &str = "a transaction must fit, and one peer cannot have more than all";

const fn within(
    key: &'static str,
    actual: u64,
    least: u64,
    most: u64,
    rule: &'static str,
) -> Result<(), ConfigError> {
    if least <= actual && actual <= most {
        return Ok(());
    }
    Err(ConfigError::Rule { key, actual, rule })
}

#[cfg(test)]
mod tests {
    use weft_core::digest::KeyId;

    use super::*;

    #[test]
    fn each_layer_replaces_the_exempt_accounts() {
        let accounts = [1, 2, 3].map(|byte| Address::of(KeyId([byte; 32])));
        let [first, second, third] = accounts.map(|account| account.text(NetworkKind::Test));
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.toml");
        let text = format!("[node]\narchive = true\nexempt_accounts = ['{first}']");
        std::fs::write(&file, text).unwrap();
        let variable = ("WEFT_NODE__EXEMPT_ACCOUNTS".to_owned(), second);
        let flag = Setting::new("node.exempt_accounts", third);
        let loaded = [
            Config::load(Some(&file), [], &[]),
            Config::load(Some(&file), [variable.clone()], &[]),
            Config::load(Some(&file), [variable], &[flag]),
        ];
        for (settings, account) in loaded.map(Result::unwrap).into_iter().zip(accounts) {
            assert!(settings.node.archive);
            assert_eq!(settings.node.exempt_accounts[0].address, account);
            assert_eq!(toml::from_str(&settings.to_toml()), Ok(settings));
        }
    }

    #[test]
    fn an_error_names_the_key_and_the_values_of_a_site_are_no_keys() {
        let error = |key: &str, value: &str| {
            Config::load(None, [], &[Setting::new(key, value)]).unwrap_err().to_string()
        };
        assert!(error("node.exempt", "").contains("exempt_accounts"));
        assert!(error("node.exempt_accounts", "x").starts_with("setting node.exempt_accounts in"));
        assert!(error("site.accepts_rollback", "true").starts_with("unknown setting"));
    }
}
