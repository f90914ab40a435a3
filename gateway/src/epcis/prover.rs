//! Prover: passes the chunks of one stream to the trace store, each with the proof of its batch.
//!
//! Invariant: a stored proof leads from the trusted committee to exactly the batch of its chunk.
//! The proof is requested at once, because nodes prune.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use weft_api::codes;
use weft_core::{
    codec::Encode as _,
    digest::BodyId,
    time::Backoff,
    tx::{ContentType, Data},
};
use weft_readings::BatchProver;
use weft_sealed::ledger_error::LedgerError;

use super::{
    Context, EpcisError, blocking,
    store::{Cursor, FinalChunk, Origin, PostedBatch, TraceStore},
};

/// Timeout for one proof, after which the proof counts as missing.
const PROOF_TIMEOUT: Duration = Duration::from_secs(15);

/// Pause before a request for a missing proof. It doubles after each request without result.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Prover of one stream, with its place in the store.
#[derive(Clone)]
pub(super) struct StreamProver {
    pub(super) context: Arc<Context>,
    pub(super) store: Arc<TraceStore>,
    pub(super) origin: Origin,
    pub(super) cursor_id: [u8; 32],
}

/// The proof does not hold, or the ledger has another batch.
#[derive(Debug, thiserror::Error)]
#[error("invalid proof: {0}")]
pub(super) struct InvalidProof(String);

impl StreamProver {
    pub(super) async fn cursor(&self) -> Result<Cursor, EpcisError> {
        self.with_store(|this| this.store.cursor(&this.cursor_id)).await
    }

    /// Whether the cursor holds for a stream that has the body `last` just before the cursor. A
    /// restored gateway of an older version reuses its sequences, and must be read again.
    pub(super) async fn can_resume(&self, last: Option<BodyId>) -> Result<bool, EpcisError> {
        let Some(body) = last else { return Ok(false) };
        self.with_store(move |this| this.store.has_chunk(&this.origin, body)).await
    }

    /// Continues after a gap of the stream, at the chunk `next`.
    pub(super) async fn skip(&self, next: u64) -> Result<(), EpcisError> {
        self.with_store(move |this| this.store.skip(&this.origin, &this.cursor_id, next)).await
    }

    pub(super) async fn note_contact(&self) -> Result<(), EpcisError> {
        self.with_store(|this| this.store.set_contact(&this.cursor_id, this.context.now())).await
    }

    pub(super) async fn append(&self, chunk: FinalChunk) -> Result<(), EpcisError> {
        let now = self.context.now();
        self.with_store(move |this| this.store.append(&this.origin, &this.cursor_id, chunk, now))
            .await
    }

    /// Returns the encoded proof; `None` if the node is unreachable, or lacks or withholds it.
    pub(super) async fn prove(
        &self,
        posted: &PostedBatch,
    ) -> Result<Option<Vec<u8>>, InvalidProof> {
        let Context { node, trust, ingest, .. } = &*self.context;
        let node = match &ingest.devices.trace_settings().reader_token {
            Some(token) => node.clone().with_token(token),
            None => node.clone(),
        };
        let request = async {
            let Some(trust) = trust.current(&node).await else { return Ok(None) };
            // A prover that has seen a handover would omit that handover from later proofs.
            BatchProver::new(trust).proof(&node, posted.body).await
        };
        let proof = match timeout(PROOF_TIMEOUT, request).await {
            Ok(Ok(Some(proof))) => proof,
            Ok(Err(LedgerError::Refused { code, cause, .. })) if code == codes::NOT_PROVEN => {
                return Err(InvalidProof(cause));
            }
            Ok(Err(LedgerError::Refused { code, cause, .. })) if code == codes::NOT_LINKED => {
                trust.report(Some(cause));
                return Ok(None);
            }
            missing => {
                tracing::debug!(body = %posted.body, ?missing, "no proof of a batch");
                return Ok(None);
            }
        };
        trust.report(None);
        let stream = self.origin.stream.clone();
        let bytes = posted.batch.to_bytes().into();
        let expected = Data { stream, content_type: ContentType::SEALED_BATCH, bytes };
        let body = &proof.proof.body;
        if body.issuer != posted.issuer || body.payload.reading() != Some(&expected) {
            return Err(InvalidProof(format!("body {} has another batch", posted.body)));
        }
        Ok(Some(proof.to_bytes()))
    }

    /// Requests the missing proofs in turn, until one is invalid. Returns the cause of the end.
    pub(super) async fn retry_proofs(&self) -> String {
        let end = self.find_invalid_proof().await;
        end.map_or_else(|error| error.to_string(), |invalid| invalid.to_string())
    }

    async fn find_invalid_proof(&self) -> Result<InvalidProof, EpcisError> {
        let mut from = 0;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let next = self.with_store(move |this| this.store.next_unproved(&this.origin, from));
            let Some((first, posted)) = next.await? else {
                from = 0;
                sleep(PAUSE_MIN).await;
                continue;
            };
            from = first + 1;
            match self.prove(&posted).await {
                Ok(Some(proof)) => {
                    self.with_store(move |this| this.store.add_proof(first, proof)).await?;
                    backoff.reset();
                }
                Ok(None) => sleep(backoff.next_pause()).await,
                Err(invalid) => return Ok(invalid),
            }
        }
    }

    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, EpcisError> + Send + 'static,
    ) -> Result<T, EpcisError> {
        let this = self.clone();
        blocking(move || work(&this)).await
    }
}
