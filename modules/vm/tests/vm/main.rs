//! Tests of validation, metering, execution and lowering.
//!
//! - `refusals`: each rule for published code, at its limit and above.
//! - `execution`: exact fuel, the stack, traps and addresses.
//! - `generated`: random modules with and without counters, and the fuzz target.
//! - `golden`: stored code, answers and fuel that no release may change.
//! - `lowering`: lowered instructions against the original ones.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "helpers of tests")]

mod execution;
mod fixture;
mod generated;
mod generator;
mod golden;
#[cfg(feature = "lower")]
mod lowering;
mod refusals;
