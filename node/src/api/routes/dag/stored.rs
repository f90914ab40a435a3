//! Newest stored transactions: the start of the live DAG view, so that an idle network has a graph.

use weft_core::{
    commit::CommitRecord,
    machine::{Archive, LogEntry},
    outcome::Outcome,
    tx::Body,
};
use weft_storage::Store;

use crate::api::{
    services::{
        authenticity::{authenticate, stored_body},
        pruned::is_transaction_pruned,
    },
    views::tx_status::AsOf,
};

/// Transaction from the store.
pub(super) struct StoredVertex {
    pub(super) entry: LogEntry,
    pub(super) body: Body,
    pub(super) is_authentic: bool,
    /// Commit and outcome, if the transaction is ordered.
    pub(super) ordered: Option<(CommitRecord, Outcome)>,
    /// Whether no leader can order the transaction any more.
    pub(super) is_stale: bool,
}

/// Reads at most `count` newest transactions, parents first. Leaves out those whose outcome is
/// deleted.
pub(super) fn newest(store: &dyn Store, count: usize, as_of: AsOf) -> Vec<StoredVertex> {
    let archive = Archive::new(store);
    let read = |entry: LogEntry| {
        let body = stored_body(store, &entry)?.body;
        let ordered = match archive.verdict(&entry.id) {
            Some(verdict) => Some((archive.record(verdict.place.index)?, verdict.outcome)),
            None if is_transaction_pruned(store, &entry.id) => return None,
            None => None,
        };
        let is_stale = ordered.is_none() && as_of.tx_status(store, &entry.id).stale;
        let is_authentic = authenticate(store, &entry.body, &body).is_some();
        Some(StoredVertex { entry, body, is_authentic, ordered, is_stale })
    };
    store.newest(count).into_iter().rev().filter_map(read).collect()
}
