//! Agreements: reports readings to them, and publishes their steps to devices.
//!
//! ```text
//! reports.toml, consent -> reported -> writer: derived readings, also of waiting messages
//!                                   -> sender: those of the agreed period, sorted, as payload 27
//! node: steps -> follower -> dn/DEVICE/agree/ID, and the start and end of a report
//! ```
//!
//! Invariants: a message stays in the queue until the gateway knows each agreement that started
//! before its commit, so an outage omits no reading. A derived reading leaves the gateway only
//! after the node has shown that its time is in the agreed period.
//!
//! Left out on purpose: the execution of modules. The fuel of a body is an upper estimate.

mod consent;
mod deriver;
mod follower;
mod report;
mod reported;
mod sorter;

pub(crate) use self::{
    deriver::Deriver,
    follower::follow,
    report::ActiveReport,
    reported::ReportedStreams,
    sorter::{BacklogSorter, GapTerms, WaitingReading},
};
