//! Stored probes: the senders whose `id` the gateway declares a tag.
//!
//! Invariant: a purge leaves no digest of tags, because erased ones could be guessed from it.

use std::collections::BTreeSet;

use super::{Store, StoreError, store::key};

const NUMBERED: u8 = b'N';

/// The value of a record whose digest covers tags.
const TAGGED: [u8; 1] = [1];

impl Store {
    pub(crate) fn numbered_senders(&self) -> Result<BTreeSet<[u8; 32]>, StoreError> {
        let mut senders = BTreeSet::new();
        for item in self.database.prefix([NUMBERED]) {
            senders.extend(item.key()?.last_chunk::<32>().copied());
        }
        Ok(senders)
    }

    /// Writes nothing if the store has the sender.
    pub(crate) fn add_numbered(&self, sender: &[u8; 32], has_tags: bool) -> Result<(), StoreError> {
        if self.records.contains_key(key(NUMBERED, sender))? {
            return Ok(());
        }
        let mut writes = self.write_batch();
        writes.insert(key(NUMBERED, sender), if has_tags { TAGGED.to_vec() } else { Vec::new() });
        writes.commit(None)
    }

    pub(crate) fn remove_numbered(&self, sender: &[u8; 32]) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        writes.remove(key(NUMBERED, sender));
        writes.commit(None)
    }

    /// Removes the senders with tags. Each one returns with its next reading, which has those tags.
    pub(super) fn remove_tagged_senders(&self) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        let mut is_changed = false;
        for item in self.database.prefix([NUMBERED]) {
            let (record, value) = item.into_inner()?;
            if *value == TAGGED {
                writes.remove(record);
                is_changed = true;
            }
        }
        if is_changed { writes.commit(None) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;

    use super::*;
    use crate::upload::delivery_key;

    #[test]
    fn the_sample_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let sample = include_str!("../../../testing/compat/files/numbered-probes.txt").trim_end();
        let mut writes = store.write_batch();
        writes.insert(HEXLOWER.decode(sample.as_bytes()).unwrap(), Vec::new());
        writes.commit(None).unwrap();
        let sender = delivery_key(&[b"hall/air", b""]);
        assert_eq!(store.numbered_senders().unwrap(), BTreeSet::from([sender]));
        store.remove_numbered(&sender).unwrap();
        assert_eq!(store.numbered_senders().unwrap(), BTreeSet::new());
    }

    #[test]
    fn a_purge_leaves_only_the_senders_without_tags() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        store.add_numbered(&[1; 32], true).unwrap();
        store.add_numbered(&[2; 32], false).unwrap();
        store.purge().unwrap();
        assert_eq!(store.numbered_senders().unwrap(), BTreeSet::from([[2; 32]]));
    }
}
