//! Network: broadcast of transactions, requests for missing ones, and connected peers.

mod gossip;
mod links;
mod peers;
mod requests;
mod serve;

use alloc::vec::Vec;
use core::net::SocketAddr;

use rand_chacha::rand_core::Rng as _;

pub(crate) use self::{
    gossip::{Gossip, Mesh, TxArrival},
    links::Links,
    peers::Peers,
    requests::{Item, RequestContext, RequestManager},
    serve::Server,
};

use crate::{
    admit::Verified,
    checkpoint::VerifiedCheckpoint,
    digest::{NodeId, TxId},
    machine::interface::{Context, Fault, Limits, Source, Timer, ToNet},
    message::{Message, PeerAddress},
    time::{Span, Time},
};

/// Broadcast tree, connections and open requests of this node.
#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) gossip: Gossip,
    pub(crate) peers: Peers,
    pub(crate) requests: RequestManager,
    /// Number of frontiers sent. Each shows another part of a long one.
    pub(crate) frontier_number: u64,
    /// Peer that got the last periodic frontier.
    frontier_peer: NodeId,
}

impl Network {
    pub(crate) fn new(limits: &Limits, own: NodeId, addresses: Vec<PeerAddress>) -> Self {
        Self {
            gossip: Gossip::new(limits),
            peers: Peers::new(limits, own, addresses),
            requests: RequestManager::new(limits),
            frontier_number: 0,
            frontier_peer: NodeId::ZERO,
        }
    }

    /// Reports a fault of a peer, and disconnects it after too many.
    pub(crate) fn report_fault(&mut self, peer: NodeId, fault: Fault, cx: &mut Context<'_>) {
        let is_validator = cx.shared.committee.author_of(&peer).is_some();
        self.peers.report_fault(cx.now, peer, is_validator, fault, cx.out);
    }

    /// Requests an item from `source`, unless it arrives by gossip before.
    pub(crate) fn request(&mut self, item: Item, source: NodeId, cx: &mut Context<'_>) {
        self.request_after(cx.shared.ask_delay(), item, source, cx);
    }

    /// Requests an item from `source`, unless it arrives within `delay`.
    pub(crate) fn request_after(
        &mut self,
        delay: Span,
        item: Item,
        source: NodeId,
        cx: &mut Context<'_>,
    ) {
        if let Some(due) = self.requests.add(cx.now, item, source, delay) {
            cx.timers.set(Timer::Ask, due);
        }
    }

    /// Requests an item at once, from `source` first. An empty answer is no fault. Returns whether
    /// the request had room.
    pub(crate) fn request_unclaimed(
        &mut self,
        item: Item,
        source: NodeId,
        cx: &mut Context<'_>,
    ) -> bool {
        let due = self.requests.add_unclaimed(cx.now, item, source, Span::default());
        due.inspect(|due| cx.timers.set(Timer::Ask, *due)).is_some()
    }

    /// Requests transactions that the mempool dropped although others depend on them. The peer that
    /// sent each of them may have dropped it since.
    pub(crate) fn request_dropped(&mut self, dropped: Vec<(TxId, NodeId)>, cx: &mut Context<'_>) {
        for (id, peer) in dropped {
            let delay = cx.shared.limits.ask_delay;
            let due = self.requests.add_unclaimed(cx.now, Item::Ancestors(id), peer, delay);
            if let Some(due) = due {
                cx.timers.set(Timer::Ask, due);
            }
        }
    }

    /// Ends the requests for a transaction that is here, or that is not needed. An announcement
    /// would start a new one, whose answer would count as empty.
    pub(crate) fn end_requests(&mut self, id: TxId) {
        self.gossip.handle_arrival(&id);
        self.requests.complete(Item::Ancestors(id));
        self.requests.complete(Item::Transaction(id));
    }

    /// Broadcasts an attached transaction. New ones travel as bytes. Those from an answer, or that
    /// waited for long, are announced, since most peers have them. Those of long histories are left
    /// to the frontier that follows their end.
    pub(crate) fn broadcast(
        &mut self,
        source: Source,
        since: Time,
        tx: &Verified,
        first_of_body: bool,
        cx: &mut Context<'_>,
    ) {
        let is_new = match source {
            Source::Answer(peer) if self.requests.is_bulk(&peer) => return,
            Source::Answer(_) => false,
            Source::Gossip(_) => cx.now <= since + cx.shared.limits.graft_delay + cx.shared.transit,
            Source::Local => true,
        };
        let arrival = TxArrival { from: source.peer(), is_new };
        let mesh = Mesh::of(cx.shared);
        let flush = self.gossip.broadcast(cx.now, arrival, tx, first_of_body, mesh, cx.out);
        cx.timers.set(Timer::Announce, flush);
    }

