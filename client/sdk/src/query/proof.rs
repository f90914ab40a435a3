//! Download of the proof of a transaction, which exists once its commit is certified.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use weft_api::{ClientError, NodeClient, codes};
use weft_core::{digest::TxId, epoch::InclusionProof};

use crate::{Error, ErrorKind};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The proof that claims to be that of `id`. It is not verified.
pub(crate) async fn fetch(
    node: &NodeClient,
    id: TxId,
    epoch: u32,
    patience: Duration,
) -> Result<InclusionProof, Error> {
    let start = Instant::now();
    loop {
        match node.inclusion_proof(id, epoch).await {
            Err(error) if error.has_code(codes::NOT_FINAL) && start.elapsed() < patience => {
                sleep(RETRY_PAUSE).await;
            }
            proof => return proof.map_err(refused_proof),
        }
    }
}

/// Converts the error of a request for a proof. A malformed or foreign proof is an invalid one.
pub(crate) fn refused_proof(error: ClientError) -> Error {
    match error {
        ClientError::NotANode { url, reason } => {
            let cause = format!("the node at {url} has sent an unusable answer: {reason}");
            Error::new(ErrorKind::NotProven, cause).next("ask another node")
        }
        other => other.into(),
    }
}
