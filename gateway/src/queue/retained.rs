//! Retained messages: the last MQTT message with RETAIN of each series (MQTT 5.0 section 3.3.1.3).
//!
//! ```text
//! a | stream | 0 | hash of the tags 16 -> JSON of a `RetainedRow`
//! j | device                           -> size of these records 8
//! ```
//!
//! Invariants: a message and its records are one write. The record of a private reading has only
//! the number of its message, so each erasure, retention and sale also ends the retained message.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_core::time::Time;
use weft_formats::Decoded;
use weft_registry::DeviceName;

use super::{
    Content, Entry, Store, StoreError, WriteBatch,
    store::{counter, key},
};
use crate::{clock::Clock, upload::delivery_key};

pub(super) const ROWS: u8 = b'a';
pub(super) const SIZES: u8 = b'j';

/// Maximum size of the records of a device, in bytes. A message that does not fit clears the
/// records of its stream, because those are out of date.
const DEVICE_BYTES_MAX: u64 = 16 << 20;

/// Size of a record without its value, in bytes.
const RECORD_BYTES: u64 = 256;

const TAGS_HASH_BYTES: usize = 16;

/// The retained reading of one series.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RetainedRow {
    /// Number of the message.
    pub(crate) message: u64,
    /// Place of the reading in its message, as in [`Decoded::part`].
    pub(crate) part: u16,
    /// A copy, which outlasts the pruning of the node; `None` for a private reading.
    pub(crate) public: Option<Decoded>,
}

/// The retained readings of a stream, in the order of their arrival.
pub(crate) struct RetainedStream {
    pub(crate) name: String,
    pub(crate) rows: Vec<RetainedRow>,
}

/// The changes of one group of messages, which later messages of the group must see.
#[derive(Default)]
pub(super) struct RetainedChanges {
    /// `None` removes a record.
    records: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    sizes: BTreeMap<DeviceName, u64>,
}

impl RetainedChanges {
    /// Applies a message with RETAIN that has arrived at the network's time `now`. Returns false if
    /// the device has no room for the message. An error changes nothing.
    pub(super) fn apply(
        &mut self,
        store: &Store,
        entry: &Entry,
        now: Time,
    ) -> Result<bool, StoreError> {
        let stream = match &entry.content {
            Content::Reading { stream, .. } => stream.as_str(),
            Content::Private { stream, .. } | Content::History { stream, .. } => stream.as_str(),
            Content::Fleet(reading) => reading.stream.as_str(),
            // Only the ledger can tell whether such a body counts.
            Content::Sealed(_) => return Ok(true),
        };
        let records = records_of(entry, stream, now);
        let added: u64 = records.values().map(|value| size(value)).sum();
        let bytes = self.bytes_without(store, &entry.device, records.keys())? + added;
        let has_room = bytes <= DEVICE_BYTES_MAX;
        if records.is_empty() || !has_room {
            self.clear(store, &entry.device, stream)?;
        } else {
            self.records.extend(records.into_iter().map(|(key, value)| (key, Some(value))));
            self.sizes.insert(entry.device.clone(), bytes);
        }
        Ok(has_room)
    }

    pub(super) fn write(self, writes: &mut WriteBatch<'_>) {
        for (key, value) in self.records {
            match value {
                Some(value) => writes.insert(key, value),
                None => writes.remove(key),
            }
        }
        for (device, bytes) in self.sizes {
            writes.insert(key(SIZES, device.as_str().as_bytes()), bytes.to_le_bytes());
        }
    }

    fn clear(
        &mut self,
        store: &Store,
        device: &DeviceName,
        stream: &str,
    ) -> Result<(), StoreError> {
        let prefix = stream_prefix(stream);
        let mut removed = BTreeMap::new();
        for (key, _) in self.records.range(prefix.clone()..stream_end(stream)) {
            removed.insert(key.clone(), None);
        }
        for item in store.database.prefix(&prefix) {
            removed.insert(item.key()?.to_vec(), None);
        }
        let bytes = self.bytes_without(store, device, removed.keys())?;
        self.records.extend(removed);
        self.sizes.insert(device.clone(), bytes);
        Ok(())
    }

