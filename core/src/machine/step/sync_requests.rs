//! State sync, requests: what a node that is behind fetches, and from which peer.
//!
//! Invariant: while something is missing and a peer has it, a request is open or due.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    execution::{Ledger, Offer, Subtree, SubtreePage},
    interface::{Context, Fault, RequestId, Timer},
    sync::{CommitProof, Page, PartRequest, Stage, SyncRequest, Target},
};
use crate::{
    codec::Decode as _,
    digest::NodeId,
    message::{End, GetCommits, Message},
    time::Span,
    trie::{EMPTY, leaf, root},
    units::Round,
};

/// Open requests to one peer.
const PER_PEER_MAX: usize = 4;

/// Open requests in all. Each answer may be as long as the network allows (8 MiB).
const REQUESTS_MAX: usize = 16;

/// Pause after a peer had nothing of what it was asked for.
const PEER_PAUSE: Span = Span::from_millis(300);

/// Shortest time between two requests for offers.
const OFFERS_EVERY: Span = Span::from_secs(2);

impl Components {
    /// Asks peers for their offers if a checkpoint of `round` shows that this node is far behind.
    pub(super) fn find_out_if_behind(&mut self, round: Round, cx: &mut Context<'_>) {
        let every = cx.shared.epoch.config.snapshot_every();
        if round.0 > self.consensus.engine.quorum_round().0 + every {
            self.request_offers(cx);
        }
    }

    /// Asks the peers whose offer is unknown which snapshot and commits they have.
    pub(super) fn request_offers(&mut self, cx: &mut Context<'_>) {
        if cx.now < self.sync.offers_due || self.witness.is_stopped() {
            return;
        }
        if !self.sync.is_active() {
            // Earlier offers are outdated.
            self.sync.servers.clear();
        }
        self.sync.offers_due = cx.now + OFFERS_EVERY;
        let is_unknown = |peer: &NodeId| !self.sync.servers.contains_key(peer);
        let peers: Vec<NodeId> = self.network.peers.connected().filter(is_unknown).collect();
        for peer in peers {
            let id = self.sync.open(peer, SyncRequest::Offer);
            cx.out.ask(peer, id, Message::GetSnapshot);
        }
    }

    /// Handles the end of a request of state sync.
    pub(super) fn end_sync_request(
        &mut self,
        id: RequestId,
        end: Option<End>,
        cx: &mut Context<'_>,
    ) {
        let Some((peer, ask, bytes)) = self.sync.close(id) else { return };
        let is_whole = end.is_some() && !bytes.is_empty();
        let has_brought = match &ask {
            SyncRequest::Offer => is_whole && self.handle_offer(peer, &bytes, cx),
            SyncRequest::Link(request, offer) => self.handle_link(request, offer, &bytes, cx),
            SyncRequest::Part(part) => is_whole && self.handle_part(peer, part, &bytes, cx),
            SyncRequest::Commits(request) => {
                is_whole && self.handle_commits(peer, request, &bytes, cx)
            }
            SyncRequest::Bodies(ids) => self.sync.still_missing(ids).count() < ids.len(),
            SyncRequest::Checkpoints { had } => self.sync.has_new_checkpoints(*had),
        };
        let is_offer = ask == SyncRequest::Offer;
        let is_bodies = matches!(ask, SyncRequest::Bodies(_));
        if let Stage::Fetching(fetch) = &mut self.sync.stage
            && (!has_brought || is_bodies)
        {
            fetch.retry(ask);
        }
        if !has_brought && is_bodies {
            let server = self.sync.servers.get_mut(&peer);
            server.into_iter().for_each(|server| server.paused_until = cx.now + PEER_PAUSE);
        } else if !has_brought && !is_offer {
            // It deleted what it offered, or is overloaded: its next offer tells.
            self.sync.servers.remove(&peer);
        }
        if is_offer && end.is_some() && (has_brought || bytes.is_empty()) {
            self.replay_to_handover(peer, cx);
        }
        self.continue_sync(cx);
    }

