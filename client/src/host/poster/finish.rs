//! Finality tracking: follows a body until its outcome is final, and attaches it again if needed.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, TxId},
    tx::{SealedBody, Transaction},
};

use super::Poster;
use crate::host::{ClientError, TxStatus, codes};

/// Time after which an unordered body is attached again: many times the usual commit latency.
const ORDER_PATIENCE: Duration = Duration::from_secs(10);

/// Pause before a request that the node would answer at once and as before.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Final result of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalOutcome {
    /// The body was ordered and has a final outcome.
    Outcome(Box<TxStatus>),
    /// The ledger time passed the expiry of the body before it was ordered. It can no longer take
    /// effect.
    Expired,
}

impl Poster {
    /// Waits until a body has a final outcome. Attaches the body again if its attachment is too old
    /// to be ordered, if the outcome concerns only the attachment (an invalid anchor, an account
    /// that was registered later, or a used-up compute budget), or if the body was not ordered in
    /// time. Needs only the id, so a restarted program can continue.
    pub async fn finish(
        &self,
        body: BodyId,
        deadline: Duration,
    ) -> Result<FinalOutcome, ClientError> {
        let start = Instant::now();
        let late = || ClientError::Late { body, waited: start.elapsed() };
        let mut attached = Instant::now();
        let mut again = false;
        loop {
            let left = deadline.checked_sub(start.elapsed()).ok_or_else(late)?;
            let patience = left.min(ORDER_PATIENCE);
            let known = match timeout(patience, self.node.settled(body)).await {
                Ok(Ok(known)) => known,
                Ok(Err(error)) if !error.is_transient() => {
                    self.resend_missing(body, error).await?;
                    continue;
                }
                Ok(Err(_)) => {
                    sleep(POLL_PAUSE.min(left)).await;
                    continue;
                }
                // Asks without waiting, because the body may need another attachment.
                Err(_) => match self.node.body(body).await {
                    Ok(known) => known,
                    Err(error) if error.is_transient() => continue,
                    Err(error) => {
                        self.resend_missing(body, error).await?;
                        continue;
                    }
                },
            };
            if known.fate.is_settled() {
                return Ok(FinalOutcome::Outcome(Box::new(known.fate)));
            }
            if known.expires > 0 && self.node.status().await?.finality.time >= known.expires {
                // A commit between the two requests can have applied the body.
                let fate = self.node.body(body).await?.fate;
                let is_settled = fate.is_settled();
                return Ok(if is_settled {
                    FinalOutcome::Outcome(Box::new(fate))
                } else {
                    FinalOutcome::Expired
                });
            }
            let is_needed = known.fate.needs_attachment() && !again;
            if is_needed || attached.elapsed() >= ORDER_PATIENCE {
                attached = Instant::now();
                again = true;
                self.attach_again(known.id, body).await?;
            } else if known.fate.needs_attachment() {
                sleep(POLL_PAUSE.min(left)).await;
            }
        }
    }

    /// Sends a body again that the node lacks, as the next one after a failover or one behind a
    /// balancer can. Returns any other `error`.
    async fn resend_missing(&self, body: BodyId, error: ClientError) -> Result<(), ClientError> {
        let is_missing = status(&error) == Some(404);
        let Some(sealed) = self.sent.find(body).filter(|_| is_missing) else { return Err(error) };
        // A pruned body may have taken effect; sent again, it would get the outcome `seq_used`.
        if error.has_code(codes::PRUNED)
            && (self.node.account(&self.address()).await?.ledger.has_used(sealed.body.sequence)
                || self.node.precedes_restart(&self.address(), &sealed.body).await?)
        {
            return Err(error);
        }
        self.send_again(&sealed).await?;
        sleep(POLL_PAUSE).await;
        Ok(())
    }

    /// Attaches the body of a transaction again, here or at the node.
    async fn attach_again(&self, id: TxId, body: BodyId) -> Result<(), ClientError> {
        let bytes = match self.node.transaction_bytes(id).await {
            // Without the body, the caller waits: the node attaches stale bodies itself.
            Err(error) if matches!(status(&error), Some(401 | 403)) => {
                let Some(sealed) = self.sent.find(body) else { return Ok(()) };
                return self.send_again(&sealed).await;
            }
            Err(error) if status(&error) == Some(404) => {
                return self.send_again(&self.sent.find(body).ok_or(error)?).await;
            }
            bytes => bytes?,
        };
        let tx = Transaction::from_bytes(&bytes).map_err(|error| ClientError::NotANode {
            url: self.node.url().to_owned(),
            reason: error.to_string(),
        })?;
        self.send_again(&SealedBody { body: tx.body, seal: tx.seal }).await
    }

    async fn send_again(&self, sealed: &SealedBody) -> Result<(), ClientError> {
        self.forget_tips();
        // `send` also succeeds if the body already has enough attachments: one of them is
        // sufficient.
        self.send(sealed).await.map(drop)
    }
}

fn status(error: &ClientError) -> Option<u16> {
    error.problem().map(|problem| problem.status)
}
