//! Cache of final batches and bundles, which the rows of queries by time share across pages.
//!
//! Invariant: the transaction at a ledger position never changes, so no entry becomes outdated.

use std::sync::Arc;

use quick_cache::{Weighter, sync::Cache};
use weft_core::{commit::CommitRecord, machine::LogEntry};
use weft_formats::{BodyItems, Rules};
use weft_storage::time_index::LedgerPosition;

/// Size of the cache, in bytes: one batch of 256 short readings for each of 1,000 streams. Beyond
/// this size, a query reads bodies from the store again.
const CACHE_BYTES: u64 = 64 << 20;

/// Expected number of entries.
const ENTRIES: usize = 4_096;

/// An applied transaction with readings.
pub(crate) struct FinalBody {
    pub(crate) entry: LogEntry,
    pub(crate) record: CommitRecord,
    /// Address of the issuer.
    pub(crate) issuer: String,
    /// The rules that give the keys of its rows.
    pub(crate) rules: Rules,
    pub(crate) items: BodyItems,
}

/// The cache of a node.
pub(crate) struct FinalBodies(Cache<u64, Arc<FinalBody>, MemoryBytes>);

#[derive(Clone)]
struct MemoryBytes;

impl FinalBodies {
    /// Returns the body at `position`. Keeps the result of `load` if it has further items.
    pub(crate) fn find_or_load(
        &self,
        position: LedgerPosition,
        load: impl FnOnce() -> Option<FinalBody>,
    ) -> Option<Arc<FinalBody>> {
        self.0.get(&position.0).or_else(|| {
            let body = Arc::new(load()?);
            if body.items.count() > 1 {
                self.0.insert(position.0, body.clone());
            }
            Some(body)
        })
    }
}

impl Default for FinalBodies {
    fn default() -> Self {
        Self(Cache::with_weighter(ENTRIES, CACHE_BYTES, MemoryBytes))
    }
}

impl Weighter<u64, Arc<FinalBody>> for MemoryBytes {
    fn weight(&self, _: &u64, body: &Arc<FinalBody>) -> u64 {
        // The content keeps all stored bytes in memory, the seal included.
        let seal =
            (body.entry.bytes as usize).saturating_sub(body.items.body().payload.content_bytes());
        (size_of::<FinalBody>() + seal + body.items.memory_bytes()) as u64
    }
}
