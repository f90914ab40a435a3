//! Chunk sealer: cuts readings into chunks, seals and stores them, and publishes their batches.
//!
//! Many batches are in flight at once; chunks become final in the order of their sequences. After a
//! crash, the sealer first sends the batches that were in flight again. The ledger applies the same
//! bytes once.
//!
//! Invariant: a chunk is on disk before its batch is sent, and its batch is final before the chunk
//! is for sale.

use std::{mem, ops::Range, sync::Arc};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesOrdered};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading, SealLevel},
    time::{Span, Time},
    tx::{ContentType, Data, Payload, SealedBody, StreamName},
};
use weft_formats::signed::{Message, Signatures};
use weft_market::{
    seal::{self, Chunker, ChunkerError, Sealed, StreamSecret},
    store::{
        MeasuredChunk, StoreError, StoredChunk, Table, WriteBatch, finish_chunk, put_chunk,
        put_times, replace_body,
    },
};
use weft_sealed::store::Scope;
use weft_sealed::store::group_commit::GroupCommitWriter;
use weft_text::Error;

use super::{
    batch_bundler::{BatchRequest, BundlerQueue, Caller},
    batch_publisher::BatchPublisher,
    chunk_eraser::ChunkEraser,
    retention::Retention,
};
use crate::{
    MarketError, clock,
    ledger::{Ledger, retry_transient},
};

/// Maximum number of batches in flight. If a batch is final after one second, this is also the
/// maximum number of chunks per second.
pub(super) const IN_FLIGHT_MAX: usize = 64;

/// Maximum number of stored readings in a chunk of an offer per net reading.
const STORED_COUNT: usize = 256;

/// Number of stored readings from which a chunk ends with the hour, so that a period costs about
/// its own readings. Smaller chunks would take a transaction for each reading of a slow sensor.
const STORED_COUNT_MIN: usize = 8;

/// Age above which a reading counts as stored.
const LIVE_AGE_MAX: Span = Span::from_secs(60);

/// Input of the sealer. One queue has both kinds, so an erasure finds each earlier reading.
pub(crate) enum SealerInput {
    /// A reading for sale.
    Reading(Reading),
    /// The readings of a signed message, which share a chunk. Only for a sealer that blinds.
    Signed(Box<Message>),
    /// All spans in which the owner has erased readings.
    Erased(Vec<Range<Time>>),
}

/// Event of the sealer.
#[derive(Debug)]
pub(crate) enum SealerEvent {
    /// A chunk is sealed and stored, but not for sale yet. Has its own times if they differ.
    Sealed(Sealed, Option<MeasuredChunk>),
    /// The batch of a chunk is final: the chunk is for sale.
    Final(StoredChunk),
    /// All chunks below this sequence were deleted.
    Dropped(u64),
    /// These chunks were deleted, because they have erased readings. Can precede their `Final`.
    Erased(Vec<u64>),
    /// A batch cannot be published at present, for this cause.
    Waiting(String),
}

/// Seals the chunks of one stream.
pub(super) struct ChunkSealer {
    pub(super) stream: StreamName,
    pub(super) secret: StreamSecret,
    pub(super) chunker: Chunker,
    /// The signatures of the chunk that the chunker fills. It has only signed readings, or none.
    pub(super) signatures: Signatures,
    /// The count of live chunks, if the offer is priced per net reading. The size of a chunk then
    /// changes no price, so stored readings get large chunks.
    pub(super) net_count: Option<usize>,
    pub(super) blinds: bool,
    pub(super) writer: GroupCommitWriter,
    pub(super) ledger: Arc<dyn Ledger>,
    /// The queue of a shared store, which then stores and publishes the chunks.
    pub(super) bundler: Option<BundlerQueue>,
    pub(super) retention: Retention,
    pub(super) eraser: ChunkEraser,
    /// Sequence after the chunks that were sealed before the last erasure.
    pub(super) erasable_below: u64,
    pub(super) next: u64,
}

/// The readings of a complete chunk, with their signatures.
struct CompleteChunk {
    chunk: Chunk,
    signatures: Signatures,
}

/// A chunk on its way to the ledger. Resolves once its batch is final.
type Publication = BoxFuture<'static, Result<StoredChunk, MarketError>>;

