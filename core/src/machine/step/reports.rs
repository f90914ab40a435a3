//! Reports between peers: how a late node learns handovers, and how a standstill becomes visible.
//!
//! Invariant: a node stores a reported handover only if the committee before signed it. A node that
//! lacks commits before a stored handover fetches them by state sync.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    epochs::{GRACE, ReportAnswer, follows},
    interface::{Context, Event, Fault, RequestId, Source, Timer},
    sync::Stage,
};
use crate::{
    codec::{Decode as _, Reader},
    digest::NodeId,
    epoch::Handover,
    time::{Span, Time},
    units::CommitIndex,
};

/// Interval of requests for reports outside an epoch change.
const POLL_EVERY: Span = Span::from_secs(1);

impl Components {
    /// Requests the reports that are due, and pursues a known handover. Returns the next time.
    pub(in crate::machine) fn watch_epoch(&mut self, cx: &mut Context<'_>) -> Time {
        self.dial_validators(cx);
        self.advance_outage(cx);
        self.write_reports(cx);
        self.end_visits(cx);
        let peers = self.network.peers.connected().filter(|peer| self.needs_report(peer, cx));
        for peer in peers.collect::<Vec<_>>() {
            self.request_report(peer, cx);
        }
        self.stop_if_unsupported(cx);
        self.pursue_handover(cx);
        self.advance_peer_check(cx);
        let is_changing = self.epochs.closing.is_some() || self.epochs.next.is_some();
        // State sync can last for minutes, and needs the bandwidth.
        let next = cx.now + if is_changing && !self.sync.is_active() { GRACE } else { POLL_EVERY };
        self.join.peers.deadline(cx.now).map_or(next, |deadline| deadline.min(next))
    }

    /// Connects the validators of the current and of the pending committee with each other.
    pub(in crate::machine) fn dial_validators(&mut self, cx: &mut Context<'_>) {
        let pending =
            self.execution.pending(cx.shared).map(|(one, _)| one.config.committee.nodes());
        let nodes = || cx.shared.committee.nodes().iter().chain(pending.unwrap_or_default());
        let is_member = cx.shared.key.is_some() && nodes().any(|node| *node == cx.shared.own);
        if self.network.peers.set_targets(nodes().copied().filter(|_| is_member)) {
            cx.timers.set(Timer::Dial, cx.now);
        }
    }

    fn needs_report(&self, peer: &NodeId, cx: &Context<'_>) -> bool {
        if self.is_joining() || self.needs_new_epoch(cx.shared) || self.join.peers.is_silent(peer) {
            return true;
        }
        let is_waiting = self.epochs.closing.is_some() || self.is_at_standstill(cx);
        if let Some(author) = cx.shared.committee.author_of(peer) {
            let round = self.consensus.engine.quorum_round();
            return is_waiting || !self.epochs.activity.is_signing(author, round);
        }
        let pending = self.execution.pending(cx.shared);
        pending.is_some_and(|(one, _)| one.config.committee.author_of(peer).is_some())
            || (is_waiting && self.execution.chain.last().index > CommitIndex::ZERO)
    }

    /// Whether no leader has committed for longer than an idle network needs.
    fn is_at_standstill(&self, cx: &Context<'_>) -> bool {
        let idle = cx.shared.limits.rounds.idle;
        cx.now >= self.epochs.progress_at.max(self.rest.end()) + idle + idle + POLL_EVERY
    }

    /// Stops this node if the newest known epoch has a newer protocol. After a downgrade of the
    /// program, that can be the current epoch.
    fn stop_if_unsupported(&mut self, cx: &mut Context<'_>) {
        let newest = self.epochs.newest_epoch(&cx.shared.epoch);
        let protocol = newest.config.protocol;
        let supported = cx.shared.limits.protocol_max;
        if protocol > supported && !matches!(self.sync.stage, Stage::Broken) {
            let commit = newest.first_commit;
            cx.out.events.push(Event::Unsupported { commit, protocol, supported });
            self.sync.stage = Stage::Broken;
        }
    }

    fn pursue_handover(&mut self, cx: &mut Context<'_>) {
        let Some(next) = &self.epochs.next else { return };
        let own = self.execution.chain.vote();
        let last = next.last.vote();
        match self.sync.stage {
            Stage::Live if own.index < last.index => self.request_offers(cx),
            Stage::Live if own != last => self.stop_at(own, next.signers.clone(), cx),
            _ => {}
        }
    }

