//! Write-through cache for the records that each commit reads: ledger objects and consensus state.
//!
//! A hit saves a search of the memtable and of one filter per table. The cache also detects a write
//! that changes nothing, such as the second mark of a changed object.
//!
//! Invariant: a cached value equals the stored value. The store holds the lock of the cache during
//! a write and during the read after a miss.
//!
//! Left out on purpose: reads for clients, which would evict the records of the machine.

use bytes::Bytes;
use quick_cache::{Weighter, unsync::Cache};
use weft_core::machine::Table;

/// Capacity of the cache, in bytes: the records of about 10,000 active accounts.
const CACHE_BYTES: u64 = 8 << 20;

/// Memory of an entry beside its key and value, in bytes.
const ENTRY_BYTES: usize = 128;

/// Expected number of entries.
const ENTRIES: usize = 40_000;

/// Values by database key. `None` stands for a record that does not exist.
pub(super) struct RecordCache(Cache<Vec<u8>, Option<Bytes>, EntrySize>);

impl Default for RecordCache {
    fn default() -> Self {
        Self(Cache::with_weighter(ENTRIES, CACHE_BYTES, EntrySize))
    }
}

impl RecordCache {
    /// Whether the records of `table` are cached.
    pub(super) const fn covers(table: Table) -> bool {
        use Table::{Before, Branch, Changed, Commit, Object, State};
        matches!(table, State | Commit | Object | Branch | Changed | Before)
    }

    /// Returns the cached value, or the result of `load`.
    pub(super) fn read<E>(
        &mut self,
        key: &[u8],
        load: impl FnOnce() -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        if let Some(value) = self.0.get(key) {
            return Ok(value.clone());
        }
        let value = load()?;
        self.0.insert(key.to_vec(), value.clone());
        Ok(value)
    }

    /// Sets a value. Returns false if the record is known to have this value already.
    pub(super) fn write(&mut self, key: &[u8], value: Option<&Bytes>) -> bool {
        let is_change = self.0.get(key).is_none_or(|cached| cached.as_ref() != value);
        if is_change {
            self.0.insert(key.to_vec(), value.cloned());
        }
        is_change
    }
}

#[derive(Clone)]
struct EntrySize;

impl Weighter<Vec<u8>, Option<Bytes>> for EntrySize {
    fn weight(&self, key: &Vec<u8>, value: &Option<Bytes>) -> u64 {
        (ENTRY_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)) as u64
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    proptest! {
        /// Values of up to twice the capacity cause evictions and refused insertions.
        #[test]
        fn a_map_behind_the_cache_equals_a_plain_map(
            steps in vec((0..8_u8, any::<bool>(), option::of(0..12_u32)), 0..200),
        ) {
            let mut cache = RecordCache(Cache::with_weighter(4, 1_024, EntrySize));
            let (mut stored, mut plain) = (BTreeMap::new(), BTreeMap::new());
            for (key, is_write, size) in steps {
                if is_write {
                    let value = size.map(|size| Bytes::from(vec![0; 1 << size]));
                    if cache.write(&[key], value.as_ref()) {
                        stored.insert(key, value.clone());
                    }
                    plain.insert(key, value);
                } else {
                    let read = cache.read::<()>(&[key], || Ok(stored.get(&key).cloned().flatten()));
                    prop_assert_eq!(read, Ok(plain.get(&key).cloned().flatten()));
                }
            }
        }
    }
}
