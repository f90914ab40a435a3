//! EPCIS repository: companies capture events into private streams, and trace goods through them.
//!
//! ```text
//! capture -> queue -> private chunks -> sealed batches on the ledger
//!                          | when final
//!                       indexer  --+-> prover -> store -> queries, traces
//! gateway of a source -> follower -+
//! ```
//!
//! `service` opens one `company` per device and owner. `weft-trace` has the rules for events, and
//! `front/http/epcis` the routes.
//!
//! **Invariant: the stream of a partner has only the company's own records that a capture shared,
//! and their error declarations.** Followed events never reach a stream.

mod budget;
mod capture;
mod company;
mod context;
mod error;
mod follower;
mod indexer;
mod prover;
mod service;
mod source_status;
mod store;
mod trust;

pub(crate) use self::{
    budget::Permit,
    capture::PackedRecords,
    company::Company,
    context::Context,
    error::{EpcisError, blocking},
    service::Epcis,
    store::{Scope, View},
};
