//! Weft node: threads, HTTP API and operations around the state machine of `weft-core`.
//!
//! ```text
//! weft-net ---> pipeline: ingest ---> machine ---> store, network, feed
//!                 ^                                                |
//! clients ----> api: submit, queries, events <---------------------'
//!               ops: settings, files, metrics, health
//! ```
//! [`Node`] starts the parts (`assemble`) and shuts them down in order (`supervise`). Queries read
//! the store and a published status; no query reaches the machine.
//!
//! **Invariants.** No message leaves and no event is reported before the data that it depends on is
//! written. Acknowledged submissions are synced to disk. Every queue is bounded in count and in
//! bytes. A node is one value without globals, so one process can run several.
//!
//! Left out on purpose: the protocol (`weft-core`), the wire format (`weft-net`), the storage
//! format (`weft-storage`), the market's protocol (see [`buyer`]) and commands (`tools`).

mod api;
mod assemble;
pub mod buyer;
mod clock;
mod handle;
mod node;
mod ops;
mod pipeline;
mod recent;
mod stop;
mod supervise;

pub use api::route_audiences;
pub use api::routes::explorer::{asset_routes, report_verifier};
pub use api::services::market::FaucetRequest;
pub use clock::{Clock, ClockDoubt, is_clock_synchronised};
pub use handle::{
    AlpnConnection, AlpnListener, AtSite, Connection, ForeignRequest, NodeHandle, TokenReach,
    Visitor,
};
pub use node::{Node, StartError};
pub use ops::{
    chain_marker::ChainMarker,
    config::{self, Config, ConfigError, Setting, SitePeers},
    health::StopCause,
    logging, tokens,
};
pub use ops::{copy, history, retention::DiskLevel};
pub use pipeline::submit::{Pending, Placed, SubmitError, Submitter};

/// The version of this node.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
