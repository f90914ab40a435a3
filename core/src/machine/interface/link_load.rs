//! Link load: the state of a connection, as the transport of the sender measures it.

use crate::{digest::NodeId, time::Span};

/// The load of the connection to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkLoad {
    /// The peer.
    pub peer: NodeId,
    /// Smoothed round-trip time.
    pub round_trip: Span,
    /// Congestion window, in bytes.
    pub window: u64,
    /// Bytes that were handed to the transport and that the peer has not acknowledged.
    pub backlog: u64,
}

impl LinkLoad {
    /// A load with the given fields.
    pub const fn new(peer: NodeId, round_trip: Span, window: u64, backlog: u64) -> Self {
        Self { peer, round_trip, window, backlog }
    }

    /// Time in which the link sends `bytes`, at one window per round trip.
    pub(crate) fn time_for(&self, bytes: u64) -> Span {
        Span::from_millis(self.round_trip.as_millis().saturating_mul(bytes) / self.window.max(1))
    }
}
