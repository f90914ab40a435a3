//! Time indexer: writes one row of the time index per reading, and keeps the index of names.

use std::{sync::Arc, time::Duration};

use weft_core::{
    digest::{BodyId, TxId},
    machine::Status,
    time::Time,
    tx::Payload,
    units::CommitIndex,
};
use weft_formats::{RowKey, Rules};
use weft_storage::{
    Store, read_for_client,
    time_index::{
        IndexBatch, IndexError, LedgerPosition, Progress, Row, RowOrder, Sweep, TimeIndex,
    },
};

use super::{
    NameIndex,
    follower::{IndexResult, Indexer},
    scan::{self, Applied, Scanned},
};

/// Number of rows that one step of a sweep scans.
const SWEPT_AT_ONCE: usize = 4_096;

/// Number of transactions up to which a query reads the leaves of a commit for one row. The rows of
/// a bundle in such a commit omit the transaction id, which would be two thirds of their size.
const SHORT_COMMIT: usize = 64;

pub(super) struct TimeIndexer {
    index: Arc<TimeIndex>,
    names: Arc<NameIndex>,
    lacks_names: bool,
}

impl TimeIndexer {
    pub(super) const fn new(index: Arc<TimeIndex>, names: Arc<NameIndex>) -> Self {
        Self { index, names, lacks_names: true }
    }
}

impl Indexer for TimeIndexer {
    type Sweep = Sweep;

    const NAME: &'static str = "index";
    const PAUSE: Duration = Duration::from_millis(200);
    const SWEEP_PAUSE: Duration = Duration::ZERO;

    fn progress(&self) -> Result<Option<Progress>, IndexError> {
        self.index.progress()
    }

    fn prepare(
        &mut self,
        store: &dyn Store,
        status: &Status,
        next: LedgerPosition,
    ) -> IndexResult<()> {
        // A snapshot brings Grants without their commits.
        self.lacks_names |=
            status.sync.is_some() || next.commit().max(CommitIndex(1)) < status.lowest;
        if self.lacks_names && status.sync.is_none() {
            read_for_client(store, |store| self.names.rebuild(store))?;
            self.lacks_names = false;
        }
        Ok(())
    }

    fn extend(
        &mut self,
        store: &dyn Store,
        next: LedgerPosition,
        last: CommitIndex,
    ) -> IndexResult<Option<Scanned>> {
        let mut batch = IndexBatch::default();
        let mut grants = Vec::new();
        let mut add = |applied: &Applied<'_>| add_transaction(applied, &mut batch, &mut grants);
        let scanned = read_for_client(store, |store| scan::scan(store, next, last, &mut add))??;
        let Some(scanned) = scanned else { return Ok(None) };
        read_for_client(store, |store| self.names.refresh(store, &grants))?;
        if scanned.progress.next > next {
            self.index.write(&batch, scanned.progress)?;
        }
        Ok(Some(scanned))
    }

    fn begin_sweep(lowest: CommitIndex, horizon: Time) -> Sweep {
        Sweep::new(lowest, horizon)
    }

    fn sweep(&mut self, sweep: Sweep) -> Result<Option<Sweep>, IndexError> {
        self.index.sweep(sweep, SWEPT_AT_ONCE)
    }
}

/// Adds the rows of a transaction, and the Grants that it has created, changed or revoked.
fn add_transaction(
    applied: &Applied<'_>,
    batch: &mut IndexBatch,
    grants: &mut Vec<BodyId>,
) -> Option<usize> {
    let Applied { position, leaf, leaves, ref items, clock } = *applied;
    let body = items.body();
    match &body.payload {
        Payload::GrantIssuance(_) => grants.push(leaf.body),
        Payload::GrantUpdate(update) => grants.extend(update.grants()),
        _ => {}
    }
    let omits_id = body.payload.bundle().is_some() && leaves <= SHORT_COMMIT;
    let tx = if omits_id { TxId::ZERO } else { leaf.tx };
    let keys = items.readings().map(|(_, one)| Rules::V2.final_keys(one.data, one.time, clock));
    let keys: Vec<_> = keys.collect::<Option<_>>()?;
    let count = keys.iter().map(Vec::len).sum();
    for ((first, reading), keys) in items.readings().zip(keys) {
        let row = |RowKey { time, item, part }| Row {
            order: RowOrder { time, position, item: first + item, part },
            tx,
        };
        batch.add(reading.data.stream.clone(), body.issuer, keys.into_iter().map(row));
    }
    Some(count)
}
