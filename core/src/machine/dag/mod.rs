//! Live DAG: attached transactions, tips for new ones, and citations by checkpoints.
//!
//! Invariant: a transaction is attached after its ancestors, except for expired ones.

mod citations;
mod id_map;
mod tangle;
mod tips;

use alloc::{sync::Arc, vec::Vec};

pub(crate) use self::{
    citations::{Citable, CitationTracker},
    id_map::{IdHasher, IdMap},
    tangle::{Order, Orderable, Tangle},
    tips::Tips,
};

use crate::{
    address::Address,
    admit::Verified,
    digest::{BodyId, TxId},
    machine::interface::{Attached, Context, LogEntry, Reads, SubmitRefusal, Timer},
    params::{ANCHOR_LAG, ATTACHMENTS_MAX},
    units::{Position, Round},
};

/// The circumstances under which a transaction is attached.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AttachFlags {
    /// Whether the transaction was submitted at this node.
    pub(crate) is_own: bool,
    /// Whether new transactions may approve this one.
    pub(crate) is_offered: bool,
    /// Whether another transaction or a checkpoint depends on this very attachment.
    pub(crate) is_needed: bool,
}

/// The live DAG with its indexes.
#[derive(Debug)]
pub(crate) struct Dag {
    pub(crate) tangle: Tangle,
    pub(crate) citations: CitationTracker,
    pub(crate) tips: Tips,
}

impl Dag {
    /// Position of a transaction, if it is attached. The store is not searched for one whose body
    /// it lacked when it held all positions below `absent_below`.
    pub(crate) fn find(
        &self,
        id: &TxId,
        absent_below: Position,
        reads: &dyn Reads,
    ) -> Option<Position> {
        if self.tangle.holds_all_from(absent_below) {
            self.tangle.position(id)
        } else {
            self.position(id, reads)
        }
    }

    /// Position of a transaction, if it is attached.
    pub(crate) fn position(&self, id: &TxId, reads: &dyn Reads) -> Option<Position> {
        self.tangle.position(id).or_else(|| reads.entry(id).map(|entry| entry.position))
    }

    /// Attaches a transaction whose parents are attached.
    pub(crate) fn attach(
        &mut self,
        tx: &Arc<Verified>,
        flow: Address,
        AttachFlags { is_own, is_offered, is_needed }: AttachFlags,
        absent_below: Position,
        cx: &mut Context<'_>,
    ) -> Result<Attached, SubmitRefusal> {
        if !self.has_fitting_anchor(tx, cx) {
            return Err(SubmitRefusal::AnchorOrder);
        }
        let body = tx.body_id();
        let attachments = self.tangle.attachments(&body).len();
        if attachments >= ATTACHMENTS_MAX && !is_needed {
            return Err(SubmitRefusal::EnoughAttachments { limit: ATTACHMENTS_MAX });
        }
        let is_live_or_new = self.tangle.holds_all_from(absent_below);
        let first_of_body = attachments == 0 && (is_live_or_new || !self.is_stored(&body, cx));
        let position = self.tangle.next();
        let attached = Attached { position, first_of_body, is_own, tx: tx.clone() };
        let entry = LogEntry::of(&attached);
        self.insert(&entry, Order::Open(Some(tx.clone())), is_offered, cx);
        self.citations.add(Citable::new(&entry, &tx.transaction().body, flow));
        for far in self.citations.drop_far() {
            self.tangle.untrack(&far, cx.reads);
        }
        Ok(attached)
    }

    /// Attaches a transaction that is ordered by a certified commit, or that no commit can order.
    /// Its parents may be missing.
    pub(crate) fn attach_closed(
        &mut self,
        tx: Arc<Verified>,
        is_own: bool,
        cx: &Context<'_>,
    ) -> Attached {
        let position = self.tangle.next();
        let body = tx.body_id();
        let is_first = self.tangle.attachments(&body).is_empty();
        let first_of_body = is_first && !self.is_stored(&body, cx);
        let attached = Attached { position, first_of_body, is_own, tx };
        self.tangle.attach(&LogEntry::of(&attached), Order::Closed);
        attached
    }

    /// Whether the store or its pending writes have a body without a live attachment. A pending
    /// attachment can be void already.
    fn is_stored(&self, body: &BodyId, cx: &Context<'_>) -> bool {
        let pending = &cx.out.writes.attached;
        let may_miss = pending.first().is_some_and(|one| !self.tangle.holds_all_from(one.position));
        (may_miss && pending.iter().any(|one| one.tx.body_id() == *body)) || cx.reads.has_body(body)
    }

    /// Puts a transaction into the live DAG, and into the tips if new ones may approve it.
    pub(crate) fn insert(
        &mut self,
        entry: &LogEntry,
        order: Order,
        is_offered: bool,
        cx: &mut Context<'_>,
    ) {
        let may_be_tip = is_offered && self.tangle.attachments(&entry.body).is_empty();
        let parents: Vec<Position> = entry
            .attachment
            .transactions()
            .filter_map(|parent| self.tangle.position(&parent))
            .collect();
        self.tangle.attach(entry, order);
        // A child that cannot be a tip leaves its parents in the tips.
        if may_be_tip {
            let due = self.tips.add(cx.now, entry, &parents);
            cx.timers.set(Timer::Tips, due);
        }
    }

    /// Anchors neither decrease from parent to child nor increase by more than the limit of the
    /// child's epoch (docs/spec/consensus.md). So each ancestor of a transaction that a leader
    /// can order is ordered, or too old for every later leader.
    fn has_fitting_anchor(&self, tx: &Verified, cx: &mut Context<'_>) -> bool {
        let attachment = tx.transaction().attachment;
        let own = attachment.anchor.round;
        attachment.transactions().all(|parent| {
            let anchor = self.tangle.anchor_of(&parent, cx.reads);
            // The shortest limit needs no horizon, which can cost reads.
            anchor.and_then(|anchor| own.since(anchor)).is_some_and(|distance| {
                distance <= ANCHOR_LAG || distance <= cx.horizon_at(own).anchor_lag(own)
            })
        })
    }

    /// Removes `ordered` from the unordered transactions. Returns those that no leader after the
    /// one of `round` can order: their bodies must be attached again.
    pub(crate) fn finish_commit(
        &mut self,
        ordered: impl Iterator<Item = TxId>,
        round: Round,
        cx: &Context<'_>,
    ) -> Vec<TxId> {
        let reads = cx.reads;
        for id in ordered {
            self.citations.remove(&id);
            self.tangle.close(&id, reads);
        }
        let stale = self.citations.drop_stale(round, cx.shared.horizon());
        for id in &stale {
            self.tangle.close(id, reads);
            self.tangle.mark_void(id);
        }
        stale
    }
}
