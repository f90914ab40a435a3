//! Request context: facts of other components that requests depend on.

use alloc::vec::Vec;

use crate::{
    digest::{NodeId, TxId},
    time::Time,
};

/// Facts of other components that requests depend on.
pub(crate) struct RequestContext<'a> {
    pub(crate) now: Time,
    pub(crate) is_connected: &'a dyn Fn(&NodeId) -> bool,
    /// Whether both this node and a peer are validators.
    pub(crate) is_co_validator: &'a dyn Fn(&NodeId) -> bool,
    /// Whether a transaction or checkpoint here waits for a transaction.
    pub(crate) is_awaited: &'a dyn Fn(&TxId) -> bool,
    /// The peer to ask if no connected peer is known to have an item.
    pub(crate) fallback: Option<NodeId>,
    /// Returns ids of transactions that this node has. Called for each new request for ancestors.
    pub(crate) have: &'a dyn Fn() -> Vec<TxId>,
}