impl ChunkSealer {
    /// Runs until `inputs` ends and all batches are final. `unfinished` are the chunks whose
    /// batches were in flight at the end of an earlier run, ascending.
    pub(super) async fn run(
        mut self,
        unfinished: Vec<StoredChunk>,
        inputs: &mut mpsc::Receiver<SealerInput>,
        out: mpsc::Sender<SealerEvent>,
    ) -> Result<(), MarketError> {
        let mut in_flight: FuturesOrdered<_> =
            unfinished.into_iter().map(|chunk| self.publish(chunk, &out)).collect();
        let mut has_ended = false;
        while !(has_ended && in_flight.is_empty()) {
            let due = self.chunker.deadline().map(clock::until);
            let has_room = in_flight.len() < IN_FLIGHT_MAX;
            let chunk = tokio::select! {
                biased;
                Some(published) = in_flight.next() => {
                    let mut chunk: StoredChunk = published?;
                    if self.bundler.is_none() {
                        let mut batch = WriteBatch::default();
                        finish_chunk(&mut batch, &mut chunk);
                        self.writer.write(batch).await?;
                    }
                    if chunk.batch.chunk < self.erasable_below {
                        self.erase(&out).await?;
                    }
                    if out.send(SealerEvent::Final(chunk)).await.is_err() {
                        return Ok(());
                    }
                    continue;
                }
                input = inputs.recv(), if !has_ended && has_room => match input {
                    Some(SealerInput::Reading(reading)) => {
                        self.push(reading, !inputs.is_empty()).map_err(Error::failed)?
                    }
                    Some(SealerInput::Signed(message)) => {
                        self.push_signed(&message, !inputs.is_empty())
                    }
                    Some(SealerInput::Erased(spans)) => self.handle_erasure(spans, &out).await?,
                    None => {
                        has_ended = true;
                        self.take()
                    }
                },
                () = wait_until(due), if has_room => {
                    let due = self.chunker.cut_due(clock::steady());
                    self.complete(due)
                }
            };
            let Some(chunk) = chunk else { continue };
            in_flight.push_back(self.seal(chunk, &out).await?);
        }
        Ok(())
    }

    /// `has_backlog`: further readings wait.
    fn push(
        &mut self,
        reading: Reading,
        has_backlog: bool,
    ) -> Result<Option<CompleteChunk>, ChunkerError> {
        self.size_chunks(reading.time, has_backlog);
        if self.signatures.is_empty() {
            let chunk = self.chunker.push(clock::steady(), reading)?;
            return Ok(self.complete(chunk));
        }
        let signed = self.take();
        // If the next chunk is complete too, it waits for the next reading or for its deadline.
        self.chunker.push_together(clock::steady(), &[reading]);
        Ok(signed)
    }

    /// As [`Self::push`]. The limit of the signatures keeps a chunk below that of its bytes.
    fn push_signed(&mut self, message: &Message, has_backlog: bool) -> Option<CompleteChunk> {
        let readings = message.readings();
        self.size_chunks(readings.last()?.time, has_backlog);
        let joins = !self.signatures.is_empty()
            && self.signatures.has_room(message)
            && self.chunker.has_room(readings);
        let earlier = if joins { None } else { self.take() };
        self.signatures.add(self.chunker.count(), message);
        let is_complete = self.chunker.push_together(clock::steady(), readings);
        if earlier.is_none() && is_complete { self.take() } else { earlier }
    }

    fn take(&mut self) -> Option<CompleteChunk> {
        let chunk = self.chunker.take();
        self.complete(chunk)
    }

    fn complete(&mut self, chunk: Option<Chunk>) -> Option<CompleteChunk> {
        Some(CompleteChunk { chunk: chunk?, signatures: mem::take(&mut self.signatures) })
    }

    /// Sets the count of a chunk for the next readings, which have this `time`.
    fn size_chunks(&mut self, time: Time, has_backlog: bool) {
        if let Some(live) = self.net_count {
            let is_stored = has_backlog || time + LIVE_AGE_MAX < clock::now();
            let count = if is_stored { live.max(STORED_COUNT) } else { live };
            let sample = self.retention.sample_readings();
            self.chunker.set_count(sample.map_or(count, |room| count.min(room.into())));
            self.chunker.set_hourly_from(sample.is_none().then(|| live.max(STORED_COUNT_MIN)));
        }
    }

