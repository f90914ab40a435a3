//! The parts of the importer that gateway, SDK and site also use.
//!
//! ```text
//! timestamp   converts the times in files and messages
//! settings    the format of a file, and the options of its import
//! sorter      orders any number of rows in bounded memory
//! ```
//!
//! Left out on purpose: the readers of files, which are in `weft-import`. Their libraries would
//! delay the build of each package that uses this one.

mod error;
mod item;
mod settings;
pub mod sorter;
pub mod timestamp;

pub use self::{
    error::InputError,
    item::Item,
    settings::{FileFormat, ImportSettings},
};
