//! Return from an outage: a validator asks the others whether a recovery has replaced it.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    epochs::{ASKING_TIME_MAX, OutageInput, Reporter},
    interface::{Context, Epoch, Shared, SplitStatus, Timer},
};
use crate::{digest::NodeId, epoch::Handover, time::Time, units::CommitIndex};

impl Components {
    /// Begins an outage if a validator has been without a commit `since` a time that allows a
    /// recovery.
    pub(in crate::machine) fn note_standstill(&mut self, since: Time, cx: &mut Context<'_>) {
        let last_commit = self.execution.anchor.index;
        if cx.now.since(since) >= cx.shared.limits.recovery_after
            && !self.split.is_in_outage()
            && self.consensus.validator.is_some()
            && last_commit > CommitIndex::ZERO
        {
            self.split.begin_outage(last_commit);
            self.advance_outage(cx);
        }
    }

    /// Advances an outage after a change of connections, answers, commits or time.
    pub(super) fn advance_outage(&mut self, cx: &mut Context<'_>) {
        if !self.split.is_in_outage() {
            return;
        }
        let committee = &*cx.shared.committee;
        let own = cx.shared.own;
        let others = self.network.peers.connected();
        let others = Vec::from_iter(others.filter(|peer| committee.author_of(peer).is_some()));
        let present = others.iter().chain([&own]).filter_map(|node| committee.author_of(node));
        let input = OutageInput {
            committee,
            own,
            has_quorum: committee.weigh(present) >= committee.quorum(),
            last_commit: self.execution.anchor.index,
            now: cx.now,
            asking_time: ASKING_TIME_MAX.min(cx.shared.limits.recovery_after),
        };
        while self.split.advance(&input) {
            cx.timers.set(Timer::Pace, cx.now);
        }
        for peer in others {
            if self.split.awaits(&peer) {
                self.request_report(peer, cx);
            }
        }
    }

    /// Notes that `peer` has sent a handover without signatures after the epoch `before`.
    pub(super) fn note_recovery_report(
        &mut self,
        peer: NodeId,
        handover: &Handover,
        before: &Epoch,
        cx: &mut Context<'_>,
    ) {
        let committees = [&*cx.shared.committee, &before.config.committee];
        let role = if committees.iter().any(|committee| committee.author_of(&peer).is_some()) {
            Reporter::Validator
        } else if self.network.peers.is_configured(&peer) {
            Reporter::Configured
        } else {
            Reporter::Stranger
        };
        self.split.note_report(peer, role, handover);
        self.write_reports(cx);
    }

    /// Writes changed reports durably, so that no restart ends a warning.
    pub(super) fn write_reports(&mut self, cx: &mut Context<'_>) {
        if self.split.write(&mut cx.tables()) {
            cx.out.durable = true;
            cx.timers.set(Timer::Pace, cx.now);
        }
    }

    /// Whether signing pauses because a recovery can have replaced this validator.
    pub(in crate::machine) fn suspects_split(&self, shared: &Shared) -> bool {
        self.split.is_asking() || self.split.has_stopped(&shared.committee)
    }

    pub(in crate::machine) fn split_status(&self, shared: &Shared) -> SplitStatus {
        SplitStatus {
            reports: self.split.reports(),
            is_asking: self.split.is_asking(),
            has_stopped: self.split.has_stopped(&shared.committee),
        }
    }
}
