//! Operator settings of the network. Each limit states what happens when it is reached.
//!
//! Worst-case memory: per connection `send_queue_bytes` + `send_window_bytes` +
//! `receive_window_bytes` + the answers being written (at most twice `requests_max`), times
//! `peers_max`; plus `events_bytes` once. A node adds its window budget to each of the first three,
//! and a seventh more to the receive windows, for all validators and fixed peers together. When the
//! committee grows, open connections keep the limits of their larger shares.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use weft_core::{machine::LinkWindow, message::PeerAddress, params::FRAME_BYTES_MAX};

/// Settings of [`Net`](crate::Net).
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Listen address, used for both directions. Port 0 selects any free port. Default
    /// `0.0.0.0:4810`.
    pub listen: SocketAddr,
    /// Peers chosen by the operator: redialled without limit and never rejected. The node's own id
    /// is skipped, so one list serves all nodes. Default none.
    pub fixed: Vec<PeerAddress>,

    /// Maximum number of connections. A further peer is rejected unless it is fixed. Default 64.
    pub peers_max: usize,
    /// Maximum number of inbound connections in the handshake. Above half of it, an address must be
    /// validated first (QUIC Retry). Above all of it, connections are refused. Default 128.
    pub handshakes_max: usize,
    /// The same per address prefix (/24 of IPv4, /48 of IPv6). Default 16.
    pub handshakes_per_prefix: usize,
    /// Maximum number of connections per address prefix. Default 32.
    pub connections_per_prefix: usize,
    /// Whether loopback addresses are exempt from the two limits per prefix, so that a development
    /// network of many nodes runs on one machine. Default true.
    pub exempt_loopback: bool,

    /// Size of the send queue of one peer, in bytes. A peer whose queue is full is disconnected as
    /// too slow. Default 4 MiB: two seconds at 2 MiB/s.
    pub send_queue_bytes: usize,
    /// The same, in messages. Default 16,384.
    pub send_queue_messages: usize,
    /// Unacknowledged bytes of one connection. Further bytes stay in the send queue. Default 2 MiB:
    /// 20 MB/s at 100 ms.
    pub send_window_bytes: u32,
    /// Unread received bytes of one connection. QUIC flow control pauses the peer above it. Default
    /// 512 KiB: 5 MB/s at 100 ms. On an overloaded node, bytes in this window delay everything
    /// behind them, and checkpoints that cite them are pending for as long.
    pub receive_window_bytes: u32,
    /// Receive buffer requested for the UDP socket. A small buffer loses packets in bursts, a large
    /// one hides congestion. Default 1 MiB.
    pub socket_receive_bytes: usize,

    /// Size of the event queue that all peers share, in bytes. While it is full, no stream is read,
    /// so that QUIC flow control pauses each peer separately instead of one queue delaying all.
    /// Default 512 KiB, some 200 transactions.
    pub events_bytes: u32,
    /// The same, in events. Default 8,192.
    pub events_max: usize,

    /// Maximum number of own requests in flight per peer; further ones stay in the send queue. A
    /// peer with more than twice as many requests in flight misbehaves. Default 8.
    pub requests_max: usize,
    /// Idle time after which a request is aborted. In total a request may take six times as long.
    /// Default 10 s.
    pub answer_silence: Duration,
    /// Maximum length of the answer to one request, in bytes. A longer answer is aborted. Default 8
    /// MiB.
    pub answer_bytes_max: usize,

    /// Time limit of the handshake, from the first packet to the end of both Hellos. Default 5 s.
    pub handshake_time: Duration,
    /// Idle timeout of a connection. Keep-alive packets are sent at a third of it. Default 6 s: a
    /// killed neighbour is replaced soon, and a radio link may pause briefly.
    pub idle_time: Duration,
    /// Initial delay before a fixed peer is redialled. The delay doubles up to
    /// [`Self::redial_max`], with jitter. Default 200 ms.
    pub redial_min: Duration,
    /// Maximum redial delay, see [`Self::redial_min`]. Default 15 s.
    pub redial_max: Duration,
}

