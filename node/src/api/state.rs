//! State of the node: status, peers, health checks and metrics.

use axum::{
    Json,
    extract::State,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};
use weft_core::{
    machine::{By, Status, SyncStatus, WaitsFor},
    time::Time,
};
use weft_net::PeerInfo;

use super::{Api, SharedApi, params::Cursor, problem::ApiResult, retention::RetentionStatus};
use crate::ops::{
    health::{HealthSnapshot, Readiness},
    metrics::{Gauges, signing_kind},
    throughput::{ThroughputView, millis},
};

pub(super) fn routes() -> OpenApiRouter<SharedApi> {
    OpenApiRouter::new()
        .routes(routes!(status))
        .routes(routes!(peers))
        .routes(routes!(healthz))
        .routes(routes!(readyz))
        .routes(routes!(metrics))
}

/// Number of items and their size.
#[derive(Serialize, ToSchema)]
#[schema(as = Amount)]
struct Volume {
    /// Number of items.
    count: usize,
    /// Size in bytes.
    bytes: u64,
}

/// State of the store.
#[derive(Serialize, ToSchema)]
struct StoreStatus {
    /// Synced transactions that were missing at the last start.
    lost: u64,
    /// Size on disk, in bytes.
    disk_bytes: u64,
    /// Journals that wait for compaction.
    journals: u64,
    /// Damage that does not stop the node, each with cause and next step.
    warnings: Vec<String>,
}

/// Node status.
#[derive(Serialize, ToSchema)]
struct StatusAnswer {
    /// Node id.
    node: String,
    /// Version of the program.
    version: &'static str,
    /// Network number: 4 bytes in hexadecimal.
    network: String,
    /// Id of the genesis.
    genesis: String,
    /// Name of the network.
    label: String,
    /// Time since the start, in ms.
    uptime_ms: u64,
    /// Cursor of the newest transaction, and thereby the number of transactions.
    #[schema(value_type = String)]
    position: Cursor,
    /// Number of tips.
    tips: usize,
    /// Transactions of the DAG in memory.
    live: Volume,
    /// Transactions that wait for a missing parent.
    waiting: Volume,
    /// Transactions that wait for their signing key.
    held: Volume,
    /// Missing transactions and keys that are requested from peers.
    wanted: usize,
    /// Number of connected peers.
    peers: usize,
    /// Number of known addresses of other nodes.
    known_addresses: usize,
    /// Whether the node is fetching missing ancestors or syncing.
    syncing: bool,
    /// Progress of state sync; only while the node is syncing.
    #[serde(skip_serializing_if = "Option::is_none")]
    sync: Option<SyncView>,
    /// Progress of finality.
    finality: FinalityStatus,
    /// Same as `throughput`; kept for older clients.
    pace: ThroughputView,
    /// Throughput and commit latency of the last minute.
    throughput: ThroughputView,
    /// State of the store.
    store: StoreStatus,
    /// Limits of the history, and disk use.
    retention: RetentionStatus,
}

/// Progress of finality at this node.
#[derive(Serialize, ToSchema)]
struct FinalityStatus {
    /// Index of the last commit; 0 is the genesis.
    committed: u64,
    /// Id of the last commit; without one, the id of the genesis.
    commit: String,
    /// Ledger time of the last commit, in ms since the Unix epoch.
    time: u64,
    /// Time at which this node made the last commit, or started, in ms since the Unix epoch.
    made_at: u64,
    /// Index of the last certified commit.
    certified: u64,
    /// Highest round with a quorum of checkpoints.
    round: u64,
    /// Round that at least one honest validator has reached, as seen since the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    heard: Option<u64>,
    /// Attached transactions without a commit.
    unordered: usize,
    /// Index of the oldest commit that is kept; 1 for a complete history.
    lowest: u64,
    /// Signing state: `follower` (not a validator), `asking` (recovering its last signed round from
    /// the other validators), `active`, `observer` (its disk lacks signed checkpoints; signing
    /// resumes at `signs_from`) or `alarmed`.
    signing: &'static str,
    /// Round at which an `observer` resumes signing, once enough validators have answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    signs_from: Option<u64>,
}

