//! Peers: their messages, requests and answers, and their connections.
//!
//! Invariant: no message of a peer changes the DAG. Only verified transactions do.

use alloc::vec::Vec;
use core::net::SocketAddr;

use rand_chacha::rand_core::Rng as _;

use super::super::{
    components::Components,
    epochs::{ReportAnswer, Reports},
    execution::Archive,
    interface::{Context, Fault, Input, RequestId, Ticket, Timer},
    keys::KeyList,
    network::{Item, Mesh, Server},
    rest::WakeNotice,
    sync::{InventoryRequest, Page, PartRequest},
};
use crate::{
    checkpoint::Vote,
    digest::{CommitId, KeyId, NodeId, TxId},
    message::{End, Message},
    params::IDS_MAX,
    units::CommitIndex,
};

impl Components {
    /// Handles a transaction that a peer sent although this node had it.
    pub(in crate::machine) fn handle_repeated(
        &mut self,
        from: NodeId,
        id: TxId,
        cx: &mut Context<'_>,
    ) {
        // State sync discards gossip. Without pruning, each peer would send each transaction.
        if self.sync.is_active()
            || self.mempool.contains(&id)
            || self.dag.position(&id, cx.reads).is_some()
        {
            let mesh = Mesh::of(cx.shared);
            let random = cx.random.next_u64();
            self.network.gossip.handle_repeated(cx.now, from, id, mesh, random, cx.out);
        } else if !self.dag.tangle.is_redundant(&id) && !self.mempool.scheduler.has_rejected(&id) {
            // The mempool dropped it: request it again, with what it lacked.
            self.network.request(Item::Ancestors(id), from, cx);
        }
    }

    /// Requests the unknown key of a transaction.
    pub(in crate::machine) fn handle_missing_key(
        &mut self,
        from: NodeId,
        key: KeyId,
        cx: &mut Context<'_>,
    ) {
        if from == Input::CLIENT {
            return self.request_client_key(key, cx);
        }
        // The answer brought a transaction, though it cannot be verified yet.
        self.network.requests.record_progress(cx.now, from, false);
        if cx.view().key(&key).is_none() {
            self.network.request(Item::Key(key), from, cx);
        }
    }

    /// Requests a transaction of which only the attachment arrived.
    pub(in crate::machine) fn handle_missing_body(
        &mut self,
        from: NodeId,
        id: TxId,
        cx: &mut Context<'_>,
    ) {
        // It may have arrived since.
        if !self.sync.is_active()
            && !self.mempool.solidifier.contains(&id)
            && !self.unknown([id].into(), cx).is_empty()
        {
            self.network.request(Item::Transaction(id), from, cx);
        }
    }

