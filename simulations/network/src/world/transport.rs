//! Transport model: QUIC as `weft-net` configures it, for each direction of a connection.
//!
//! A sender cuts its streams into packets (`streams`), as far as the congestion window, the pacer
//! (`congestion`) and flow control allow. The fate of a packet is decided when the packet is sent
//! (`path`), and so is the time of its acknowledgement (`recovery`). Acknowledgements are processed
//! when the sender next acts, so a sender needs an event only while data waits or is lost.
//!
//! Invariant: a frame leaves the sender with its last packet, and after all earlier frames of its
//! stream. All arithmetic is in integers, so a run is the same on each platform.
//!
//! Left out on purpose: the loss and the bytes of acknowledgements, their bundling with data,
//! reordered packets, needless retransmissions, and the discovery of the packet size.

mod congestion;
mod delay;
mod pacer;
mod path;
mod recovery;
mod sender;
mod streams;
#[cfg(test)]
mod tests;

use weft_core::{machine::WindowBudget, time::Span};

pub(crate) use self::{
    path::{Bottleneck, Line, Medium, Path},
    sender::{Sender, Wait},
    streams::Stream,
};

/// Size of a full packet without UDP and IP headers: the limit of quinn's MTU discovery.
const PACKET_BYTES: u64 = 1_452;

/// Parameters of the transport, in addition to [`Links`](super::Links).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transport {
    /// Longest wait in the queue of a limited link or uplink; later packets are dropped. Default
    /// none: the queue has no limit.
    pub queue: Option<Span>,
    /// Mean length of a burst of lost packets, in thousandths of a packet. Default 1,000: losses
    /// are independent.
    pub loss_burst_permille: u64,
    /// Whether the congestion window, pacing and flow control limit a sender. Default true.
    pub window: bool,
    /// Memory that a node may add to the receive windows of validators and fixed peers, as its
    /// setting `p2p.window_budget_bytes`. Default 64 MiB.
    pub window_budget_bytes: u64,
}

impl Default for Transport {
    fn default() -> Self {
        Self {
            queue: None,
            loss_burst_permille: 1_000,
            window: true,
            window_budget_bytes: WindowBudget::DEFAULT_BYTES,
        }
    }
}

/// The load of one direction of a connection, as its sender sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkLoad {
    /// Smoothed round trip, in microseconds.
    pub round_trip_us: u64,
    /// Congestion window, in bytes; 4 GiB if [`Transport::window`] is false.
    pub window_bytes: u64,
    /// Window of flow control that the receiver grants to the connection, likewise.
    pub receive_window_bytes: u64,
    /// Bytes that were handed to the transport and are not acknowledged yet.
    pub backlog_bytes: u64,
    /// Bytes of all packets so far, with headers and retransmissions.
    pub sent_bytes: u64,
    /// Bytes of the packets that were found lost so far.
    pub lost_bytes: u64,
}
