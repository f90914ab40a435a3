//! The simulator: scenarios, their reports and the program.
//!
//! - [`scenario`]: runs described in TOML, on a [`World`] of real nodes or on the abstract Tangle
//!   of `weft-research`.
//! - [`report`] draws their results, and [`cli`] is the program.
//! - [`validate`] compares the results with derived values.
//!
//! The modules [`world`], [`checkers`], [`dst`] and [`market`] are those of `weft-sim-network`.
//! Runs spend their time there, so the dev profile optimises that package and not this one.

pub mod cli;
pub mod report;
pub mod scenario;
pub mod validate;

pub use weft_sim_kernel as kernel;
pub use weft_sim_network::{Links, Node, Posting, Settings, World, checkers, dst, market, world};
