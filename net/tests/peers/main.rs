//! Endpoints over real QUIC on this machine, and peers that violate the protocol.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic here fails a test")]

mod alpn;
mod connect;
mod load;
mod reconnect;
mod requests;
mod streams;
mod tls;
mod windows;
mod world;
