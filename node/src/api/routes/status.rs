//! State of the node: status and peers.

use axum::{Json, extract::State};
use serde::Serialize;
use weft_api::Finality;
use weft_core::{
    machine::{By, Status, SyncStatus, WaitsFor},
    time::Time,
    units::Round,
};
use weft_net::{LinkUsage, PeerInfo};
use weft_routes::{
    audiences::{INVENTORY, PURCHASES},
    routes,
};

use super::Routes;
use crate::{
    api::{
        context::{SharedApi, retention::RetentionStatus},
        http::params::Cursor,
        middleware::classes::Rule,
    },
    ops::{
        history::SecondHistoryView,
        metrics::signing_kind,
        throughput::{ThroughputView, millis},
    },
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns the node status.
        get "/v1/status" => status, Rule::public(&PURCHASES), (
            responses((status = 200, body = StatusAnswer)),
        );

        /// Lists the connected peers.
        get "/v1/peers" => peers, Rule::public(&INVENTORY), (
            responses((status = 200, body = Peers)),
        );
    }
}

/// Number of items and their size.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Amount))]
struct Volume {
    /// Number of items.
    count: usize,
    /// Size in bytes.
    bytes: u64,
}

/// State of the store.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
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
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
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
    #[cfg_attr(test, schema(value_type = String))]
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
    /// Public keys of accounts that this node lacks since a snapshot.
    missing_keys: u64,
    /// Number of connected peers.
    peers: usize,
    /// Number of known addresses of other nodes.
    known_addresses: usize,
    /// Whether the node is fetching missing ancestors or syncing.
    syncing: bool,
    /// Progress of state sync; only while the node is syncing.
    #[serde(skip_serializing_if = "Option::is_none")]
    sync: Option<SyncView>,
    /// Time by which the last commit is older because the network rests, in ms.
    rest_lag_ms: u64,
    /// Progress of finality.
    finality: Finality,
    /// Present once the committee has signed a history that contradicts the chain of this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    second_history: Option<SecondHistoryView>,
    /// The commits that the node has taken from a snapshot, without executing them.
    adopted: AdoptedCommits,
    /// Same as `throughput`; kept for older clients.
    pace: ThroughputView,
    /// Throughput and commit latency of the last minute.
    throughput: ThroughputView,
    /// State of the store.
    store: StoreStatus,
    /// Limits of the history, and disk use.
    retention: RetentionStatus,
    /// `node.history`: URL of tables that contain pruned data.
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<String>,
}

/// The commits that came with snapshots.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AdoptedCommits {
    /// The node has executed each commit after this index.
    last: u64,
    /// An earlier commit of this node that no peer could link to the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    uncompared: Option<u64>,
}

/// Progress of state sync.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = SyncShown))]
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

async fn status(State(api): State<SharedApi>) -> Json<StatusAnswer> {
    let status = api.status.borrow().clone();
    let stats = api.checks.store.stats();
    let (count, bytes) = api.checks.held_size();
    let throughput = api.metrics.throughput();
    let commit_age = api.clock.now().since(api.activity.committed_at());
    // A second borrow within one expression would deadlock with a writer that came between them.
    let submissions = *api.submitter.status.borrow();
    let witness = submissions.witness;
    let adopted = AdoptedCommits {
        last: witness.adoption.last.0,
        uncompared: witness.adoption.uncompared.map(|commit| commit.0),
    };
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
        missing_keys: api.missing_keys(),
        peers: status.peers.len(),
        known_addresses: status.known_addresses,
        syncing: status.fetching || status.sync.is_some(),
        sync: status.sync.map(|sync| SyncView::of(&sync, api.clock.now())),
        rest_lag_ms: submissions.rest.time_lag.as_millis(),
        finality: Finality {
            committed: status.anchor.index.0,
            commit: status.committed.0.to_string(),
            time: status.committed.1.as_millis(),
            made_at: api.wall.now().before(commit_age).as_millis(),
            certified: status.certified.0,
            epoch: status.epoch.current.number(),
            round: status.round.count(),
            heard: status.heard.map(Round::count),
            unordered: status.unordered as u64,
            open_bodies: submissions.open_bodies as u64,
            lowest: status.lowest.0,
            signing: signing_kind(status.signing).to_owned(),
            signs_from: status.signs_from.map(Round::count),
        },
        second_history: witness.second_history.map(SecondHistoryView::from),
        adopted,
        pace: throughput.clone(),
        throughput,
        retention: api.retention(),
        history: api.history.as_ref().map(ToString::to_string),
        store: StoreStatus {
            lost: api.lost,
            disk_bytes: stats.disk_bytes,
            journals: stats.journals,
            warnings: api.checks.store.warnings(),
        },
    })
}

/// Connected peer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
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
    /// Use of the link. Absent for a connection that is ending.
    #[serde(skip_serializing_if = "Option::is_none")]
    link: Option<PeerLink>,
}

/// Use of the link to a peer. Ratios are moving averages over about 10 s.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PeerLink {
    /// Congestion window, in bytes.
    window_bytes: u64,
    /// Bytes for the peer that are queued or unacknowledged.
    backlog_bytes: u64,
    /// Packets sent on this connection.
    sent_packets: u64,
    /// Sent packets that were lost.
    lost_packets: u64,
    /// Lost share of the sent bytes, from 0 to 1.
    loss_ratio: f64,
    /// Share of time in which data waited for the link, not for the peer to read, from 0 to 1.
    waiting_ratio: f64,
    /// Present if data waits for the link at least half of the time.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<LinkLimit>,
}

/// Limit that a link puts on the traffic to a peer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct LinkLimit {
    /// `loss` from 6 % of lost bytes, otherwise `bandwidth`.
    cause: &'static str,
    /// Rate at which the link delivers.
    bytes_per_second: f64,
}

/// Connected peers.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Peers {
    /// Peers ordered by id.
    peers: Vec<Peer>,
}

async fn peers(State(api): State<SharedApi>) -> Json<Peers> {
    let status = api.status.borrow().clone();
    let mut infos = api.net.peers();
    infos.sort_by_key(|info| info.id);
    let links = api.net.link_usage();
    Json(Peers { peers: infos.iter().map(|info| Peer::of(info, &links, &status)).collect() })
}

impl Peer {
    /// Combines the state of the network and the machine, which may not know the peer yet.
    fn of(info: &PeerInfo, links: &[LinkUsage], status: &Status) -> Self {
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
            link: links.iter().find(|link| link.load.id == info.id).map(PeerLink::of),
        }
    }
}

impl PeerLink {
    fn of(link: &LinkUsage) -> Self {
        let bytes_per_second = link.bytes_per_second.round();
        Self {
            window_bytes: link.load.window,
            backlog_bytes: link.load.backlog,
            sent_packets: link.sent_packets,
            lost_packets: link.lost_packets,
            loss_ratio: link.loss_rate,
            waiting_ratio: link.waiting_share,
            limit: link.limit.map(|limit| LinkLimit { cause: limit.name(), bytes_per_second }),
        }
    }
}
