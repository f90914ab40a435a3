//! State of a node: its status, its peers and its liveness.
//!
//! Invariant: each value that a newer node may extend is text, so that clients still read the rest.

use serde::{Deserialize, Serialize};
use weft_core::digest::{CommitId, GenesisId, NodeId};

use crate::{Cursor, Finality, text};

/// Node status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = StatusAnswer))]
pub struct Status {
    /// Node id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub node: NodeId,
    /// Version of the program.
    pub version: String,
    /// Network number: 4 bytes in hexadecimal.
    pub network: String,
    /// Id of the genesis.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub genesis: GenesisId,
    /// Name of the network.
    pub label: String,
    /// Time since the start, in ms.
    pub uptime_ms: u64,
    /// Cursor of the newest transaction, and thereby the number of transactions.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub position: Cursor,
    /// Number of tips.
    pub tips: u64,
    /// Transactions of the DAG in memory.
    pub live: Volume,
    /// Transactions that wait for a missing parent.
    pub waiting: Volume,
    /// Transactions that wait for their signing key.
    pub held: Volume,
    /// Missing transactions and keys that are requested from peers.
    pub wanted: u64,
    /// Public keys of accounts that this node lacks since a snapshot.
    pub missing_keys: u64,
    /// Number of connected peers.
    pub peers: u64,
    /// Number of known addresses of other nodes.
    pub known_addresses: u64,
    /// Whether the node is fetching missing ancestors or syncing.
    pub syncing: bool,
    /// Progress of state sync; only while the node is syncing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync: Option<SyncView>,
    /// Time by which the last commit is older because the network rests, in ms.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub rest_lag_ms: u64,
    /// Progress of finality.
    pub finality: Finality,
    /// Present once the committee has signed a history that contradicts the chain of this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub second_history: Option<SecondHistoryView>,
    /// The commits that the node has taken from a snapshot, without executing them. Only builds
    /// from before the release of 0.4.0 omit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = AdoptedCommits, required = true))]
    pub adopted: Option<AdoptedCommits>,
    /// Same as `throughput`; kept for older clients.
    pub pace: ThroughputView,
    /// Throughput and commit latency of the last minute.
    pub throughput: ThroughputView,
    /// State of the store.
    pub store: StoreStatus,
    /// Limits of the history, and disk use.
    pub retention: RetentionStatus,
    /// `node.history`: URL of tables that contain pruned data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<String>,
}

/// Number of items and their size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Amount))]
pub struct Volume {
    /// Number of items.
    pub count: u64,
    /// Size in bytes.
    pub bytes: u64,
}

/// State of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoreStatus {
    /// Synced transactions that were missing at the last start.
    pub lost: u64,
    /// Size on disk, in bytes.
    pub disk_bytes: u64,
    /// Journals that wait for compaction.
    pub journals: u64,
    /// Damage that does not stop the node, each with cause and next step.
    pub warnings: Vec<String>,
}

/// The commits that came with snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AdoptedCommits {
    /// The node has executed each commit after this index.
    pub last: u64,
    /// An earlier commit of this node that no peer could link to the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncompared: Option<u64>,
}

/// Progress of state sync.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = SyncShown))]
pub struct SyncView {
    /// `commits`: the node executes each commit; `snapshot`: the node fetches a snapshot of the
    /// ledger.
    pub by: String,
    /// Index of the last commit at this node.
    pub at: u64,
    /// Index of the commit that sync will reach.
    pub to: u64,
    /// Missing parts of the ledger, of 256.
    pub parts: u64,
    /// Average speed in commits per second.
    pub commits_per_second: u64,
    /// Reason for a pause: `offer` (no peer offers a snapshot), `commits` (no peer has the next
    /// commit), `snapshot` (no peer has the snapshot), `answers` or `disk`.
    pub waits_for: String,
}

/// A history of the committee that contradicts the chain of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = SecondHistory))]
pub struct SecondHistoryView {
    /// Index of a commit of this node that the other history lacks, or does not continue.
    pub commit: u64,
    /// Id of that commit.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: CommitId,
    /// Time of the discovery, in ms since the Unix epoch.
    pub seen_at: u64,
    /// Whether the node has stopped. A validator goes on if its own history is the one that grows.
    pub stopped: bool,
}

