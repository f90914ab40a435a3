//! Retention floor: decides which answers concern deleted data.
//!
//! A transaction stays in the store for some time after its commit, and then looks like one that
//! was never ordered.
//!
//! Invariant: a body that may have taken effect is never reported as stale or as refused, because
//! its issuer would sign the content again.

use weft_core::{
    address::Address,
    commit::CommitRecord,
    digest::{BodyId, TxId},
    machine::{Archive, LogEntry},
    tx::SealedBody,
    units::{CommitIndex, Round, Sequence},
};
use weft_storage::Store;

use super::authenticity::sequence_restart;

/// Ledger time of the oldest stored commit, in ms since the Unix epoch. `None` if the node has all
/// commits.
pub(crate) fn pruned_before(store: &dyn Store) -> Option<u64> {
    oldest_commit(Archive::new(store)).map(|record| record.time.as_millis())
}

/// Whether a sequence is used, and no stored commit shows by which transaction.
pub(crate) fn is_consumer_pruned(
    archive: Archive<'_>,
    issuer: &Address,
    sequence: Sequence,
) -> bool {
    archive.account(issuer).is_some_and(|account| !account.is_fresh(sequence))
        && archive.consumer(issuer, sequence).is_none()
}

/// Whether a stored body may have taken effect in a deleted commit. The outcomes of its later
/// attachments then say nothing about the body.
pub(crate) fn is_body_pruned(store: &dyn Store, id: &BodyId) -> bool {
    let archive = Archive::new(store);
    let attachments = store.attachments(id);
    let consumes = |id| archive.verdict(id).is_some_and(|it| it.outcome.consumes_sequence());
    let may_have_applied = |SealedBody { body, .. }| {
        is_consumer_pruned(archive, &body.issuer, body.sequence)
            || sequence_restart(archive, &body.issuer).is_some_and(|it| !it.admits(&body, |_| true))
    };
    attachments.iter().any(|id| unordered_before_floor(store, id).is_some())
        && !attachments.iter().any(consumes)
        && archive.kept_body(id).is_some_and(may_have_applied)
}

/// Whether the node cannot tell the outcome of a stored transaction.
pub(crate) fn is_transaction_pruned(store: &dyn Store, id: &TxId) -> bool {
    Archive::new(store).is_below(id)
        || unordered_before_floor(store, id).is_some_and(|it| is_body_pruned(store, &it.body))
}

/// Whether a wait for the commit of a stored transaction is in vain, because only a deleted commit
/// can have ordered it. `round` is that of the last commit's leader.
pub(crate) fn has_lost_commit(store: &dyn Store, id: &TxId, round: Round) -> bool {
    let archive = Archive::new(store);
    let is_stale = |entry: LogEntry| archive.is_stale(entry.attachment.anchor.round, round);
    let is_closed = |id| archive.place(&id).is_some() || store.entry(&id).is_some_and(is_stale);
    is_transaction_pruned(store, id)
        || unordered_before_floor(store, id)
            .is_some_and(|entry| store.attachments(&entry.body).into_iter().all(is_closed))
}

/// Returns a transaction that no stored commit contains, if a deleted commit can contain it.
fn unordered_before_floor(store: &dyn Store, id: &TxId) -> Option<LogEntry> {
    let archive = Archive::new(store);
    if archive.place(id).is_some() {
        return None;
    }
    let floor = oldest_commit(archive)?.leader.round;
    store.entry(id).filter(|entry| entry.attachment.anchor.round < floor)
}

/// Returns `None` if the node has all commits.
fn oldest_commit(archive: Archive<'_>) -> Option<CommitRecord> {
    loop {
        let lowest = Some(archive.lowest()).filter(|lowest| *lowest > CommitIndex(1))?;
        let record = archive.record(lowest);
        // Pruning can remove the commit between the two reads.
        if record.is_some() || archive.lowest() == lowest {
            return record;
        }
    }
}
