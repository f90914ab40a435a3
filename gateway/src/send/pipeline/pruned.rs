//! Pruned outcomes: completes a body whose sequence the ledger used in a commit that is deleted.
//!
//! Invariant: the messages of such a body are never signed again, because they would count twice.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use weft_client::host::{ClientError, Posted, codes};

use super::{DeliveryPipeline, InFlightBody};
use crate::receipt::Stage;

/// Age below which no node has pruned a body. A used sequence is then that of another program.
const PRUNED_AGE_MIN: Duration = Duration::from_secs(10);

impl DeliveryPipeline {
    /// Sends a body, or completes it with the outcome `pruned` and returns `None`.
    pub(super) async fn send_unless_pruned(
        self: &Arc<Self>,
        body: &InFlightBody,
        sealed_at: Option<Instant>,
    ) -> Result<Option<Posted>, ClientError> {
        let is_old = sealed_at.is_none_or(|at| at.elapsed() >= PRUNED_AGE_MIN);
        if !is_old || !self.poster.is_outcome_pruned(&body.sealed).await? {
            match self.poster.send(&body.sealed).await {
                // A node returned while the poster was retrying.
                Err(error) if is_old && error.has_code(codes::PRUNED) => {}
                Err(error) if error.has_code(codes::UNKNOWN_KEY) => {
                    if let Some(device) = body.outgoing.flow() {
                        self.sender.ingest.note_unknown_key(device, body.id);
                    }
                    return Err(error);
                }
                sent => return sent.map(Some),
            }
        }
        tracing::warn!(
            body = %body.id,
            "the node has pruned the outcome of a body whose sequence is used; its messages are \
             not posted again; ask an archive node for the outcome"
        );
        let outcome = codes::PRUNED.to_owned();
        self.complete(body, Stage::Final { body: body.id, tx: None, outcome }).await;
        Ok(None)
    }
}
