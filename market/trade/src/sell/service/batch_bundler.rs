//! Batch bundler: stores and publishes the batches of a shared store, many in one transaction.
//!
//! Invariants: a body has at most one batch of each stream, so a lost sequence of the account still
//! stands for at most one chunk. The chunks of a stream become final in their order.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesOrdered};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::spawn_blocking,
    time::{Instant, sleep_until},
};
use weft_core::{
    digest::BodyId,
    tx::{Bundle, BundleMember, Data, Payload, SealedBody},
};
use weft_market::store::{SharedRecords, StoreError, StoredChunk, WriteBatch};
use weft_sealed::ledger_error::LedgerError;
use weft_sealed::seal::random;

use super::{batch_publisher::BatchPublisher, shared_store::KeyFailure};
use crate::{MarketError, clock, ledger::retry_transient};

/// Maximum number of bodies in flight.
const IN_FLIGHT_MAX: usize = 32;

/// Maximum number of batches that wait for a body. Their sealers wait while the queue is full.
pub(super) const QUEUE_MAX: usize = 1_024;

/// Maximum number of batches of one stream in a body. A restarted seller skips so many chunks for
/// each sequence that it cannot explain, so a higher value would let earlier versions reuse keys.
pub const STREAM_BATCHES_MAX: u64 = 64;

/// Time for which a batch waits for further ones.
const GATHER_TIME: Duration = Duration::from_millis(200);

/// A sealed chunk that waits for its body.
pub(super) struct BatchRequest {
    pub(super) data: Data,
    /// Writes of the ciphertext, and of deleted chunks, in the scope of the stream.
    pub(super) writes: WriteBatch,
    /// Whether the batch may share a body. Buyers of earlier releases verify no such batch.
    pub(super) may_share: bool,
    pub(super) caller: Caller,
}

/// The sealer that waits for a batch.
pub(super) struct Caller {
    pub(super) done: oneshot::Sender<Result<StoredChunk, LedgerError>>,
    /// Keeps the stream in use until the outcome is on disk, also if the sealer has ended.
    pub(super) _usage: watch::Receiver<()>,
}

/// The access of one sealer to the bundler.
pub(super) struct BundlerQueue {
    pub(super) requests: mpsc::Sender<BatchRequest>,
    pub(super) usage: watch::Receiver<()>,
}

/// The stored version of a body, and the id of the version that took effect.
type Published = (SealedBody, Result<BodyId, MarketError>);

type Callers = Vec<Caller>;

/// Publishes the batches of one store.
#[derive(Clone)]
pub(super) struct BatchBundler {
    pub(super) key_failure: KeyFailure,
    pub(super) publisher: BatchPublisher,
    pub(super) records: SharedRecords,
}

impl BatchBundler {
    /// Completes the bodies that were in flight at the end of an earlier run. Returns the causes
    /// for which chunks were deleted.
    pub(super) async fn recover(&self) -> Result<Vec<String>, MarketError> {
        let bodies = self.read(|records| records.end_run().and_then(|()| records.open_bodies()));
        let mut bodies: FuturesOrdered<_> =
            bodies.await?.into_iter().map(|body| self.publish(body)).collect();
        let mut causes = Vec::new();
        while let Some(published) = bodies.next().await {
            causes.extend(self.finish(published).await?.err().map(|error| error.to_string()));
        }
        Ok(causes)
    }

    /// Runs until all sealers have ended, or until the store or the key fails.
    pub(super) async fn run(
        self,
        mut requests: mpsc::Receiver<BatchRequest>,
    ) -> Result<(), MarketError> {
        let mut in_flight: FuturesOrdered<BoxFuture<'_, (Published, Callers)>> = Default::default();
        let mut waiting = VecDeque::new();
        let mut due = Instant::now();
        loop {
            let can_send = !waiting.is_empty() && in_flight.len() < IN_FLIGHT_MAX;
            tokio::select! {
                biased;
                Some((published, callers)) = in_flight.next() => {
                    let chunks = self.finish(published).await?;
                    for (at, caller) in callers.into_iter().enumerate() {
                        let chunk = chunks.as_ref().map(|all| all.get(at).cloned());
                        if let Some(chunk) = chunk.map_err(Clone::clone).transpose() {
                            // The sealer may have ended.
                            let _ = caller.done.send(chunk);
                        }
                    }
                }
                request = requests.recv(), if waiting.len() < QUEUE_MAX => {
                    let Some(request) = request else { return Ok(()) };
                    if waiting.is_empty() {
                        due = Instant::now() + GATHER_TIME;
                    }
                    waiting.push_back(request);
                }
                () = sleep_until(due), if can_send => {
                    let (body, callers) = self.store(take_members(&mut waiting)).await?;
                    let published = self.publish(body);
                    in_flight.push_back(Box::pin(async move { (published.await, callers) }));
                }
            }
        }
    }

