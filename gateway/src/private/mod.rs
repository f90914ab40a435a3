//! Private streams: the ledger gets sealed batches only, and the gateway serves the readings.
//!
//! ```text
//! device -> ingest -> queue -> chunks (one sync) -> sealed batch -> node
//!                                 |
//!                  reader <- service -> receipts -> root -> queue
//! ```
//!
//! **Invariant: a reading of a private device leaves the gateway only in a session of
//! `weft_market::access`,** or as an EPCIS event to its own company. The queue record marks the
//! reading, so no later change of a file publishes it. Subscribers over MQTT get their readings
//! from the node.

mod chunks;
mod deletion;
mod rules;
mod series;
mod service;
mod upkeep;

pub(crate) use chunks::{ChunkStore, chunk_stream};
pub(crate) use rules::DeletionRules;
pub(crate) use series::{PrivateSeries, QueryError};
pub(crate) use service::PrivateService;
pub(crate) use upkeep::ChunkConsumer;
