//! Nodes without old history: they can lack the key of an account, and the outcome of a body.

use weft_core::tx::SealedBody;

use super::Poster;
use crate::host::{ClientError, codes};

impl Poster {
    /// Returns whether the ledger has used the sequence of a body, and the node has pruned the
    /// transaction that used it. A body that was sent before has then probably taken effect, so its
    /// content must not be signed again. Otherwise the node may attach the body.
    pub async fn is_outcome_pruned(&self, sealed: &SealedBody) -> Result<bool, ClientError> {
        let issuer = sealed.body.issuer.text(self.kind);
        if !self.node.account(&issuer).await?.ledger.has_used(sealed.body.sequence) {
            return Ok(self.node.precedes_restart(&issuer, &sealed.body).await?
                && self
                    .node
                    .body(sealed.body.id())
                    .await
                    .is_err_and(|it| it.has_code(codes::PRUNED)));
        }
        // Only this route tells a pruned transaction from another one with the sequence.
        let mut answer = self.node.submit_body(sealed).await;
        if answer.as_ref().is_err_and(|error| error.has_code(codes::UNKNOWN_KEY)) {
            if !self.supply_key(sealed).await {
                // The node has no transaction under this key, so it has none with the sequence.
                return Ok(true);
            }
            answer = self.node.submit_body(sealed).await;
        }
        match answer {
            Err(error) if error.is_transient() && !is_past_pruning_check(&error) => Err(error),
            answer => Ok(answer.is_err_and(|error| error.has_code(codes::PRUNED))),
        }
    }

    /// Supplies the own key if it signed `sealed`. Returns whether another try can succeed.
    pub(super) async fn supply_key(&self, sealed: &SealedBody) -> bool {
        let key = self.key.public_key();
        let issuer = sealed.body.issuer.text(self.kind);
        key.id() == sealed.body.signing_key()
            && self.node.supply_key(&issuer, key).await.err().is_none_or(|it| it.is_transient())
    }
}

/// A node charges its quota only for a body that it would attach.
fn is_past_pruning_check(error: &ClientError) -> bool {
    error.has_code("quota")
}
