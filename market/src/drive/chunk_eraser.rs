//! Chunk eraser: deletes the ciphertexts of a seller that contain erased readings.
//!
//! A chunk goes as a whole. Its other readings would need a new number, for which a customer would
//! pay again. The record of the chunk stays, so the free sample and the position in the source do
//! not move.

use std::{ops::Range, path::Path, sync::Arc};

use tokio::task::spawn_blocking;
use weft_core::{time::Time, tx::StreamName};

use crate::{
    access::is_outside,
    seal::{self, StreamSecret},
    store::{
        FjallStore, SellerRecords, SharedRecords, StoreError, StoredChunk, WriteBatch, erase_chunk,
        put_examined,
    },
};

/// Copies the store of a stopped seller with many streams from `from` to `to`, without the chunks
/// that have a reading in the erased spans of their stream. Changes `from`. Blocks.
///
/// A store keeps a deleted ciphertext in its files, and an ended sale learns of no erasure.
#[doc(hidden)]
pub fn copy_without_erased(
    from: &Path,
    to: &Path,
    spans_of: impl Fn(&StreamName) -> Vec<Range<Time>>,
) -> Result<(), StoreError> {
    let store = Arc::new(FjallStore::open_without_bill(from)?);
    let shared = SharedRecords(store.clone());
    for stream in shared.streams()? {
        let spans = spans_of(&stream);
        if !spans.is_empty() {
            let records = shared.of_stream(&stream);
            // The stream has its secret, so the fresh one is never stored.
            let secret = records.open(&stream, [0; 32])?;
            ChunkEraser { records, secret, spans: spans.into() }.erase_pages()?;
        }
    }
    store.copy_to(to)
}

/// Applies the erased spans of a stream to its chunks.
#[derive(Clone)]
pub(super) struct ChunkEraser {
    pub(super) records: SellerRecords,
    pub(super) secret: StreamSecret,
    /// All spans in which the owner has erased readings.
    pub(super) spans: Arc<[Range<Time>]>,
}

impl ChunkEraser {
    /// Examines the final chunks that no earlier call has compared with the same spans. Returns
    /// the sequences of those that it has erased.
    pub(super) async fn erase(&self) -> Result<Vec<u64>, StoreError> {
        if self.spans.is_empty() {
            return Ok(Vec::new());
        }
        let eraser = self.clone();
        let done = spawn_blocking(move || eraser.erase_pages()).await;
        done.map_err(|error| StoreError::Stopped { cause: error.to_string() })?
    }

    fn erase_pages(&self) -> Result<Vec<u64>, StoreError> {
        let mut next = self.records.examined_below(&self.spans)?;
        let mut erased = Vec::new();
        loop {
            let mut writes = WriteBatch::default();
            let first = next;
            let page = self.records.page_of_chunks(first)?;
            // A chunk in flight needs its ciphertext until its batch is final.
            for chunk in page.into_iter().take_while(|chunk| chunk.waiting.is_none()) {
                next = chunk.batch.chunk.saturating_add(1);
                if self.has_erased_reading(&chunk)? {
                    erased.push(chunk.batch.chunk);
                    erase_chunk(&mut writes, chunk);
                }
            }
            if next == first {
                return Ok(erased);
            }
            put_examined(&mut writes, next, &self.spans);
            self.records.store().write(&writes)?;
        }
    }

    fn has_erased_reading(&self, chunk: &StoredChunk) -> Result<bool, StoreError> {
        let batch = &chunk.batch;
        // A retention changes the spans each hour, so most chunks must need no decryption.
        if chunk.is_erased() || self.records.is_measured_outside(batch, &self.spans)? {
            return Ok(false);
        }
        let Some(ciphertext) = self.records.ciphertext(batch.chunk)? else { return Ok(false) };
        // No buyer could open a damaged chunk either.
        let Ok(chunk) = seal::open(batch, &self.secret.key(batch.chunk), &ciphertext) else {
            return Ok(true);
        };
        Ok(!chunk.without_blinding().iter().all(|reading| is_outside(reading, &self.spans)))
    }
}
