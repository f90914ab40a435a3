//! Sellers and buyers under an obstacle: a key that is not in force, or a missing membership.

use std::time::Duration;

use weft_api::{self as host, ClientError, Obstacle, Poster};
use weft_core::{
    outcome::Outcome,
    tx::{Body, Payload, SealedBody},
};
use weft_readings::ledger_error;
use weft_sealed::ledger_error::LedgerError;

use super::{HttpLedger, Resumption, history::has_chunk, other_work};

/// Refuses a payload that the ledger would refuse, so that no signed body stays open. A batch is
/// signed anyway, because its chunk waits on disk. An outsider may still claim and close.
pub(crate) async fn refuse_futile(poster: &Poster, payload: &Payload) -> Result<(), LedgerError> {
    if payload.reading().is_some() || payload.bundle().is_some() {
        return Ok(());
    }
    let needs_membership = matches!(
        payload,
        Payload::ChannelOpen(_) | Payload::ChannelTopUp(_) | Payload::OfferUpdate(_)
    );
    let obstacle = poster.obstacle().await.map_err(ledger_error)?;
    refuse(obstacle.filter(|obstacle| obstacle.is_key() || needs_membership))
}

impl HttpLedger {
    /// Fails unless the key of the poster is in force.
    pub async fn require_key(&self) -> Result<(), LedgerError> {
        refuse(self.poster().obstacle().await.map_err(ledger_error)?.filter(Obstacle::is_key))
    }
}

fn refuse(obstacle: Option<Obstacle>) -> Result<(), LedgerError> {
    obstacle
        .map_or(Ok(()), |obstacle| Err(LedgerError::refused(obstacle.code(), obstacle.to_string())))
}

/// Implements [`super::Ledger::resume`].
pub(crate) async fn decide(
    ledger: &HttpLedger,
    body: &SealedBody,
) -> Result<Option<Resumption>, LedgerError> {
    Ok(match ledger.poster().resume(body).await.map_err(ledger_error)? {
        host::Resumption::Applied(id) => Some(Resumption::Applied(id)),
        host::Resumption::Pruned => Some(Resumption::Applied(body.body.id())),
        host::Resumption::Void => may_sign_anew(ledger, &body.body)
            .await
            .map_err(ledger_error)?
            .then_some(Resumption::Void),
        host::Resumption::Send(sealed) => Some(Resumption::Send(sealed)),
        host::Resumption::Wait(obstacle) => {
            return Err(LedgerError::passing(obstacle.to_string()));
        }
    })
}

/// Whether a batch that can never take effect may get a new sequence.
///
/// If another batch has used the old one, only a change of the key explains that collision. Under
/// one key, it shows a second copy of the seller, whose chunk with this number has other readings
/// under the same key.
async fn may_sign_anew(ledger: &HttpLedger, void: &Body) -> Result<bool, ClientError> {
    let node = ledger.node();
    let poster = ledger.poster();
    let address = poster.address();
    // The refusal of a former member uses the sequence itself.
    let has_lapsed = match node.body(void.id()).await {
        Err(error) if error.is_missing() => false,
        known => known?.fate.typed().settled() == Some(Outcome::NotMember),
    };
    let is_uncontested = void.issuer == poster.issuer()
        && (has_lapsed
            || poster.is_unused(void).await?
            || other_work::explains_collision(ledger, void).await?);
    let Payload::Data(data) = &void.payload else {
        return Ok(is_uncontested && void.payload.bundle().is_some());
    };
    let Some(batch) = data.sealed_batch() else { return Ok(false) };
    let account = node.account(&address).await?.ledger;
    let is_earlier_key = account.key != void.signing_key().to_string();
    let later = void.sequence.0..account.consumed;
    Ok(match has_chunk(node, &address, data.stream.as_str(), batch.chunk, later).await? {
        Some(true) => false,
        Some(false) => is_uncontested || is_earlier_key,
        None => is_uncontested,
    })
}

pub(crate) async fn post_anew(
    poster: &Poster,
    sealed: &SealedBody,
    patience: Duration,
) -> Result<(), LedgerError> {
    let posted = poster.attach_anew(sealed).await.map_err(ledger_error)?;
    let again = |cause: String| LedgerError::passing(cause);
    match poster.outcome_of(&posted, patience).await {
        Ok(outcome) if outcome.is_applied() => Ok(()),
        Ok(outcome) if outcome.is_settled() => {
            Err(LedgerError::refused(&outcome.code, &outcome.detail))
        }
        Ok(outcome) => Err(again(outcome.detail)),
        Err(error @ ClientError::Late { .. }) => Err(ledger_error(error)),
        Err(error) => Err(again(error.to_string())),
    }
}
