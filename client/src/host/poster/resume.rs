//! Resumption: continues a body that the ledger refused without using its sequence.
//!
//! Anybody can attach such a body again, and it takes effect once its obstacle has passed.
//!
//! Invariant: the content of such a body keeps its sequence until another body has used that
//! sequence. So the content takes effect at most once, whichever version the ledger orders first.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    tx::{Body, SealedBody, Transaction},
    units::Sequence,
};

use super::{Attach, Poster};
use crate::host::{ClientError, Cursor, Obstacle, Posted, TxOutcome};

/// Interval of requests for the outcome of an attachment.
const POLL: Duration = Duration::from_millis(100);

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
    /// Returns the reason why the ledger refuses the bodies of this poster at present.
    pub async fn obstacle(&self) -> Result<Option<Obstacle>, ClientError> {
        self.node.obstacle(&self.address(), self.key.public_key().id()).await
    }

    /// Decides how to continue with `refused`, a body of this account under any of its keys. An
    /// unused body of another account is void, because this poster cannot sign for that account.
    pub async fn resume(&self, refused: &SealedBody) -> Result<Resumption, ClientError> {
        let stored = &refused.body;
        let sequence = refused.body.sequence;
        let issuer = stored.issuer.text(self.kind);
        let is_used = self.node.account(&issuer).await?.ledger.has_used(sequence)
            || self.node.precedes_restart(&issuer, stored).await?;
        if is_used && let Some(known) = self.find_user(&issuer, stored).await? {
            return Ok(known);
        }
        if issuer != self.address() {
            return Ok(if is_used { Resumption::Pruned } else { Resumption::Void });
        }
        self.count_from(Sequence(sequence.0.saturating_add(1))).await;
        if let Some(obstacle) = self.obstacle().await? {
            return Ok(Resumption::Wait(obstacle));
        }
        let draft = self.builder.payload(sequence, stored.payload.clone())?;
        let draft = draft.time(stored.time).expires(stored.expires).beacon(stored.beacon);
        let sealed =
            if draft.body() == stored { refused.clone() } else { self.sign(draft).await? };
        if !is_used {
            return Ok(Resumption::Send(sealed.into()));
        }
        // The node has pruned or withholds the history.
        for id in [stored.id(), sealed.body.id()] {
            if self.is_applied(id).await? {
                return Ok(Resumption::Applied(id));
            }
        }
        Ok(if self.is_outcome_pruned(&sealed).await? {
            Resumption::Pruned
        } else {
            Resumption::Void
        })
    }

    /// Compares `stored` with the body that has used its sequence, if the node shows that body.
    async fn find_user(
        &self,
        issuer: &str,
        stored: &Body,
    ) -> Result<Option<Resumption>, ClientError> {
        let page = match self.node.history(issuer, Cursor(stored.sequence.0), 1).await {
            Err(error) if has_status(&error, &[401, 403]) => return Ok(None),
            page => page?,
        };
        let user = page.items.into_iter().find(|entry| entry.sequence == stored.sequence.0);
        let Some(user) = user else { return Ok(None) };
        let bytes = self.node.transaction_bytes(user.id).await?;
        let body = Transaction::from_bytes(&bytes).map_err(|error| self.node.invalid(error))?.body;
        let is_version = body.payload == stored.payload && body.time == stored.time;
        let is_applied = is_version && user.fate.outcome.is_some_and(|it| it.is_applied());
        Ok(Some(if is_applied { Resumption::Applied(user.body) } else { Resumption::Void }))
    }

    async fn is_applied(&self, id: BodyId) -> Result<bool, ClientError> {
        match self.node.body(id).await {
            Err(error) if has_status(&error, &[404]) => Ok(false),
            known => Ok(known?.fate.outcome.is_some_and(|outcome| outcome.is_applied())),
        }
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

fn has_status(error: &ClientError, statuses: &[u16]) -> bool {
    error.problem().is_some_and(|problem| statuses.contains(&problem.status))
}
