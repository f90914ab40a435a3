//! Rest: the reasons for which a site keeps the usual rate, and its first rounds after a rest.
//!
//! Invariant: whatever waits for a round or for a ledger time keeps the network awake.

use alloc::vec::Vec;

use bytes::Bytes;

use super::super::{
    components::Components,
    interface::{Context, History, Limits, RestStatus, Shared, TIMER_MIN, Ticket, Timer},
    rest::{REST_PAUSE, WakeNotice},
};
use crate::{
    digest::NodeId,
    message::{End, Message},
    time::{Span, Time},
    units::Round,
};

/// Time after a commit or a rest within which a commit is due, also after a skipped leader.
const COMMIT_TIME_MAX: Span = Span::from_secs(3);

/// Age of the newest certified ledger time that is usual without a rest, in idle rounds.
const USUAL_AGE_ROUNDS: u64 = 6;

/// Age of the last round from which a rest has made its time too old for a transaction.
const OLD_ROUND_AGE: Span = Span::from_secs(2);

/// Shortest `recovery_after` that no rest can be mistaken for.
const RECOVERY_AFTER_MIN: Span = Span::from_millis(3 * REST_PAUSE.as_millis());

impl Components {
    /// Decides whether this node rests, and until when.
    pub(super) fn review_rest(&mut self, cx: &mut Context<'_>) {
        if !cx.shared.is_site {
            return;
        }
        self.rest.note_round(self.consensus.engine.quorum_round(), cx.now);
        if core::mem::take(&mut self.rest.is_wake_requested) || self.has_own_reason(cx) {
            self.rest.hold_awake(WakeNotice::OWN, self.network.peers.connected(), cx);
        }
        let wall_time = cx.shared.wall_time.unwrap_or(cx.now);
        let next_due = self.execution.ledger.quiet_until() + TIMER_MIN;
        if self.rest.is_held_awake(cx.now) || next_due <= wall_time || self.has_common_reason(cx) {
            if self.rest.wake(cx.now) {
                cx.timers.set(Timer::Epoch, cx.now + cx.shared.limits.rounds.idle);
                cx.timers.set(Timer::Frontier, cx.now + cx.shared.limits.frontier_every);
            }
        } else {
            let next_round = self.epochs.progress_at + REST_PAUSE;
            self.rest.rest_until(next_round.min(cx.now + next_due.since(wall_time)));
        }
        self.consensus.engine.set_rest_end(self.rest.end());
    }

    /// Sets the timer for the next review, which a node needs also if it signs nothing.
    pub(super) fn schedule_rest_review(&self, cx: &mut Context<'_>) {
        if !cx.shared.is_site {
            return;
        }
        let at = if self.rest.is_resting() && cx.now < self.rest.end() {
            self.rest.end()
        } else {
            cx.now + cx.shared.limits.rounds.idle
        };
        cx.timers.set(Timer::Pace, at);
    }

    /// Notes that `peer` can rest, unless its connection has closed meanwhile.
    pub(in crate::machine) fn note_capable_peer(&mut self, peer: NodeId) {
        if self.network.peers.is_connected(&peer) {
            self.rest.note_capable(peer);
        }
    }

    /// Handles a wake notice, and answers that this node can rest.
    pub(super) fn handle_wake_notice(
        &mut self,
        from: NodeId,
        ticket: Ticket,
        notice: WakeNotice,
        cx: &mut Context<'_>,
    ) {
        let value = Message::Part(Bytes::from_static(&[1]));
        cx.out.answer(from, ticket, Vec::from([value, Message::End(End { next: None })]));
        self.note_capable_peer(from);
        self.rest.hold_awake(notice, self.network.peers.connected(), cx);
        cx.timers.set(Timer::Pace, cx.now);
    }

    /// Whether this node needs rounds for a reason that its peers cannot see.
    fn has_own_reason(&self, cx: &Context<'_>) -> bool {
        // Also tells the peers of a common reason that they have missed.
        let expected_from = self.epochs.progress_at.max(self.rest.end());
        let is_commit_overdue = cx.now >= expected_from + COMMIT_TIME_MAX;
        let is_signing_paused =
            self.consensus.validator.is_some() && self.signing_key(cx).is_none();
        // Only a commit hands such a body to the host for another attachment.
        let has_waiting_body = self.open_bodies.len() > 0 && self.dag.citations.is_empty();
        is_commit_overdue
            || is_signing_paused
            || has_waiting_body
            || self.sync.is_active()
            || self.is_joining()
            || cx.shared.prune_below.0 > 0
            || !settings_allow_rest(&cx.shared.limits)
            || self.network.peers.connected().any(|peer| !self.rest.can_rest(&peer))
    }

    /// Whether the network needs rounds for a reason that each node sees.
    fn has_common_reason(&self, cx: &Context<'_>) -> bool {
        let round = self.consensus.engine.quorum_round();
        let activity = &self.epochs.activity;
        // A validator counts as stopped only after several rounds without it.
        let is_falling_behind = |author| {
            activity.is_signing(author, round)
                && activity.round(author).is_some_and(|last| last.is_older(1, round))
        };
        !self.dag.citations.is_empty()
            || self.execution.awaits_confirmation()
            || self.execution.pending(cx.shared).is_some()
            || self.is_changing_epoch(cx)
            || cx.shared.committee.authors().any(is_falling_behind)
    }

    /// Whether rounds follow each other at once, until a certified commit has the present time.
    pub(super) fn is_refreshing_time(&self, now: Time, shared: &Shared) -> bool {
        let usual = shared.limits.rounds.idle.as_millis().saturating_mul(USUAL_AGE_ROUNDS);
        self.rest.has_just_woken(now) && self.age_before_leader(2, now).as_millis() > usual
    }

    /// Whether the checkpoint of `round` must cite nothing. A commit has the time of the round
    /// before its leader, so it would date its transactions before the rest.
    pub(super) fn follows_rest(&self, round: Round, now: Time) -> bool {
        let age = self.rest.age_of(Round(round.0.saturating_sub(1)), now);
        age > OLD_ROUND_AGE && age > now.since(self.rest.end())
    }

    pub(in crate::machine) fn rest_status(&self, now: Time, shared: &Shared) -> RestStatus {
        RestStatus {
            is_time_old: self.rest.is_resting() || self.is_refreshing_time(now, shared),
            time_lag: self.age_before_leader(1, now),
        }
    }

    /// Age of the round that lies `rounds` before the last committed leader.
    fn age_before_leader(&self, rounds: u64, now: Time) -> Span {
        let leader = self.consensus.engine.last_leader_round();
        self.rest.age_of(Round(leader.0.saturating_sub(rounds)), now)
    }
}

/// A transaction leaves the store only some thousand rounds after its commit. So each rest would
/// keep readings for hours beyond an age limit.
fn settings_allow_rest(limits: &Limits) -> bool {
    matches!(limits.history, History::All | History::UNLIMITED)
        && limits.recovery_after >= RECOVERY_AFTER_MIN
}
