//! Readings of a file on their way to the ledger.

use weft_core::time::Time;

/// A reading with its raw timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) line: u64,
    pub(super) bytes: Vec<u8>,
    /// The text with its time.
    pub(super) stamp: Option<String>,
}

/// A reading with its place in the input, for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) place: String,
    pub(crate) bytes: Vec<u8>,
    /// Time of the reading. `None`: the time of posting.
    pub(crate) time: Option<Time>,
}

impl Item {
    pub(super) fn new(entry: Entry, time: Option<Time>) -> Self {
        Self { place: format!("line {}", entry.line), bytes: entry.bytes, time }
    }
}
