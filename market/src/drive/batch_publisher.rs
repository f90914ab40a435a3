//! Batch publisher: takes the batch of one chunk to the ledger, also across a change of the key or
//! of the membership.
//!
//! Invariant: each body for a chunk has the stored batch of that chunk, and is on disk before it is
//! sent. A body gets a new sequence only if no earlier one can take effect.

use std::{sync::Arc, time::Duration};

use tokio::{sync::mpsc, time::sleep};
use weft_core::tx::SealedBody;

use super::{
    channel_survey::KEY_REFUSALS,
    chunk_sealer::{ChunkSealerError, SealerEvent},
    group_commit::GroupCommitWriter,
    ledger::{Ledger, LedgerError, Resumption},
    retry::{post_sealed, retry_transient},
};
use crate::store::{StoredChunk, WriteBatch, replace_body};

/// Pause after a refusal, before the ledger is asked again.
const PAUSE: Duration = Duration::from_secs(1);

/// Publishes the batches of one stream.
#[derive(Clone)]
pub(super) struct BatchPublisher {
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) writer: GroupCommitWriter,
    pub(super) events: mpsc::Sender<SealerEvent>,
}

impl BatchPublisher {
    /// Sends the batch of a chunk, and waits until it is final.
    pub(super) async fn publish(
        self,
        mut chunk: StoredChunk,
    ) -> Result<StoredChunk, ChunkSealerError> {
        let Some(mut sealed) = chunk.waiting.clone() else { return Ok(chunk) };
        let mut posted = post_sealed(&*self.ledger, &sealed).await;
        while let Err(refusal) = posted {
            let may_pass = refusal.is_passing()
                || refusal.has_code_in(KEY_REFUSALS)
                || refusal.has_code_in(&["seq_used"]);
            if !may_pass {
                return Err(refusal.into());
            }
            sealed = match self.await_resumption(&sealed).await?.ok_or(refusal)? {
                Resumption::Applied(body) => return Ok(StoredChunk { body, ..chunk }),
                Resumption::Send(again) => again,
                Resumption::Void => {
                    let payload = &sealed.body.payload;
                    retry_transient(|| self.ledger.seal(payload.clone())).await?.into()
                }
            };
            if sealed.body.id() != chunk.body {
                let mut batch = WriteBatch::default();
                replace_body(&mut batch, &mut chunk, sealed.clone());
                self.writer.write(batch).await?;
            }
            posted = self.ledger.post_anew(&sealed).await;
            if posted.is_err() {
                sleep(PAUSE).await;
            }
        }
        Ok(chunk)
    }

    /// Waits until the obstacle of a refused body has passed, and reports the wait.
    async fn await_resumption(
        &self,
        refused: &SealedBody,
    ) -> Result<Option<Resumption>, LedgerError> {
        loop {
            match self.ledger.resume(refused).await {
                Err(LedgerError::Passing { cause, .. }) => {
                    // The sealer polls this future, and must not wait for room behind it. The next
                    // try repeats the event.
                    let _ = self.events.try_send(SealerEvent::Waiting(cause));
                    sleep(PAUSE).await;
                }
                decided => return decided,
            }
        }
    }
}
