//! Journal on a simulated flash, with a model of gateway and ledger.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

mod chip;
mod dating;
mod delivery;
mod faults;
mod payments;
mod reports;
mod storage;
mod sync;
mod world;
