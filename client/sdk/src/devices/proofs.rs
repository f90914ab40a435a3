//! State proofs from a node: waits until the current state is certified.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use weft_api::{ClientError, codes};
use weft_core::state_proof::StateProof;

use crate::Error;

/// Longest wait for a certified state root: several periods of 2 s.
const PATIENCE: Duration = Duration::from_secs(20);

/// Repeats `fetch` while the node answers `not_proven`.
pub async fn await_proof<F: Future<Output = Result<StateProof, ClientError>>>(
    fetch: impl Fn() -> F,
) -> Result<StateProof, Error> {
    Ok(await_certified(PATIENCE, fetch).await?)
}

/// The same for any answer, within `patience`.
pub(crate) async fn await_certified<T, F: Future<Output = Result<T, ClientError>>>(
    patience: Duration,
    fetch: impl Fn() -> F,
) -> Result<T, ClientError> {
    let until = Instant::now() + patience;
    loop {
        let error = match fetch().await {
            Ok(proof) => return Ok(proof),
            Err(error) => error,
        };
        let early = error.problem().filter(|problem| problem.code == codes::NOT_PROVEN);
        match early.and_then(|problem| problem.retry_after) {
            Some(pause) if Instant::now() + pause < until => sleep(pause).await,
            _ => return Err(error),
        }
    }
}
