//! Outcomes: follows a body until the ledger has ordered it, and continues a refused body.
//!
//! Invariant: the content of a body keeps its sequence until the delivery machine has refused that
//! body. So the content takes effect at most once, whichever version the ledger orders first.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use weft_core::{
    digest::{BodyId, TxId},
    tx::{Body, SealedBody},
    units::{CommitIndex, Sequence},
};
use weft_delivery::{Answer, BodyStatus, Origin, SequenceState, Signer, Verdict};

use super::{Attach, Poster};
use crate::{ClientError, Obstacle, Posted, TxOutcome, TxStatus, codes, delivery::Examination};

/// Time after which an unordered body is attached again: many times the usual commit latency.
const ORDER_PATIENCE: Duration = Duration::from_secs(10);

/// Pause before a request that the node would answer at once and as before.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Interval of requests for the outcome of an attachment.
const POLL: Duration = Duration::from_millis(100);

/// Final result of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalOutcome {
    /// The body was ordered and has a final outcome.
    Outcome(Box<TxStatus>),
    /// The ledger time passed the expiry of the body before it was ordered. It can no longer take
    /// effect.
    Expired,
}

/// The next step for a body that the ledger has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resumption {
    /// This version of the body took effect meanwhile.
    Applied(BodyId),
    /// The sequence is used, and the node has pruned the body that used it. A version has probably
    /// taken effect, so the content must not be signed again.
    Pruned,
    /// No version can take effect any more. The content needs a new sequence.
    Void,
    /// The obstacle remains.
    Wait(Obstacle),
    /// The body under the key of the poster. Store it, then call [`Poster::attach_anew`].
    Send(Box<SealedBody>),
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
        let sealed = match self.sent.find(body) {
            Some(sealed) if error.is_missing() => sealed,
            _ => return Err(error),
        };
        // A pruned body may have taken effect; sent again, it would get the outcome `seq_used`.
        if error.has_code(codes::PRUNED) && !self.is_unused(&sealed.body).await? {
            return Err(error);
        }
        self.send_again(&sealed).await?;
        sleep(POLL_PAUSE).await;
        Ok(())
    }

    /// Attaches the body of a transaction again, here or at the node.
    async fn attach_again(&self, id: TxId, body: BodyId) -> Result<(), ClientError> {
        let sealed = match self.node.sealed_body(id).await {
            // Without the body, the caller waits: the node attaches stale bodies itself.
            Err(error) if error.is_withheld() => {
                let Some(sealed) = self.sent.find(body) else { return Ok(()) };
                sealed
            }
            Err(error) if error.is_missing() => self.sent.find(body).ok_or(error)?,
            sealed => sealed?,
        };
        self.send_again(&sealed).await
    }

    async fn send_again(&self, sealed: &SealedBody) -> Result<(), ClientError> {
        self.forget_tips();
        // `send` also succeeds if the body already has enough attachments: one of them is
        // sufficient.
        self.send(sealed).await.map(drop)
    }

    /// Returns whether the ledger has used the sequence of a body, and the node has pruned the
    /// transaction that used it. A body that was sent before has then probably taken effect, so its
    /// content must not be signed again. Otherwise the node may attach the body.
    pub async fn is_outcome_pruned(&self, sealed: &SealedBody) -> Result<bool, ClientError> {
        if self.is_unused(&sealed.body).await? {
            return Ok(false);
        }
        let issuer = sealed.body.issuer.text(self.kind);
        let origin = Origin::Queue { after: sealed.body.beacon.index, signer: Signer::Absent };
        let mut examination = Examination::new(&self.node, &issuer, &sealed.body, origin);
        examination.probe = Some((self, sealed));
        let found = examination.run().await?;
        // A body with an outcome gets no further attachment, and `resume` can learn more about it.
        Ok(found.verdict == Verdict::Pruned && !found.status.is_settled())
    }

    /// Whether the sequence of `body` is still open for that body.
    pub async fn is_unused(&self, body: &Body) -> Result<bool, ClientError> {
        let account = self.node.account(&body.issuer.text(self.kind)).await?;
        Ok(account.view(body).sequence == SequenceState::Unused)
    }

    /// Returns the reason why the ledger refuses the bodies of this poster at present.
    pub async fn obstacle(&self) -> Result<Option<Obstacle>, ClientError> {
        self.node.obstacle(&self.address(), self.key.public_key().id()).await
    }

    /// Decides how to continue with `refused`, a body of this account under any of its keys. An
    /// unused body of another account is void, because this poster cannot sign for that account.
    pub async fn resume(&self, refused: &SealedBody) -> Result<Resumption, ClientError> {
        self.resume_after(refused, refused.body.beacon.index, None).await
    }

    /// As [`Self::resume`], for a body that had no effect up to the commit `after`. `attachment` is
    /// the status after [`Self::attach_anew`].
    #[doc(hidden)]
    pub async fn resume_after(
        &self,
        refused: &SealedBody,
        after: CommitIndex,
        attachment: Option<BodyStatus>,
    ) -> Result<Resumption, ClientError> {
        let stored = &refused.body;
        let issuer = stored.issuer.text(self.kind);
        let is_own = stored.issuer == self.issuer();
        let obstacle = if is_own { self.obstacle().await? } else { None };
        let signer = if obstacle.is_some() { Signer::Obstructed } else { Signer::Ready };
        let mut version = refused.clone();
        if is_own {
            self.count_from(Sequence(stored.sequence.0.saturating_add(1))).await;
            let draft = self.builder.payload(stored.sequence, stored.payload.clone())?;
            let draft = draft.time(stored.time).expires(stored.expires).beacon(stored.beacon);
            if obstacle.is_none() && draft.body() != stored {
                version = self.sign(draft).await?;
            }
        }
        let start = Instant::now();
        while start.elapsed() < ORDER_PATIENCE {
            let origin = Origin::Queue { after, signer };
            let mut examination = Examination::new(&self.node, &issuer, stored, origin);
            examination.probe = Some((self, &version));
            if let Some(status) = attachment {
                examination.delivery.handle(Answer::Attachment(status));
            }
            let found = examination.run().await?;
            match found.verdict {
                Verdict::Applied => return Ok(Resumption::Applied(found.body)),
                Verdict::Pruned => return Ok(Resumption::Pruned),
                Verdict::Renew if is_own => return Ok(Resumption::Send(version.into())),
                Verdict::Renew | Verdict::Outdated | Verdict::Refused(_) => {
                    return Ok(Resumption::Void);
                }
                Verdict::Obstructed | Verdict::Open => match obstacle {
                    Some(obstacle) => return Ok(Resumption::Wait(obstacle)),
                    None => sleep(POLL).await,
                },
            }
        }
        Err(ClientError::Late { body: stored.id(), waited: start.elapsed() })
    }

    /// Sends a body with a new attachment. The proof of work is done here, because a node treats
    /// the first refusal as final.
    pub async fn attach_anew(&self, sealed: &SealedBody) -> Result<Posted, ClientError> {
        self.send_from(Attach::Here, sealed).await
    }

    /// Waits until the ledger has ordered the attachment of `posted`, for at most `patience`.
    /// Returns its outcome.
    pub async fn outcome_of(
        &self,
        posted: &Posted,
        patience: Duration,
    ) -> Result<TxOutcome, ClientError> {
        let start = Instant::now();
        while start.elapsed() < patience {
            if let Some(outcome) = self.node.transaction(posted.id).await?.fate.outcome {
                return Ok(outcome);
            }
            sleep(POLL).await;
        }
        Err(ClientError::Late { body: posted.body, waited: start.elapsed() })
    }
}
