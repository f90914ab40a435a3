//! Chunk eraser: deletes the ciphertexts of a seller that contain erased readings.
//!
//! A chunk goes as a whole. Its other readings would need a new number, for which a customer would
//! pay again. The record of the chunk stays, so the free sample and the position in the source do
//! not move.

use std::{ops::Range, path::Path, sync::Arc};

use tokio::task::spawn_blocking;
use weft_core::{time::Time, tx::StreamName};
use weft_market::{
    seal::{self, StreamSecret},
    store::{
        MarketStore, SellerRecords, SharedRecords, StoreError, StoredChunk, WriteBatch,
        erase_chunk, put_examined,
    },
};
use weft_sealed::{access::is_outside, store::FjallStore};

/// Copies the store of a stopped seller with many streams from `from` to `to`, without the chunks
/// that have a reading in the erased spans of their stream. Changes `from`. Blocks.
///
/// A store keeps a deleted ciphertext in its files, and an ended sale learns of no erasure.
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
            ChunkEraser { records, secret, spans: spans.into() }.erase_pages(InFlight::Erase)?;
        }
    }
    MarketStore::create_copy(&store, to)
}

/// Applies the erased spans of a stream to its chunks.
#[derive(Clone)]
pub(super) struct ChunkEraser {
    pub(super) records: SellerRecords,
    pub(super) secret: StreamSecret,
    /// All spans in which the owner has erased readings.
    pub(super) spans: Arc<[Range<Time>]>,
}

/// Treatment of a chunk whose batch is not final yet.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InFlight {
    /// A running seller writes the record of such a chunk again, which would undo its erasure.
    Await,
    /// The next seller of the store still posts the batch, and never lists the chunk.
    Erase,
}

impl ChunkEraser {
    /// Examines the final chunks that no earlier call has compared with the same spans. Returns
    /// the sequences of those that it has erased.
    pub(super) async fn erase(&self) -> Result<Vec<u64>, StoreError> {
        if self.spans.is_empty() {
            return Ok(Vec::new());
        }
        let eraser = self.clone();
        let done = spawn_blocking(move || eraser.erase_pages(InFlight::Await)).await;
        done.map_err(|error| StoreError::Stopped { cause: error.to_string() })?
    }

    fn erase_pages(&self, in_flight: InFlight) -> Result<Vec<u64>, StoreError> {
        let mut next = self.records.examined_below(&self.spans)?;
        let mut erased = Vec::new();
        loop {
            let mut writes = WriteBatch::default();
            let first = next;
            let page = self.records.page_of_chunks(first)?;
            for chunk in page {
                if chunk.waiting.is_some() && in_flight == InFlight::Await {
                    break;
                }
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

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        digest::BodyId,
        keys::{HostKey, Scheme, Sign as _},
        market::batch::{Chunk, Reading, SealLevel},
        tx::{Body, CommitRef, ContentType, NetworkId, OfferEnd, Payload, Seal, SealedBody},
        units::Sequence,
    };

    use super::*;
    use weft_market::store::put_chunk;

    fn any_body() -> SealedBody {
        let key = HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap();
        let body = Body {
            network: NetworkId([1; 4]),
            issuer: Address::of(key.public_key().id()),
            signer: None,
            sequence: Sequence(1),
            time: Time::ZERO,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::OfferEnd(OfferEnd { offer: BodyId::ZERO }),
        };
        SealedBody { seal: Seal::new(&body, &key).unwrap(), body }
    }

    #[test]
    fn a_copy_lacks_an_erased_chunk_whose_batch_is_not_final() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("from");
        let to = folder.path().join("to");
        let stream = StreamName::parse("van/air").unwrap();
        let records_in = |path| {
            SharedRecords(Arc::new(FjallStore::open_without_bill(path).unwrap())).of_stream(&stream)
        };
        let records = records_in(&from);
        let secret = records.open(&stream, [7; 32]).unwrap();
        let mut writes = WriteBatch::default();
        for sequence in 0..2 {
            let time = Time::from_millis(1_000 + sequence);
            let reading = Reading { time, content_type: ContentType::TEXT, bytes: b"4".to_vec() };
            let chunk = Chunk::new(vec![reading]).unwrap();
            let sealed = seal::seal(&secret, sequence, SealLevel::Gateway, &chunk);
            put_chunk(&mut writes, &sealed, any_body());
        }
        records.store().write(&writes).unwrap();
        drop(records);

        let erased = Time::from_millis(1_001)..Time::from_millis(2_000);
        copy_without_erased(&from, &to, |_| vec![erased.clone()]).unwrap();

        let copy = records_in(&to);
        assert!(copy.ciphertext(0).unwrap().is_some() && copy.ciphertext(1).unwrap().is_none());
        assert!(copy.chunks().unwrap().iter().all(|chunk| chunk.waiting.is_some()));
    }
}
