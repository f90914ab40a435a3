//! RETAIN flags: tells readers with Retain As Published which of the recent messages had the flag.
//!
//! A private reading has the number of its message. The ledger has neither number nor flag, so a
//! public reading is found by a fingerprint, which the sender stores once it has dated the reading.
//!
//! ```text
//! g | slot 4 BE      -> message 8 | fingerprints
//! i | fingerprint 16 -> nothing
//! ```
//!
//! Invariant: each fingerprint is listed in a slot, and ends when a later message takes that slot.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use weft_formats::Decoded;

use super::{Content, Entry, Store, StoreError, WriteBatch, store::key};
use crate::upload::{MessageId, delivery_key};

/// Number of the last messages whose flag is known. An earlier message can lose its flag.
const FLAGS_MAX: u64 = 1 << 20;

const FINGERPRINTS: u8 = b'i';
const FINGERPRINT_BYTES: usize = 16;

type Fingerprint = [u8; FINGERPRINT_BYTES];

/// Returns the payload with which MQTT readers get a reading. It has no series mark.
pub(crate) fn reader_payload(reading: Decoded) -> Vec<u8> {
    let text = reading.unmarked_text().or(reading.text);
    let binary = || HEXLOWER.decode(reading.data?.as_bytes()).ok();
    text.map(String::into_bytes).or_else(binary).unwrap_or_default()
}

impl Store {
    /// Whether a message had RETAIN.
    pub(crate) fn is_flagged(&self, id: MessageId) -> Result<bool, StoreError> {
        Ok(self.records.get(slot(id))?.is_some_and(|value| value.starts_with(&id.0.to_le_bytes())))
    }

    /// Whether the message of a public reading had RETAIN.
    pub(crate) fn is_reading_flagged(
        &self,
        stream: &str,
        time_ms: u64,
        payload: &[u8],
    ) -> Result<bool, StoreError> {
        Ok(self.records.contains_key(key(FINGERPRINTS, &fingerprint(stream, time_ms, payload)))?)
    }

    /// Notes that a new message has RETAIN.
    pub(super) fn flag(
        &self,
        id: MessageId,
        writes: &mut WriteBatch<'_>,
    ) -> Result<(), StoreError> {
        self.set_slot(id, &BTreeSet::new(), writes)
    }

    /// Stores the fingerprints of the public readings with RETAIN among the dated `entries`.
    pub(crate) fn flag_readings(
        &self,
        entries: &[Entry],
        writes: &mut WriteBatch<'_>,
    ) -> Result<(), StoreError> {
        for entry in entries {
            if let Content::Reading { stream, content_type, time, bytes } = &entry.content
                && self.is_flagged(entry.id)?
            {
                let rows = weft_formats::decode(stream, *content_type, bytes, time.as_millis());
                let of_row = |row: Decoded| fingerprint(stream, row.time, &reader_payload(row));
                self.set_slot(entry.id, &rows.into_iter().map(of_row).collect(), writes)?;
            }
        }
        Ok(())
    }

    fn set_slot(
        &self,
        id: MessageId,
        fingerprints: &BTreeSet<Fingerprint>,
        writes: &mut WriteBatch<'_>,
    ) -> Result<(), StoreError> {
        let old = self.records.get(slot(id))?.unwrap_or_default();
        let listed = old.get(size_of::<u64>()..).unwrap_or_default();
        for ended in listed.chunks(FINGERPRINT_BYTES).filter(|it| !fingerprints.contains(*it)) {
            writes.remove(key(FINGERPRINTS, ended));
        }
        let mut value = id.0.to_le_bytes().to_vec();
        for fingerprint in fingerprints {
            writes.insert(key(FINGERPRINTS, fingerprint), Vec::new());
            value.extend(fingerprint);
        }
        writes.insert(slot(id), value);
        Ok(())
    }
}

fn slot(id: MessageId) -> [u8; 5] {
    super::slot(b'g', id.0, FLAGS_MAX)
}

fn fingerprint(stream: &str, time_ms: u64, payload: &[u8]) -> Fingerprint {
    let hash = delivery_key(&[stream.as_bytes(), &time_ms.to_le_bytes(), payload]);
    *hash.first_chunk().expect("the hash is longer")
}

#[cfg(test)]
mod tests {
    use weft_core::{time::Time, tx::ContentType};

    use super::*;

    #[test]
    fn a_fingerprint_follows_the_last_date_of_its_message_and_ends_with_its_slot() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let flag = |id| {
            let mut writes = store.write_batch();
            store.flag(MessageId(id), &mut writes).unwrap();
            writes.commit(None).unwrap();
        };
        let seal = |time_ms| {
            let time = Time::from_millis(time_ms);
            let stream = "a/t".to_owned();
            let content =
                Content::Reading { stream, content_type: ContentType::RAW, time, bytes: vec![255] };
            let device = "a".parse().unwrap();
            let entry = Entry { id: MessageId(3), device, received: time, content };
            let mut writes = store.write_batch();
            store.flag_readings(&[entry], &mut writes).unwrap();
            writes.commit(None).unwrap();
            [5, 6].map(|time_ms| store.is_reading_flagged("a/t", time_ms, &[255]).unwrap())
        };
        assert_eq!(seal(5), [false, false]);
        flag(3);
        assert_eq!(seal(5), [true, false]);
        assert_eq!(seal(5), [true, false]);
        assert_eq!(seal(6), [false, true]);
        flag(3 + FLAGS_MAX);
        assert_eq!(seal(6), [false, false]);
    }
}
