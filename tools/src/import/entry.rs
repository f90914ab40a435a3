//! Readings of a file on their way to the ledger.

use weft_core::time::Time;
use weft_text::parse::Item;

/// A reading with its raw timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) line: u64,
    pub(super) bytes: Vec<u8>,
    /// The text with its time.
    pub(super) stamp: Option<String>,
}

impl Entry {
    pub(super) fn into_item(self, time: Option<Time>) -> Item {
        Item { place: format!("line {}", self.line), bytes: self.bytes, time }
    }
}
