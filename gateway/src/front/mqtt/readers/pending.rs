//! Pending readings: keeps attached readings until their commit, whose event has no content.

use std::collections::{BTreeMap, HashMap};

use weft_api::Reading;
use weft_core::digest::BodyId;

/// Maximum size of the pending readings of a feed, in bytes. Above it, the oldest are evicted.
const BYTES_MAX: usize = 32 << 20;

/// Size of a reading without its content, with names and index entries, in bytes.
const ENTRY_BYTES: usize = 640;

/// Readings without an outcome.
#[derive(Default)]
pub(super) struct PendingReadings {
    /// Readings by their number of arrival.
    readings: BTreeMap<u64, Reading>,
    numbers: HashMap<BodyId, u64>,
    next: u64,
    bytes: usize,
}

impl PendingReadings {
    /// Adds a reading. Returns the number of evicted readings.
    pub(super) fn insert(&mut self, reading: Reading) -> u64 {
        self.remove(&reading.body);
        self.bytes += size(&reading);
        self.numbers.insert(reading.body, self.next);
        self.readings.insert(self.next, reading);
        self.next += 1;
        let mut evicted = 0;
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.readings.values().next().map(|oldest| oldest.body)
        {
            self.remove(&oldest);
            evicted += 1;
        }
        evicted
    }

    /// Removes and returns the reading of a body.
    pub(super) fn remove(&mut self, body: &BodyId) -> Option<Reading> {
        let reading = self.readings.remove(&self.numbers.remove(body)?)?;
        self.bytes -= size(&reading);
        Some(reading)
    }
}

fn size(Reading { content, .. }: &Reading) -> usize {
    ENTRY_BYTES + content.text.as_ref().or(content.data.as_ref()).map_or(0, String::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_readings_are_evicted_at_the_limit() {
        let reading = |number| {
            let id = BodyId([number; 32]).to_string();
            let fields = serde_json::json!({
                "cursor": "1", "id": id, "body": id, "issuer": "a", "sequence": 1, "time": 1,
                "size": 1, "stream": "s", "content_type": 0, "text": "x".repeat(BYTES_MAX / 3),
            });
            serde_json::from_value(fields).unwrap()
        };
        let mut pending = PendingReadings::default();
        assert_eq!([1, 2, 2, 3].map(|number| pending.insert(reading(number))), [0, 0, 0, 1]);
        let kept = [1, 2, 3].map(|number| pending.remove(&BodyId([number; 32])).is_some());
        assert_eq!((kept, pending.bytes), ([false, true, true], 0));
    }
}
