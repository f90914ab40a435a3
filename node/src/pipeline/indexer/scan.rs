//! Scan of commits: converts applied data transactions to rows of the time index.

use weft_core::{
    codec::Decode as _,
    commit::Leaf,
    machine::Archive,
    outcome::Outcome,
    time::Time,
    tx::{Payload, SealedBody},
    units::CommitIndex,
};
use weft_formats::{RowKey, final_keys};
use weft_storage::{
    Store,
    time_index::{IndexBatch, LedgerPosition, Progress, Row, RowOrder},
};

/// Number of commits, transactions and rows after which a scan ends, even inside of a commit.
const WORK_MAX: usize = 16_384;

/// The store lacks data above its retention floor.
#[derive(Debug, thiserror::Error)]
#[error("the store lacks data of commit {0}")]
pub(super) struct MissingCommit(CommitIndex);

/// Reads a limited part of the ledger from `from` up to commit `last`. Returns `None` if the store
/// pruned that part meanwhile.
pub(super) fn scan(
    store: &dyn Store,
    from: LedgerPosition,
    last: CommitIndex,
) -> Result<Option<(IndexBatch, Progress)>, MissingCommit> {
    match scan_stored(store, from, last) {
        Err(MissingCommit(commit)) if commit < Archive::new(store).lowest() => Ok(None),
        scanned => scanned.map(Some),
    }
}

fn scan_stored(
    store: &dyn Store,
    mut next: LedgerPosition,
    last: CommitIndex,
) -> Result<(IndexBatch, Progress), MissingCommit> {
    let (archive, mut batch, mut work) = (Archive::new(store), IndexBatch::default(), 0);
    loop {
        let commit = next.commit();
        let record = archive.record(commit).ok_or(MissingCommit(commit))?;
        let leaves = archive.leaves(commit).ok_or(MissingCommit(commit))?;
        for leaf in leaves.iter().skip(next.leaf() as usize) {
            if work >= WORK_MAX {
                return Ok((batch, Progress { next, commit, id: record.id() }));
            }
            let rows = add_leaf(store, leaf, next, record.time, &mut batch);
            work += 1 + rows.ok_or(MissingCommit(commit))?;
            next.0 += 1;
        }
        next = LedgerPosition::new(CommitIndex(commit.0 + 1), 0);
        work += 1;
        if commit >= last || work >= WORK_MAX {
            return Ok((batch, Progress { next, commit, id: record.id() }));
        }
    }
}

/// Returns the number of added rows; `None` if the body is missing.
fn add_leaf(
    store: &dyn Store,
    leaf: &Leaf,
    position: LedgerPosition,
    committed: Time,
    batch: &mut IndexBatch,
) -> Option<usize> {
    if leaf.outcome != Outcome::Applied {
        return Some(0);
    }
    let body = SealedBody::from_bytes(&store.sealed_body(&leaf.body)?).ok()?.body;
    let Payload::Data(data) = body.payload else { return Some(0) };
    let keys = final_keys(&data, body.time, committed);
    let row = |&RowKey { time, item, part }: &RowKey| Row {
        order: RowOrder { time, position, item, part },
        tx: leaf.tx,
    };
    batch.add(data.stream, body.issuer, keys.iter().map(row));
    Some(keys.len())
}
