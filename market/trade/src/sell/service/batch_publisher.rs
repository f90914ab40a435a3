//! Batch publisher: takes a body with batches to the ledger, also across a change of the key or of
//! the membership.
//!
//! Invariant: each version of a body has the stored batches, and is on disk before it is sent. A
//! body gets a new sequence only if no earlier version can take effect.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use weft_core::{digest::BodyId, tx::SealedBody};
use weft_market::store::WriteBatch;
use weft_sealed::{ledger_error::LedgerError, store::group_commit::GroupCommitWriter};

use crate::{
    MarketError,
    ledger::{Ledger, Resumption, post_sealed, retry_transient},
};

/// Pause after a refusal, before the ledger is asked again.
const PAUSE: Duration = Duration::from_secs(1);

/// Publishes bodies with batches.
#[derive(Clone)]
pub(super) struct BatchPublisher {
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) writer: GroupCommitWriter,
    /// Gets the cause for which a body waits, at each try. Must not block.
    pub(super) report_wait: Arc<dyn Fn(String) + Send + Sync>,
}

impl BatchPublisher {
    /// Sends a body, and returns the id of the version that is final. `replace` creates the write
    /// of another version.
    pub(super) async fn publish(
        &self,
        mut sealed: Box<SealedBody>,
        mut replace: impl FnMut(&SealedBody) -> WriteBatch,
    ) -> Result<BodyId, MarketError> {
        let mut posted = post_sealed(&*self.ledger, &sealed).await;
        while let Err(refusal) = posted {
            if !refusal.is_passing() && !refusal.is_resumable() {
                return Err(refusal.into());
            }
            let stored = sealed.body.id();
            sealed = match self.await_resumption(&sealed).await?.ok_or(refusal)? {
                Resumption::Applied(body) => return Ok(body),
                Resumption::Send(again) => again,
                Resumption::Void => {
                    let payload = &sealed.body.payload;
                    retry_transient(|| self.ledger.seal(payload.clone())).await?.into()
                }
            };
            if sealed.body.id() != stored {
                self.writer.write(replace(&sealed)).await?;
            }
            posted = self.ledger.post_anew(&sealed).await;
            if posted.is_err() {
                sleep(PAUSE).await;
            }
        }
        Ok(sealed.body.id())
    }

    /// Waits until the obstacle of a refused body has passed, and reports the wait.
    async fn await_resumption(
        &self,
        refused: &SealedBody,
    ) -> Result<Option<Resumption>, LedgerError> {
        loop {
            match self.ledger.resume(refused).await {
                Err(LedgerError::Passing { cause, .. }) => {
                    (self.report_wait)(cause);
                    sleep(PAUSE).await;
                }
                decided => return decided,
            }
        }
    }
}
