//! Scenarios: experiments in TOML, run on one of the engines.
//!
//! ```text
//! file -> Scenario -> Plan (points of a sweep x seeds) -> Samples -> Figures -> report
//! ```
//!
//! Invariant: a scenario gives the same samples on any number of threads and machines. Left out on
//! purpose: command line (`cli`) and formatting (`report`).

pub mod campaign;
pub mod chart;
mod claims;
pub mod config;
mod effect;
mod excerpt;
mod expect;
mod expectations;
pub(crate) mod heading;
mod journal;
pub(crate) mod keys;
mod limit;
mod measured;
pub mod metrics;
mod notes;
mod observe;
mod on_node;
mod on_tangle;
pub mod overrides;
pub mod plan;
pub(crate) mod points;
mod protocol;
pub mod read;
pub mod sample;
mod saturation;
mod selector;
pub mod setting;
pub mod shipped;
mod sizing;
pub mod span;
mod statistics;
#[cfg(test)]
mod tests;
