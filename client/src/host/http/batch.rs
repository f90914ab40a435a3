//! Batch routes: several bodies or transactions in one request.

use weft_core::{codec::Encode as _, tx::SealedBody};

use super::NodeClient;
use crate::host::{ClientError, SubmittedBodies};

impl NodeClient {
    /// Submits bodies in order, as [`Self::submit_body`] does with one. The response contains those
    /// before the first refusal, and the reason of that refusal. Nodes without this route answer
    /// with status 404 or 405.
    pub async fn submit_bodies(
        &self,
        bodies: &[SealedBody],
    ) -> Result<SubmittedBodies, ClientError> {
        let bytes = bodies.iter().flat_map(|sealed| sealed.to_bytes()).collect();
        self.submit(&["v1", "bodies", "batch"], bytes).await
    }

    /// Submits the concatenated bytes of transactions that the caller attached. The response is
    /// that of [`Self::submit_bodies`].
    pub async fn submit_transactions(
        &self,
        bytes: Vec<u8>,
    ) -> Result<SubmittedBodies, ClientError> {
        self.submit(&["v1", "transactions", "batch"], bytes).await
    }
}
