//! Node policy: on a network that admits only the nodes of members, closes all other connections.
//!
//! Invariant: configured peers, and the validators of the current, the pending and the newest known
//! committee, are always admitted. So a node with an outdated ledger can still sync, and the
//! committee of a recovery file can make its first commit.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    epochs::{ReportAnswer, Reports},
    interface::{Context, DropReason, Ticket, ToNet},
    network::Server,
};
use crate::{
    address::Address,
    digest::{KeyId, NodeId},
    epoch::NodePolicy,
    message::Message,
};

impl Components {
    /// Whether the ledger at the last commit admits a connection to `peer`.
    pub(super) fn admits_node(&mut self, peer: &NodeId, cx: &mut Context<'_>) -> bool {
        let pending = self.execution.pending(cx.shared);
        let pending = pending.map(|(one, _)| &one.config.committee);
        let newest = self.epochs.newest.as_ref().map(|handover| &handover.config.committee);
        let committees = [Some(&*cx.shared.committee), pending, newest];
        let is_validator = committees.iter().flatten().any(|one| one.author_of(peer).is_some());
        let account = Address::of(KeyId(peer.0));
        let now = self.execution.chain.time();
        self.execution.ledger.config.nodes == NodePolicy::All
            || is_validator
            || self.execution.ledger.is_member(&account, now, &cx.tables())
    }

    /// Closes the connections that the last commit no longer admits.
    pub(super) fn enforce_node_policy(&mut self, cx: &mut Context<'_>) {
        if self.execution.ledger.config.nodes == NodePolicy::All {
            return;
        }
        for peer in Vec::from_iter(self.network.peers.discovered()) {
            if !self.admits_node(&peer, cx) {
                self.refuse_node(peer, cx);
            }
        }
    }

    /// Answers the request of a replaced validator, if that is its first request for a report.
    pub(super) fn answer_visitor(
        &mut self,
        peer: NodeId,
        ticket: Ticket,
        request: &Message,
        cx: &mut Context<'_>,
    ) {
        if let Message::GetObjects(request) = request
            && let Some(epoch) = Reports::requested_epoch(request)
            && self.replaced.take_report(&peer)
        {
            let answer = ReportAnswer::new(self.report(cx.shared), None, epoch, cx.reads);
            let tangle = &self.dag.tangle;
            let limits = &cx.shared.limits;
            let server = Server { tangle, view: cx.view(), limits };
            let parts = server.value(Some(answer), &mut |_| true);
            cx.out.answer(peer, ticket, parts);
        }
    }

    /// Closes the connections of replaced validators whose time is over.
    pub(super) fn end_visits(&mut self, cx: &mut Context<'_>) {
        for peer in self.replaced.overdue(cx.now) {
            self.refuse_node(peer, cx);
        }
    }

    /// Closes a connection without a ban, so that the peer can connect once it is a member.
    pub(super) fn refuse_node(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        cx.out.messages.push(ToNet::Drop { peer, reason: DropReason::Banned });
        self.remove_peer(&peer, cx);
    }
}
