//! State sync, application: verified commits, bodies and parts of the ledger become the state from
//! which consensus continues.
//!
//! Invariant: a commit is written with its bodies in one step, in the order of commits. Consensus
//! continues only when the store has everything that the offer names.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    execution::{Archive, CommitHeader, Ledger, OrderedTx, address_index, consumed_key},
    interface::{
        By, Context, Event, Source, StateKey, SyncStatus, TIMER_MIN, Table, Timer, WaitsFor,
    },
    sync::{Commit, PendingCommit, Stage},
};
use crate::{admit::Verified, commit::Leaf, digest::TxId, units::CommitIndex};

impl Components {
    /// Gives up the own ledger for the snapshot. That waits for the first data, because a peer can
    /// offer a snapshot and withhold it.
    pub(super) fn begin_replacing(&mut self, cx: &mut Context<'_>) {
        let Stage::Fetching(fetch) = &mut self.sync.stage else { return };
        if core::mem::replace(&mut fetch.has_replaced, true) {
            return;
        }
        let snapshot = fetch.target.record.index;
        let is_compared = fetch.is_compared;
        let emptied = core::mem::take(&mut fetch.emptied);
        self.note_snapshot(snapshot, is_compared, cx);
        self.execution.snapshots.clear(&mut cx.tables());
        let mut tables = cx.tables();
        tables.write_state(StateKey::Syncing, &[1_u8]);
        for range in emptied {
            Ledger::replace_part(range, &Vec::new(), &mut tables);
            Ledger::state_root(&mut tables);
        }
    }

    /// Applies the next commits whose bodies are here.
    pub(super) fn apply_complete_commits(&mut self, cx: &mut Context<'_>) {
        loop {
            let Stage::Fetching(fetch) = &mut self.sync.stage else { return };
            let next = if fetch.has_jumped {
                CommitIndex(self.execution.chain.last().index.0 + 1)
            } else {
                fetch.from
            };
            let by = fetch.by;
            let follows_offer = fetch.target.offer.is_some();
            let Some(PendingCommit { commit, bodies, proof, .. }) = fetch.ready(next) else {
                return;
            };
            let own = self.execution.chain.vote();
            if !fetch.has_jumped
                && let Some(offer) = &fetch.target.offer
            {
                if Self::contradicts_mountain(&offer.mountain, cx) {
                    return self.stop_sync(own, cx);
                }
                fetch.has_jumped = true;
                let mountain = offer.mountain.clone();
                self.begin_replacing(cx);
                self.execution.chain.jump(&commit.record, mountain, &mut cx.tables());
            } else if commit.record.previous != own.id {
                // The validator has left the history of that proof. The stall ends the replay.
                if fetch.target.lacks_consensus {
                    return;
                }
                return self.stop_sync(own, cx);
            }
            if self.precedes_its_epoch(&commit.record) {
                return self.stop_sync(own, cx);
            }
            if let Some(proof) = proof {
                cx.tables().write_state(StateKey::SyncProof, &proof);
            }
            if follows_offer {
                self.execution.snapshots.clear(&mut cx.tables());
            }
            // A commit is reported once it is on disk.
            cx.out.durable = true;
            let transactions = self.attach_bodies(&commit, bodies, cx);
            for leaf in &commit.leaves {
                self.dag.citations.remove(&leaf.tx);
            }
            match by {
                By::Commits => self.execute(&commit, &transactions, cx),
                By::Snapshot => self.adopt(commit, &transactions, cx),
            }
        }
    }

    /// Attaches the new transactions of a commit, parents first. The order of a commit differs from
    /// that, because it sorts each issuer's bodies by sequence. Returns all in the order of the
    /// commit.
    fn attach_bodies(
        &mut self,
        commit: &Commit,
        mut bodies: BTreeMap<TxId, (Arc<Verified>, Source)>,
        cx: &mut Context<'_>,
    ) -> Vec<OrderedTx> {
        let load = |leaf: &Leaf| match bodies.get(&leaf.tx) {
            Some((tx, _)) => OrderedTx::live(tx.clone()),
            None => self.load(&leaf.tx, cx),
        };
        let transactions = commit.leaves.iter().map(load).collect();
        for leaf in &commit.leaves {
            // Each is on the stack twice: to push its parents, then to be attached after them.
            let mut stack = Vec::from([(leaf.tx, false)]);
            while let Some((id, has_parents)) = stack.pop() {
                if has_parents {
                    if let Some((tx, source)) = bodies.remove(&id) {
                        self.attach_closed(source, tx, cx);
                    }
                } else if let Some((tx, _)) = bodies.get(&id) {
                    stack.push((id, true));
                    let parents = tx.transaction().attachment.transactions();
                    stack.extend(parents.map(|parent| (parent, false)));
                }
            }
        }
        transactions
    }

