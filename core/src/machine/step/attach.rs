//! Attaching: the steps of one transaction, and the conditions for them.

use alloc::{sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    dag::AttachFlags,
    execution::{Execution, UnusedKeys},
    interface::{Context, Event, Shared, Source, SubmitRefusal, Timer},
    mempool::ReadyTx,
    network::Item,
};
use crate::{
    address::Address,
    admit::Verified,
    digest::{KeyId, NodeId, TxId},
    keys::PublicKey,
};

impl Components {
    /// Attaches a transaction whose parents are attached or expired, and broadcasts it. Returns
    /// false if it was rejected.
    pub(super) fn attach(&mut self, ready: ReadyTx, cx: &mut Context<'_>) -> bool {
        if self.reject_deleted_key(&ready, cx) {
            return false;
        }
        let allowed = self.check_epoch(&ready, cx).and_then(|()| self.check_room(&ready, cx));
        let ReadyTx { tx, source, flow, since, is_offered, was_queued, absent_below } = ready;
        if self.is_expired(source, &tx) {
            self.attach_closed(source, tx, cx);
            return true;
        }
        let id = tx.id();
        let flags = AttachFlags {
            is_own: source == Source::Local,
            is_offered,
            is_needed: self.is_awaited(&id),
        };
        let attached =
            match allowed.and_then(|()| self.dag.attach(&tx, flow, flags, absent_below, cx)) {
                Ok(attached) => attached,
                Err(reason) => {
                    let is_redundant = matches!(reason, SubmitRefusal::EnoughAttachments { .. });
                    cx.refuse(id, source, reason);
                    self.network.end_requests(id);
                    self.dag.tangle.mark_redundant(id, is_redundant.then(|| tx.body_id()));
                    return false;
                }
            };
        self.mempool.scheduler.handle_attached(cx.now, id);
        if is_entry(source, cx.shared) {
            self.mempool.scheduler.links.spend(cx.now, tx.bytes().len() as u64);
        }
        self.consensus.budget.note_attached(&tx.transaction().body.payload);
        self.add_keys_of(&tx, cx);
        self.network.end_requests(id);
        // Other nodes did not queue it, so it is new to them.
        let since = if was_queued { cx.now } else { since };
        self.network.broadcast(source, since, &tx, attached.first_of_body, cx);
        if attached.is_own {
            self.open_bodies.add(&tx, Some(attached.position), self.execution.anchor.round, cx);
        }
        cx.write_attached(attached, source);
        true
    }

    /// Checks the limits of open bodies again, which do not count queued submissions.
    fn check_room(&self, ready: &ReadyTx, cx: &mut Context<'_>) -> Result<(), SubmitRefusal> {
        if ready.source != Source::Local || !ready.was_queued || self.is_urgent(ready) {
            return Ok(());
        }
        self.open_bodies.check_room(&ready.tx, &cx.tables())
    }

    /// Rejects an early governance payload, and an anchor that names a later round of an ended
    /// epoch to get its parameters. Nodes judge both at different times, so each has an exception
    /// for transactions that others depend on.
    fn check_epoch(&self, ready: &ReadyTx, cx: &Context<'_>) -> Result<(), SubmitRefusal> {
        let tx = ready.tx.transaction();
        let start = cx.shared.epoch.start;
        if tx.body.payload.is_governance()
            && self.is_before_first_proposal(cx.shared)
            && !self.is_urgent(ready)
        {
            if !self.execution.is_by_governor(&tx.body, cx.reads) {
                return Err(SubmitRefusal::NotGovernor);
            }
            if ready.source == Source::Local && !self.accepts_proposals(cx.shared) {
                return Err(SubmitRefusal::QuorumNeeded);
            }
        }
        let anchor = tx.attachment.anchor.round;
        if anchor < start && anchor.count() > start.count() && !self.is_awaited(&ready.tx.id()) {
            return Err(SubmitRefusal::AnchorOrder);
        }
        Ok(())
    }

    /// Attaches a transaction that a certified commit ordered, or that no commit can order. Its
    /// parents may be missing.
    pub(super) fn attach_closed(
        &mut self,
        source: Source,
        tx: Arc<Verified>,
        cx: &mut Context<'_>,
    ) {
        let attached = self.dag.attach_closed(tx, source == Source::Local, cx);
        self.network.end_requests(attached.tx.id());
        self.add_keys_of(&attached.tx, cx);
        cx.write_attached(attached, source);
    }

    /// Stores the keys in an attached transaction, and keeps its signing key.
    fn add_keys_of(&mut self, tx: &Verified, cx: &mut Context<'_>) {
        for key in tx.transaction().new_keys() {
            self.add_key(key.clone(), cx);
        }
        UnusedKeys::note_signer(&tx.transaction().body, self.dag.tangle.next(), &mut cx.tables());
    }

    /// Rejects a transaction whose signing key was deleted after its verification: peers could not
    /// get the key from this node. Returns whether it did.
    fn reject_deleted_key(&mut self, ready: &ReadyTx, cx: &mut Context<'_>) -> bool {
        let tx = ready.tx.transaction();
        let key = ready.tx.transaction().body.signing_key();
        let is_deleted = tx.seal.key.is_none() && self.execution.unused_keys.is_deleted(&key);
        if is_deleted {
            cx.refuse(ready.tx.id(), ready.source, SubmitRefusal::UnknownKey { key });
            self.reject(ready.tx.id());
        }
        is_deleted
    }

