//! The simulator: scenarios, their reports and the program.
//!
//! - [`scenario`]: runs described in TOML, on the real nodes of `weft-sim-network` or on the
//!   abstract Tangle of `weft-research`.
//! - [`report`] draws their results, and [`cli`] is the program.
//! - [`validate`] compares the results with derived values.
//!
//! Runs spend their time in `weft-sim-network`, so the dev profile optimises that package and not
//! this one.

pub mod cli;
pub mod report;
pub mod scenario;
pub mod validate;
