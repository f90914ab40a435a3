//! Import: turns the files of loggers, spreadsheets and databases into readings.
//!
//! ```text
//! text                   decodes any encoding to UTF-8
//! table, lines           splits text into rows or lines
//! file                   validates a whole file before its first reading is posted
//! device_list            reads the names of new devices
//! known_rows             recognizes the rows of an earlier export
//! history                reads and sorts the file of an import into a site
//! ```
//!
//! All items are internal to the program `weft` and its site.

#![forbid(unsafe_code)]
#![doc(hidden)]
#![allow(missing_docs, reason = "the items are no released interface")]

pub mod device_list;
mod entry;
pub mod file;
pub mod fuzz;
pub mod history;
pub mod known_rows;
mod line_limit;
pub mod lines;
pub mod options;
#[cfg(test)]
mod samples;
pub mod table;
pub mod text;
