//! Scan of commits: converts applied data transactions to rows of the time index.

use weft_core::{
    codec::Decode as _,
    commit::CommitRecord,
    digest::{BodyId, TxId},
    machine::Archive,
    outcome::Outcome,
    time::Time,
    tx::{Payload, SealedBody},
    units::CommitIndex,
};
use weft_formats::{BodyItems, CommitClock, RowKey, Rules};
use weft_storage::{
    Store,
    time_index::{IndexBatch, LedgerPosition, Progress, Row, RowOrder},
};

/// Number of commits, transactions and rows after which a scan ends, even inside of a commit.
const WORK_MAX: usize = 16_384;

/// Number of transactions up to which a query reads the leaves of a commit for one row. The rows of
/// a bundle in such a commit omit the transaction id, which would be two thirds of their size.
const SHORT_COMMIT: usize = 64;

/// The store lacks data above its retention floor.
#[derive(Debug, thiserror::Error)]
#[error("the store lacks data of commit {0}")]
pub(super) struct MissingCommit(CommitIndex);

/// Result of a scan.
pub(super) struct Scanned {
    pub(super) batch: IndexBatch,
    /// Grants that the scanned transactions created, changed or revoked.
    pub(super) grants: Vec<BodyId>,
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

/// Reads a limited part of the ledger from `from` up to commit `last`. Returns `None` if the store
/// pruned that part meanwhile.
pub(super) fn scan(
    store: &dyn Store,
    from: LedgerPosition,
    last: CommitIndex,
) -> Result<Option<Scanned>, MissingCommit> {
    match scan_stored(store, from, last) {
        Err(MissingCommit(commit)) if commit < Archive::new(store).lowest() => Ok(None),
        scanned => scanned.map(Some),
    }
}

fn scan_stored(
    store: &dyn Store,
    mut next: LedgerPosition,
    last: CommitIndex,
) -> Result<Scanned, MissingCommit> {
    let (archive, mut batch, mut work) = (Archive::new(store), IndexBatch::default(), 0);
    let mut grants = Vec::new();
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
                return Ok(Scanned {
                    batch,
                    grants,
                    progress: progress(position),
                    is_deferred: false,
                });
            }
            work += 1;
            let bytes = store.sealed_body(&leaf.body).ok_or(MissingCommit(commit))?;
            let body = SealedBody::from_shared(&bytes).map_err(|_| MissingCommit(commit))?.body;
            match &body.payload {
                Payload::GrantIssuance(_) => grants.push(leaf.body),
                Payload::GrantUpdate(update) => grants.extend(update.grants()),
                _ => {}
            }
            let omits_id = body.payload.bundle().is_some() && leaves.len() <= SHORT_COMMIT;
            let tx = if omits_id { TxId::ZERO } else { leaf.tx };
            let Some(rows) = add_rows(&mut batch, &BodyItems::new(body), position, tx, clock)
            else {
                return Ok(Scanned {
                    batch,
                    grants,
                    progress: progress(position),
                    is_deferred: true,
                });
            };
            work += rows;
        }
        next = LedgerPosition::new(CommitIndex(commit.0 + 1), 0);
        work += 1;
        if commit >= last || work >= WORK_MAX {
            return Ok(Scanned { batch, grants, progress: progress(next), is_deferred: false });
        }
    }
}

/// Adds all rows of a transaction, and returns their number. Adds none if one of them needs a
/// confirmation time that does not exist yet.
fn add_rows(
    batch: &mut IndexBatch,
    items: &BodyItems,
    position: LedgerPosition,
    tx: TxId,
    clock: CommitClock<'_>,
) -> Option<usize> {
    let keys = items.readings().map(|(_, one)| Rules::V2.final_keys(one.data, one.time, clock));
    let keys: Vec<_> = keys.collect::<Option<_>>()?;
    let count = keys.iter().map(Vec::len).sum();
    for ((first, reading), keys) in items.readings().zip(keys) {
        let row = |RowKey { time, item, part }| Row {
            order: RowOrder { time, position, item: first + item, part },
            tx,
        };
        batch.add(reading.data.stream.clone(), items.body().issuer, keys.into_iter().map(row));
    }
    Some(count)
}
