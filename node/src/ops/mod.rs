//! Operations: settings, log, metrics and health checks of a node.

pub(crate) mod chain_marker;
pub mod config;
pub mod copy;
pub(crate) mod health;
pub mod history;
pub mod logging;
pub(crate) mod metrics;
pub(crate) mod peer_check;
pub(crate) mod retention;
pub(crate) mod split;
pub(crate) mod throughput;
pub mod tokens;
