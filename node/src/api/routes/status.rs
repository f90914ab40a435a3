//! State of the node: status and peers.

use axum::{Json, extract::State};
use weft_api::{
    Finality,
    status::{
        AdoptedCommits, LinkLimit, Peer, PeerLink, Peers, Status, StoreStatus, SyncView, Volume,
    },
};
use weft_core::{
    machine::{self, By, SyncStatus, WaitsFor},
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
    api::{context::SharedApi, http::params::Cursor, middleware::classes::Rule},
    ops::{history::describe_discovery, metrics::signing_kind, throughput::millis},
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns the node status.
        get "/v1/status" => status, Rule::public(&PURCHASES), (
            responses((status = 200, body = Status)),
        );

        /// Lists the connected peers.
        get "/v1/peers" => peers, Rule::public(&INVENTORY), (
            responses((status = 200, body = Peers)),
        );
    }
}

fn describe_sync(sync: &SyncStatus, now: Time) -> SyncView {
    let by = match sync.by {
        By::Commits => "commits",
        By::Snapshot => "snapshot",
    };
    let waits_for = match sync.waits_for {
        WaitsFor::Offer => "offer",
        WaitsFor::Commits(_) => "commits",
        WaitsFor::Snapshot(_) => "snapshot",
        WaitsFor::Answers => "answers",
        WaitsFor::Disk => "disk",
    };
    SyncView {
        by: by.to_owned(),
        at: sync.at.0,
        to: sync.to.0,
        parts: sync.parts as u64,
        commits_per_second: sync.commits_per_second(now),
        waits_for: waits_for.to_owned(),
    }
}

async fn status(State(api): State<SharedApi>) -> Json<Status> {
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
    Json(Status {
        node: api.own,
        version: crate::VERSION.to_owned(),
        network: api.genesis.network().to_string(),
        genesis: api.genesis.id(),
        label: api.genesis.label.clone(),
        uptime_ms: millis(api.started.elapsed()),
        position: Cursor::newest(status.next).into(),
        tips: status.tip_count as u64,
        live: Volume { count: status.live_count as u64, bytes: status.live_bytes },
        waiting: Volume { count: status.waiting_count as u64, bytes: status.waiting_bytes },
        held: Volume { count: count as u64, bytes },
        wanted: status.wanted as u64,
        missing_keys: api.missing_keys(),
        peers: status.peers.len() as u64,
        known_addresses: status.known_addresses as u64,
        syncing: status.fetching || status.sync.is_some(),
        sync: status.sync.map(|sync| describe_sync(&sync, api.clock.now())),
        rest_lag_ms: submissions.rest.time_lag.as_millis(),
        finality: Finality {
            committed: status.anchor.index.0,
            commit: status.committed.0,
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
        second_history: witness.second_history.map(describe_discovery),
        adopted: Some(adopted),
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

async fn peers(State(api): State<SharedApi>) -> Json<Peers> {
    let status = api.status.borrow().clone();
    let mut infos = api.net.peers();
    infos.sort_by_key(|info| info.id);
    let links = api.net.link_usage();
    Json(Peers { peers: infos.iter().map(|info| describe_peer(info, &links, &status)).collect() })
}

/// Combines the state of the network and the machine, which may not know the peer yet.
fn describe_peer(info: &PeerInfo, links: &[LinkUsage], status: &machine::Status) -> Peer {
    /// Score without faults.
    const FULL: u64 = 1_000;
    let known = status.peers.iter().find(|peer| peer.id == info.id);
    Peer {
        id: info.id,
        address: known.and_then(|peer| peer.address).map(|address| address.to_string()),
        remote: info.remote.to_string(),
        direction: String::from(if info.inbound { "in" } else { "out" }),
        fixed: info.fixed,
        score: FULL.saturating_sub(known.map_or(0, |peer| peer.blame)),
        eager: known.is_some_and(|peer| peer.eager),
        sent_bytes: info.frames_sent,
        received_bytes: info.frames_received,
        udp_sent_bytes: info.udp_sent,
        udp_received_bytes: info.udp_received,
        waiting_bytes: info.waiting as u64,
        rtt_ms: info.rtt.as_secs_f64() * 1_000.0,
        link: links.iter().find(|link| link.load.id == info.id).map(describe_link),
    }
}

fn describe_link(link: &LinkUsage) -> PeerLink {
    let bytes_per_second = link.bytes_per_second.round();
    PeerLink {
        window_bytes: link.load.window,
        backlog_bytes: link.load.backlog,
        sent_packets: link.sent_packets,
        lost_packets: link.lost_packets,
        loss_ratio: link.loss_rate,
        waiting_ratio: link.waiting_share,
        limit: link
            .limit
            .map(|limit| LinkLimit { cause: limit.name().to_owned(), bytes_per_second }),
    }
}