/// Throughput and commit latency.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = PaceShown))]
pub struct ThroughputView {
    /// Transactions attached per second, over the last 10 complete seconds.
    pub attached_per_second: f64,
    /// Transactions ordered by commits per second, over the last 10 complete seconds.
    pub ordered_per_second: f64,
    /// Median commit latency of the last minute, in ms: from the attachment at this node to the
    /// commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_p50_ms: Option<u64>,
    /// 99th percentile of the commit latency in the last minute, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_p99_ms: Option<u64>,
    /// Transactions behind the two percentiles.
    pub final_count: u64,
}

/// Limits of the history, and disk use.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RetentionStatus {
    /// Whether the node deletes nothing and refuses new readings at the limit.
    pub archive: bool,
    /// `node.retention` in ms; null without an age limit.
    pub max_age_ms: Option<u64>,
    /// `node.disk_max` in bytes; null if it is not set.
    pub disk_max_bytes: Option<u64>,
    /// Size of the store with its indexes, in bytes.
    pub used_bytes: u64,
    /// Size that the store may reach, in bytes: the lower of `node.disk_max` and the disk's limit.
    pub limit_bytes: u64,
    /// Free space of the disk, in bytes.
    pub free_bytes: u64,
    /// Size of the disk, in bytes; 0 if the system does not report it.
    pub total_bytes: u64,
    /// `used_bytes` per stored transaction; a batch counts once. Null below 100 transactions.
    pub bytes_per_reading: Option<u64>,
    /// Estimated days until the limit; null if the growth is unknown or the age limit ends it.
    pub days_until_full: Option<f64>,
    /// Ledger time before which data is missing, in ms since the Unix epoch; null if none is.
    pub pruned_before: Option<u64>,
    /// Reaction to the limit: `keeping` (the node deletes nothing for lack of space), `pruning` (it
    /// deletes its oldest readings) or `refusing` (it cannot free space, and refuses new readings).
    pub state: String,
}

/// Connected peers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Peers {
    /// Peers ordered by id.
    pub peers: Vec<Peer>,
}

/// Connected peer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Peer {
    /// Node id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: NodeId,
    /// Address that the peer advertises, if any.
    pub address: Option<String>,
    /// Remote address of the connection.
    pub remote: String,
    /// `in` if the peer opened the connection, `out` if this node did.
    pub direction: String,
    /// Whether the peer is in the configuration.
    pub fixed: bool,
    /// Score, at most 1,000. Faults lower it and time restores it; a peer with score 0 is
    /// disconnected.
    pub score: u64,
    /// Whether the peer gets full transactions instead of announcements.
    pub eager: bool,
    /// Bytes of frames sent.
    pub sent_bytes: u64,
    /// Bytes of frames received.
    pub received_bytes: u64,
    /// Bytes of UDP datagrams sent: frames, acknowledgements and retransmissions.
    pub udp_sent_bytes: u64,
    /// Bytes of UDP datagrams received.
    pub udp_received_bytes: u64,
    /// Bytes in the send queue.
    pub waiting_bytes: u64,
    /// Smoothed round-trip time, in ms.
    pub rtt_ms: f64,
    /// Use of the link. Absent for a connection that is ending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<PeerLink>,
}

/// Use of the link to a peer. Ratios are moving averages over about 10 s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PeerLink {
    /// Congestion window, in bytes.
    pub window_bytes: u64,
    /// Bytes for the peer that are queued or unacknowledged.
    pub backlog_bytes: u64,
    /// Packets sent on this connection.
    pub sent_packets: u64,
    /// Sent packets that were lost.
    pub lost_packets: u64,
    /// Lost share of the sent bytes, from 0 to 1.
    pub loss_ratio: f64,
    /// Share of time in which data waited for the link, not for the peer to read, from 0 to 1.
    pub waiting_ratio: f64,
    /// Present if data waits for the link at least half of the time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<LinkLimit>,
}

/// Limit that a link puts on the traffic to a peer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkLimit {
    /// `loss` from 6 % of lost bytes, otherwise `bandwidth`.
    pub cause: String,
    /// Rate at which the link delivers.
    pub bytes_per_second: f64,
}

/// Liveness of the process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Health {
    /// Always `ok`.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub status: String,
    /// Duration of the running step of the machine, in ms. Seconds mean that disk or key hang.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub busy_ms: u64,
}
