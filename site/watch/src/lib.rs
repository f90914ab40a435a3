//! Alarm engine: turns readings and the passage of time into reports, and reports into webhooks.
//!
//! ```text
//! reading -> Sample -> Monitor -> Report -> webhook
//!                      ^     ^
//!                  Rules     Clock
//! ```
//!
//! `weft watch` runs [`Alarms`], which is one monitor on the clock of the ledger. A site runs one
//! [`Monitor`] per stored rule, all on its own clock, and keeps the [`incidents`] of each one.
//!
//! All items are internal to the program `weft`.

#![forbid(unsafe_code)]
#![doc(hidden)]
#![allow(missing_docs, reason = "the items are no released interface")]

mod alarms;
mod backlog;
mod clock;
pub mod incidents;
mod monitor;
mod presence;
mod report;
mod rules;
mod sample;
mod sensors;
mod skew;
mod trigger;
pub mod webhook;

pub use self::{
    alarms::{Alarms, Input},
    clock::{Clock, LedgerTime},
    monitor::{Erasures, Monitor},
    presence::{Overdue, Quiet},
    report::{AlarmCause, Event, Finding, OpenAlarm, Peak, Report, Sensor, Side, subject},
    rules::{Rules, has_state},
    sample::{Sample, selectors_per_field},
    sensors::SERIES_MAX,
};
