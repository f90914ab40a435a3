//! Dispatch: one branch for each input and each timer.

use alloc::vec::Vec;

use super::{
    components::Components,
    interface::{Context, Input, RequestId, TIMER_MIN, Timer},
    network::RequestContext,
};
use crate::time::Time;

impl Components {
    /// Handles one input, then the timers that are due.
    pub(super) fn handle(&mut self, input: Input, cx: &mut Context<'_>) {
        // Before the input, which can be the first one after a suspended process.
        self.note_standstill(self.epochs.progress_at, cx);
        match input {
            Input::Admitted { source, tx, absent_below } => {
                self.add_transaction(source, tx, absent_below, cx);
            }
            Input::Checkpoint { source, checkpoint } => self.add_checkpoint(source, checkpoint, cx),
            Input::Repeated { from, id } => self.handle_repeated(from, id, cx),
            Input::KeyMissing { from, key } => self.handle_missing_key(from, key, cx),
            Input::BodyMissing { from, id } => self.handle_missing_body(from, id, cx),
            Input::UnknownEpoch { source, epoch, is_checkpoint } => {
                self.handle_unknown_epoch(source, epoch, is_checkpoint, cx);
            }
            Input::Recover(command) => self.recover(command, cx),
            Input::Misbehaved { from, fault } => self.network.report_fault(from, fault, cx),
            Input::Message { from, message } => self.handle_message(from, message, cx),
            Input::Part { from, ticket, bytes } => match ticket.into() {
                id @ RequestId::Report(_) => self.epochs.reports.add_bytes(&from, id, &bytes),
                id @ RequestId::Keys(_) => self.keys.listings.add_bytes(&from, id, &bytes),
                id @ RequestId::Inventory(_) => self.join.peers.add_bytes(&from, id, &bytes),
                RequestId::Wake(_) => self.note_capable_peer(from),
                id => self.sync.add_bytes(id, &bytes),
            },
            Input::Request { from, ticket, message } => {
                self.handle_request(from, ticket, &message, cx);
            }
            Input::Answered { from, ticket, end } => self.end_request(from, ticket, end, cx),
            Input::PeerUp { peer, address, fixed } => self.add_peer(peer, address, fixed, cx),
            Input::PeerDown { peer } => self.remove_peer(&peer, cx),
            Input::DialFailed { peer } => {
                self.network.peers.dial_failed(cx.now, &peer);
                cx.timers.set(Timer::Dial, cx.now);
            }
            Input::Tick => {}
        }
        while let Some(timer) = cx.timers.take_due(cx.now) {
            if let Some(at) = self.fire(timer, cx) {
                cx.timers.set(timer, at.max(cx.now + TIMER_MIN));
            }
        }
    }

    /// Handles a timer. Returns when it is due again.
    fn fire(&mut self, timer: Timer, cx: &mut Context<'_>) -> Option<Time> {
        match timer {
            Timer::Tips => return self.dag.tips.expire(cx.now),
            Timer::Waiting => {
                let (dropped, next) = self.mempool.solidifier.expire(cx.now);
                self.network.request_dropped(dropped, cx);
                return next;
            }
            Timer::Ask => return self.send_requests(cx),
            Timer::Announce => self.network.gossip.flush(cx.out),
            Timer::Graft => return self.network.request_announced(cx),
            Timer::Pace => self.handle_round_timeout(cx),
            // Consensus is paused during state sync.
            Timer::Catchup if self.sync.is_active() => {}
            Timer::Catchup => {
                let any = self.network.peers.random_peer(cx.random);
                let peers = &self.network.peers;
                let is_connected = |peer: &_| peers.is_connected(peer);
                return self.consensus.request_missing(&is_connected, any, cx);
            }
            Timer::Sync => self.continue_sync(cx),
            Timer::Keys => return self.continue_key_sync(cx),
            Timer::Epoch => {
                let next = self.watch_epoch(cx);
                return Some(self.rest.postpone(next, cx.now));
            }
            Timer::Turn => self.admit_queued(cx),
            Timer::Frontier if self.witness.is_stopped() => {}
            // A node with a transaction that others lack is awake, and so sends its frontier.
            Timer::Frontier if self.rest.is_resting() => {
                return Some(self.rest.postpone(cx.now, cx.now));
            }
            Timer::Frontier => {
                self.ask_validators(cx);
                if let Some(peer) = self.network.next_frontier_peer() {
                    self.send_frontier(&[peer], cx);
                    self.consensus.remind_follower(peer, cx);
                }
                return Some(cx.now + cx.shared.limits.frontier_every);
            }
            Timer::Addresses => self.network.publish_addresses(cx),
            Timer::Dial => return self.network.peers.dial(cx.now, cx.random, cx.out),
        }
        None
    }

    /// Sends the requests for missing transactions and keys that are due.
    fn send_requests(&mut self, cx: &mut Context<'_>) -> Option<Time> {
        let random_peer = self.network.peers.random_peer(cx.random);
        let Self { network, mempool, dag, consensus, sync, .. } = self;
        let peers = &network.peers;
        let frontier = network.frontier_number;
        let is_validator = |node: &_| cx.shared.committee.author_of(node).is_some();
        let context = RequestContext {
            now: cx.now,
            is_connected: &|peer| peers.is_connected(peer),
            is_co_validator: &|peer| is_validator(&cx.shared.own) && is_validator(peer),
            is_awaited: &|id| mempool.solidifier.awaits(id) || consensus.engine.awaits(id),
            fallback: random_peer,
            have: &|| dag.tangle.known_ids(frontier),
        };
        let due = network.requests.send_due(&context, cx.out);
        // State sync discards the answers, so these requests would repeat and crowd out its own.
        if let Some(peer) = random_peer.filter(|_| !sync.is_active()) {
            // Transactions that checkpoints depend on, and that no request is left for.
            let requests = &network.requests;
            let is_lost = |tip: &&_| !requests.is_missing(tip) && !mempool.solidifier.contains(tip);
            let lost =
                consensus.engine.missing_tips().filter(is_lost).take(requests.capacity_for(&peer));
            let lost: Vec<_> = lost.map(|tip| (*tip, peer)).collect();
            network.request_dropped(lost, cx);
        }
        due
    }
}