    /// Handles a part of the ledger. Returns whether it is valid.
    fn handle_part(
        &mut self,
        peer: NodeId,
        part: &PartRequest,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> bool {
        let Stage::Fetching(fetch) = &mut self.sync.stage else { return false };
        let page = SubtreePage::from_bytes(bytes).ok();
        let verified = page.and_then(|page| Some((page.verify(&part.subtree)?, page.objects)));
        let Some(((range, remaining), objects)) = verified else {
            self.network.report_fault(peer, Fault::BadAnswer, cx);
            return false;
        };
        fetch.parts.extend(remaining.into_iter().map(PartRequest::new));
        self.begin_replacing(cx);
        let mut tables = cx.tables();
        Ledger::replace_part(range, &objects, &mut tables);
        Ledger::state_root(&mut tables);
        true
    }

    /// Handles a page of commits. Returns whether it is valid.
    fn handle_commits(
        &mut self,
        peer: NodeId,
        request: &GetCommits,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> bool {
        let Stage::Fetching(fetch) = &mut self.sync.stage else { return false };
        let page = Page::from_bytes(bytes).ok();
        let under = &fetch.target.record;
        let page = page.filter(|page| page.answers(request, under) && fetch.may_begin_with(page));
        let Some(page) = page else {
            self.network.report_fault(peer, Fault::BadAnswer, cx);
            return false;
        };
        if let Some(rest) = page.rest_of(request) {
            fetch.ranges.insert(rest, request.to);
        }
        let dag = &self.dag;
        let reads = cx.reads;
        // Only a validator that is a quorum alone asks for a proof, and others have long ones.
        let offer = fetch.target.offer.as_ref().filter(|offer| has_sole_signer(offer, cx));
        let proof = offer.map(|offer| CommitProof::of_page(offer, &page));
        fetch.add_page(page, proof, |id| dag.position(id, reads).is_some());
        true
    }

    /// Applies complete commits, and requests what is missing.
    pub(in crate::machine) fn continue_sync(&mut self, cx: &mut Context<'_>) {
        if !self.sync.is_active() || self.sync.has_arrived() {
            return;
        }
        self.apply_complete_commits(cx);
        self.watch_replay(cx);
        self.skip_present_parts(cx);
        if self.install_if_complete(cx) {
            return;
        }
        if matches!(self.sync.stage, Stage::PartialState) {
            // No offer so far has led on, so each peer is asked again.
            self.sync.servers.clear();
        }
        if self.network.peers.connected().any(|peer| !self.sync.servers.contains_key(&peer)) {
            self.request_offers(cx);
        }
        self.network.prune_validators(cx);
        self.send_sync_requests(cx);
        cx.timers.set(Timer::Sync, cx.now + PEER_PAUSE);
    }

    fn send_sync_requests(&mut self, cx: &mut Context<'_>) {
        let at = self.execution.chain.last().index;
        let mut peers: Vec<NodeId> = self.network.peers.connected().collect();
        if matches!(&self.sync.stage, Stage::Fetching(fetch) if fetch.target.lacks_consensus) {
            peers.retain(|peer| self.join.peers.prover == Some(*peer));
        }
        for turn in 0..PER_PEER_MAX {
            for peer in &peers {
                if self.sync.open_count() >= REQUESTS_MAX {
                    return;
                }
                let open = self.sync.open_to(peer);
                let server = self.sync.servers.get(peer).copied();
                let Some(server) = server.filter(|s| s.paused_until <= cx.now && open <= turn)
                else {
                    continue;
                };
                self.skip_present_parts(cx);
                let Stage::Fetching(fetch) = &mut self.sync.stage else { return };
                let Some(ask) = fetch.next(&server, at) else { continue };
                let message = match &ask {
                    SyncRequest::Offer => Message::GetSnapshot,
                    SyncRequest::Part(part) => part.message(fetch.target.record.index),
                    SyncRequest::Link(request, _) | SyncRequest::Commits(request) => {
                        Message::GetCommits(*request)
                    }
                    SyncRequest::Bodies(ids) => Message::GetTransactions(ids.clone()),
                    SyncRequest::Checkpoints { .. } => Message::GetCheckpoints(
                        fetch.checkpoints_request(validators_of(&fetch.target, cx)),
                    ),
                };
                let id = self.sync.open(*peer, ask);
                cx.out.ask(*peer, id, message);
            }
        }
    }

    /// Leaves out the parts of the ledger that the store already has.
    fn skip_present_parts(&mut self, cx: &mut Context<'_>) {
        let Stage::Fetching(fetch) = &mut self.sync.stage else { return };
        let reads = cx.reads;
        let mut tables = cx.tables();
        while let Some(part) = fetch.parts.last_mut().filter(|part| !part.differs) {
            let Subtree { range, root: expected } = part.subtree;
            let here = Ledger::part(range, [].into_iter(), reads);
            if root(&Vec::from_iter(here.map(|(key, value)| (key, leaf(&key, &value))))) != expected
            {
                if expected != EMPTY {
                    part.differs = true;
                    return;
                }
                if fetch.has_replaced {
                    Ledger::replace_part(range, &Vec::new(), &mut tables);
                    Ledger::state_root(&mut tables);
                } else {
                    fetch.emptied.push(range);
                }
            }
            fetch.parts.pop();
        }
    }
}

/// Whether a validator is a quorum alone in the committee that certified `offer`.
fn has_sole_signer(offer: &Offer, cx: &mut Context<'_>) -> bool {
    let genesis = &cx.shared.genesis;
    cx.tables().epoch(offer.certificate.epoch(), genesis).is_some_and(|epoch| {
        let committee = &epoch.config.committee;
        committee.authors().any(|author| committee.weight(author) >= committee.quorum())
    })
}

/// Number of validators in the epoch of `target`.
fn validators_of(target: &Target, cx: &mut Context<'_>) -> usize {
    let genesis = &cx.shared.genesis;
    let epoch = cx.tables().epoch(target.consensus.start.epoch(), genesis);
    epoch.map_or(0, |epoch| epoch.config.committee.len())
}
