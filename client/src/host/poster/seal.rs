//! Signing without sending: for programs that must store a signed body before it is sent.

use weft_core::{
    address::{Address, NetworkKind},
    tx::SealedBody,
    units::Sequence,
};

use super::{PostError, Poster};
use crate::{Builder, Draft, DraftError, host::NodeClient};

impl Poster {
    /// Returns the account that issues the bodies.
    pub const fn issuer(&self) -> Address {
        self.builder.issuer()
    }

    /// Returns the client of the node.
    pub const fn node(&self) -> &NodeClient {
        &self.node
    }

    /// Returns the kind of the node's network.
    pub const fn kind(&self) -> NetworkKind {
        self.kind
    }

    /// Signs the body that `draft` creates for the next sequence, without sending it.
    /// [`Self::send`] sends it, again after a restart if necessary.
    pub async fn seal_draft(
        &self,
        draft: impl Fn(&Builder, Sequence) -> Result<Draft, DraftError>,
    ) -> Result<SealedBody, PostError> {
        let mut count = self.count.lock().await;
        if let Some(sealed) = count.registration.clone() {
            self.register(&mut count, sealed).await?;
        }
        let sealed = self.seal(draft(&self.builder, count.next)?).await?;
        if count.next.registers() {
            // The registration must be sent first.
            count.registration = Some(sealed.clone());
        } else {
            count.next = count.next.checked_add(1).unwrap_or(count.next);
        }
        Ok(sealed)
    }
}
