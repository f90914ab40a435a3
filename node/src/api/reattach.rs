//! Re-attachment of acknowledged bodies that no leader can order any more.
//!
//! The log of the store marks acknowledged transactions, so the task continues after a restart. It
//! pauses while the node is syncing: an unsynced node does not know which bodies are still
//! unordered.
//!
//! At the start and after a pause the task reads the newest [`LOOK_BACK`] entries of the log only.
//!
//! Left out on purpose: transactions that a snapshot replaced. Their clients must post them again.

use tokio::sync::broadcast::error::RecvError;
use weft_core::{codec::Decode as _, digest::TxId, machine::Archive, tx::SealedBody};

use super::{Api, SharedApi, problem::ApiResult};
use crate::pipeline::feed::Finality;

/// Log entries that are searched for unordered transactions: more than can be unordered.
pub(super) const LOOK_BACK: usize = 1 << 15;

/// Runs until the node stops.
pub(crate) async fn run(api: SharedApi) {
    let (mut finality, mut stop) = (api.feed.finality(), api.stopping.clone());
    let (mut open, mut was_behind) = (api.own_open().await, true);
    loop {
        let event = tokio::select! {
            biased;
            () = stop.wait() => return,
            event = finality.recv() => event,
        };
        let is_behind = api.status.borrow().sync.is_some();
        match event {
            Ok(Finality::Stale(ids)) => open.extend(ids.iter()),
            Ok(Finality::Committed { .. }) if was_behind || !is_behind => {}
            Ok(Finality::Committed { .. }) | Err(RecvError::Lagged(_)) => {
                open = api.own_open().await;
            }
            Err(RecvError::Closed) => return,
        }
        was_behind = is_behind;
        if is_behind {
            continue;
        }
        for id in open.drain(..) {
            if stop.is_set() {
                return;
            }
            if let Err(problem) = api.attach_again(id).await {
                tracing::warn!(%id, code = problem.code(), "cannot re-attach a stale body");
            }
        }
    }
}

impl Api {
    /// Returns the acknowledged and unordered transactions, oldest first.
    async fn own_open(&self) -> Vec<TxId> {
        let found = self.read(|store| {
            let archive = Archive::new(store);
            let log = store.newest(LOOK_BACK).into_iter().rev();
            let own = log.filter(|entry| entry.is_own && archive.place(&entry.id).is_none());
            own.map(|entry| entry.id).collect()
        });
        // A store that cannot be read stops the node.
        found.await.unwrap_or_default()
    }

    /// Re-attaches the body of a stale transaction, unless another attachment is live.
    async fn attach_again(&self, id: TxId) -> ApiResult<()> {
        let sealed = self.read(move |store| {
            let entry = store.entry(&id).filter(|entry| entry.is_own)?;
            SealedBody::from_bytes(&store.sealed_body(&entry.body)?).ok()
        });
        let Some(sealed) = sealed.await? else { return Ok(()) };
        let body = sealed.body.id();
        let _lock = self.body_locks.lock(body).await;
        if self.live_attachment(body).await?.is_some() {
            return Ok(());
        }
        self.attach_here(&sealed).await.map(drop)
    }
}
