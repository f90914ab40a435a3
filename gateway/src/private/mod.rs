//! Private streams: the ledger gets sealed batches only, and the gateway serves the readings.
//!
//! ```text
//! device -> ingest -> queue -> chunks (one sync) -> sealed batch -> node
//!                                 |
//!                  reader <- service -> receipts -> root -> queue
//! ```
//!
//! **Invariant: a reading of a private device leaves the gateway only in a session of
//! `weft_sealed::access`,** as an EPCIS event to its own company, or as a [live
//! reading](crate::live) of a site. The queue record marks the reading, so no later change of a
//! file publishes it.

mod chunks;
mod files;
mod purge;
mod rules;
pub(crate) mod series;
mod service;
mod signatures;
mod upkeep;

pub(crate) use chunks::{ChunkStore, PostedChunk, chunk_stream};
pub(crate) use purge::purge_erased;
pub(crate) use rules::DeletionRules;
pub(crate) use series::{PrivateSeries, QueryError};
pub(crate) use service::{NodeHost, PrivateService};
pub(crate) use upkeep::ChunkConsumer;
