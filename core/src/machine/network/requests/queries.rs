//! Queries on missing items, and on the room for further ones.

use super::{Item, RequestManager};
use crate::digest::{NodeId, TxId};

impl RequestManager {
    /// Number of items that can still be added with `source` as their first source.
    pub(crate) fn capacity_for(&self, source: &NodeId) -> usize {
        let capacity = self.limits.missing_per_peer.saturating_sub(self.count_of(source));
        capacity.min(self.limits.missing_max.saturating_sub(self.missing.len()))
    }

    /// Number of items whose first source was `source`.
    pub(crate) fn count_of(&self, source: &NodeId) -> usize {
        self.by_owner.get(source).copied().unwrap_or(0)
    }

    /// Whether an item is in its first request, or waits for it.
    pub(crate) fn is_active(&self, item: &Item) -> bool {
        self.missing.get(item).is_some_and(|one| one.attempts <= u32::from(one.request.is_some()))
    }

    /// Whether the ancestors of a transaction are missing.
    pub(crate) fn is_missing(&self, id: &TxId) -> bool {
        self.missing.contains_key(&Item::Ancestors(*id))
    }
}