    /// Returns the size of the records of a device, other than those with these `keys`.
    fn bytes_without<'a>(
        &self,
        store: &Store,
        device: &DeviceName,
        keys: impl Iterator<Item = &'a Vec<u8>>,
    ) -> Result<u64, StoreError> {
        let mut bytes = match self.sizes.get(device) {
            Some(bytes) => *bytes,
            None => counter(&store.records, &key(SIZES, device.as_str().as_bytes()))?,
        };
        for key in keys {
            let freed = match self.records.get(key) {
                Some(changed) => changed.as_deref().map_or(0, size),
                None => store.records.get(key)?.as_deref().map_or(0, size),
            };
            bytes = bytes.saturating_sub(freed);
        }
        Ok(bytes)
    }
}

impl Store {
    /// Returns the first wanted stream after the stream `after` that begins with `prefix`.
    pub(crate) fn next_retained(
        &self,
        prefix: &str,
        after: Option<&str>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<RetainedStream>, StoreError> {
        let first = key(ROWS, prefix.as_bytes());
        // UTF-8 never has this byte.
        let end = [first.as_slice(), &[0xff]].concat();
        let mut found = None::<RetainedStream>;
        for item in self.database.range(after.map_or(first, stream_end)..end) {
            let (key, value) = item.into_inner()?;
            let name = stream_of(&key)
                .ok_or_else(|| StoreError::Record("the key of a retained message".to_owned()))?;
            let stream = match &mut found {
                Some(stream) if stream.name == name => stream,
                Some(_) => break,
                None if !is_wanted(name) => continue,
                None => found.insert(RetainedStream { name: name.to_owned(), rows: Vec::new() }),
            };
            let row = serde_json::from_slice(&value);
            stream.rows.push(row.map_err(|error| StoreError::Record(error.to_string()))?);
        }
        if let Some(stream) = &mut found {
            stream.rows.sort_by_key(|row| (row.message, row.part));
        }
        Ok(found)
    }
}

/// Returns the record of each series of a message; none if the message clears its stream.
fn records_of(entry: &Entry, stream: &str, now: Time) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (content_type, stated, bytes) = match &entry.content {
        Content::Reading { content_type, time, bytes, .. } => (*content_type, *time, bytes),
        Content::Private { reading, .. } => (reading.content_type, reading.time, &reading.bytes),
        Content::Fleet(_) | Content::Sealed(_) | Content::History { .. } => return BTreeMap::new(),
    };
    // MQTT-3.3.1-6
    if bytes.is_empty() {
        return BTreeMap::new();
    }
    let is_public = matches!(entry.content, Content::Reading { .. });
    let time = if stated == Time::ZERO || Clock::is_wrong(stated, now) { now } else { stated };
    let mut records = BTreeMap::new();
    for decoded in weft_formats::decode(stream, content_type, bytes, time.as_millis()) {
        let tags = decoded.series().tags;
        let parts = tags.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]);
        let mut key = stream_prefix(stream);
        key.extend(delivery_key(&Vec::from_iter(parts)).iter().take(TAGS_HASH_BYTES));
        let part = decoded.part;
        let row = RetainedRow { message: entry.id.0, part, public: is_public.then_some(decoded) };
        records.insert(key, serde_json::to_vec(&row).expect("a row has no map"));
    }
    records
}

const fn size(value: &[u8]) -> u64 {
    RECORD_BYTES + value.len() as u64
}

/// Stream names have no control characters, so the prefix matches no other stream.
fn stream_prefix(stream: &str) -> Vec<u8> {
    [&[ROWS], stream.as_bytes(), &[0]].concat()
}

fn stream_end(stream: &str) -> Vec<u8> {
    [&[ROWS], stream.as_bytes(), &[1]].concat()
}

fn stream_of(key: &[u8]) -> Option<&str> {
    str::from_utf8(key.get(1..)?.split(|byte| *byte == 0).next()?).ok()
}

#[cfg(test)]
mod tests {
    use std::iter::successors;

    use proptest::{collection::vec, option, prelude::*, sample::select};
    use weft_core::{codec::Reader, tx::ContentType};

    use super::*;
    use crate::upload::MessageId;

    const NOW: Time = Time::from_millis(1_800_000_000_000);

