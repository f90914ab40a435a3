//! Download of the proof of a transaction, which exists once its commit is certified.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use weft_client::host::{NodeClient, codes};
use weft_core::codec::Encode as _;

use crate::{
    Error,
    ids::{IdKind, ShortId},
};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The encoded proof for a verifier that trusts the committee of `epoch`.
pub async fn download(
    node: &NodeClient,
    id: &ShortId,
    epoch: u32,
    patience: Duration,
) -> Result<Vec<u8>, Error> {
    let (id, start) = (id.resolve(node, IdKind::Transaction).await?, Instant::now());
    loop {
        match node.epoch_proof(id, epoch).await {
            Err(error) if error.has_code(codes::NOT_FINAL) && start.elapsed() < patience => {
                sleep(RETRY_PAUSE).await;
            }
            proof => return Ok(proof?.to_bytes()),
        }
    }
}
