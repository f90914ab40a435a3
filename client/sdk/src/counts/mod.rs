//! Counted streams: their counts, range proofs, and queries that are checked against proofs.
//!
//! ```text
//! fleet      refuses a count that would stay empty
//! manage     starts, ends and lists counts
//! download   fetches and verifies the parts of a range proof, and adds private chunks
//! verified   the statement and the readings of a file
//! report     finds the proof of a period of measurement time, and writes its report
//! report_parts   the owner, the starting value and the journal of a report
//! stamps     selects and checks the time stamps of a report
//! expected   the rows that a query must return, by a range proof
//! included   the rows of one inclusion proof
//! prover     checks each page of a query against proofs
//! ```

pub(crate) mod download;
mod expected;
mod fleet;
mod included;
mod manage;
mod prover;
pub mod report;
mod report_parts;
mod stamps;
mod verified;

pub use self::{
    download::PATIENCE,
    fleet::record_sealing,
    manage::CountOptions,
    stamps::{StampCheck, StampSource},
    verified::{Period, RangeCheck, RangeReading, VerifiedRange, verify_range},
};
pub(crate) use self::{manage::CountManager, prover::QueryProver};
