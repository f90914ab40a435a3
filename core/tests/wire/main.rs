//! Wire format tests: golden bytes, canonical encoding and fuzz targets.
//!
//! - `golden`: one value of every type on the wire, with its permanent encoding.
//! - `canonical`: each value has one encoding, for random values.
//! - `fuzzed`: the fuzz targets of `weft_core::fuzz` over valid, changed and random bytes.

#![allow(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test may panic"
)]

mod canonical;
mod devices;
mod epochs;
mod fuzzed;
mod golden;
mod market;
mod values;