    /// Forwards a checkpoint along the broadcast tree. Validators get it from its author.
    pub(crate) fn forward(
        &self,
        checkpoint: &VerifiedCheckpoint,
        from: Option<NodeId>,
        cx: &mut Context<'_>,
    ) {
        let committee = &cx.shared.committee;
        let author = committee.node(checkpoint.author());
        for peer in self.gossip.eager() {
            let is_validator = committee.author_of(&peer).is_some();
            if Some(peer) != from && Some(peer) != author && !is_validator {
                cx.out.send(peer, Message::Checkpoint(checkpoint.bytes().clone()));
            }
        }
    }

    /// Requests transactions that were announced and did not arrive in time.
    pub(crate) fn request_announced(&mut self, cx: &mut Context<'_>) -> Option<Time> {
        let missed = self.gossip.take_missed(cx.now, cx.random.next_u64(), cx.out);
        for (id, (sources, delay)) in missed {
            for source in sources {
                self.request_after(delay, Item::Transaction(id), source, cx);
            }
        }
        self.gossip.next_due()
    }

    /// Adds a connection, or closes it again. Returns whether it stays.
    pub(crate) fn connect(
        &mut self,
        peer: NodeId,
        address: Option<SocketAddr>,
        fixed: bool,
        cx: &mut Context<'_>,
    ) -> bool {
        if let Err(reason) = self.peers.add_connection(cx.now, peer, address, fixed) {
            cx.out.messages.push(ToNet::Drop { peer, reason });
            return false;
        }
        self.gossip.handle_connect(peer);
        true
    }

    /// Leaves a follower one eager link to the committee, so that copies of new checkpoints do not
    /// take the bandwidth of state sync.
    pub(crate) fn prune_validators(&mut self, cx: &mut Context<'_>) {
        let validators = cx.shared.committee.nodes();
        if !validators.contains(&cx.shared.own) {
            self.gossip.keep_one_of(cx.now, validators, &cx.shared.own, cx.out);
        }
    }

    /// Removes a link from the broadcast tree. A follower replaces its last eager link to the
    /// committee at once, because no announcement shows missed checkpoints.
    pub(crate) fn remove_link(&mut self, peer: &NodeId, cx: &mut Context<'_>) {
        let is_validator = |node: &NodeId| cx.shared.committee.author_of(node).is_some();
        let was_source = is_validator(peer) && self.gossip.is_eager(peer);
        self.gossip.handle_disconnect(peer);
        let has_source = self.gossip.eager().any(|other| is_validator(&other));
        if !was_source || has_source || is_validator(&cx.shared.own) {
            return;
        }
        let next = self.peers.connected().find(|other| other != peer && is_validator(other));
        if let Some(next) = next {
            self.gossip.request_link(next, cx.out);
        }
    }

    /// Remembers the addresses of a peer's neighbours.
    pub(crate) fn add_addresses(
        &mut self,
        from: NodeId,
        addresses: Vec<PeerAddress>,
        cx: &mut Context<'_>,
    ) {
        for address in addresses {
            self.peers.add_address(address, Some(from));
        }
        cx.timers.set(Timer::Addresses, cx.now + cx.shared.limits.addresses_delay);
        cx.timers.set(Timer::Dial, cx.now);
    }

    /// Sends changed addresses to the neighbours, and writes the address book.
    pub(crate) fn publish_addresses(&mut self, cx: &mut Context<'_>) {
        self.peers.send_neighbours(cx.out);
        let addresses = self.peers.take_changed_addresses();
        cx.out.writes.addresses = addresses.or(cx.out.writes.addresses.take());
    }

    /// The next peer that gets the periodic frontier.
    pub(crate) fn next_frontier_peer(&mut self) -> Option<NodeId> {
        let peer = self.peers.next_after(self.frontier_peer)?;
        self.frontier_peer = peer;
        Some(peer)
    }
}
