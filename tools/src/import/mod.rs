//! Import: turns files, pipes and the telemetry of this machine into readings.
//!
//! ```text
//! source                 opens the input: an argument, a file, standard input
//! text                   decodes any encoding to UTF-8
//! table, lines           splits text into rows or lines
//! file                   validates a whole file before its first reading is posted
//! known_rows             recognizes the rows of an earlier export
//! ```

pub(crate) mod entry;
pub(crate) mod file;
pub(crate) mod fuzz;
pub(crate) mod known_rows;
mod line_limit;
mod lines;
pub(crate) mod options;
#[cfg(test)]
mod samples;
pub(crate) mod source;
pub(crate) mod table;
pub(crate) mod telemetry;
pub(crate) mod text;
