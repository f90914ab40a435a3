//! A reading as the user has supplied it.

use weft_core::time::Time;

/// A reading with its place in the input, for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The place in the input, such as its line.
    pub place: String,
    /// The content of the reading.
    pub bytes: Vec<u8>,
    /// Time of the reading. `None`: the time of posting.
    pub time: Option<Time>,
}
