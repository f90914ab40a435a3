//! Peer-to-peer transport over QUIC: connections, framing, flow control and limits.
//!
//! In: [`ToNet`](weft_core::machine::ToNet), the machine's network commands, through [`Net::send`],
//! which never waits. Out: [`FromNet`], events of peers, through [`Events`].
//!
//! ```text
//!  identity, tls     node key, certificate, TLS settings          (no socket)
//!  frame             encodes and decodes frames                  (no socket)
//!  queue, limits     send queue, limits on inbound connections   (no socket)
//!  congestion        congestion controller of every connection   (no socket)
//!  gauge, pacer      load of one connection, timing of writes    (no socket)
//!  clock             time of an endpoint, without long pauses    (no socket)
//!  handshake         exchange and check of Hello
//!  endpoint, dialer  inbound connections, outbound connections
//!  registry          one connection per peer
//!  peer, requests    the streams of one connection
//!  gossip, windows   chain of gossip streams, windows that follow the round trip
//!  gate              priorities of streams, writes within the window
//!  alpn, alpn_endpoint  connections of another protocol, on this socket or on its own
//!  net, shared       the public handle and the state behind it
//! ```
//!
//! **Invariants.** A peer's id is the id of the key that it proved to hold. Two nodes have at most
//! one connection. For each connection, `PeerUp` is the first event and `PeerDown` the last. Events
//! of one stream keep the order of the stream. Each `Ask` ends in exactly one `Answered`. Every
//! queue is bounded in count and in bytes ([`NetConfig`]).
//!
//! Left out on purpose: the meaning of messages, scores, bans and peer selection (the machine);
//! metrics (`weft-node` reads [`Net::peers`] and [`Net::link_usage`]).

mod alpn;
mod alpn_endpoint;
mod clock;
mod close;
mod config;
mod congestion;
mod dialer;
mod endpoint;
mod events;
mod frame;
mod gate;
mod gauge;
mod gossip;
mod handshake;
mod identity;
mod limits;
mod net;
mod pacer;
mod peer;
mod queue;
mod registry;
mod requests;
mod routing;
mod shared;
mod status;
mod stream;
pub mod tls;
mod windows;

pub use alpn::{ALPN_CONNECTIONS_MAX, AlpnConnection, AlpnListener};
pub use alpn_endpoint::AlpnEndpoint;
pub use close::{CloseCode, CloseFrame};
pub use config::{ConfigError, NetConfig};
pub use events::{Events, FromNet};
pub use frame::{FRAME_HEADER_BYTES, FrameDecoder, FrameTooLong, encode_frame, frame_round_trip};
pub use handshake::HandshakeError;
pub use identity::{Identity, IdentityError};
pub use net::{Net, NetError};
pub use quinn::Connection;
pub use routing::{has_route, preferred_address};
pub use status::{FixedPeer, LinkLimit, LinkLoad, LinkUsage, PeerInfo};
