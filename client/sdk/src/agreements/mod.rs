//! Agreements: their terms, proposals, changes, rules, sources and texts.
//!
//! Invariant: each event runs on this machine before it is posted. The ledger stores no reason for
//! a rejection, and a body must declare its fuel.

pub(crate) mod accept;
pub mod alerts;
pub(crate) mod door_code;
pub mod draft;
pub mod field;
mod probe;
pub(crate) mod propose;
mod recent;
mod register;
pub(crate) mod report;
pub mod rules;
pub mod sensors;
pub mod session;
pub(crate) mod settle;
pub mod source;
mod source_names;
pub(crate) mod statement;
pub(crate) mod step_text;
pub(crate) mod summary;
pub(crate) mod tally;
pub mod term_values;
pub(crate) mod terms;
mod trust;
pub mod units;
pub mod view;
