//! Cache of expanded keys with a limit in bytes, shared by threads.
//!
//! Invariant: a verdict does not depend on the contents of the cache. A miss expands the key and
//! runs the same check as a hit.
//!
//! Invariant: an invalid signature neither inserts a key nor counts as a use of a cached key.
//!
//! Eviction is scan-resistant (`quick_cache`, a variant of CLOCK-Pro): a full cache puts a new key
//! on probation, and only a second use lets the key displace an established key. A flood of keys
//! that sign once therefore evicts only keys on probation.

use std::{
    fmt,
    hash::RandomState,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use quick_cache::{
    OptionsBuilder, Weighter,
    sync::{Cache, DefaultLifecycle},
};

use crate::{key::ExpandedKey, params::ParameterSet};

/// Memory of an entry beside its key, in bytes: id, reference counts, list, table, and ghost entry.
const ENTRY_OVERHEAD_BYTES: u64 = 256;
/// Approximate size of the smallest entry, in bytes.
const ENTRY_BYTES: u64 = 20 << 10;
/// Maximum number of keys that the tables are sized for at the start. They grow beyond that.
const PLANNED_KEYS_MAX: u64 = 1 << 20;
/// Share of the limit for established keys. The rest holds keys on probation.
const ESTABLISHED_SHARE: f64 = 0.9;

/// Verifies signatures, and keeps the expanded keys of frequent signers.
pub struct KeyCache {
    keys: Cache<[u8; 32], Arc<ExpandedKey>, EntryBytes, RandomState>,
    hits: AtomicU64,
    misses: AtomicU64,
}

/// Size and counters of a [`KeyCache`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CacheStats {
    /// Memory of the cached keys, in bytes.
    pub bytes: u64,
    /// Checks that found their key in the cache.
    pub hits: u64,
    /// Checks that expanded their key.
    pub misses: u64,
}

impl KeyCache {
    /// Creates an empty cache. Beyond `bytes_max` it evicts keys; with 0 bytes it keeps none.
    pub fn new(bytes_max: u64) -> Self {
        let planned_keys = (bytes_max / ENTRY_BYTES).clamp(1, PLANNED_KEYS_MAX);
        // One shard, so that all keys share the whole limit. A hit takes only a read lock.
        let options = OptionsBuilder::new()
            .shards(1)
            .weight_capacity(bytes_max)
            .estimated_items_capacity(usize::try_from(planned_keys).unwrap_or(1))
            .hot_allocation(ESTABLISHED_SHARE)
            .build()
            .expect("both capacities are set");
        let keys = Cache::with_options(
            options,
            EntryBytes,
            RandomState::new(),
            DefaultLifecycle::default(),
        );
        Self { keys, hits: AtomicU64::new(0), misses: AtomicU64::new(0) }
    }

    /// Whether `signature` of the encoded `key` is valid for `message`, with an empty context
    /// string. `id` must be a collision-resistant digest of `set` and `key`.
    #[must_use]
    pub fn verify(
        &self,
        id: &[u8; 32],
        set: ParameterSet,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        if let Some(cached) = self.keys.peek(id) {
            self.hits.fetch_add(1, Relaxed);
            let is_valid = cached.verify(message, signature);
            if is_valid {
                // Unlike `peek`, `get` records a use.
                self.keys.get(id);
            }
            return is_valid;
        }
        self.misses.fetch_add(1, Relaxed);
        let valid = ExpandedKey::new(set, key).filter(|key| key.verify(message, signature));
        valid.map(|key| self.keys.insert(*id, Arc::new(key))).is_some()
    }

    /// Returns the size and the counters.
    pub fn stats(&self) -> CacheStats {
        let hits = self.hits.load(Relaxed);
        let misses = self.misses.load(Relaxed);
        CacheStats { bytes: self.keys.weight(), hits, misses }
    }
}

impl fmt::Debug for KeyCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeyCache").field(&self.stats()).finish()
    }
}

/// Weighs an entry by its memory.
#[derive(Clone)]
struct EntryBytes;

impl Weighter<[u8; 32], Arc<ExpandedKey>> for EntryBytes {
    fn weight(&self, _: &[u8; 32], key: &Arc<ExpandedKey>) -> u64 {
        key.size_bytes() as u64 + ENTRY_OVERHEAD_BYTES
    }
}