    /// Signs one body for `members`, and writes it together with their chunks.
    async fn store(
        &self,
        members: Vec<BatchRequest>,
    ) -> Result<(SealedBody, Callers), MarketError> {
        let mut writes = WriteBatch::default();
        let mut callers = Vec::new();
        let mut all = Vec::new();
        for request in members {
            writes.extend(request.writes);
            callers.push(request.caller);
            all.push(BundleMember { time: clock::now(), data: request.data });
        }
        let payload = match <[_; 1]>::try_from(all) {
            Ok([only]) => Payload::Data(only.data),
            Err(all) => Payload::Bundle(Bundle::new(random(), all).expect("the members fit")),
        };
        let BatchPublisher { ledger, writer, .. } = &self.publisher;
        let body = retry_transient(|| ledger.seal(payload.clone())).await;
        if let Err(LedgerError::Key(error)) = &body {
            // The callers must find the cause when they learn of the end.
            self.key_failure.get_or_init(|| error.clone());
        }
        let body = body?;
        SharedRecords::put_body(&mut writes, &body, None);
        writer.write(writes).await?;
        Ok((body, callers))
    }

    async fn publish(&self, mut stored: SealedBody) -> Published {
        let first = Box::new(stored.clone());
        let replace = |version: &SealedBody| {
            let mut batch = WriteBatch::default();
            SharedRecords::put_body(&mut batch, version, Some(&stored));
            stored = version.clone();
            batch
        };
        let applied = self.publisher.publish(first, replace).await;
        (stored, applied)
    }

    /// Writes the outcome of a body. Returns its chunks, or the refusal that has deleted them.
    async fn finish(
        &self,
        (body, applied): Published,
    ) -> Result<Result<Vec<StoredChunk>, LedgerError>, MarketError> {
        let applied = match applied {
            Ok(id) => Ok(id),
            Err(MarketError::Ledger(refusal)) if !refusal.is_passing() => Err(refusal),
            Err(error) => return Err(error),
        };
        let id = applied.as_ref().ok().copied();
        let (writes, chunks) = self.read(move |records| records.end_body(&body, id)).await?;
        self.publisher.writer.write(writes).await?;
        Ok(applied.map(|_| chunks))
    }

    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SharedRecords) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let records = self.records.clone();
        let done = spawn_blocking(move || work(&records)).await;
        done.map_err(|error| StoreError::Stopped { cause: error.to_string() })?
    }
}

/// Takes the oldest request, and the later ones that fit into its body. Keeps the order of each
/// stream.
fn take_members(waiting: &mut VecDeque<BatchRequest>) -> Vec<BatchRequest> {
    let mut members = Vec::<BatchRequest>::new();
    let mut room = BTreeMap::new();
    let mut bytes = 0;
    for request in std::mem::take(waiting) {
        let size = BundleMember { time: clock::now(), data: request.data.clone() }.encoded_bytes();
        let room = room.entry(request.data.stream.id()).or_insert(STREAM_BATCHES_MAX);
        let fits = members.first().is_none_or(|first| first.may_share && request.may_share)
            && bytes + size <= Bundle::MEMBERS_BYTES_MAX;
        if *room > 0 && fits {
            *room -= 1;
            bytes += size;
            members.push(request);
        } else {
            *room = 0;
            waiting.push_back(request);
        }
    }
    members
}

// The size of a bundle limits the number of its batches.
const _: () = assert!(
    Bundle::MEMBERS_BYTES_MAX / weft_core::market::batch::SealedBatch::BYTES <= Bundle::MEMBERS_MAX
);
