//! Step: handles one input, and all work that it makes possible.
//!
//! ```text
//! transaction -> parents attached? -> room in the admission window? -> attach -> broadcast
//!                     | no                     | no                      |
//!                     v                        v                         v
//!                solidifier              admission queue        checkpoints that cite it count,
//!                                                               leaders commit, rounds advance
//! ```
//!
//! Architecture invariant: only `dispatch`, `restore` and this module know more than one component.
//! Calls go downwards alone: `dispatch`, this file, then `peers`, `reports`, `inventory`,
//! `renewal`, `recovery`, `sync_requests`, `sync_start`, `sync_method`, `sync_apply`, `rounds`,
//! `commit`, `compare`, `far_anchors`, `rest`, `attach`, `keys`, `epoch_status`, `handover`.

mod attach;
mod commit;
mod compare;
mod epoch_status;
mod far_anchors;
mod handover;
mod inventory;
mod join;
mod keys;
mod node_policy;
mod peers;
mod recovery;
mod renewal;
mod reports;
mod rest;
mod rounds;
mod split;
mod sync_apply;
mod sync_method;
mod sync_requests;
mod sync_start;

use alloc::{sync::Arc, vec::Vec};
use core::cmp::Ordering;

use super::{
    components::Components,
    consensus::CheckpointStatus,
    interface::{Context, Source, SubmitRefusal, Timer},
    mempool::ReadyTx,
    network::Item,
};
use crate::{
    admit::Verified, checkpoint::VerifiedCheckpoint, digest::TxId, time::Span, units::Position,
};

impl Components {
    /// Adds a verified transaction: attaches it, or keeps it until its parents are here and the
    /// admission window has room.
    pub(super) fn add_transaction(
        &mut self,
        source: Source,
        tx: Arc<Verified>,
        absent_below: Position,
        cx: &mut Context<'_>,
    ) {
        if self.finish_early(source, &tx, absent_below, cx) {
            return;
        }
        let id = tx.id();
        if self.mempool.scheduler.contains(&id) {
            if source == Source::Local {
                self.mempool.scheduler.mark_local(&id);
            }
        } else if self.mempool.solidifier.contains(&id) && source != Source::Local {
            // Known, and its parents are requested. A local submission is told which one lacks.
            self.network.requests.record_parents(source, true);
        } else if self.has_far_anchor(&tx, cx) {
            self.reject_far(source, &tx, cx);
        } else if self.is_useless(source, &tx) {
            self.reject_ancestors(id, source);
        } else if let missing = self.missing_parents(source, &tx, cx)
            && !missing.is_empty()
        {
            self.network.requests.record_parents(source, true);
            self.wait_for_parents(source, tx, &missing, cx);
        } else {
            self.network.requests.record_parents(source, false);
            let ready = ReadyTx { absent_below, ..ReadyTx::new(tx, source, cx.now) };
            self.attach_ready([ready].into(), Vec::new(), cx);
            self.admit_queued(cx);
        }
    }

    /// Refuses a local submission that this node could not bring to an outcome.
    fn check_submission(&self, tx: &Verified, cx: &mut Context<'_>) -> Result<(), SubmitRefusal> {
        if self.is_joining() {
            return Err(SubmitRefusal::Behind);
        }
        self.open_bodies.check_room(tx, &cx.tables())
    }

    /// Handles a transaction that is refused or attached, or that arrives during state sync: then
    /// only those of certified commits are taken. Returns false for any other.
    fn finish_early(
        &mut self,
        source: Source,
        tx: &Arc<Verified>,
        absent_below: Position,
        cx: &mut Context<'_>,
    ) -> bool {
        let id = tx.id();
        if source == Source::Local
            && let Err(reason) = self.check_submission(tx, cx)
        {
            cx.refuse(id, source, reason);
            return true;
        }
        if let Some(position) = self.dag.find(&id, absent_below, cx.reads) {
            if source == Source::Local {
                self.open_bodies.add_again(tx, self.execution.anchor.round, cx);
            }
            cx.acknowledge_again(source, tx.clone(), position);
            return true;
        }
        if let Source::Answer(peer) = source {
            let is_known =
                self.mempool.solidifier.contains(&id) || self.dag.tangle.is_redundant(&id);
            let is_new = !is_known && !self.is_useless(source, tx);
            self.network.requests.record_progress(cx.now, peer, is_new);
        }
        if !self.sync.is_active() {
            return false;
        }
        if source == Source::Local {
            cx.refuse(id, source, SubmitRefusal::Behind);
        } else if self.sync.add_body(tx, source) {
            self.continue_sync(cx);
        }
        true
    }

    /// Whether a queued transaction can still be attached: meanwhile it may have arrived on another
    /// way, or its parents may have expired.
    fn is_still_ready(&mut self, ready: &ReadyTx, cx: &mut Context<'_>) -> bool {
        let ReadyTx { tx, source, absent_below, .. } = ready;
        if self.sync.is_active() || self.dag.find(&tx.id(), *absent_below, cx.reads).is_some() {
            self.finish_early(*source, tx, Position::ZERO, cx);
            return false;
        }
        let missing = self.missing_parents(*source, tx, cx);
        if !missing.is_empty() {
            self.wait_for_parents(*source, tx.clone(), &missing, cx);
        }
        missing.is_empty()
    }

