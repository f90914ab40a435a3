//! Sellers and buyers under an obstacle: a key that is not in force, or a missing membership.

use std::time::Duration;

use weft_core::tx::{Payload, SealedBody};
use weft_market::drive::{LedgerError, Resumption};

use super::ledger::{ledger_error, refused};
use crate::host::{self, Obstacle, Poster};

/// Refuses a payload that the ledger would refuse, so that no signed body stays open. A batch is
/// signed anyway, because its chunk waits on disk. An outsider may still claim and close.
pub(super) async fn refuse_futile(poster: &Poster, payload: &Payload) -> Result<(), LedgerError> {
    if payload.reading().is_some() {
        return Ok(());
    }
    let needs_membership = matches!(payload, Payload::ChannelOpen(_) | Payload::ChannelTopUp(_));
    let obstacle = poster.obstacle().await.map_err(ledger_error)?;
    refuse(obstacle.filter(|obstacle| obstacle.is_key() || needs_membership))
}

/// Fails unless the key of `poster` is in force.
pub(super) async fn require_key(poster: &Poster) -> Result<(), LedgerError> {
    refuse(poster.obstacle().await.map_err(ledger_error)?.filter(Obstacle::is_key))
}

fn refuse(obstacle: Option<Obstacle>) -> Result<(), LedgerError> {
    obstacle.map_or(Ok(()), |obstacle| Err(refused(obstacle.code(), &obstacle.to_string())))
}

pub(super) async fn decide(poster: &Poster, body: &SealedBody) -> Result<Resumption, LedgerError> {
    match poster.resume(body).await.map_err(ledger_error)? {
        host::Resumption::Applied(id) => Ok(Resumption::Applied(id)),
        host::Resumption::Void => Ok(Resumption::Void),
        host::Resumption::Send(sealed) => Ok(Resumption::Send(sealed)),
        host::Resumption::Wait(obstacle) => {
            Err(LedgerError::Passing { cause: obstacle.to_string(), retry_after: None })
        }
    }
}

pub(super) async fn post_anew(
    poster: &Poster,
    sealed: &SealedBody,
    patience: Duration,
) -> Result<(), LedgerError> {
    let posted = poster.attach_anew(sealed).await.map_err(ledger_error)?;
    let again = |cause: String| LedgerError::Passing { cause, retry_after: None };
    match poster.outcome_of(&posted, patience).await {
        Ok(outcome) if outcome.is_applied() => Ok(()),
        Ok(outcome) if outcome.is_settled() => Err(refused(&outcome.code, &outcome.detail)),
        Ok(outcome) => Err(again(outcome.detail)),
        Err(error) => Err(again(error.to_string())),
    }
}
