//! Parent selection of a poster: unused tips, and the registration until it is ordered.

use std::{
    sync::PoisonError,
    time::{Duration, Instant},
};

use weft_core::{digest::TxId, tx::choose_parents};

use super::Poster;
use crate::{
    AttachPoint,
    host::{ClientError, work::random_number},
};

/// Time for which received tips are reused, so that bursts of readings need one request.
pub(super) const TIPS_FRESH: Duration = Duration::from_millis(200);

impl Poster {
    /// Returns an attachment point whose tips no other transaction of this poster uses, if
    /// possible.
    pub(super) async fn attach_point(&self) -> Result<AttachPoint, ClientError> {
        let kept = self.tips.lock().unwrap_or_else(PoisonError::into_inner).take();
        let fresh = kept.filter(|(at, kept)| at.elapsed() < TIPS_FRESH && kept.tips.len() >= 2);
        let (at, mut tips) = match fresh {
            Some(fresh) => fresh,
            None => (Instant::now(), self.node.tips().await?),
        };
        // The node returns tips in random order.
        let pair = tips.tips.split_off(tips.tips.len().saturating_sub(2));
        let parents = choose_parents(&pair, [random_number(), random_number()]);
        let parents = below_root(self.root().await, parents);
        let point = AttachPoint { parents, anchor: tips.anchor, work_bits: tips.work_bits };
        *self.tips.lock().unwrap_or_else(PoisonError::into_inner) = Some((at, tips));
        Ok(point)
    }

    /// Returns the transaction that registers the account, until it is ordered.
    async fn root(&self) -> Option<TxId> {
        let root = (*self.root.lock().unwrap_or_else(PoisonError::into_inner))?;
        let is_ordered = self.node.transaction(root).await.is_ok_and(|tx| tx.fate.commit.is_some());
        if is_ordered {
            *self.root.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        (!is_ordered).then_some(root)
    }

    pub(super) fn forget_tips(&self) {
        *self.tips.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// Replaces one parent by `root`, if there is one.
pub(super) fn below_root(root: Option<TxId>, parents: [TxId; 2]) -> [TxId; 2] {
    let [first, second] = parents;
    root.map_or(parents, |root| [root, if first == root { second } else { first }])
}