    /// Executes a commit, and compares the result with what the committee certified.
    fn execute(&mut self, commit: &Commit, transactions: &[OrderedTx], cx: &mut Context<'_>) {
        let record = &commit.record;
        let header = CommitHeader {
            leader: record.leader,
            time: record.time,
            last: record.last,
            window_root: record.window_root,
        };
        let own = self.record(&header, transactions, cx);
        if own.id() != record.id() {
            self.stop_sync(own.vote(), cx);
        }
    }

    /// Writes a commit whose effects are in the ledger that state sync fetches.
    fn adopt(&mut self, commit: Commit, transactions: &[OrderedTx], cx: &mut Context<'_>) {
        let Commit { record, leaves } = commit;
        self.execution.select_rules(record.leader.round.epoch(), cx);
        // A commit that was written before a crash was reported then.
        let is_new = Archive::new(cx.reads).record(record.index).is_none();
        let mut tables = cx.tables();
        self.execution.chain.adopt(&record, &leaves, &mut tables);
        for (tx, leaf) in transactions.iter().zip(&leaves) {
            if leaf.outcome.consumes_sequence() {
                let key = consumed_key(&tx.body().issuer, tx.body().sequence);
                tables.write(Table::Consumed, &key, &leaf.tx);
            }
        }
        let bodies = transactions.iter().map(OrderedTx::body);
        address_index::insert_all(record.index, &leaves, bodies, &mut tables);
        self.open_bodies.handle_commit(transactions, &leaves, cx);
        if is_new {
            let record = Arc::new(record);
            let leaves = leaves.into();
            cx.out.events.push(Event::Committed { record, leaves });
        }
    }

    /// Writes the state of consensus if everything that the target names is here. Returns whether
    /// it is.
    pub(super) fn install_if_complete(&mut self, cx: &mut Context<'_>) -> bool {
        let at = self.execution.chain.last().index;
        let Stage::Fetching(fetch) = &mut self.sync.stage else { return false };
        if fetch.target.lacks_consensus
            || !fetch.is_ledger_here(at)
            || !fetch.missing_checkpoints().is_empty()
        {
            return false;
        }
        let mut tables = cx.tables();
        let index = fetch.target.record.index;
        let by = fetch.by;
        let from = fetch.from;
        let since = fetch.since;
        let waits_for = WaitsFor::Disk;
        let status = SyncStatus { by, from, at: index, to: index, parts: 0, since, waits_for };
        self.consensus.write_start(fetch.target.consensus.clone(), &mut tables);
        tables.write_state(StateKey::NextVote, &CommitIndex(index.0 + 1));
        tables.remove_state(StateKey::Syncing);
        if let Some(offer) = &fetch.target.offer {
            let root = Some(Ledger::state_root(&mut tables));
            assert_eq!(root, offer.record.state_root, "every part was checked");
            let certified = offer.certificate.vote.index.0.to_be_bytes();
            tables.write(Table::Certificate, &certified, &offer.certificate);
            let floor = &self.execution.floor;
            if by == By::Snapshot {
                floor.raised_to(offer.state.window).write(&mut tables);
                self.keys.missing.begin_audit(&mut tables);
            }
            for checkpoint in fetch.causal_history() {
                floor.write_checkpoint(&checkpoint, &mut tables);
            }
            self.execution.snapshots.clear(&mut tables);
            self.execution.snapshots.keep(index, offer.state.clone(), &mut tables);
        }
        cx.out.durable = true;
        self.sync.stage = Stage::Arrived(status);
        cx.timers.set(Timer::Sync, cx.now + TIMER_MIN);
        true
    }
}
