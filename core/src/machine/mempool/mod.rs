//! Mempool: transactions that wait for missing parents, and those that wait for admission.

mod scheduler;
mod solidify;

use alloc::vec::Vec;

pub(crate) use self::{
    scheduler::{LinkRoom, ReadyTx, Rejected, Scheduler},
    solidify::Solidifier,
};

use crate::{
    digest::{NodeId, TxId},
    machine::interface::{Context, SubmitRefusal, ToNet},
};

/// Transactions that are not attached yet.
#[derive(Debug)]
pub(crate) struct Mempool {
    /// Transactions with missing parents.
    pub(crate) solidifier: Solidifier,
    /// Admission queue: transactions whose parents are attached or queued.
    pub(crate) scheduler: Scheduler,
}

impl Mempool {
    pub(crate) fn contains(&self, id: &TxId) -> bool {
        self.solidifier.contains(id) || self.scheduler.contains(id)
    }

    /// Adds a transaction to the admission queue with the weight of its issuer. Reports the local
    /// submissions that the queue had no room for.
    pub(crate) fn enqueue(&mut self, ready: ReadyTx, weight: u64, cx: &mut Context<'_>) {
        for Rejected { id, source, retry_after } in self.scheduler.enqueue(cx.now, ready, weight) {
            cx.refuse(id, source, SubmitRefusal::Crowded { retry_after });
        }
    }

    /// Applies backpressure: stops reading from peers that overfill the queue. Validators are
    /// exempt, because their own admission window limits what they relay, and their checkpoints
    /// depend on it.
    pub(crate) fn apply_backpressure(
        &mut self,
        is_connected: impl Fn(&NodeId) -> bool,
        cx: &mut Context<'_>,
    ) {
        let committee = &cx.shared.committee;
        let may_pause = |peer: &NodeId| is_connected(peer) && committee.author_of(peer).is_none();
        let changes: Vec<_> = self.scheduler.update_paused_peers(may_pause);
        let messages = changes.into_iter().map(|(peer, waits)| ToNet::Hold { peer, waits });
        cx.out.messages.extend(messages);
    }
}
