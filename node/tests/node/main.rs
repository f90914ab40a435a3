//! Tests of whole nodes in this process, over QUIC and a store on disk, through the HTTP API.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails if a result is not the expected one"
)]

mod access;
mod agreements;
mod authenticity;
mod bundles;
mod cors;
mod devices;
mod epochs;
mod events;
mod explorer;
mod failover;
mod finality;
mod gossip;
mod history_feed;
mod lifecycle;
mod live;
mod lost_store;
mod market;
mod missing_keys;
mod namesakes;
mod peers;
mod pruned;
mod reattach;
mod recovery;
mod refusals;
mod series;
mod state;
mod strangers;
mod submissions;
mod support;
mod time_queries;
mod tls;
