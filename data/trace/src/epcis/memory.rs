//! Memory of parsed records, by which their holders limit themselves.
//!
//! The size of its text says little about a record: a small object needs 80 times its bytes.

use serde_json::Value;

use super::{Facts, Line, Record};
use crate::Id;

/// Most memory of the records in one answer to a query, in bytes.
pub(crate) const PAGE_MEMORY_MAX: u64 = 64 << 20;

/// A node of an object, in bytes. The first has room for 11 fields; later ones are half full.
const NODE_BYTES: u64 = 640;

/// The entries of one line of goods in an index, in bytes.
const LINE_INDEX_BYTES: u64 = 200;

impl Record {
    /// Estimates the memory of the record with its index entries, in bytes.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let facts = self.event().map_or(0, |event| {
            event.facts.memory_bytes() + event.facts.lines.len() as u64 * LINE_INDEX_BYTES
        });
        tree_bytes(&self.context) + tree_bytes(self.content.json()) + facts
    }
}

impl Facts {
    /// Estimates the memory of the lists, in bytes. Each line can repeat a long lot code.
    pub(crate) fn memory_bytes(&self) -> u64 {
        // The key of a lot contains its code, which the identifier has once more.
        let id = |id: Option<&Id>| id.map_or(0, |id| 2 * id.key().len() as u64);
        let line =
            |line: &Line| size_of::<Line>() as u64 + id(Some(&line.id)) + id(line.lot.as_ref());
        let streams = self.streams.iter().map(|stream| id(stream.device.as_ref()));
        let places = self.further_destinations.iter().map(|place| id(Some(place)));
        self.lines.iter().map(line).chain(streams).chain(places).sum()
    }
}

fn tree_bytes(value: &Value) -> u64 {
    let owned = match value {
        Value::String(text) => text.len() as u64,
        Value::Array(items) => items.iter().map(tree_bytes).sum(),
        Value::Object(fields) => {
            let parts = fields.iter().map(|(name, field)| name.len() as u64 + tree_bytes(field));
            (fields.len() as u64).div_ceil(11) * NODE_BYTES + parts.sum::<u64>()
        }
        _ => 0,
    };
    size_of::<Value>() as u64 + owned
}
