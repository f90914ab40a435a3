//! State sync, start: offers of peers, and the choice between a snapshot and a handover as target.

use alloc::{boxed::Box, sync::Arc};

use super::super::{
    components::Components,
    execution::Offer,
    interface::{By, Context, Fault, StateKey},
    mempool::Solidifier,
    network::RequestManager,
    sync::{Fetch, Page, Stage, SyncRequest, SyncServer, Target},
};
use crate::{
    codec::Decode as _,
    digest::NodeId,
    epoch::Handover,
    message::{GetCommits, Message},
    time::Time,
    units::CommitIndex,
};

impl Components {
    /// Handles an offer. A node that is behind starts with the first one that leads on. Returns
    /// whether the offer is valid.
    pub(super) fn handle_offer(
        &mut self,
        peer: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(offer) = self.verified_offer(peer, bytes, cx) else { return false };
        if !self.compare_offer(&offer, cx) {
            return false;
        }
        let snapshot = offer.record.index;
        let lowest = offer.lowest;
        self.sync.servers.insert(peer, SyncServer { snapshot, lowest, paused_until: Time::ZERO });
        let own = self.execution.chain.last().index;
        let next = self.execution.chain.next();
        match self.method_for(&offer, cx) {
            // A snapshot replaces the ledger, so the link to the own chain is checked before.
            Some(By::Snapshot) if own > CommitIndex::ZERO && lowest <= next && next <= snapshot => {
                let request = GetCommits { from: next, to: next, under: snapshot };
                let id = self.sync.open(peer, SyncRequest::Link(request, Box::new(offer)));
                cx.out.ask(peer, id, Message::GetCommits(request));
            }
            Some(by) => self.follow_offer(by, offer, own >= snapshot, cx),
            None => {}
        }
        true
    }

