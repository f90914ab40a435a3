//! Encoding tests: golden bytes, canonical encoding, and robustness against arbitrary bytes.
//!
//! - `golden`: one frame of each kind, and the stored records of both sides.
//! - `access`: the same for private streams.
//! - `inquiries`: the frames for proofs and for the supply.
//! - `fuzzed`: the fuzz targets of `weft_market::fuzz` with valid, modified and random bytes.

#![allow(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test may panic"
)]

mod access;
mod fuzzed;
mod golden;
mod inquiries;
