//! Replays: finds the retained messages that a broker sends again when its bridge connects.
//!
//! ```text
//! F | device | / | hash of the topic 16 -> message 8 | hash of the masked payload 8
//! ```
//!
//! The record outlasts the delivery keys and the reading itself, because a broker keeps the last
//! message of a dead sensor for years.
//!
//! Invariant: a message and its record are one write.

use std::collections::BTreeMap;

use super::{Store, StoreError, WriteBatch, store::little};
use crate::{
    device::DeviceName,
    upload::{MessageId, delivery_key},
};

pub(super) const LAST: u8 = b'F';

/// A message with RETAIN that comes from the bridge of a broker.
#[derive(Debug)]
pub(crate) struct Forwarded {
    key: Vec<u8>,
    content: [u8; 8],
    /// Whether the broker had the message before the bridge connected.
    is_backlog: bool,
    /// The equal message that its stream retains, which stands in for a missing record.
    pub(crate) retained_copy: Option<MessageId>,
}

/// The records that one group of messages changes, which later messages of the group must see.
#[derive(Default)]
pub(super) struct Replays(BTreeMap<Vec<u8>, Vec<u8>>);

impl Forwarded {
    pub(crate) fn new(device: &DeviceName, topic: &str, payload: &[u8], is_backlog: bool) -> Self {
        let mut key = [&[LAST], device.as_str().as_bytes(), b"/"].concat();
        key.extend(delivery_key(&[topic.as_bytes()]).iter().take(16));
        let hash = delivery_key(&[topic.as_bytes(), payload]);
        let content = *hash.first_chunk().expect("the hash is longer");
        Self { key, content, is_backlog, retained_copy: None }
    }

    /// Whether the message can be a replay, and its topic has no record that would show it.
    pub(crate) fn lacks_record(&self, store: &Store) -> bool {
        self.is_backlog && !store.records.contains_key(&self.key).unwrap_or(true)
    }
}

impl Replays {
    /// Returns the stored message of which `message` is a replay.
    pub(super) fn find(
        &self,
        store: &Store,
        message: &Forwarded,
    ) -> Result<Option<MessageId>, StoreError> {
        if !message.is_backlog {
            return Ok(None);
        }
        let stored = store.records.get(&message.key)?;
        let last = self.0.get(&message.key).map(Vec::as_slice).or(stored.as_deref());
        let Some(last) = last else { return Ok(message.retained_copy) };
        Ok(last.strip_suffix(&message.content).and_then(little).map(MessageId))
    }

    /// Records that `message` is stored with the number `id`.
    pub(super) fn add(&mut self, message: &Forwarded, id: MessageId) {
        self.0.insert(message.key.clone(), [id.0.to_le_bytes(), message.content].concat());
    }

    pub(super) fn write(self, writes: &mut WriteBatch<'_>) {
        for (key, value) in self.0 {
            writes.insert(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{codec::Reader, time::Time};

    use super::*;

    #[test]
    fn the_sample_of_a_bridge_is_read_and_expires_with_its_device() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let sample = include_bytes!("../../../testing/compat/files/bridge.records");
        let mut sample = Reader::new(sample);
        let mut writes = store.write_batch();
        while sample.remaining() > 0 {
            let key = sample.blob("key", 256).unwrap();
            writes.insert(key, sample.blob("value", 256).unwrap());
        }
        writes.commit(None).unwrap();
        let find = |payload: &[u8], is_backlog| {
            let message = Forwarded::new(&"a".parse().unwrap(), "up/a/t", payload, is_backlog);
            Replays::default().find(&store, &message).unwrap()
        };
        assert_eq!(find(b"-18", true), Some(MessageId(7)));
        assert_eq!((find(b"-18", false), find(b"-17", true)), (None, None));
        assert_eq!(store.sightings().unwrap(), ["a/bridge/home/bridge"]);
        store.expire_devices(Time::from_millis(1), |_| false).unwrap();
        assert_eq!((find(b"-18", true), store.sightings().unwrap()), (None, Vec::new()));
    }
}
