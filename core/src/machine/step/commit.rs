//! Commit: a committed leader orders transactions, which are executed and recorded.
//!
//! Invariant: the transactions of one leader are recorded in as few commit records as hold them.

use alloc::{sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    consensus::Ordered,
    dag::Orderable,
    epochs::Closing,
    execution::{CommitHeader, OrderedTx, Recorded, fill_positions},
    interface::{Context, Event, Table, Timer},
};
use crate::{
    checkpoint::VerifiedCheckpoint, commit::CommitRecord, digest::TxId, params::LEAVES_MAX,
    tx::Bundle,
};

impl Components {
    /// Commits a leader. Returns the checkpoints that are accepted now, because what they waited
    /// for no longer counts.
    pub(super) fn commit(
        &mut self,
        leader: &VerifiedCheckpoint,
        cx: &mut Context<'_>,
    ) -> Vec<Arc<VerifiedCheckpoint>> {
        let leader_ref = leader.reference();
        let Ordered { time, transactions, accepted, .. } = self.order(leader, cx);
        let mut next_config = self.config_after_leader(cx);
        self.epochs.progress_at = cx.now;
        let transactions = transactions.iter().map(|id| self.load(id, cx)).collect();
        let transactions =
            fill_positions(transactions, |tx: &OrderedTx| (tx.body().issuer, tx.body().sequence));
        let parts = split_into_records(&transactions, |tx| {
            tx.body().payload.bundle().map_or(1, |bundle| bundle.members().len())
        });
        let count = parts.len();
        let state = self.consensus.engine.state();
        for (number, part) in parts.into_iter().enumerate() {
            let last = number + 1 == count;
            // A node that started from a snapshot of the last leader would commit further ones.
            let has_snapshot =
                last && next_config.is_none() && self.execution.chain.is_window_root_due();
            let window_root = has_snapshot.then(|| state.window_root());
            let header = CommitHeader { leader: leader_ref, time, last, window_root };
            let record = self.record(&header, part, cx);
            if has_snapshot {
                self.execution.keep_snapshot(&record, &state, cx);
            }
            if let Some(config) = next_config.take_if(|_| last)
// The transactions of this leader can have replaced the pending config.
&& self.execution.pending(cx.shared).is_some_and(|(one, _)| one.config == config)
            {
                self.epochs.close(Closing::new(config, Arc::unwrap_or_clone(record)), cx);
            }
        }
        let ids = || transactions.iter().map(|tx| tx.id);
        // A single validator waits for no other checkpoints, so its window needs no limit.
        if cx.shared.committee.len() > 1 {
            self.mempool.scheduler.handle_commit(cx.now, ids());
        }
        if !self.mempool.scheduler.is_idle() {
            cx.timers.set(Timer::Turn, cx.now);
        }
        let stale = self.dag.finish_commit(ids(), leader_ref.round, cx);
        if !stale.is_empty() {
            cx.out.events.push(Event::Stale { ids: stale });
        }
        self.consensus.known.forget(self.consensus.engine.gc_round());
        self.dag.tangle.prune_frontier(self.consensus.engine.lowest_useful_round(), cx.reads);
        let committed = self.execution.chain.time();
        self.open_bodies.review(leader_ref.round, committed, self.dag.tangle.next(), cx);
        let unordered_from = self.dag.tangle.unordered_from();
        let bounds = self.log_bounds(cx);
        if let Some(pruned) = self.execution.finish_commit(&state, unordered_from, bounds, cx) {
            self.forget_pruned(&pruned);
        }
        let floor = self.execution.floor.position;
        let signers = self.open_bodies.signers();
        self.execution.unused_keys.sweep(cx.now, floor, signers, &mut cx.tables());
        self.enforce_node_policy(cx);
        accepted
    }

    /// The order that a leader decides.
    fn order(&mut self, leader: &VerifiedCheckpoint, cx: &mut Context<'_>) -> Ordered {
        let tangle = &self.dag.tangle;
        let reads = cx.reads;
        let tables = cx.tables();
        let stored = |id: &TxId| {
            let attachment = reads.entry(id)?.attachment;
            Some(Orderable {
                parents: attachment.parents,
                anchor_round: attachment.anchor.round,
                ordered: tables.bytes(Table::Ordered, id.as_bytes()).is_some(),
            })
        };
        self.consensus.engine.sequence(leader, &|id| tangle.orderable(id).or_else(|| stored(id)))
    }

    /// An ordered transaction with its body, from the live DAG or from the store.
    pub(super) fn load(&self, id: &TxId, cx: &Context<'_>) -> OrderedTx {
        match self.dag.tangle.transaction(id) {
            Some(tx) => OrderedTx::live(tx.clone()),
            None => OrderedTx::stored(id, cx.reads),
        }
    }

    /// Executes transactions and records them in one commit.
    pub(super) fn record(
        &mut self,
        header: &CommitHeader,
        transactions: &[OrderedTx],
        cx: &mut Context<'_>,
    ) -> Arc<CommitRecord> {
        let Recorded { record, leaves, divergence } =
            self.execution.record(header, transactions, cx);
        for void in leaves.iter().filter(|leaf| leaf.outcome.is_void()) {
            self.dag.tangle.mark_void(&void.tx);
        }
        self.open_bodies.handle_commit(transactions, &leaves, cx);
        if let Some(divergence) = divergence {
            self.stop_at_divergence(divergence, cx);
        }
        record
    }
}

/// Splits the output of a leader into at least one record. Each takes transactions while their
/// positions fit into [`LEAVES_MAX`], because cursors of clients number the members of bundles too.
fn split_into_records<T>(mut rest: &[T], positions: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut records = Vec::new();
    loop {
        let mut used = 0;
        let overflow = rest.iter().position(|tx| {
            used += positions(tx);
            used > LEAVES_MAX
        });
        let Some(overflow) = overflow else {
            records.push(rest);
            return records;
        };
        let record;
        (record, rest) = rest.split_at(overflow);
        records.push(record);
    }
}

// Each transaction fits into an empty record, so that the split advances.
const _: () = assert!(Bundle::MEMBERS_MAX <= LEAVES_MAX);

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::{Bundle, LEAVES_MAX, split_into_records};

    proptest! {
        #[test]
        fn records_are_as_full_as_their_positions_allow(
            sizes in vec(prop_oneof![Just(1), Just(512), 1..=Bundle::MEMBERS_MAX], 0..80),
        ) {
            let records = split_into_records(&sizes, |size| *size);
            prop_assert_eq!(&records.concat(), &sizes);
            prop_assert!(!records.is_empty());
            for (number, record) in records.iter().enumerate() {
                let used: usize = record.iter().sum();
                prop_assert!(used <= LEAVES_MAX);
                let is_full = |next: &&[usize]| used + next[0] > LEAVES_MAX;
                prop_assert!(records.get(number + 1).is_none_or(is_full));
            }
        }
    }
}
