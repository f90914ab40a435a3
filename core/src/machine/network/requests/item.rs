//! Items that can be missing and requested.

use alloc::vec::Vec;

use crate::{
    digest::{KeyId, NodeId, TxId},
    machine::interface::RequestId,
    time::Time,
};

/// A missing item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    /// A transaction with all its ancestors.
    Ancestors(TxId),
    /// A transaction whose ancestors should be here.
    Transaction(TxId),
    /// A public key.
    Key(KeyId),
}

impl Item {
    /// Items of one kind fit into one request.
    pub(super) const fn kind(&self) -> u8 {
        match self {
            Self::Ancestors(_) => 0,
            Self::Transaction(_) => 1,
            Self::Key(_) => 2,
        }
    }

    pub(super) const fn is_ancestors(&self) -> bool {
        matches!(self, Self::Ancestors(_))
    }

    pub(super) const fn transaction(&self) -> Option<TxId> {
        match self {
            Self::Ancestors(id) | Self::Transaction(id) => Some(*id),
            Self::Key(_) => None,
        }
    }
}

/// The sources and the request of a missing item.
#[derive(Debug)]
pub(super) struct MissingItem {
    /// Peers that should have it. The first one is asked next.
    pub(super) sources: Vec<NodeId>,
    /// The peers among them that named it over the current connection. Only these commit a fault if
    /// they do not have it: a crash may lose transactions that were announced before they were
    /// synced.
    pub(super) claims: Vec<NodeId>,
    /// The peer that named it first. It counts against the limit of this peer.
    pub(super) owner: NodeId,
    pub(super) due: Time,
    pub(super) attempts: u32,
    pub(super) request: Option<RequestId>,
}

/// Remembered peers per missing item.
pub(super) const SOURCES_MAX: usize = 4;

impl MissingItem {
    /// Prefers `other` for a retry if no source claimed the item. Such sources can lack the item in
    /// all attempts.
    pub(super) fn widen_sources(&mut self, other: Option<NodeId>) {
        if self.attempts > 0
            && self.claims.is_empty()
            && let Some(other) = other.filter(|peer| !self.sources.contains(peer))
        {
            self.sources.insert(0, other);
            self.sources.truncate(SOURCES_MAX);
        }
    }
}