    /// Erases the final chunks. Returns the begun chunk, which must take no later reading.
    async fn handle_erasure(
        &mut self,
        spans: Vec<Range<Time>>,
        out: &mpsc::Sender<SealerEvent>,
    ) -> Result<Option<CompleteChunk>, StoreError> {
        let begun = self.take();
        self.erasable_below = self.next + u64::from(begun.is_some());
        self.eraser.spans = spans.into();
        self.erase(out).await?;
        Ok(begun)
    }

    async fn erase(&self, out: &mpsc::Sender<SealerEvent>) -> Result<(), StoreError> {
        let erased = self.eraser.erase().await?;
        if !erased.is_empty() {
            // The receiver may be closed during shutdown.
            let _ = out.send(SealerEvent::Erased(erased)).await;
        }
        Ok(())
    }

    /// Seals and stores a chunk. Deletes the oldest chunks beyond the retention limits.
    async fn seal(
        &mut self,
        CompleteChunk { mut chunk, signatures }: CompleteChunk,
        out: &mpsc::Sender<SealerEvent>,
    ) -> Result<Publication, MarketError> {
        if !signatures.is_empty() {
            chunk = weft_sealed::seal::blind_with_signatures(chunk.into_readings(), &signatures)
                .expect("the count leaves room");
        } else if self.blinds {
            chunk = weft_sealed::seal::blind(chunk.into_readings(), ContentType::BLINDING)
                .expect("the chunker leaves room");
        }
        let sealed = seal::seal(&self.secret, self.next, SealLevel::Gateway, &chunk);
        let stream = self.stream.clone();
        let bytes = sealed.batch.to_bytes().into();
        let data = Data { stream, content_type: ContentType::SEALED_BATCH, bytes };
        let readings = sealed.batch.count - u16::from(self.blinds);
        self.retention.add(self.next, sealed.ciphertext.len() as u64, readings);
        let mut writes = WriteBatch::default();
        let measured = put_times(&mut writes, &sealed.batch, &chunk);
        // The bundler needs the ciphertext of a chunk until that chunk is final.
        let unfinished = if self.bundler.is_some() { IN_FLIGHT_MAX as u64 } else { 0 };
        let dropped = self.retention.drop_oldest(self.next.saturating_sub(unfinished), &mut writes);
        let publication = match &self.bundler {
            Some(bundler) => {
                writes.put(Table::Ciphertext, &self.next.to_be_bytes(), sealed.ciphertext.clone());
                let writes = Scope::of(&self.stream).apply(writes);
                let may_share = self.net_count.is_some();
                let (done, result) = oneshot::channel();
                let stopped =
                    || StoreError::Stopped { cause: "the shared store has stopped".into() };
                let caller = Caller { done, _usage: bundler.usage.clone() };
                let request = BatchRequest { data, writes, may_share, caller };
                bundler.requests.send(request).await.map_err(|_| stopped())?;
                Box::pin(async move { Ok(result.await.map_err(|_| stopped())??) })
            }
            None => {
                let body =
                    retry_transient(|| self.ledger.seal(Payload::Data(data.clone()))).await?;
                let stored = put_chunk(&mut writes, &sealed, body);
                self.writer.write(writes).await?;
                self.publish(stored, out)
            }
        };
        self.next += 1;
        // The receiver may be closed during shutdown.
        let _ = out.send(SealerEvent::Sealed(sealed, measured)).await;
        if let Some(below) = dropped {
            let _ = out.send(SealerEvent::Dropped(below)).await;
        }
        Ok(publication)
    }

    /// Sends the body of a stored chunk, and waits until it is final.
    fn publish(&self, mut chunk: StoredChunk, out: &mpsc::Sender<SealerEvent>) -> Publication {
        let ledger = self.ledger.clone();
        let writer = self.writer.clone();
        let events = out.clone();
        // The sealer polls this future, and must not wait for room behind it.
        let report_wait = Arc::new(move |cause| drop(events.try_send(SealerEvent::Waiting(cause))));
        let publisher = BatchPublisher { ledger, writer, report_wait };
        Box::pin(async move {
            let Some(sealed) = chunk.waiting.clone() else { return Ok(chunk) };
            let replace = |version: &SealedBody| {
                let mut batch = WriteBatch::default();
                replace_body(&mut batch, &mut chunk, version.clone().into());
                batch
            };
            let body = publisher.publish(sealed, replace).await?;
            Ok(StoredChunk { body, ..chunk })
        })
    }
}

async fn wait_until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}
