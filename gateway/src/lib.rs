//! Gateway: forwards readings of MQTT, HTTP and CoAP devices to the ledger.
//!
//! ```text
//! front/{mqtt,http,coap} -> ingest -> decode -> queue (one sync) -> PUBACK / 201 / 2.04
//!                                                 |
//!                            receipts <- follow <- node <- seal <- batch
//! ```
//!
//! `device` holds the devices and their files, which `management` changes for the operator.
//! `admission` blocks devices and logs them in. `signed` checks the bodies that devices sign.
//! `commands` passes the commands of owners and of holders of Grants to devices.
//! `follow` is the loop with which these modules keep their state of the ledger current.
//! `epcis` keeps the supply-chain events of private devices, and traces goods through them.
//!
//! Each step has a module of its own. The steps before the queue answer a device within
//! milliseconds, and work without a node. The steps after it may take hours, and lose no message.
//!
//! **Invariant: an acknowledged message is stored durably, and takes effect on the ledger exactly
//! once.** A body is stored before it is sent, and each retry sends the same bytes. Its messages
//! are removed once the outcome is final.
//!
//! Left out on purpose: running a node. A gateway is a client of any node.

#![forbid(unsafe_code)]

mod account;
mod admission;
mod agreements;
mod clock;
mod commands;
pub mod config;
mod control;
mod decode;
pub mod device;
mod epcis;
mod files;
mod final_wait;
mod follow;
mod front;
pub mod hosted;
mod ingest;
pub mod live;
pub mod local;
mod management;
mod metrics;
mod preflight;
mod private;
mod queue;
mod receipt;
mod repeats;
mod resources;
mod run;
mod send;
pub mod shared;
mod signed;
mod start_error;
mod supervise;
mod tick;
mod upload;

pub use clock::Clock;
pub use config::Config;
pub use decode::detect_content_type;
pub use files::{FilesError, GatewayFiles};
pub use front::http::route_audiences;
pub use run::{Addresses, Gateway};
pub use start_error::StartError;
pub use upload::MessageId;
