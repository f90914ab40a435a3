//! Text that people read and write: errors, notes, values, ids, small files and the address book.
//!
//! All packages that talk to people share this one, so they accept and print the same forms.
//! Nothing here opens a key, and only `clock` asks a node. `weft-sdk` releases the types at the
//! root and `Measurement`; the rest is no released interface.

pub mod argument;
pub mod clock;
mod error;
pub mod files;
pub mod format;
pub mod ids;
pub mod labels;
pub mod measurement;
mod notes;
pub mod parse;

pub use self::{
    error::{ChangeResult, Error, ErrorKind},
    notes::{Note, Notes},
};
