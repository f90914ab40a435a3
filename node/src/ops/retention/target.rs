//! Pruning target: the commit below which the history has a given size.

use std::iter::successors;

use weft_core::{
    machine::{Archive, LogEntry, Status},
    params::ORDER_LAG,
    time::Span,
    tx::CommitRef,
    units::{CommitIndex, Position},
};
use weft_storage::Store;

/// Log entries read at once.
const PAGE: usize = 1_024;

/// Extent of the stored history.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StoredHistory {
    pub(super) lowest: CommitIndex,
    pub(super) committed: CommitIndex,
    /// Position of the oldest transaction.
    pub(super) first: Position,
    pub(super) transactions: u64,
    /// Ledger time between the oldest commit and the last one.
    pub(super) age: Span,
    /// Rounds after its anchor in which a transaction can be ordered, at most.
    pub(super) order_lag: u64,
}

impl StoredHistory {
    pub(super) fn read(status: &Status, store: &dyn Store) -> Self {
        let first = store.log(Position::ZERO, 1).first().map_or(status.next, |log| log.position);
        // The first commit has the time of the genesis, which can be much older.
        let oldest = Archive::new(store).record(status.lowest.max(CommitIndex(2)));
        Self {
            lowest: status.lowest,
            committed: status.anchor.index,
            first,
            transactions: status.next.0.saturating_sub(first.0),
            age: oldest.map(|record| status.committed.1.since(record.time)).unwrap_or_default(),
            order_lag: status.epoch.current.config.round_time().scale(ORDER_LAG),
        }
    }

    /// Newest anchor so far and size in bytes of each transaction, oldest first. Only anchors of
    /// this chain count: an invented one would extend the target.
    pub(super) fn log(self, store: &dyn Store) -> impl Iterator<Item = (CommitIndex, u64)> {
        let next = move |page: &Vec<LogEntry>| {
            Some(store.log(Position(page.last()?.position.0 + 1), PAGE))
        };
        let entries = successors(Some(store.log(self.first, PAGE)), next).flatten();
        let is_genuine = move |anchor: CommitRef| {
            let record = || Archive::new(store).record(anchor.index);
            anchor.index < self.lowest || record().is_some_and(|it| it.reference() == anchor)
        };
        entries.scan(CommitIndex::ZERO, move |newest, entry| {
            let anchor = entry.attachment.anchor;
            if anchor.index > *newest && is_genuine(anchor) {
                *newest = anchor.index;
            }
            Some((*newest, store.stored_bytes(&entry).into()))
        })
    }

    /// The commit below which about `bytes` of the `used_bytes` of the store lie.
    ///
    /// The smaller of two estimates counts: the size of the transactions, and the same share of all
    /// commits and transactions. The first alone would ignore the commits of a quiet network, the
    /// second alone that the oldest transactions can be the largest.
    pub(super) fn target(
        &self,
        mut bytes: u64,
        used_bytes: u64,
        log: impl Iterator<Item = (CommitIndex, u64)>,
    ) -> CommitIndex {
        let all = self.transactions + self.committed.0.saturating_sub(self.lowest.0);
        let mut items = bytes / (used_bytes / all.max(1)).max(1);
        let mut target = self.lowest.0 + 1;
        for (anchor, size) in log {
            // A transaction stays while a stored commit could have ordered it.
            let commits = anchor.0.saturating_add(self.order_lag + 1).saturating_sub(target);
            if commits >= items {
                break;
            }
            target += commits;
            bytes = bytes.saturating_sub(size);
            items = if bytes == 0 { 0 } else { items - commits - 1 };
        }
        CommitIndex(target + items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The target for a tenth of a store of 1 GB with 100,000 commits.
    fn tenth(anchors: std::ops::Range<u64>, size: u64) -> u64 {
        let history = StoredHistory {
            lowest: CommitIndex(1),
            committed: CommitIndex(100_001),
            transactions: anchors.end - anchors.start,
            order_lag: ORDER_LAG,
            ..StoredHistory::default()
        };
        history.target(100_000_000, 1_000_000_000, anchors.map(|at| (CommitIndex(at), size))).0
    }

    #[test]
    fn the_target_follows_the_distribution_of_the_data() {
        assert_eq!(tenth(0..100_000, 3_000), 10_301, "steady load");
        assert_eq!(tenth(0..100_000, 25_000), 4_000 + ORDER_LAG, "large transactions");
        assert_eq!(tenth(0..0, 0), 10_002, "commits alone");
        assert_eq!(tenth(75_000..100_000, 3_000), 12_502, "an idle period first");
    }
}
