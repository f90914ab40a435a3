//! Link window: the flow-control windows of a connection, which follow its round trip.
//!
//! The transports of the node and of the simulator both apply this rule. QUIC fixes the window of a
//! stream before the peer is known, so a longer link gets further streams for its gossip.
//!
//! Invariants: the further streams of all peers stay within the budget. Strangers get none. Unread
//! gossip never fills the window of the connection, so checkpoints and answers pass.

use alloc::collections::BTreeSet;

use crate::{digest::NodeId, time::Span};

/// Rate of gossip that a window permits, in bytes per second: the default rate of admission.
const BYTES_PER_S: u64 = 32 << 20;

/// Limit of the further streams of one peer. They carry the full rate up to 375 ms.
const EXTRA_STREAMS_MAX: u64 = 48;

/// The windows that a node grants to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkWindow {
    base_bytes: u64,
    extra_streams: u64,
}

impl LinkWindow {
    /// Default window of a connection without further streams, in bytes.
    pub const BASE_BYTES: u32 = 512 << 10;

    /// Bytes after which gossip continues on the next stream.
    pub const SEGMENT_BYTES: u64 = 256 << 10;

    /// The windows of a new connection, and of a stranger.
    pub const fn base(bytes: u32) -> Self {
        Self { base_bytes: bytes as u64, extra_streams: 0 }
    }

    /// Unread bytes of one stream.
    pub const fn stream_bytes(self) -> u64 {
        self.base_bytes / 8 * 5
    }

    /// Streams of gossip that may be open at once.
    pub const fn gossip_streams(self) -> u64 {
        1 + self.extra_streams
    }

    /// Gossip that a sender can have in flight, in bytes.
    pub const fn gossip_bytes(self) -> u64 {
        self.stream_bytes() + self.extra_streams * Self::SEGMENT_BYTES
    }

    /// Bytes that come from the budget. The limits for sending to the peer grow by as much.
    pub const fn extra_bytes(self) -> u64 {
        self.extra_streams * self.stream_bytes()
    }

    /// Unread bytes of all streams together. quinn returns credit only after an eighth of this
    /// window was read, so that part must stay free beside unread gossip.
    pub const fn connection_bytes(self) -> u64 {
        self.base_bytes + (self.extra_bytes() * 8).div_ceil(7)
    }
}

/// Memory for larger windows, in equal shares for validators and configured peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WindowBudget {
    bytes: u64,
    peers: BTreeSet<NodeId>,
}

impl WindowBudget {
    /// Default size, in bytes. Each of 100 validators still gets two further streams.
    pub const DEFAULT_BYTES: u64 = 64 << 20;

    /// The budget of the node `own` for `peers`, whether they are connected or not.
    pub fn new(bytes: u64, own: NodeId, peers: impl IntoIterator<Item = NodeId>) -> Self {
        Self { bytes, peers: peers.into_iter().filter(|peer| *peer != own).collect() }
    }

    /// The windows for `peer`. The round trip is the shortest one, so that a queue never widens
    /// the window that feeds it.
    pub fn window(&self, base_bytes: u32, peer: &NodeId, round_trip: Span) -> LinkWindow {
        let base = LinkWindow::base(base_bytes);
        if !self.peers.contains(peer) {
            return base;
        }
        let product = BYTES_PER_S.saturating_mul(round_trip.as_millis()) / 1_000;
        let missing = product.saturating_sub(base.stream_bytes());
        let wanted = missing.div_ceil(LinkWindow::SEGMENT_BYTES).min(EXTRA_STREAMS_MAX);
        let share = self.bytes / self.peers.len() as u64;
        LinkWindow { extra_streams: wanted.min(share / base.stream_bytes().max(1)), ..base }
    }
}