    /// Attaches queued transactions as long as the admission window has room.
    pub(super) fn admit_queued(&mut self, cx: &mut Context<'_>) {
        while let Some(ready) = self.mempool.scheduler.next(cx.now, self.dag.citations.in_flight())
        {
            self.attach_ready(Vec::new(), [ready].into(), cx);
        }
        if let Some(due) = self.mempool.scheduler.due(cx.now, self.dag.citations.in_flight()) {
            cx.timers.set(Timer::Turn, due);
        }
        self.apply_backpressure(cx);
    }

    /// Attaches `admitted` transactions, ancestors first, and admits or queues `entering` ones,
    /// with all that waited for either. Then handles the checkpoints that count now.
    fn attach_ready(
        &mut self,
        mut entering: Vec<ReadyTx>,
        mut admitted: Vec<ReadyTx>,
        cx: &mut Context<'_>,
    ) {
        let pace = (self.is_awake(cx), self.is_slowed(cx));
        let mut accepted = Vec::new();
        loop {
            for ready in admitted.drain(..) {
                if ready.was_queued && !self.is_still_ready(&ready, cx) {
                    continue;
                }
                let id = ready.tx.id();
                let anchor = ready.tx.transaction().attachment.anchor.round;
                if self.attach(ready, cx) {
                    accepted.extend(self.consensus.engine.handle_tip(&id, anchor));
                    entering.extend(self.mempool.solidifier.resolve(&id));
                }
            }
            let Some(mut ready) = entering.pop() else { break };
            ready.flow = self.flow_of(&ready, cx);
            let in_flight = self.dag.citations.in_flight();
            if self.mempool.scheduler.try_admit(cx.now, in_flight, &ready) {
                admitted.push(ready);
            } else if self.is_urgent(&ready) {
                self.mempool.scheduler.charge_urgent(cx.now, &ready);
                let parents = ready.tx.transaction().attachment.transactions();
                admitted.extend(self.mempool.scheduler.take_with_ancestors(cx.now, parents));
                // Other nodes may still queue it, and its parents may have expired.
                admitted.push(ReadyTx { is_offered: false, was_queued: true, ..ready });
            } else {
                let id = ready.tx.id();
                self.enqueue(ready, cx);
                if self.mempool.scheduler.contains(&id) {
                    entering.extend(self.mempool.solidifier.resolve(&id));
                }
            }
        }
        // Rounds depend on nothing else that can have changed.
        let has_new_pace = (self.is_awake(cx), self.is_slowed(cx)) != pace;
        if !accepted.is_empty() || has_new_pace || self.rest.is_resting() {
            self.accept_checkpoints(accepted, None, cx);
            self.advance_rounds(cx);
        }
    }

    /// Adds a verified checkpoint, and requests what it depends on.
    pub(super) fn add_checkpoint(
        &mut self,
        source: Source,
        checkpoint: Arc<VerifiedCheckpoint>,
        cx: &mut Context<'_>,
    ) {
        if !self.compare_checkpoint(&checkpoint, cx) {
            return;
        }
        let reference = checkpoint.reference();
        let peer = source.peer();
        match reference.round.epoch().cmp(&cx.shared.epoch.number()) {
            Ordering::Equal => {}
            Ordering::Less if !self.sync.is_active() => {
                return Self::add_late_vote(&checkpoint, cx);
            }
            Ordering::Less | Ordering::Greater => {
                return self.sync.add_checkpoint(source, checkpoint);
            }
        }
        self.consensus.reached.note(reference);
        if let Some(author) = peer.and_then(|peer| cx.shared.committee.author_of(&peer)) {
            self.consensus.known.note(author, reference);
        }
        if self.consensus.recall(&reference, cx) {
            self.ask_validators(cx);
        }
        if self.sync.is_active() {
            return self.sync.add_checkpoint(source, checkpoint);
        }
        self.find_out_if_behind(reference.round, cx);
        let tangle = &self.dag.tangle;
        let reads = cx.reads;
        let added = self.consensus.add(checkpoint, &|id| tangle.anchor_of(id, reads), cx);
        if let CheckpointStatus::Waiting { tips, .. } = added.status {
            let missing = self.admit_cited(tips, cx);
            if !missing.is_empty() {
                // Requests without a peer or without room are sent when the timer fires.
                cx.timers.set(Timer::Ask, cx.now + cx.shared.ask_delay());
            }
            // With a configured rate, queued transactions arrive too late for rounds. In a queue
            // that waits for commits they arrive soon, and a request would bring them twice.
            let is_rated = self.mempool.scheduler.waits_for_rate();
            let delay = if is_rated { Span::default() } else { cx.shared.ask_delay() };
            for (tip, peer) in missing.into_iter().zip(peer.into_iter().cycle()) {
                self.network.request_after(delay, Item::Ancestors(tip), peer, cx);
            }
            // It may need another version of a slot, and the ancestors of that version.
            if !self.consensus.engine.missing().is_empty() {
                let due = self.consensus.requests.handle_missing(cx.now, peer);
                cx.timers.set(Timer::Catchup, due);
            }
        }
        self.accept_checkpoints(added.accepted, peer, cx);
        self.advance_rounds(cx);
    }

    /// Attaches those of `tips` that are queued, with their ancestors. Returns the others.
    fn admit_cited(&mut self, tips: Vec<TxId>, cx: &mut Context<'_>) -> Vec<TxId> {
        let is_queued = |tip: &TxId| self.mempool.scheduler.contains(tip);
        let (queued, missing): (Vec<TxId>, Vec<TxId>) = tips.into_iter().partition(is_queued);
        if !queued.is_empty() {
            let admitted = self.mempool.scheduler.take_with_ancestors(cx.now, queued);
            self.attach_ready(Vec::new(), admitted, cx);
            self.apply_backpressure(cx);
        }
        missing
    }
}
