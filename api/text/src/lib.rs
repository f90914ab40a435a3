//! Text that people read and write: values, ids, small files and the address book.
//!
//! The library `weft-sdk` and the program `weft` share this package, so both accept and print the
//! same forms. Nothing here asks a node or opens a key. The package is no released interface.

pub mod error;
pub mod files;
pub mod format;
pub mod ids;
pub mod labels;
pub mod parse;
pub mod timestamp;