    /// Handles a message that needs no answer.
    pub(in crate::machine) fn handle_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_>,
    ) {
        match message {
            _ if self.replaced.is_visiting(&from) => {}
            // During state sync they name transactions that this node cannot attach yet.
            Message::Have(_) | Message::Frontier(_) if self.sync.is_active() => {}
            Message::Have(ids) => {
                let is_known = |id: &TxId| {
                    self.mempool.solidifier.contains(id) || self.mempool.scheduler.has_rejected(id)
                };
                let ids: Vec<TxId> = ids.into_iter().filter(|id| !is_known(id)).collect();
                for id in self.unknown(ids, cx) {
                    let expected = cx.now + cx.shared.transit;
                    if let Some(due) = self.network.gossip.handle_announcement(expected, from, id) {
                        cx.timers.set(Timer::Graft, due);
                    }
                }
            }
            Message::Frontier(ids) => {
                // Includes those that wait for parents: this peer has the parents.
                for id in self.unknown(ids, cx) {
                    let delay = cx.shared.limits.ask_frontier_delay;
                    self.network.request_after(delay, Item::Ancestors(id), from, cx);
                }
            }
            Message::Prune => self.network.gossip.handle_prune(cx.now, &from),
            Message::Graft(ids) => self.handle_graft(from, &ids, cx),
            Message::Peers(addresses) => self.network.add_addresses(from, addresses, cx),
            Message::Key(key) => {
                if from == Input::CLIENT
                    || self.network.requests.complete(Item::Key(key.id()))
                    || self.keys.missing.contains(&key.id(), &cx.tables())
                {
                    self.add_key(key, cx);
                } else if cx.view().key(&key.id()).is_none() {
                    // A known key came from another peer while this answer was in flight.
                    self.network.report_fault(from, Fault::UnwantedKey, cx);
                }
            }
            other => self.network.report_fault(from, Fault::Misplaced { name: other.name() }, cx),
        }
    }

    /// Returns the ids of transactions that are neither attached nor queued nor rejected recently.
    fn unknown(&self, ids: Vec<TxId>, cx: &Context<'_>) -> Vec<TxId> {
        let is_known = |id: &TxId| {
            self.mempool.scheduler.contains(id)
                || self.dag.position(id, cx.reads).is_some()
                || self.dag.tangle.is_redundant(id)
        };
        ids.into_iter().filter(|id| !is_known(id)).collect()
    }

    /// Sends the transactions that the broadcast tree did not bring to a peer.
    fn handle_graft(&mut self, from: NodeId, ids: &[TxId], cx: &mut Context<'_>) {
        self.network.gossip.handle_graft(&from);
        for id in ids {
            let Some(bytes) = cx.view().transaction(id) else { continue };
            if !self.network.peers.spend_budget(cx.now, &from, bytes.len() as u64) {
                return;
            }
            cx.out.send(from, Message::Transaction(bytes));
        }
    }

    /// Answers a request, within the budget of the peer.
    pub(in crate::machine) fn handle_request(
        &mut self,
        from: NodeId,
        ticket: Ticket,
        message: &Message,
        cx: &mut Context<'_>,
    ) {
        if self.replaced.is_visiting(&from) {
            return self.answer_visitor(from, ticket, message, cx);
        }
        if let Message::GetCommits(request) = message
            && let Some(request) = InventoryRequest::parse(request)
        {
            return self.answer_inventory(from, ticket, request, cx);
        }
        if let Message::GetObjects(request) = message
            && let Some(notice) = WakeNotice::parse(from, request)
            && cx.shared.is_site
        {
            return self.handle_wake_notice(from, ticket, notice, cx);
        }
        let mut report = self.report(cx.shared);
        let is_stopped = self.witness.is_stopped();
        if is_stopped {
            // No validator may wait for commits that this node withholds.
            report.commit = Vote { index: CommitIndex::ZERO, id: CommitId::ZERO };
        }
        let Self { network, dag, execution, epochs, .. } = self;
        let now = cx.now;
        let reads = cx.reads;
        let snapshots = &execution.snapshots;
        let server = Server { tangle: &dag.tangle, view: cx.view(), limits: &cx.shared.limits };
        let mut spend = |bytes: u64| network.peers.spend_budget(now, &from, bytes);
        let parts = match message {
            Message::GetCheckpoints(_) | Message::GetSnapshot | Message::GetCommits(_)
                if is_stopped =>
            {
                Vec::from([Message::End(End { next: None })])
            }
            Message::GetCone(request) => server.ancestors(request, &mut spend),
            Message::GetTransactions(ids) => server.transactions(ids, &mut spend),
            Message::GetKey(id) => server.key(id),
            Message::GetCheckpoints(request) => server.checkpoints(request, &mut spend),
            Message::GetNewest(author) => server.newest_checkpoint(*author),
            Message::GetSnapshot => {
                server.value(snapshots.offer(execution.floor.commit, reads), &mut spend)
            }
            Message::GetObjects(request) if let Some(epoch) = Reports::requested_epoch(request) => {
                let recovery = epochs.closing.as_ref().and_then(|closing| closing.recovery.clone());
                // The handovers of a stopped node would lead others onto its history.
                let epoch = if is_stopped { u32::MAX } else { epoch };
                server.value(Some(ReportAnswer::new(report, recovery, epoch, reads)), &mut spend)
            }
            // No fault: a node of 0.4.0 asks for a whole part after an empty page, and any node
            // can send a wake notice to one that does not rest.
            Message::GetObjects(_) => Vec::from([Message::End(End { next: None })]),
            Message::GetCommits(request) if KeyList::is_requested(request) => {
                server.value(Some(KeyList::of(request, reads)), &mut spend)
            }
            Message::GetCommits(request)
                if let Some((snapshot, range)) = PartRequest::parse(request) =>
            {
                let bytes_max = cx.shared.limits.ancestors_bytes;
                server.value(snapshots.part(snapshot, range, bytes_max, reads), &mut spend)
            }
            Message::GetCommits(request) => {
                server.value(Page::of(request, &Archive::new(reads)), &mut spend)
            }
            other => {
                return network.report_fault(from, Fault::Misplaced { name: other.name() }, cx);
            }
        };
        cx.out.answer(from, ticket, parts);
    }

    /// Answers with the next checkpoints that the validator lacks, and with the inventory.
    fn answer_inventory(
        &mut self,
        from: NodeId,
        ticket: Ticket,
        request: InventoryRequest,
        cx: &mut Context<'_>,
    ) {
        if self.witness.is_stopped() {
            return cx.out.answer(from, ticket, Vec::from([Message::End(End { next: None })]));
        }
        let inventory = self.inventory(request.author, cx);
        let now = cx.now;
        let tangle = &self.dag.tangle;
        let server = Server { tangle, view: cx.view(), limits: &cx.shared.limits };
        let mut spend = |bytes: u64| self.network.peers.spend_budget(now, &from, bytes);
        // The inventory is paid first, because an empty answer means that there is none.
        let value = server.value(Some(inventory), &mut spend);
        let next = request.next_checkpoints();
        let mut parts = server.checkpoints(&next, &mut spend);
        parts.retain(|part| !matches!(part, Message::End(_)));
        // The validator can have the ancestors that these lack here.
        for held in self.consensus.engine.pending().chain(self.sync.checkpoints()) {
            let is_next = request.round < held.round() && held.round() <= next.to;
            if is_next && spend(held.bytes().len() as u64) {
                parts.push(Message::Checkpoint(held.bytes().clone()));
            }
        }
        parts.extend(value);
        cx.out.answer(from, ticket, parts);
    }

    /// Handles the end of an own request. `end` is missing if the connection broke.
    pub(in crate::machine) fn end_request(
        &mut self,
        from: NodeId,
        ticket: Ticket,
        end: Option<End>,
        cx: &mut Context<'_>,
    ) {
        let id = RequestId::from(ticket);
        self.wake_key_sync(cx);
        match id {
            RequestId::Keys(_) => self.end_key_listing(from, id, cx),
            RequestId::Sync(_) if self.sync.is_open(id) => self.end_sync_request(id, end, cx),
            RequestId::Report(_) => self.end_report(from, id, end.is_some(), cx),
            RequestId::Inventory(_) => self.end_inventory(from, id, end.is_some(), cx),
            RequestId::Wake(_) => self.rest.end_notice(&from),
            RequestId::Checkpoints(_) => {
                let has_advanced = self.consensus.end_request(id, cx);
                if !has_advanced {
                    // Perhaps no peer has the missing checkpoints any more.
                    self.request_offers(cx);
                } else if self.consensus.validator.is_none() {
                    // The broadcast tree does not reach this node. Validators need no tree.
                    self.network.gossip.request_link(from, cx.out);
                }
            }
            RequestId::Newest(_) if self.consensus.end_newest(id, end.is_some(), cx.now) => {
                self.advance_rounds(cx);
            }
            RequestId::Items(_) | RequestId::Newest(_) | RequestId::Sync(_) => {
                let ended = self.network.requests.end_request(cx.now, id, end, cx.out);
                cx.timers.set(Timer::Ask, cx.now);
                let Some(ended) = ended else { return };
                if ended.is_empty {
                    self.network.report_fault(from, Fault::EmptyAnswer, cx);
                }
                if ended.is_bulk {
                    self.send_frontier_to_others(from, cx);
                }
            }
        }
    }

    /// Adds a connection.
    pub(in crate::machine) fn add_peer(
        &mut self,
        peer: NodeId,
        address: Option<SocketAddr>,
        is_configured: bool,
        cx: &mut Context<'_>,
    ) {
        if !is_configured && !self.admits_node(&peer, cx) {
            if !self.replaced.begin_visit(peer, cx.now) {
                self.refuse_node(peer, cx);
            }
            return;
        }
        self.replaced.end_visit(&peer);
        if !self.network.connect(peer, address, is_configured, cx) {
            return;
        }
        self.rest.forget(&peer);
        if cx.shared.is_site {
            cx.timers.set(Timer::Pace, cx.now);
        }
        self.send_frontier(&[peer], cx);
        if !self.witness.is_stopped() {
            self.consensus.send_newest(peer, cx);
        }
        self.wake_key_sync(cx);
        if self.is_joining() || self.join.peers.is_silent(&peer) || self.split.is_in_outage() {
            self.request_report(peer, cx);
        }
        self.advance_outage(cx);
        let peers = &self.network.peers;
        self.consensus.ask_newest(peer, &|peer| peers.is_connected(peer), cx);
        cx.timers.set(Timer::Catchup, cx.now);
        cx.timers.set(Timer::Ask, cx.now);
        cx.timers.set(Timer::Addresses, cx.now + cx.shared.limits.addresses_delay);
    }

    /// Removes a connection. Open requests to the peer go to others.
    pub(in crate::machine) fn remove_peer(&mut self, peer: &NodeId, cx: &mut Context<'_>) {
        self.network.remove_link(peer, cx);
        self.epochs.reports.handle_disconnect(peer);
        self.join.peers.handle_disconnect(peer);
        self.rest.forget(peer);
        self.split.handle_disconnect(peer);
        self.replaced.end_visit(peer);
        self.keys.listings.handle_disconnect(peer);
        self.wake_key_sync(cx);
        self.network.peers.remove_connection(cx.now, peer);
        self.advance_outage(cx);
        if self.sync.handle_disconnect(peer) {
            cx.timers.set(Timer::Sync, cx.now);
        }
        if let Some(due) = self.consensus.requests.handle_disconnect(cx.now, peer) {
            cx.timers.set(Timer::Catchup, due);
        }
        if self.network.requests.handle_disconnect(cx.now, peer) {
            self.send_frontier_to_others(*peer, cx);
        }
        cx.timers.set(Timer::Ask, cx.now);
        cx.timers.set(Timer::Addresses, cx.now + cx.shared.limits.addresses_delay);
        cx.timers.set(Timer::Dial, cx.now);
    }

    /// Sends the frontier to all peers but `from`, which brought a long history. That history was
    /// not announced.
    fn send_frontier_to_others(&mut self, from: NodeId, cx: &mut Context<'_>) {
        let peers: Vec<NodeId> =
            self.network.peers.connected().filter(|peer| *peer != from).collect();
        self.send_frontier(&peers, cx);
    }

    /// Sends the frontier of the DAG, and transactions that no checkpoint cites in time: other
    /// nodes may lack those. Paused during state sync, because peers would fetch an outdated
    /// history.
    pub(in crate::machine) fn send_frontier(&mut self, to: &[NodeId], cx: &mut Context<'_>) {
        if to.is_empty() || self.sync.is_active() {
            return;
        }
        self.network.frontier_number = self.network.frontier_number.wrapping_add(1);
        let mut frontier = self.dag.tangle.frontier(self.network.frontier_number);
        let mut overdue = self.dag.citations.overdue(IDS_MAX / 4);
        overdue.retain(|id| !frontier.contains(id));
        frontier.truncate(IDS_MAX - overdue.len());
        frontier.extend(overdue);
        for peer in to {
            cx.out.send(*peer, Message::Frontier(frontier.clone()));
        }
    }
}