/// Progress of state sync.
#[derive(Serialize, ToSchema)]
#[schema(as = SyncShown)]
struct SyncView {
    /// `commits`: the node executes each commit; `snapshot`: the node fetches a snapshot of the
    /// ledger.
    by: &'static str,
    /// Index of the last commit at this node.
    at: u64,
    /// Index of the commit that sync will reach.
    to: u64,
    /// Missing parts of the ledger, of 256.
    parts: usize,
    /// Average speed in commits per second.
    commits_per_second: u64,
    /// Reason for a pause: `offer` (no peer offers a snapshot), `commits` (no peer has the next
    /// commit), `snapshot` (no peer has the snapshot), `answers` or `disk`.
    waits_for: &'static str,
}

impl SyncView {
    fn of(sync: &SyncStatus, now: Time) -> Self {
        Self {
            by: match sync.by {
                By::Commits => "commits",
                By::Snapshot => "snapshot",
            },
            at: sync.at.0,
            to: sync.to.0,
            parts: sync.parts,
            commits_per_second: sync.commits_per_second(now),
            waits_for: match sync.waits_for {
                WaitsFor::Offer => "offer",
                WaitsFor::Commits(_) => "commits",
                WaitsFor::Snapshot(_) => "snapshot",
                WaitsFor::Answers => "answers",
                WaitsFor::Disk => "disk",
            },
        }
    }
}

/// Returns the node status.
#[utoipa::path(
    get, path = "/v1/status", tag = "node", responses((status = 200, body = StatusAnswer))
)]
async fn status(State(api): State<SharedApi>) -> Json<StatusAnswer> {
    let status = api.status.borrow().clone();
    let stats = api.checks.store.stats();
    let (count, bytes) = api.checks.held_size();
    let throughput = api.metrics.throughput();
    Json(StatusAnswer {
        node: api.own.to_string(),
        version: crate::VERSION,
        network: api.genesis.network().to_string(),
        genesis: api.genesis.id().to_string(),
        label: api.genesis.label.clone(),
        uptime_ms: millis(api.started.elapsed()),
        position: Cursor::newest(status.next),
        tips: status.tip_count,
        live: Volume { count: status.live_count, bytes: status.live_bytes },
        waiting: Volume { count: status.waiting_count, bytes: status.waiting_bytes },
        held: Volume { count, bytes },
        wanted: status.wanted,
        peers: status.peers.len(),
        known_addresses: status.known_addresses,
        syncing: status.fetching || status.sync.is_some(),
        sync: status.sync.map(|sync| SyncView::of(&sync, api.clock.now())),
        finality: FinalityStatus {
            committed: status.anchor.index.0,
            commit: status.committed.0.to_string(),
            time: status.committed.1.as_millis(),
            made_at: api.activity.committed_at().as_millis(),
            certified: status.certified.0,
            round: status.round.0,
            heard: status.heard.map(|round| round.0),
            unordered: status.unordered,
            lowest: status.lowest.0,
            signing: signing_kind(status.signing),
            signs_from: status.signs_from.map(|round| round.0),
        },
        pace: throughput.clone(),
        throughput,
        retention: api.retention(),
        store: StoreStatus {
            lost: api.lost,
            disk_bytes: stats.disk_bytes,
            journals: stats.journals,
            warnings: api.checks.store.warnings(),
        },
    })
}

/// Connected peer.
#[derive(Serialize, ToSchema)]
struct Peer {
    /// Node id.
    id: String,
    /// Address that the peer advertises, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    /// Remote address of the connection.
    remote: String,
    /// `in` if the peer opened the connection, `out` if this node did.
    direction: &'static str,
    /// Whether the peer is in the configuration.
    fixed: bool,
    /// Score, at most 1,000. Faults lower it and time restores it; a peer with score 0 is
    /// disconnected.
    score: u64,
    /// Whether the peer gets full transactions instead of announcements.
    eager: bool,
    /// Bytes of frames sent.
    sent_bytes: u64,
    /// Bytes of frames received.
    received_bytes: u64,
    /// Bytes of UDP datagrams sent: frames, acknowledgements and retransmissions.
    udp_sent_bytes: u64,
    /// Bytes of UDP datagrams received.
    udp_received_bytes: u64,
    /// Bytes in the send queue.
    waiting_bytes: u64,
    /// Smoothed round-trip time, in ms.
    rtt_ms: f64,
}

/// Connected peers.
#[derive(Serialize, ToSchema)]
struct Peers {
    /// Peers ordered by id.
    peers: Vec<Peer>,
}

