//! Write-through cache for the records that each commit reads: ledger objects and consensus state.
//!
//! A hit saves a search of the memtable and of one filter per table. The cache also detects a write
//! that changes nothing, such as the second mark of a changed object.
//!
//! Invariant: a cached value equals the stored value. The store holds the lock of the cache during
//! the read after a miss. A write must not block readers, so its keys leave the cache meanwhile.
//!
//! Left out on purpose: reads for clients, which would evict the records of the machine.

use std::collections::HashMap;

use bytes::Bytes;
use quick_cache::{Weighter, unsync::Cache};
use weft_core::machine::Table;

/// Capacity of the cache, in bytes: the records of about 10,000 active accounts.
const CACHE_BYTES: u64 = 16 << 20;

/// Memory of an entry beside its key and value, in bytes.
const ENTRY_BYTES: usize = 128;

/// Expected number of entries.
const ENTRIES: usize = 80_000;

/// Values by database key. `None` stands for a record that does not exist.
pub(super) struct RecordCache {
    values: Cache<Vec<u8>, Option<Bytes>, EntrySize>,
    /// The values that are being written. Each can outdate a loaded one at any moment.
    writing: HashMap<Vec<u8>, Option<Bytes>>,
}

impl Default for RecordCache {
    fn default() -> Self {
        let values = Cache::with_weighter(ENTRIES, CACHE_BYTES, EntrySize);
        Self { values, writing: HashMap::new() }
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
        if let Some(value) = self.values.get(key) {
            return Ok(value.clone());
        }
        let value = load()?;
        if !self.writing.contains_key(key) {
            self.values.insert(key.to_vec(), value.clone());
        }
        Ok(value)
    }

    /// Announces a write. Returns false if the record is known to have this value already.
    pub(super) fn begin_write(&mut self, key: &[u8], value: Option<&Bytes>) -> bool {
        let is_change = self.values.get(key).is_none_or(|cached| cached.as_ref() != value);
        if is_change {
            self.values.remove(key);
            self.writing.insert(key.to_vec(), value.cloned());
        }
        is_change
    }

    /// Caches the announced values, which the store has now.
    pub(super) fn finish_writes(&mut self) {
        for (key, value) in std::mem::take(&mut self.writing) {
            self.values.insert(key, value);
        }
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
            let values = Cache::with_weighter(4, 1_024, EntrySize);
            let mut cache = RecordCache { values, writing: HashMap::new() };
            let (mut stored, mut plain) = (BTreeMap::new(), BTreeMap::new());
            for (key, is_write, size) in steps {
                if is_write {
                    let value = size.map(|size| Bytes::from(vec![0; 1 << size]));
                    if cache.begin_write(&[key], value.as_ref()) {
                        let before = stored.insert(key, value.clone()).flatten();
                        for loaded in [before, value.clone()] {
                            let read = cache.read::<()>(&[key], || Ok(loaded.clone()));
                            prop_assert_eq!(read, Ok(loaded), "reads follow the store meanwhile");
                        }
                        cache.finish_writes();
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
