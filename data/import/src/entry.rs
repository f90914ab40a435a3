//! Readings of a file on their way to the ledger.

use weft_core::time::Time;
use weft_input::Item;

/// A reading with its raw timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) line: u64,
    pub(crate) bytes: Vec<u8>,
    /// The text with its time.
    pub(crate) stamp: Option<String>,
}

impl Entry {
    pub(crate) fn into_item(self, time: Option<Time>) -> Item {
        Item { place: format!("line {}", self.line), bytes: self.bytes, time }
    }
}
