//! Checkers: twenty invariants of every run, each with a function that checks it.
//!
//! During a run: queues keep their limits, and machines have no pointless wake-ups. After a run:
//! stores are consistent and contain all acknowledged submissions, and all nodes hold the same
//! transactions and report one history.
//!
//! Campaigns check C6, which compares two runs, and C14 and C15, which need load at every honest
//! node of an idle network. C17 is checked after each step of a trade (`market`). The invariants A1
//! to A3 of agreements are part of C1, C3 and C20.

mod accounts;
pub mod agreement;
pub(crate) mod agreements;
pub mod bounds;
pub mod causality;
pub mod convergence;
mod counts;
pub mod determinism;
mod devices;
pub mod durability;
mod epochs;
pub mod fairness;
mod floor;
mod governance;
pub mod integrity;
pub mod ledger;
pub mod liveness;
pub mod losses;
mod market;
pub mod outcomes;
mod ranges;
pub mod recovery;
pub(crate) mod rights;
mod rule;
mod sequences;
pub mod signing;
mod suite;
#[cfg(test)]
mod tests;

use self::rule::expect;
pub use self::rule::{Rule, RunOutcome, Violation};