    /// Handles the answer with the commit after the last own one. Without that commit, the node
    /// follows `offer` all the same, and says that it could not compare.
    pub(super) fn handle_link(
        &mut self,
        request: &GetCommits,
        offer: &Offer,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> bool {
        let page = Page::from_bytes(bytes).ok().filter(|page| page.answers(request, &offer.record));
        let link = page.as_ref().and_then(|page| page.commits.first());
        if link.is_some_and(|link| !self.compare_certified(&link.record, offer, cx)) {
            return false;
        }
        if let Some(by) = self.method_for(offer, cx) {
            self.follow_offer(by, offer.clone(), link.is_some(), cx);
        }
        true
    }

    /// The way to reach `offer`; `None` if this node does not need it.
    fn method_for(&mut self, offer: &Offer, cx: &mut Context<'_>) -> Option<By> {
        if !self.leads_on(offer, cx) && !self.abandons_replay(offer, cx) {
            return None;
        }
        let own = self.execution.chain.last().index;
        let has_target = matches!(self.sync.stage, Stage::Fetching(_));
        if !has_target && self.join.peers.defer_offer(own, offer.record.index) {
            return None;
        }
        let executes = self.prefers_replay(offer, cx) && !cx.tables().is_ledger_mixed();
        Some(if executes { By::Commits } else { By::Snapshot })
    }

    fn follow_offer(&mut self, by: By, offer: Offer, is_compared: bool, cx: &mut Context<'_>) {
        self.begin_sync(by, offer.into(), cx);
        if let Stage::Fetching(fetch) = &mut self.sync.stage {
            fetch.is_compared = is_compared;
        }
    }

    fn verified_offer(
        &mut self,
        peer: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Option<Offer> {
        let shared = cx.shared;
        if let Ok(offer) = Offer::from_bytes(bytes) {
            let Some(epoch) = cx.tables().epoch(offer.certificate.epoch(), &shared.genesis) else {
                self.request_report(peer, cx);
                return None;
            };
            let end = cx.tables().handover_after(offer.record.leader.round.epoch());
            // A recovery makes the certificates of later commits void.
            let certified = &offer.certificate;
            let certified_end = cx.tables().handover_after(certified.epoch());
            if end.is_some_and(|end| offer.record.index > end.last.index)
                || certified_end.is_some_and(|end| certified.vote.index > end.last.index)
                || epoch.config.protocol > shared.limits.protocol_max
            {
                return None;
            }
            if offer.is_certified(&epoch.config.committee, shared.network, &*shared.verify) {
                return Some(offer);
            }
        }
        self.network.report_fault(peer, Fault::BadAnswer, cx);
        None
    }

    /// Requests the report of a peer, with the handovers that this node lacks.
    pub(super) fn request_report(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        let newest = self.epochs.newest.as_ref().map(|newest| newest.config.number);
        if self.network.peers.is_connected(&peer) {
            self.epochs.reports.request(peer, newest.unwrap_or(cx.shared.epoch.number()), cx);
        }
    }

    fn leads_on(&self, offer: &Offer, cx: &mut Context<'_>) -> bool {
        // Peers can have deleted the commits before the window.
        let beats = |handover_at| offer.record.index > handover_at || self.has_gap_before(offer);
        match (&self.sync.stage, self.handover_ahead(cx)) {
            (Stage::Live | Stage::PartialState, Some(handover)) => beats(handover.last.index),
            (Stage::Live, None) => self.consensus.engine.last_leader_round().is_older(
                cx.shared.epoch.config.round_time().gc_depth(),
                offer.record.leader.round,
            ),
            // The store has entries of all commits so far, which an earlier start would not undo.
            (Stage::PartialState, None) => offer.record.index >= self.execution.chain.last().index,
            (Stage::Fetching(fetch), None) if fetch.target.lacks_consensus => {
                offer.record.index > self.join.peers.withheld_offer
                    && beats(fetch.target.record.index)
            }
            (Stage::Fetching(fetch), _) if fetch.target.offer.is_none() => {
                beats(fetch.target.record.index)
            }
            // No peer has the snapshot any more that this node began with.
            (Stage::Fetching(fetch), _) => {
                let target = fetch.target.record.index;
                offer.record.index > target
                    && self.sync.servers.values().all(|server| server.snapshot != target)
            }
            (Stage::Arrived(_) | Stage::Broken, _) => false,
        }
    }

    /// The newest handover, if executing commits leads to it.
    fn handover_ahead(&self, cx: &mut Context<'_>) -> Option<Arc<Handover>> {
        let newest = self.epochs.newest.as_ref()?;
        let own = self.execution.chain.vote();
        let is_ahead = own.index < newest.last.index || own == newest.last.vote();
        let is_supported = newest.config.protocol <= cx.shared.limits.protocol_max;
        (is_ahead && is_supported && !cx.tables().is_ledger_mixed()).then(|| newest.clone())
    }

    /// Replays the commits up to the newest handover, unless a snapshot is the target. `peer` has
    /// answered a request for its offer, and can have the commits even without a snapshot.
    pub(super) fn replay_to_handover(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        let lacks_target = match &self.sync.stage {
            Stage::Live | Stage::PartialState => true,
            // A replay before a crash can have passed the offered snapshot.
            Stage::Fetching(fetch) => {
                fetch.target.record.index < self.execution.chain.last().index
                    || fetch.target.lacks_consensus
            }
            Stage::Arrived(_) | Stage::Broken => false,
        };
        if lacks_target && let Some(handover) = self.handover_ahead(cx) {
            self.begin_sync(By::Commits, handover.as_ref().into(), cx);
            self.sync.offers_due = cx.now;
        }
        if matches!(&self.sync.stage, Stage::Fetching(fetch) if fetch.target.offer.is_none()) {
            self.sync.servers.entry(peer).or_default();
        }
    }

    pub(super) fn begin_sync(&mut self, by: By, target: Target, cx: &mut Context<'_>) {
        let is_mixed = cx.tables().is_ledger_mixed();
        cx.tables().write_state(StateKey::Syncing, &[u8::from(is_mixed)]);
        // Open requests belong to another target, or are useless during state sync.
        self.sync.abandon_requests();
        self.network.requests = RequestManager::new(&cx.shared.limits);
        // Commits bring parents without notice, so transactions that wait for one would stay.
        self.mempool.solidifier = Solidifier::new(&cx.shared.limits);
        let horizon = cx.horizon_at(target.consensus.start);
        let mut fetch = Fetch::new(by, target, horizon, self.execution.chain.last().index, cx.now);
        if let Stage::Fetching(before) = core::mem::take(&mut self.sync.stage) {
            fetch.inherit(before.checkpoints);
        }
        self.sync.stage = Stage::Fetching(Box::new(fetch));
    }
}
