//! Import: turns arguments, files, pipes and the telemetry of this machine into readings.
//!
//! The package `weft-import` reads the formats.

pub(crate) mod source;
pub(crate) mod telemetry;
