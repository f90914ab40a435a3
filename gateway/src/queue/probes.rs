//! Stored probes: the senders whose `id` the gateway declares a tag.

use std::collections::BTreeSet;

use super::{Store, StoreError, store::key};

const NUMBERED: u8 = b'N';

impl Store {
    pub(crate) fn numbered_senders(&self) -> Result<BTreeSet<[u8; 32]>, StoreError> {
        let mut senders = BTreeSet::new();
        for item in self.database.prefix([NUMBERED]) {
            senders.extend(item.key()?.last_chunk::<32>().copied());
        }
        Ok(senders)
    }

    pub(crate) fn set_numbered(
        &self,
        sender: &[u8; 32],
        is_numbered: bool,
    ) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        if is_numbered {
            writes.insert(key(NUMBERED, sender), Vec::new());
        } else {
            writes.remove(key(NUMBERED, sender));
        }
        writes.commit(None)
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
        let sender = delivery_key(&[b"hall/air", b"room=a"]);
        assert_eq!(store.numbered_senders().unwrap(), BTreeSet::from([sender]));
        store.set_numbered(&sender, false).unwrap();
        assert_eq!(store.numbered_senders().unwrap(), BTreeSet::new());
    }
}