    /// Stores a key, and reports it to the transactions that wait for it.
    pub(super) fn add_key(&mut self, key: PublicKey, cx: &mut Context<'_>) {
        let id = key.id();
        let is_new = cx.reads.key(&id).is_none();
        self.execution.unused_keys.add(id, is_new, self.dag.tangle.next(), &mut cx.tables());
        if is_new {
            cx.out.writes.keys.push(key);
        }
        self.keys.missing.remove(&id, &mut cx.tables());
        self.network.requests.complete(Item::Key(id));
        cx.out.events.push(Event::KeyKnown(id));
    }

    /// The flow of a transaction in fair queueing. Any peer can attach a live body again, so that
    /// is not charged to the issuer.
    pub(super) fn flow_of(&self, ready: &ReadyTx, cx: &mut Context<'_>) -> Address {
        let is_repeated = !self.dag.tangle.attachments(&ready.tx.body_id()).is_empty();
        if is_repeated && ready.source != Source::Local {
            return Address::of(KeyId::ZERO);
        }
        Execution::flow(&ready.tx.transaction().body, &cx.tables())
    }

    /// Adds a transaction to the admission queue.
    pub(super) fn enqueue(&mut self, ready: ReadyTx, cx: &mut Context<'_>) {
        let id = ready.tx.id();
        self.network.end_requests(id);
        let weight = Execution::weight(&ready.flow, cx.shared.limits.shares, &cx.tables());
        self.mempool.enqueue(ready, weight, cx);
    }

    /// Keeps a transaction until its `missing` parents are here, and requests them. A local
    /// submission is refused instead.
    pub(super) fn wait_for_parents(
        &mut self,
        source: Source,
        tx: Arc<Verified>,
        missing: &[TxId],
        cx: &mut Context<'_>,
    ) {
        let Some(peer) = source.peer() else {
            let parent = missing.first().copied().unwrap_or(TxId::ZERO);
            return cx.refuse(tx.id(), source, SubmitRefusal::UnknownParent { parent });
        };
        self.network.gossip.handle_arrival(&tx.id());
        self.network.requests.complete(Item::Transaction(tx.id()));
        let (dropped, expires) = self.mempool.solidifier.add(cx.now, tx, source, missing);
        cx.timers.set(Timer::Waiting, expires);
        self.network.request_dropped(dropped, cx);
        for parent in missing {
            if !self.mempool.solidifier.contains(parent) {
                self.network.request(Item::Ancestors(*parent), peer, cx);
            }
        }
    }

    /// Parents that are neither attached nor queued. Empty for an expired transaction.
    pub(super) fn missing_parents(
        &self,
        source: Source,
        tx: &Verified,
        cx: &Context<'_>,
    ) -> Vec<TxId> {
        if self.is_expired(source, tx) {
            return Vec::new();
        }
        let is_here = |id: &TxId| {
            self.mempool.scheduler.contains(id) || self.dag.position(id, cx.reads).is_some()
        };
        let parents = tx.transaction().attachment.transactions();
        parents.filter(|parent| !is_here(parent)).collect()
    }

    /// Whether the anchor is so old that neither the transaction nor its ancestors can affect the
    /// order (docs/spec/network.md). Most nodes have dropped those, so they are taken only
    /// where a newer transaction depends on them. A local submission is refused as stale instead.
    fn is_expired(&self, source: Source, tx: &Verified) -> bool {
        let anchor = tx.transaction().attachment.anchor.round;
        source != Source::Local && anchor.is_older(0, self.consensus.engine.lowest_useful_round())
    }

    /// Whether a transaction is expired and nothing depends on it.
    pub(super) fn is_useless(&self, source: Source, tx: &Verified) -> bool {
        self.is_expired(source, tx) && !self.is_awaited(&tx.id())
    }

    /// Whether a transaction or a checkpoint waits for this one.
    fn is_awaited(&self, id: &TxId) -> bool {
        self.mempool.solidifier.awaits(id) || self.consensus.engine.awaits(id)
    }

    /// Whether a pending checkpoint depends on this transaction, directly or through a descendant.
    pub(super) fn is_urgent(&self, ready: &ReadyTx) -> bool {
        let is_cited = |id: &TxId| self.consensus.engine.awaits(id);
        let is_needed =
            |id: &TxId| is_cited(id) || self.mempool.solidifier.has_descendant(id, &is_cited);
        is_needed(&ready.tx.id())
            || matches!(ready.source, Source::Answer(peer)
                if self.network.requests.ancestors_requested_from(&peer).iter().any(is_needed))
    }

    /// Ends the requests for a transaction that is not attached.
    pub(super) fn reject(&mut self, id: TxId) {
        self.network.end_requests(id);
        self.dag.tangle.mark_redundant(id, None);
    }

    /// Rejects an expired transaction, and all ancestors that its sender was asked for, unless
    /// another transaction depends on them.
    pub(super) fn reject_ancestors(&mut self, id: TxId, source: Source) {
        let Source::Answer(peer) = source else { return self.reject(id) };
        for ancestor in self.network.requests.ancestors_requested_from(&peer) {
            if !self.is_awaited(&ancestor)
                && self.network.requests.cancel(Item::Ancestors(ancestor))
            {
                self.reject(ancestor);
            }
        }
        self.network.end_requests(id);
    }

    /// Stops reading from peers that overfill the admission queue.
    pub(super) fn apply_backpressure(&mut self, cx: &mut Context<'_>) {
        let peers = &self.network.peers;
        self.mempool.apply_backpressure(|peer: &NodeId| peers.is_connected(peer), cx);
    }
}

/// Whether a transaction travels from this node towards the other validators.
fn is_entry(source: Source, shared: &Shared) -> bool {
    let is_validator = |node: &NodeId| shared.committee.author_of(node).is_some();
    source.peer().is_none_or(|peer| is_validator(&shared.own) && !is_validator(&peer))
}
