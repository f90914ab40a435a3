//! Ciphertext cache: the newest sealed chunks in memory, older ones in the store.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use weft_market::store::SellerRecords;

/// Provides the ciphertexts of chunks. All buyers share one ciphertext per chunk.
pub(super) struct CiphertextCache {
    records: SellerRecords,
    newest: Mutex<Newest>,
    /// Maximum size, in bytes. Live buyers read the newest chunks. Others are served from disk.
    bytes_max: usize,
}

#[derive(Default)]
struct Newest {
    chunks: BTreeMap<u64, Bytes>,
    bytes: usize,
}

impl CiphertextCache {
    pub(super) fn new(records: SellerRecords, bytes_max: usize) -> Self {
        Self { records, newest: Mutex::default(), bytes_max }
    }

    /// Adds a new chunk, and evicts the oldest ones beyond the size limit.
    pub(super) fn insert(&self, sequence: u64, ciphertext: Bytes) {
        let mut newest = self.newest.lock();
        newest.bytes += ciphertext.len();
        newest.chunks.insert(sequence, ciphertext);
        while newest.bytes > self.bytes_max
            && let Some((_, oldest)) = newest.chunks.pop_first()
        {
            newest.bytes = newest.bytes.saturating_sub(oldest.len());
        }
    }

    pub(super) fn remove(&self, sequence: u64) {
        let mut newest = self.newest.lock();
        let length = newest.chunks.remove(&sequence).map_or(0, |ciphertext| ciphertext.len());
        newest.bytes = newest.bytes.saturating_sub(length);
    }

    /// Returns the ciphertext of a chunk from the cache or from disk; `None` if it was deleted.
    pub(super) async fn read(&self, sequence: u64) -> Option<Bytes> {
        let cached = |newest: &Newest| newest.chunks.get(&sequence).cloned();
        let cached = cached(&self.newest.lock());
        if cached.is_some() {
            return cached;
        }
        let records = self.records.clone();
        let read = spawn_blocking(move || records.ciphertext(sequence)).await.ok()?;
        read.inspect_err(|error| tracing::error!(%error, sequence, "cannot read a chunk"))
            .ok()
            .flatten()
    }
}
