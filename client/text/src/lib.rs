//! Text that people read and write: values, ids, small files and the address book.
//!
//! The library `weft-sdk` and the program `weft` share this package, so both accept and print the
//! same forms. Nothing here asks a node or opens a key. The package is no released interface.

#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod format;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
pub mod labels;
#[doc(hidden)]
pub mod parse;
#[doc(hidden)]
pub mod timestamp;