    fn entry(id: u64, stream: &str, text: &str) -> Entry {
        let content = Content::Reading {
            stream: stream.to_owned(),
            content_type: ContentType::TEXT,
            time: Time::ZERO,
            bytes: text.into(),
        };
        Entry { id: MessageId(id), device: "a".parse().unwrap(), received: NOW, content }
    }

    /// Stores one group, and returns the number of the messages that had no room.
    fn write(store: &Store, group: &[Entry]) -> usize {
        let mut changes = RetainedChanges::default();
        let refused = group.iter().filter(|it| !changes.apply(store, it, NOW).unwrap()).count();
        let mut writes = store.write_batch();
        changes.write(&mut writes);
        writes.commit(None).unwrap();
        refused
    }

    fn rows(store: &Store, prefix: &str) -> Vec<RetainedRow> {
        let next = |after: Option<&str>| store.next_retained(prefix, after, |_| true).unwrap();
        successors(next(None), |last| next(Some(&last.name))).flat_map(|it| it.rows).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn each_series_has_its_last_message_in_any_grouping(
            messages in vec((select(&["a/t", "a/t/u", "a/tu"]), option::of(0..3_u8)), 1..30),
            group_size in 1..12_usize,
        ) {
            let dir = tempfile::tempdir().unwrap();
            let store = Store::open(dir.path()).unwrap();
            let mut entries = Vec::new();
            let mut model = Vec::new();
            for (id, (stream, room)) in (0..).zip(messages) {
                let text = room.map(|room| format!("t,room={room} v={id}")).unwrap_or_default();
                entries.push(entry(id, stream, &text));
                model.retain(|(name, _, old)| *name != stream || room.is_some_and(|it| it != *old));
                model.extend(room.map(|room| (stream, id, room)));
            }
            for group in entries.chunks(group_size) {
                prop_assert_eq!(write(&store, group), 0);
            }
            model.sort_unstable();
            let found = Vec::from_iter(rows(&store, "a/").iter().map(|row| row.message));
            prop_assert_eq!(found, Vec::from_iter(model.iter().map(|(_, id, _)| *id)));
            let sizes = store.database.prefix([ROWS]).map(|item| size(&item.value().unwrap()));
            prop_assert_eq!(counter(&store.records, b"ja").unwrap(), sizes.sum::<u64>());
        }
    }

    #[test]
    fn a_message_without_room_leaves_no_older_one_and_a_removed_device_leaves_none() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let mut writes = store.write_batch();
        writes.insert(*b"ja", (DEVICE_BYTES_MAX - 1_000).to_le_bytes());
        writes.commit(None).unwrap();
        assert_eq!(write(&store, &[entry(0, "a/t", "1"), entry(1, "a/u", "1")]), 0);
        assert_eq!(write(&store, &[entry(2, "a/t", &"x".repeat(1_000))]), 1);
        assert_eq!(rows(&store, "a/t"), []);
        store.expire_devices(NOW, |_| true).unwrap();
        assert_eq!(rows(&store, "").len(), 1);
        store.expire_devices(NOW, |_| false).unwrap();
        assert_eq!(rows(&store, ""), []);
        assert_eq!(counter(&store.records, b"ja").unwrap(), 0);
    }

    #[test]
    fn the_sample_of_mqtt_records_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let mut sample = Reader::new(include_bytes!("../../../testing/compat/files/mqtt.records"));
        let mut writes = store.write_batch();
        while sample.remaining() > 0 {
            let key = sample.blob("key", 256).unwrap();
            writes.insert(key, sample.blob("value", 256).unwrap());
        }
        writes.commit(None).unwrap();
        assert_eq!(rows(&store, "b/"), [RetainedRow { message: 8, part: 0, public: None }]);
        assert!(store.is_flagged(MessageId(8)).unwrap());
        assert!(store.is_reading_flagged("a/t", NOW.as_millis(), b"21").unwrap());
        let session = store.session(&"a".parse().unwrap(), &[0; 32]).unwrap().unwrap();
        assert_eq!(session.filters, ["dn/a/#", "cmnd/#"]);
        assert_eq!(Vec::from_iter(session.acknowledged), ["cmnd/#"]);
        let stored = rows(&store, "a/");
        write(&store, &[entry(7, "a/t", "21")]);
        assert_eq!(rows(&store, "a/"), stored);
    }
}
