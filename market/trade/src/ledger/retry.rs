//! Retries ledger requests after transient errors, with exponential backoff.

use std::time::Duration;

use tokio::time::sleep;
use weft_core::{time::Backoff, tx::SealedBody};
use weft_sealed::ledger_error::LedgerError;

use super::{Ledger, Resumption};

/// Pause before the first retry. Each further pause is twice as long.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// Longest pause between two retries.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Repeats `request` until it succeeds or fails permanently.
pub async fn retry_transient<T, F>(mut request: impl FnMut() -> F) -> Result<T, LedgerError>
where
    F: Future<Output = Result<T, LedgerError>>,
{
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    loop {
        match request().await {
            Err(LedgerError::Passing { cause, retry_after, .. }) => {
                tracing::warn!(%cause, "ledger request failed; retrying");
                let pause = backoff.next_pause();
                sleep(retry_after.unwrap_or(pause).min(PAUSE_MAX)).await;
            }
            result => return result,
        }
    }
}

/// Sends a body and waits for its effect, also across a replacement of the node's store. A body
/// whose sequence was used in the history that the new store lacks counts as applied.
pub(crate) async fn post_sealed(
    ledger: &dyn Ledger,
    sealed: &SealedBody,
) -> Result<(), LedgerError> {
    let post = || async {
        retry_transient(|| ledger.send(sealed)).await?;
        retry_transient(|| ledger.finish(sealed.body.id())).await
    };
    match post().await {
        Err(error) if error.is_missing() => post().await,
        Err(error) if error.is_pruned() => match post().await {
            Err(error) if error.is_pruned() => Ok(()),
            Err(error) if error.is_obstructed() => Err(error),
            // The node may never have had the body, while another one has used the sequence.
            Err(error) if error.is_resumable() => match ledger.resume(sealed).await? {
                Some(Resumption::Applied(id)) if id == sealed.body.id() => Ok(()),
                _ => Err(error),
            },
            result => result,
        },
        result => result,
    }
}
