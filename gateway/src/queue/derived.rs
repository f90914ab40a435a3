//! Marks of derived streams: the messages that have given their readings, and those readings.

use weft_api::derived::is_selector;

use super::{
    Content, Entry, Store, StoreError, WriteBatch,
    store::{counter, key, little},
};
use crate::upload::MessageId;

/// The first message that a program with marks has queued. Earlier ones have given their readings.
const DERIVED_FLOOR: &[u8] = b"mderived_floor";

/// Progress of one derived stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct DerivedMark {
    /// The newest message that gave a reading.
    pub(super) origin: MessageId,
    /// The newest derived reading.
    pub(super) last: MessageId,
}

/// Whether `stream` can be a derived one. A device can send to such a name too.
pub(crate) fn has_derived_name(stream: &str) -> bool {
    stream.contains('#') || is_selector(stream)
}

impl Store {
    /// Stores the floor of the marks, unless the queue has one.
    pub(super) fn begin_derivations(&self) -> Result<(), StoreError> {
        if self.records.contains_key(DERIVED_FLOOR)? {
            return Ok(());
        }
        let mut writes = self.write_batch();
        writes.insert(DERIVED_FLOOR, self.next_id()?.to_le_bytes());
        writes.commit(None)
    }

    /// Returns the first message that can still give a reading to `stream`.
    pub(super) fn first_underived(&self, stream: &str) -> Result<MessageId, StoreError> {
        let after = self.derived_mark(stream)?.map_or(0, |mark| mark.origin.0 + 1);
        Ok(MessageId(after.max(counter(&self.records, DERIVED_FLOOR)?)))
    }

    /// Whether the gateway has derived `entry` from another message.
    pub(crate) fn is_derived(&self, entry: &Entry) -> Result<bool, StoreError> {
        let Content::Reading { stream, .. } = &entry.content else { return Ok(false) };
        if !has_derived_name(stream) {
            return Ok(false);
        }
        Ok(self.derived_mark(stream)?.is_some_and(|mark| entry.id <= mark.last))
    }

    fn derived_mark(&self, stream: &str) -> Result<Option<DerivedMark>, StoreError> {
        let Some(value) = self.records.get(key(b'd', stream.as_bytes()))? else { return Ok(None) };
        let mark = value.split_at_checked(8).and_then(|(origin, last)| {
            Some(DerivedMark { origin: MessageId(little(origin)?), last: MessageId(little(last)?) })
        });
        mark.map(Some).ok_or_else(|| StoreError::Record(format!("invalid mark of {stream}")))
    }
}

impl WriteBatch<'_> {
    pub(super) fn set_derived_mark(&mut self, stream: &str, mark: DerivedMark) {
        let value = [mark.origin.0, mark.last.0].map(u64::to_le_bytes).concat();
        self.insert(key(b'd', stream.as_bytes()), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_records_of_floor_and_mark_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        store.records.insert(b"mderived_floor", b"\x05\0\0\0\0\0\0\0").unwrap();
        store.records.insert(b"dbox/env#t", b"\x07\x01\0\0\0\0\0\0\x09\x01\0\0\0\0\0\0").unwrap();
        store.begin_derivations().unwrap();
        assert_eq!(store.first_underived("box/env#t").unwrap(), MessageId(0x108));
        assert_eq!(store.derived_mark("box/env#t").unwrap().unwrap().last, MessageId(0x109));
        assert_eq!(store.first_underived("box/env#h").unwrap(), MessageId(5));
    }
}
