//! Gateway tests: a gateway in this process, between real protocol clients and a real node.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that finds something else than it expects fails"
)]

mod acknowledged;
mod admin;
mod bridges;
mod bundles;
mod coap;
mod commands;
mod control;
mod crash;
mod disabled;
mod epcis;
mod files;
mod fleet;
mod fleet_seal;
mod health;
mod http;
mod links;
mod live;
mod login;
mod mqtt;
mod nodes;
mod offline;
mod outage;
mod payments;
mod plain;
mod private;
mod private_signed;
mod pruned;
mod reader_sessions;
mod readers;
mod repeats;
mod restore;
mod senders;
mod sessions;
mod signed;
mod support;
mod tiny;
mod transports;
mod waiting;
mod wire;
