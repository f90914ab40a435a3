//! Chunk sealer: cuts readings into chunks, seals and stores them, and publishes their batches.
//!
//! Many batches are in flight at once; chunks become final in the order of their sequences. After a
//! crash, the sealer first sends the batches that were in flight again. The ledger applies the same
//! bytes once.
//!
//! Invariant: a chunk is on disk before its batch is sent, and its batch is final before the chunk
//! is for sale.

use std::{collections::VecDeque, sync::Arc};

use futures_util::{StreamExt as _, stream::FuturesOrdered};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading, SealLevel},
    tx::{ContentType, Data, Payload, SealedBody, StreamName},
};

use super::{
    batch_publisher::BatchPublisher,
    clock,
    group_commit::GroupCommitWriter,
    ledger::{Ledger, LedgerError},
    retry::retry_transient,
};
use crate::{
    seal::{self, Chunker, ChunkerError, Sealed, StreamSecret},
    store::{StoreError, StoredChunk, WriteBatch, drop_chunk, finish_chunk, put_chunk},
};

/// Maximum number of batches in flight. If a batch is final after one second, this is also the
/// maximum number of chunks per second.
const IN_FLIGHT_MAX: usize = 64;

/// Maximum number of deleted chunks per new chunk, which limits the size of a write.
const DROPS_MAX: usize = 1_024;

/// Permanent failure of the sealer.
#[derive(Debug, thiserror::Error)]
pub enum ChunkSealerError {
    /// The market store failed.
    #[error(transparent)]
    Shelf(#[from] StoreError),
    /// The ledger rejected a batch.
    #[error("the ledger rejected a batch: {0}")]
    Ledger(#[from] LedgerError),
    /// A reading does not fit into a chunk.
    #[error(transparent)]
    Cutter(#[from] ChunkerError),
}

/// Event of the sealer.
#[derive(Debug)]
pub(crate) enum SealerEvent {
    /// A chunk is sealed and stored, but not for sale yet.
    Sealed(Sealed),
    /// The batch of a chunk is final: the chunk is for sale.
    Final(StoredChunk),
    /// All chunks below this sequence were deleted.
    Dropped(u64),
    /// A batch cannot be published at present, for this cause.
    Waiting(String),
}

/// Seals the chunks of one stream.
pub(crate) struct ChunkSealer {
    pub(crate) stream: StreamName,
    pub(crate) secret: StreamSecret,
    pub(crate) level: SealLevel,
    pub(crate) chunker: Chunker,
    pub(crate) blinds: bool,
    pub(crate) writer: GroupCommitWriter,
    pub(crate) ledger: Arc<dyn Ledger>,
    /// Sequence and length of each stored chunk, oldest first.
    pub(crate) stored: VecDeque<(u64, u64)>,
    /// Total length of the stored chunks, in bytes.
    pub(crate) stored_bytes: u64,
    /// Maximum total length. The oldest chunks are deleted first.
    pub(crate) retention_bytes: u64,
    /// Maximum number of chunks for sale. No buyer can get older ones, so they are deleted.
    pub(crate) listed_max: usize,
    pub(crate) next: u64,
}

impl ChunkSealer {
    /// Runs until `readings` ends and all batches are final. `unfinished` are the chunks whose
    /// batches were in flight at the end of an earlier run, ascending.
    pub(crate) async fn run(
        mut self,
        unfinished: Vec<StoredChunk>,
        mut readings: mpsc::Receiver<Reading>,
        out: mpsc::Sender<SealerEvent>,
    ) -> Result<(), ChunkSealerError> {
        let mut in_flight = FuturesOrdered::new();
        let (ledger, writer) = (self.ledger.clone(), self.writer.clone());
        let publisher = BatchPublisher { ledger, writer, events: out.clone() };
        for chunk in unfinished {
            in_flight.push_back(publisher.clone().publish(chunk));
        }
        let mut has_ended = false;
        while !(has_ended && in_flight.is_empty()) {
            let due = self.chunker.deadline().map(clock::until);
            let has_room = in_flight.len() < IN_FLIGHT_MAX;
            let chunk = tokio::select! {
                biased;
                Some(published) = in_flight.next() => {
                    let mut chunk = published?;
                    let mut batch = WriteBatch::default();
                    finish_chunk(&mut batch, &mut chunk);
                    self.writer.write(batch).await?;
                    if out.send(SealerEvent::Final(chunk)).await.is_err() {
                        return Ok(());
                    }
                    continue;
                }
                reading = readings.recv(), if !has_ended && has_room => match reading {
                    Some(reading) => self.chunker.push(clock::steady(), reading)?,
                    None => {
                        has_ended = true;
                        self.chunker.take()
                    }
                },
                () = wait_until(due), if has_room => self.chunker.cut_due(clock::steady()),
            };
            let Some(chunk) = chunk else { continue };
            let stored = self.seal(chunk, &out).await?;
            in_flight.push_back(publisher.clone().publish(stored));
        }
        Ok(())
    }

    /// Seals and stores a chunk. Deletes the oldest chunks beyond the retention limits.
    async fn seal(
        &mut self,
        mut chunk: Chunk,
        out: &mpsc::Sender<SealerEvent>,
    ) -> Result<StoredChunk, ChunkSealerError> {
        if self.blinds {
            chunk = seal::blind(chunk.into_readings(), ContentType::BLINDING)
                .expect("the chunker leaves room");
        }
        let sealed = seal::seal(&self.secret, self.next, self.level, &chunk);
        let body = self.sign(&sealed).await?;
        let mut batch = WriteBatch::default();
        let stored = put_chunk(&mut batch, &sealed, body);
        self.stored.push_back((self.next, stored.length.into()));
        self.stored_bytes += u64::from(stored.length);
        let mut dropped = None;
        let kept_min = self.stored.len().saturating_sub(DROPS_MAX).max(1);
        let kept_max = self.listed_max.saturating_add(IN_FLIGHT_MAX);
        while (self.stored_bytes > self.retention_bytes || self.stored.len() > kept_max)
            && self.stored.len() > kept_min
            && let Some((sequence, length)) = self.stored.pop_front()
        {
            self.stored_bytes = self.stored_bytes.saturating_sub(length);
            drop_chunk(&mut batch, sequence);
            dropped = Some(sequence.saturating_add(1));
        }
        self.writer.write(batch).await?;
        self.next += 1;
        // The receiver may be closed during shutdown.
        let _ = out.send(SealerEvent::Sealed(sealed)).await;
        if let Some(below) = dropped {
            let _ = out.send(SealerEvent::Dropped(below)).await;
        }
        Ok(stored)
    }

    async fn sign(&self, sealed: &Sealed) -> Result<SealedBody, LedgerError> {
        let payload = || {
            let (stream, bytes) = (self.stream.clone(), sealed.batch.to_bytes().into());
            Payload::Data(Data { stream, content_type: ContentType::SEALED_BATCH, bytes })
        };
        retry_transient(|| self.ledger.seal(payload())).await
    }
}

async fn wait_until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}
