//! Scan of commits: passes the applied transactions of a limited part of the ledger to an index.

use weft_core::{
    codec::Decode as _,
    commit::{CommitRecord, Leaf},
    machine::Archive,
    outcome::Outcome,
    time::Time,
    tx::{Body, SealedBody},
    units::CommitIndex,
};
use weft_formats::{BodyItems, CommitClock, Rules};
use weft_storage::{
    Store,
    time_index::{LedgerPosition, Progress},
};

/// Number of commits, transactions and rows after which a scan ends, even inside of a commit.
const WORK_MAX: usize = 16_384;

/// The store lacks data above its retention floor.
#[derive(Debug, thiserror::Error)]
#[error("the store lacks data of commit {0}")]
pub(super) struct MissingCommit(CommitIndex);

/// An applied transaction.
pub(super) struct Applied<'a> {
    pub(super) position: LedgerPosition,
    pub(super) leaf: &'a Leaf,
    /// Number of the transactions of its commit.
    pub(super) leaves: usize,
    pub(super) items: BodyItems,
    pub(super) clock: CommitClock<'a>,
}

/// Adds all rows of a transaction to an index, and returns their number. Adds none if one of them
/// needs a confirmation time that does not exist yet.
type AddRows<'a> = &'a mut dyn FnMut(&Applied<'_>) -> Option<usize>;

/// Result of a scan.
pub(super) struct Scanned {
    pub(super) progress: Progress,
    /// Whether the next transaction needs a confirmation time that does not exist yet.
    pub(super) is_deferred: bool,
}

/// Time of the first commit whose leader is at least two rounds later. That time is a median of
/// checkpoints that follow the leader of `record`, so a standstill before that leader is included.
pub(crate) fn confirmation_time(store: &dyn Store, record: &CommitRecord) -> Option<Time> {
    let archive = Archive::new(store);
    let mut later = (record.index.0 + 1..).map_while(|index| archive.record(CommitIndex(index)));
    later.find(|later| record.leader.round.is_older(1, later.leader.round)).map(|later| later.time)
}

/// The rules that give the keys which a transaction has in the time index. Rows of version 1 get
/// the new values too, unless their keys would change.
pub(crate) fn rules_at(
    position: LedgerPosition,
    version_1_end: LedgerPosition,
    body: &Body,
    clock: CommitClock<'_>,
) -> Rules {
    let keys = |rules: Rules| rules.final_keys(body.payload.reading()?, body.time, clock);
    let is_old = position < version_1_end && keys(Rules::V1) != keys(Rules::V2);
    if is_old { Rules::V1 } else { Rules::LATEST }
}

/// Reads a limited part of the ledger from `from` up to commit `last`. Returns `None` if the store
/// pruned that part meanwhile.
pub(super) fn scan(
    store: &dyn Store,
    from: LedgerPosition,
    last: CommitIndex,
    add: AddRows<'_>,
) -> Result<Option<Scanned>, MissingCommit> {
    match scan_stored(store, from, last, add) {
        Err(MissingCommit(commit)) if commit < Archive::new(store).lowest() => Ok(None),
        scanned => scanned.map(Some),
    }
}

fn scan_stored(
    store: &dyn Store,
    mut next: LedgerPosition,
    last: CommitIndex,
    add: AddRows<'_>,
) -> Result<Scanned, MissingCommit> {
    let archive = Archive::new(store);
    let mut work = 0;
    loop {
        let commit = next.commit();
        let record = archive.record(commit).ok_or(MissingCommit(commit))?;
        let leaves = archive.leaves(commit).ok_or(MissingCommit(commit))?;
        let confirmed = || confirmation_time(store, &record);
        let clock = CommitClock { committed: record.time, confirmed: &confirmed };
        let progress = |next| Progress { next, commit, id: record.id() };
        let unread = (0..).zip(&leaves).skip(next.leaf() as usize);
        for (number, leaf) in unread.filter(|(_, leaf)| leaf.outcome == Outcome::Applied) {
            let position = LedgerPosition::new(commit, number);
            if work >= WORK_MAX {
                return Ok(Scanned { progress: progress(position), is_deferred: false });
            }
            let bytes = store.sealed_body(&leaf.body).ok_or(MissingCommit(commit))?;
            let body = SealedBody::from_shared(&bytes).map_err(|_| MissingCommit(commit))?.body;
            let items = BodyItems::new(body);
            let Some(rows) = add(&Applied { position, leaf, leaves: leaves.len(), items, clock })
            else {
                return Ok(Scanned { progress: progress(position), is_deferred: true });
            };
            work += 1 + rows;
        }
        next = LedgerPosition::new(CommitIndex(commit.0 + 1), 0);
        work += 1;
        if commit >= last || work >= WORK_MAX {
            return Ok(Scanned { progress: progress(next), is_deferred: false });
        }
    }
}
