//! Signing without sending: for programs that must store a signed body before it is sent.

use std::sync::Arc;

use tokio::task::spawn_blocking;
use weft_core::{
    address::{Address, NetworkKind},
    keys::KeyError,
    tx::SealedBody,
    units::Sequence,
};

use super::{PostError, Poster};
use crate::{
    Builder, Draft, DraftError,
    host::{ClientError, NodeClient},
};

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

    /// Gives the last commit as a beacon to each draft that the ledger would otherwise take for a
    /// body from before a restart of the sequences. Such a beacon counts for about 30 s.
    pub async fn add_beacons(&self, drafts: Vec<Draft>) -> Result<Vec<Draft>, ClientError> {
        let needs_beacon = |draft: &Draft| {
            self.restart.as_ref().is_some_and(|restart| !restart.admits(draft.body(), |_| false))
        };
        if !drafts.iter().any(needs_beacon) {
            return Ok(drafts);
        }
        let beacon = self.node.commit(None).await?.beacon();
        let beacon = beacon.ok_or_else(|| self.node.invalid("reference of the last commit"))?;
        let add = |draft| if needs_beacon(&draft) { draft.beacon(beacon) } else { draft };
        Ok(drafts.into_iter().map(add).collect())
    }

    /// Signs a body that is to take effect.
    pub(super) async fn seal(&self, draft: Draft) -> Result<SealedBody, ClientError> {
        let draft = self.add_beacons(vec![draft]).await?.pop().expect("each draft is returned");
        self.sign(draft).await
    }

    /// Signs a draft as it is.
    pub(super) async fn sign(&self, draft: Draft) -> Result<SealedBody, ClientError> {
        let key = Arc::clone(&self.key);
        let scheme = key.public_key().scheme();
        let sealed = spawn_blocking(move || draft.seal(&*key)).await;
        Ok(sealed.unwrap_or(Err(KeyError::Signing { scheme }.into()))?)
    }
}
