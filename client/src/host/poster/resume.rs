//! Resumption: continues a body that the ledger refused without using its sequence.
//!
//! Anybody can attach such a body again, and it takes effect once its obstacle has passed.
//!
//! Invariant: the content of such a body keeps its sequence until another body has used that
//! sequence. So the content takes effect at most once, whichever version the ledger orders first.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_core::{
    digest::BodyId,
    tx::{Body, SealedBody},
    units::Sequence,
};

use super::{Attach, Poster};
use crate::host::{ClientError, Obstacle, Posted, TxOutcome};

/// Interval of requests for the outcome of an attachment.
const POLL: Duration = Duration::from_millis(100);

/// The next step for a body that the ledger has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resumption {
    /// This version of the body took effect meanwhile.
    Applied(BodyId),
    /// No version can take effect any more. The content needs a new sequence.
    Void,
    /// The sequence is unused, and the obstacle remains.
    Wait(Obstacle),
    /// The body under the key of the poster. Store it, then call [`Poster::attach_anew`].
    Send(Box<SealedBody>),
}

impl Poster {
    /// Returns the reason why the ledger refuses the bodies of this poster at present.
    pub async fn obstacle(&self) -> Result<Option<Obstacle>, ClientError> {
        self.node.obstacle(&self.address(), self.key.public_key().id()).await
    }

    /// Decides how to continue with `refused`, a body of this account under any of its keys.
    pub async fn resume(&self, refused: &SealedBody) -> Result<Resumption, ClientError> {
        let (stored, sequence) = (&refused.body, refused.body.sequence);
        let draft = self.builder.payload(sequence, stored.payload.clone())?;
        let draft = draft.time(stored.time).expires(stored.expires).beacon(stored.beacon);
        let account = self.node.account(&self.address()).await?.ledger;
        if account.has_used(sequence) {
            return self.find_applied([stored, draft.body()]).await;
        }
        self.count_from(Sequence(sequence.0.saturating_add(1))).await;
        Ok(match self.obstacle().await? {
            Some(obstacle) => Resumption::Wait(obstacle),
            None if draft.body() == stored => Resumption::Send(refused.clone().into()),
            None => Resumption::Send(self.seal(draft).await?.into()),
        })
    }

    async fn find_applied(&self, versions: [&Body; 2]) -> Result<Resumption, ClientError> {
        for id in versions.map(Body::id) {
            match self.node.body(id).await {
                Ok(known) if known.fate.outcome.as_ref().is_some_and(TxOutcome::is_applied) => {
                    return Ok(Resumption::Applied(id));
                }
                Err(error) if error.problem().is_none_or(|problem| problem.status != 404) => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Ok(Resumption::Void)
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
