//! Text that people read and write: errors, notes, values, ids, small files and the address book.
//!
//! All packages that talk to people share this one, so they accept and print the same forms.
//! Nothing here asks a node or opens a key. `weft-sdk` releases the types at the root; the modules
//! are no released interface.

pub mod argument;
mod error;
pub mod files;
pub mod format;
pub mod ids;
pub mod labels;
mod notes;
pub mod parse;
pub mod timestamp;

pub use self::{
    error::{ChangeResult, Error, ErrorKind},
    notes::{Note, Notes},
};
