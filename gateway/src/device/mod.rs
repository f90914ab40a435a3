//! Devices of a running gateway: their authentication, sightings and problems.

mod directory;
mod file_watch;
mod logins;
mod problems;
mod refusals;
mod sightings;

pub(crate) use directory::{CommandSets, DeviceDirectory, REGISTRY_POLL_PERIOD};
pub(crate) use file_watch::FileWatch;
pub(crate) use logins::{Login, Logins};
pub use problems::DeviceProblem;
pub(crate) use problems::{DeviceProblems, Mishap, StoredProblem, TimeFault};
pub(crate) use sightings::{Sighting, Sightings};