/// Lists the connected peers.
#[utoipa::path(get, path = "/v1/peers", tag = "node", responses((status = 200, body = Peers)))]
async fn peers(State(api): State<SharedApi>) -> Json<Peers> {
    let status = api.status.borrow().clone();
    let mut infos = api.net.peers();
    infos.sort_by_key(|info| info.id);
    Json(Peers { peers: infos.iter().map(|info| Peer::of(info, &status)).collect() })
}

impl Peer {
    /// Combines the state of the network and the machine, which may not know the peer yet.
    fn of(info: &PeerInfo, status: &Status) -> Self {
        /// Score without faults.
        const FULL: u64 = 1_000;
        let known = status.peers.iter().find(|peer| peer.id == info.id);
        Self {
            id: info.id.to_string(),
            address: known.and_then(|peer| peer.address).map(|address| address.to_string()),
            remote: info.remote.to_string(),
            direction: if info.inbound { "in" } else { "out" },
            fixed: info.fixed,
            score: FULL.saturating_sub(known.map_or(0, |peer| peer.blame)),
            eager: known.is_some_and(|peer| peer.eager),
            sent_bytes: info.frames_sent,
            received_bytes: info.frames_received,
            udp_sent_bytes: info.udp_sent,
            udp_received_bytes: info.udp_received,
            waiting_bytes: info.waiting as u64,
            rtt_ms: info.rtt.as_secs_f64() * 1_000.0,
        }
    }
}

/// Liveness of the process.
#[derive(Serialize, ToSchema)]
struct Health {
    /// Always `ok`.
    status: &'static str,
}

/// Returns `ok` while the process responds.
#[utoipa::path(get, path = "/healthz", tag = "node", responses((status = 200, body = Health)))]
async fn healthz() -> Json<Health> {
    Json(Health { status: "ok" })
}

/// Runs the health checks. Failed checks name the cause and the next step.
#[utoipa::path(
    get, path = "/readyz", tag = "node",
    responses((status = 200, body = Readiness), (status = 503, body = Readiness))
)]
async fn readyz(State(api): State<SharedApi>) -> (StatusCode, Json<Readiness>) {
    let readiness = api.readiness();
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(readiness))
}

/// Returns the metrics in the OpenMetrics format, for Prometheus.
#[utoipa::path(
    get, path = "/metrics", tag = "node",
    responses((status = 200, body = String, content_type = "application/openmetrics-text"))
)]
async fn metrics(State(api): State<SharedApi>) -> ApiResult<Response> {
    let text = api.metrics.encode(&api.gauges());
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(([(header::CONTENT_TYPE, HeaderValue::from_static(kind))], text).into_response())
}

impl Api {
    fn readiness(&self) -> Readiness {
        let store = &self.checks.store;
        let health = store.health().map_err(|error| error.to_string());
        HealthSnapshot {
            stopped: self.cause.borrow().clone(),
            store: health.map(|()| store.stats()),
            busy_since: self.activity.busy_since(),
            now: self.clock.now(),
            status: &self.status.borrow(),
            fixed_peers: self.net.fixed().len(),
            own: self.own,
            committee: &self.genesis.committee,
            committed_at: self.activity.committed_at(),
        }
        .readiness()
    }

    fn gauges(&self) -> Gauges {
        let status = self.status.borrow().clone();
        let stats = self.checks.store.stats();
        let (held_count, held_bytes) = self.checks.held_size();
        Gauges {
            peers: status.peers.len(),
            known_addresses: status.known_addresses,
            tips: status.tip_count,
            position: status.next.0,
            live_count: status.live_count,
            live_bytes: status.live_bytes,
            waiting_count: status.waiting_count,
            waiting_bytes: status.waiting_bytes,
            mempool_count: status.queued_count,
            mempool_bytes: status.queued_bytes,
            mempool_rejected: status.rejected_count,
            held_count,
            held_bytes,
            missing: status.wanted,
            seen_entries: self.checks.seen_entries(),
            keys_cached: self.checks.keys.len(),
            submissions: self.submitter.waiting(),
            machine_queue: self.queue.len(),
            subscribers: self.feed.subscribers(),
            disk_bytes: stats.disk_bytes,
            journals: stats.journals,
            committed: status.anchor.index.0,
            certified: status.certified.0,
            round: status.round.0,
            unordered: status.unordered,
            lowest: status.lowest.0,
            sync_target: status.sync.map_or(0, |sync| sync.to.0),
            signing: signing_kind(status.signing),
            disk: self.disk.usage(),
            ready: self.readiness().ready,
        }
    }
}
