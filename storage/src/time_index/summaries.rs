//! Cache of the summaries that a writer needs for each reading: series and groups.
//!
//! The index has no filters, so a read of such a record would search each level.
//!
//! Invariant: only the one writer of a record uses its entry, and updates it with the record.

use quick_cache::{Weighter, sync::Cache};
use weft_core::codec::Decode;

use super::{IndexError, TimeIndex};

/// Size of all entries, in bytes: the records of about 40,000 sensors.
const BYTES_MAX: u64 = 16 << 20;

/// Memory of an entry beside its key and value, in bytes.
const ENTRY_BYTES: usize = 80;

pub(super) type Summaries = Cache<Vec<u8>, fjall::Slice, ByMemory>;

#[derive(Clone)]
pub(super) struct ByMemory;

impl Weighter<Vec<u8>, fjall::Slice> for ByMemory {
    fn weight(&self, key: &Vec<u8>, value: &fjall::Slice) -> u64 {
        (ENTRY_BYTES + key.len() + value.len()) as u64
    }
}

pub(super) fn empty() -> Summaries {
    Cache::with_weighter(1 << 16, BYTES_MAX, ByMemory)
}

impl TimeIndex {
    /// Reads a record for its writer.
    pub(super) fn summary<T: Decode>(&self, key: &[u8]) -> Result<Option<T>, IndexError> {
        if let Some(value) = self.summaries.get(key) {
            return Ok(Some(T::from_bytes(&value)?));
        }
        let Some(value) = self.records.get(key)? else { return Ok(None) };
        // A copy, because the value would keep its whole table block in memory.
        self.summaries.insert(key.to_vec(), fjall::Slice::new(&value));
        Ok(Some(T::from_bytes(&value)?))
    }
}
