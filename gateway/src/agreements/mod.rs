//! Agreements: reports readings to them, and publishes their steps to devices.
//!
//! ```text
//! reports.toml, consent -> reported -> ingest: derived readings
//!                                   -> sender: payload 27, one body per device until it is final
//! node: steps -> follower -> dn/DEVICE/agree/ID, and the start and end of a report
//! ```
//!
//! Invariant: a stream stays reported until the node shows that its agreement has ended, or its
//! last time has passed. A needless report is still a normal reading, so doubt costs no data.
//!
//! Left out on purpose: the execution of modules. The fuel of a body is an upper estimate.

mod consent;
mod follower;
mod reported;

pub(crate) use self::{
    follower::follow,
    reported::{ActiveReport, ReportedStreams},
};
