//! Import: turns arguments, files, pipes and the telemetry of this machine into readings.
//!
//! The package `weft-import` reads the formats. `site` sends a file to a site, which reads it.

pub(crate) mod site;
pub(crate) mod source;
pub(crate) mod telemetry;
