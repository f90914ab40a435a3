//! Indexer: copies the final chunks of a company's own streams to its trace store.
//!
//! The chunks do not leave the gateway, so the indexer writes no access receipt.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::sleep};
use weft_core::{device::AccountRef, tx::StreamName};
use weft_registry::EventStream;
use weft_sealed::access::{LocalChunk, PrivateStream};

use super::{
    Context, EpcisError,
    prover::StreamProver,
    store::{FinalChunk, Origin, PostedBatch, TraceStore},
};

/// Pause after a failure of a store, and after an invalid proof.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Most streams that a recovery adds. A device can also invent the names of partners' streams.
const FOUND_STREAMS_MAX: usize = 4_096;

/// The indexer of one company. Dropping the indexer ends its tasks.
pub(super) struct Indexer {
    pub(super) context: Arc<Context>,
    pub(super) store: Arc<TraceStore>,
    pub(super) device: AccountRef,
    tasks: Mutex<BTreeMap<StreamName, JoinSet<!>>>,
}

impl Indexer {
    pub(super) fn new(context: Arc<Context>, store: Arc<TraceStore>, device: AccountRef) -> Self {
        Self { context, store, device, tasks: Mutex::default() }
    }

    /// Indexes `stream` from now on.
    pub(super) fn add_stream(&self, stream: &StreamName) {
        self.tasks.lock().entry(stream.clone()).or_insert_with(|| {
            let private = PrivateStream { device: self.device, name: stream.clone() };
            let mut tasks = JoinSet::new();
            tasks.spawn(index(self.prover(stream), private).boxed());
            tasks.spawn(retry_proofs(self.prover(stream)).boxed());
            tasks
        });
    }

    /// Indexes a stream that has readings, if it is one of events. Returns whether it is indexed.
    pub(super) fn add_found(&self, stream: &StreamName) -> bool {
        let Some((_, kind)) = EventStream::parse(stream.as_str()) else { return false };
        let is_indexed = matches!(kind, EventStream::Company) || {
            let tasks = self.tasks.lock();
            tasks.len() < FOUND_STREAMS_MAX || tasks.contains_key(stream)
        };
        if is_indexed {
            self.add_stream(stream);
        }
        is_indexed
    }

    /// Returns all added streams.
    pub(super) fn streams(&self) -> Vec<StreamName> {
        self.tasks.lock().keys().cloned().collect()
    }

    /// Returns the first chunk of `stream` that is not indexed.
    pub(super) async fn next_chunk(&self, stream: &PrivateStream) -> Result<u64, EpcisError> {
        next_chunk(&self.prover(&stream.name), stream).await
    }

    fn prover(&self, stream: &StreamName) -> StreamProver {
        let name = stream.as_str().split('/').next().unwrap_or_default().to_owned();
        StreamProver {
            context: self.context.clone(),
            store: self.store.clone(),
            origin: Origin { device: self.device.address, stream: stream.clone(), name },
            cursor_id: stream.id().0,
        }
    }
}

async fn index(prover: StreamProver, stream: PrivateStream) -> ! {
    loop {
        let Err(error) = copy_chunks(&prover, &stream).await;
        tracing::error!(%error, stream = %stream.name, "cannot index events; retrying");
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns the cursor, or 0 if the chunks are from an older backup than the trace store.
async fn next_chunk(prover: &StreamProver, stream: &PrivateStream) -> Result<u64, EpcisError> {
    let next = prover.cursor().await?.next_chunk;
    let Some(last) = next.checked_sub(1) else { return Ok(0) };
    let chunks = prover.context.chunks.open().await?;
    if chunks.next_kept(stream, last).await? > last {
        return Ok(next);
    }
    let body = chunks.read_local(stream, last).await?.and_then(|chunk| chunk.body);
    Ok(if prover.can_resume(body).await? { next } else { 0 })
}

async fn copy_chunks(prover: &StreamProver, stream: &PrivateStream) -> Result<!, EpcisError> {
    let chunks = prover.context.chunks.open().await?;
    let mut finished = chunks.follow(stream);
    let mut next = next_chunk(prover, stream).await?;
    loop {
        while let Some(LocalChunk { body: Some(body), batch, readings, .. }) =
            chunks.read_local(stream, next).await?
        {
            let posted = PostedBatch { issuer: prover.context.account, body, batch };
            // An invalid proof of an own batch is a fault of the node, which the retry reports.
            let proof = prover.prove(&posted).await.unwrap_or_default();
            prover.append(FinalChunk { posted, readings, proof }).await?;
            next += 1;
        }
        let kept = chunks.next_kept(stream, next).await?;
        if kept > next {
            prover.skip(kept).await?;
            next = kept;
            continue;
        }
        finished.changed().await.expect("the borrowed store keeps the sender");
    }
}

async fn retry_proofs(prover: StreamProver) -> ! {
    loop {
        let cause = prover.retry_proofs().await;
        tracing::error!(cause, stream = %prover.origin.stream, "cannot prove events; retrying");
        sleep(RETRY_PAUSE).await;
    }
}