    /// Handles data that the checks dropped because they did not know its epoch.
    pub(in crate::machine) fn handle_unknown_epoch(
        &mut self,
        source: Source,
        epoch: u32,
        is_checkpoint: bool,
        cx: &mut Context<'_>,
    ) {
        let Some(peer) = source.peer() else { return };
        if source == Source::Answer(peer) && is_checkpoint {
            // The checkpoint can be an own one, so the answer says nothing about signing memory.
            self.consensus.discard_answer(&peer, cx);
        } else if source == Source::Answer(peer) {
            self.network.requests.record_progress(cx.now, peer, false);
        }
        if epoch == cx.shared.epoch.number() {
            self.ask_validators(cx);
        } else {
            self.request_report(peer, cx);
        }
    }

    /// Handles the end of a request for a report.
    pub(super) fn end_report(
        &mut self,
        peer: NodeId,
        id: RequestId,
        is_whole: bool,
        cx: &mut Context<'_>,
    ) {
        let bytes = self.epochs.reports.close(&peer, id);
        let Some(bytes) = bytes.filter(|_| is_whole) else { return };
        if bytes.is_empty() {
            // A program of protocol 1 has no report.
            self.join.peers.note_claim(&peer, CommitIndex::ZERO);
            self.join.peers.note_answer(&peer, cx.now);
            self.note_answer(peer, cx);
            cx.timers.set(Timer::Pace, cx.now);
            return self.lower_join_target(CommitIndex::ZERO);
        }
        let Ok(ReportAnswer { report, recovery, handovers }) = ReportAnswer::from_bytes(&bytes)
        else {
            return self.network.report_fault(peer, Fault::BadAnswer, cx);
        };
        self.epochs.reports.note(peer, report, cx.now);
        self.join.peers.note_claim(&peer, report.commit.index);
        if !report.is_syncing {
            self.lower_join_target(report.commit.index);
        }
        match self.add_handovers(peer, &handovers, cx) {
            Ok(false) => self.note_answer(peer, cx),
            Ok(true) => {
                self.sync.offers_due = cx.now;
                self.request_report(peer, cx);
            }
            Err(fault) => return self.network.report_fault(peer, fault, cx),
        }
        self.request_inventory(peer, cx);
        if let Some(vote) = recovery {
            self.count_recovery_vote(&vote, cx);
        }
        let is_ahead = report.commit.index > self.execution.chain.last().index;
        if is_ahead && report.epoch == cx.shared.epoch.number() && self.is_at_standstill(cx) {
            self.catch_up_with(peer, cx);
        }
        self.advance_rounds(cx);
    }

    /// Notes that `peer` knows no further handover with signatures.
    fn note_answer(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        if self.split.is_asking() && cx.shared.committee.author_of(&peer).is_some() {
            self.split.note_answer(peer);
            self.advance_outage(cx);
        }
    }

    /// Verifies and stores the consecutive handovers of `peer`. Returns whether one was new.
    fn add_handovers(
        &mut self,
        peer: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<bool, Fault> {
        let mut reader = Reader::new(bytes);
        let mut has_news = false;
        while reader.remaining() > 0 {
            let before = self.epochs.newest_epoch(&cx.shared.epoch);
            if before.config.protocol > cx.shared.limits.protocol_max {
                break;
            }
            let handover = Handover::decode(&mut reader)?;
            if handover.config.number <= before.number() {
                continue;
            }
            if handover.signers.is_empty() {
                self.epochs.unsigned = Some(handover.config.number);
                self.note_recovery_report(peer, &handover, &before, cx);
                break;
            }
            let committee = &before.config.committee;
            let verify = &*cx.shared.verify;
            // Validators that stay also sign later handovers, so the epoch of the votes matters.
            let is_valid = follows(&handover, &before)
                && handover.signers.iter().all(|one| one.core.round.epoch() == before.number())
                && handover.verify(committee, cx.shared.network, verify).is_ok();
            if !is_valid {
                return Err(Fault::BadAnswer);
            }
            if before.number() == cx.shared.epoch.number() && !self.compare_handover(&handover, cx)
            {
                break;
            }
            self.store_handover(handover, cx);
            has_news = true;
        }
        Ok(has_news)
    }

    /// Fetches all checkpoints with which `peer` committed further leaders before a standstill. No
    /// later checkpoint references them, and some can be further versions of an equivocator.
    fn catch_up_with(&mut self, peer: NodeId, cx: &mut Context<'_>) {
        if self.sync.is_active() {
            return;
        }
        let accepted = self.consensus.engine.accept_further_versions();
        self.accept_checkpoints(accepted, None, cx);
        let due = self.consensus.requests.request_undecided(cx.now, peer);
        cx.timers.set(Timer::Catchup, due);
    }
}
