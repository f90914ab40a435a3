//! Connection status snapshots for the API and metrics. Read-only.

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use weft_core::digest::NodeId;

use crate::{gauge::Usage, handshake::HandshakeError, peer::Peer};

/// One connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The peer's id.
    pub id: NodeId,
    /// Remote address of the connection.
    pub remote: SocketAddr,
    /// Whether the peer opened the connection.
    pub inbound: bool,
    /// Whether the operator configured the peer as fixed.
    pub fixed: bool,
    /// Bytes in UDP datagrams to the peer, including overhead and retransmissions.
    pub udp_sent: u64,
    /// Bytes in UDP datagrams from the peer.
    pub udp_received: u64,
    /// Bytes in frames to the peer, headers included.
    pub frames_sent: u64,
    /// Bytes in frames from the peer, headers included.
    pub frames_received: u64,
    /// Bytes in the send queue. A peer near `send_queue_bytes` is about to be disconnected.
    pub waiting: usize,
    /// Smoothed round-trip time.
    pub rtt: Duration,
}

impl PeerInfo {
    pub(crate) fn of(peer: &Peer) -> Self {
        let stats = peer.connection.stats();
        Self {
            id: peer.id,
            remote: peer.remote,
            inbound: peer.inbound,
            fixed: peer.fixed,
            udp_sent: stats.udp_tx.bytes,
            udp_received: stats.udp_rx.bytes,
            frames_sent: peer.sent.load(Ordering::Relaxed),
            frames_received: peer.received.load(Ordering::Relaxed),
            waiting: peer.queue.waiting(),
            rtt: stats.path.rtt,
        }
    }
}

/// Current load of the link to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkLoad {
    /// The peer's id.
    pub id: NodeId,
    /// Smoothed round-trip time.
    pub rtt: Duration,
    /// Congestion window, in bytes.
    pub window: u64,
    /// Estimate of the bytes for the peer that it has not acknowledged: queued, unsent and in
    /// flight, on all streams. A peer that pauses reading raises the backlog as a full link does.
    pub backlog: u64,
}

impl LinkLoad {
    pub(crate) fn of(peer: &Peer) -> Self {
        let load = peer.gate.gauge.load();
        let queued = peer.queue.waiting() + peer.unwritten.load(Ordering::Relaxed);
        let backlog = queued as u64 + load.unacknowledged;
        Self { id: peer.id, rtt: load.rtt, window: load.window, backlog }
    }
}

/// Use of the link to one peer. Recent values are moving averages over about 10 s.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LinkUsage {
    /// The peer and its current load.
    pub load: LinkLoad,
    /// Packets sent on this connection.
    pub sent_packets: u64,
    /// Sent packets that were lost.
    pub lost_packets: u64,
    /// Lost share of the recently sent bytes, from 0 to 1.
    pub loss_rate: f64,
    /// Share of recent time in which data waited for the link, from 0 to 1. Waiting for a peer
    /// that does not read is not counted.
    pub waiting_share: f64,
    /// Rate at which the link recently delivered while data waited. Meaningful only with a `limit`.
    pub bytes_per_second: f64,
    /// The cause, if the link limits the traffic to the peer.
    pub limit: Option<LinkLimit>,
}

impl LinkUsage {
    pub(crate) fn of(peer: &Peer) -> Self {
        let path = peer.connection.stats().path;
        let usage = peer.gate.gauge.usage(peer.gate.clock.now());
        Self {
            load: LinkLoad::of(peer),
            sent_packets: path.sent_packets,
            lost_packets: path.lost_packets,
            loss_rate: usage.loss_rate,
            waiting_share: usage.waiting_share,
            bytes_per_second: usage.bytes_per_second,
            limit: LinkLimit::of(&usage),
        }
    }
}

/// Cause for which a link limits the traffic to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkLimit {
    /// The link loses so many packets that the sender slows down.
    Loss,
    /// The link is full.
    Bandwidth,
}

impl LinkLimit {
    /// Share of recent time in which data must have waited.
    const WAITING_SHARE_MIN: f64 = 0.5;

    /// Rate of loss that a full link alone rarely causes.
    const LOSS_RATE_MIN: f64 = 0.06;

    /// The cause as a word, for labels and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::Bandwidth => "bandwidth",
        }
    }

    pub(crate) fn of(usage: &Usage) -> Option<Self> {
        let cause =
            if usage.loss_rate >= Self::LOSS_RATE_MIN { Self::Loss } else { Self::Bandwidth };
        (usage.waiting_share >= Self::WAITING_SHARE_MIN).then_some(cause)
    }
}

/// One fixed peer.
#[derive(Clone, Debug)]
pub struct FixedPeer {
    /// The peer's id.
    pub id: NodeId,
    /// The configured address.
    pub address: SocketAddr,
    /// Whether the peer is connected.
    pub connected: bool,
    /// Error of the last attempt, worded for the operator.
    pub error: Option<Arc<HandshakeError>>,
}