impl Default for NetConfig {
    fn default() -> Self {
        Self {
            listen: (Ipv4Addr::UNSPECIFIED, 4810).into(),
            fixed: Vec::new(),
            peers_max: 64,
            handshakes_max: 128,
            handshakes_per_prefix: 16,
            connections_per_prefix: 32,
            exempt_loopback: true,
            send_queue_bytes: 4 << 20,
            send_queue_messages: 16_384,
            send_window_bytes: 2 << 20,
            receive_window_bytes: LinkWindow::BASE_BYTES,
            socket_receive_bytes: 1 << 20,
            events_bytes: 512 << 10,
            events_max: 8_192,
            requests_max: 8,
            answer_silence: Duration::from_secs(10),
            answer_bytes_max: 8 << 20,
            handshake_time: Duration::from_secs(5),
            idle_time: Duration::from_secs(6),
            redial_min: Duration::from_millis(200),
            redial_max: Duration::from_secs(15),
        }
    }
}

impl NetConfig {
    /// Rejects settings that would block all traffic.
    pub fn check(&self) -> Result<(), ConfigError> {
        let frame = FRAME_BYTES_MAX + 1_024;
        let one_ms = 1;
        let ms = |time: Duration| usize::try_from(time.as_millis()).unwrap_or(usize::MAX);
        let bytes = |bytes: u32| usize::try_from(bytes).unwrap_or(usize::MAX);
        let minimums = [
            ("peers_max", 1, self.peers_max),
            ("handshakes_max", 2, self.handshakes_max),
            ("handshakes_per_prefix", 2, self.handshakes_per_prefix),
            ("connections_per_prefix", 1, self.connections_per_prefix),
            ("send_queue_bytes", frame, self.send_queue_bytes),
            ("send_queue_messages", 1, self.send_queue_messages),
            ("send_window_bytes", frame, bytes(self.send_window_bytes)),
            ("receive_window_bytes", frame, bytes(self.receive_window_bytes)),
            ("events_bytes", frame, bytes(self.events_bytes)),
            ("events_max", 1, self.events_max),
            ("requests_max", 1, self.requests_max),
            ("answer_silence", one_ms, ms(self.answer_silence)),
            ("answer_bytes_max", frame, self.answer_bytes_max),
            ("handshake_time", one_ms, ms(self.handshake_time)),
            ("idle_time", 100, ms(self.idle_time)),
            ("redial_min", one_ms, ms(self.redial_min)),
            ("redial_max", ms(self.redial_min), ms(self.redial_max)),
        ];
        match minimums.into_iter().find(|(_, expected, actual)| actual < expected) {
            Some((field, expected, actual)) => Err(ConfigError::Low { field, expected, actual }),
            None if self.requests_max > REQUESTS_LIMIT => Err(ConfigError::High {
                field: "requests_max",
                expected: REQUESTS_LIMIT,
                actual: self.requests_max,
            }),
            None => Ok(()),
        }
    }
}

/// Upper limit of `requests_max`: a higher value would not bound memory.
const REQUESTS_LIMIT: usize = 1_024;

/// Invalid setting, to be corrected by the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A setting is too low. Times are in milliseconds.
    #[error("{field} is {actual}, but needs at least {expected}")]
    Low {
        /// The setting.
        field: &'static str,
        /// The minimum.
        expected: usize,
        /// The configured value.
        actual: usize,
    },
    /// A setting is too high.
    #[error("{field} is {actual}, but may be at most {expected}")]
    High {
        /// The setting.
        field: &'static str,
        /// The maximum.
        expected: usize,
        /// The configured value.
        actual: usize,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_default_and_rejects_a_queue_below_one_frame() {
        assert_eq!(NetConfig::default().check(), Ok(()));
        let config = NetConfig { send_queue_bytes: FRAME_BYTES_MAX, ..NetConfig::default() };
        assert_eq!(
            config.check(),
            Err(ConfigError::Low {
                field: "send_queue_bytes",
                expected: FRAME_BYTES_MAX + 1_024,
                actual: FRAME_BYTES_MAX,
            })
        );
    }
}
