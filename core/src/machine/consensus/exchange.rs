//! Checkpoint exchange: sends checkpoints to peers, and requests missing ones from them.

use alloc::vec::Vec;

use super::{Consensus, engine::Reason, known_checkpoints::is_forwarder};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::Committee,
    digest::NodeId,
    machine::interface::{Context, RequestId, Timer},
    message::{GetCheckpoints, Message},
    time::Time,
    units::Round,
};

/// Number of rounds below an own checkpoint whose checkpoints are sent along, if the validator does
/// not show that it has them. The last round is left out, because no checkpoint can reference it
/// yet.
const RECENT_ROUNDS: u64 = 4;

impl Consensus {
    /// Sends an own checkpoint to all connected validators, with recent ones that they may lack.
    pub(crate) fn send_own(
        &mut self,
        own: &VerifiedCheckpoint,
        reason: Reason,
        connected: impl Iterator<Item = NodeId>,
        cx: &mut Context<'_>,
    ) {
        let oldest = Round(own.round().0.saturating_sub(RECENT_ROUNDS));
        let recent = self.engine.accepted_from(oldest).map(|one| one.reference());
        let recent: Vec<CheckpointRef> =
            recent.take_while(|reference| reference.round.0 + 1 < own.round().0).collect();
        let count = cx.shared.committee.len();
        for peer in connected {
            let Some(author) = cx.shared.committee.author_of(&peer) else { continue };
            self.known.note(author, own.reference());
            cx.out.send(peer, Message::Checkpoint(own.bytes().clone()));
            if cx.shared.full_links.contains(&peer) {
                continue;
            }
            for reference in recent.iter().filter(|reference| reference.author != author) {
                let is_duty = reason == Reason::Timeout
                    || reference.author == own.author()
                    || is_forwarder(own.author(), reference, author, count);
                if is_duty
                    && self.known.note(author, *reference)
                    && let Some(checkpoint) = self.engine.checkpoint(reference)
                {
                    cx.out.send(peer, Message::Checkpoint(checkpoint.bytes().clone()));
                }
            }
        }
        self.known.forget(oldest);
    }

    /// Sends the last own checkpoint again to all connected validators whose links have room.
    pub(crate) fn resend_last(
        &self,
        connected: impl Iterator<Item = NodeId>,
        cx: &mut Context<'_>,
    ) {
        let last = self.engine.own_last().and_then(|(last, _)| self.engine.checkpoint(&last));
        let Some(last) = last else { return };
        let validators = connected.filter(|peer| cx.shared.committee.author_of(peer).is_some());
        for peer in validators.filter(|peer| !cx.shared.full_links.contains(peer)) {
            cx.out.send(peer, Message::Checkpoint(last.bytes().clone()));
        }
    }

    /// Sends the newest checkpoints to a new peer, so that it finds out whether it is behind.
    pub(crate) fn send_newest(&self, peer: NodeId, cx: &mut Context<'_>) {
        let newest = self.engine.quorum_round();
        for checkpoint in self.engine.accepted_from(newest) {
            cx.out.send(peer, Message::Checkpoint(checkpoint.bytes().clone()));
        }
    }

    /// Sends the newest checkpoint to a peer that is no validator. Checkpoints are not announced,
    /// so without transactions nothing else shows a peer that the broadcast tree misses it.
    pub(crate) fn remind_follower(&self, peer: NodeId, cx: &mut Context<'_>) {
        if cx.shared.committee.author_of(&peer).is_some() {
            return;
        }
        if let Some(newest) = self.engine.accepted_from(Round::ZERO).next_back() {
            cx.out.send(peer, Message::Checkpoint(newest.bytes().clone()));
        }
    }

    /// Asks all connected validators whose answers the resume rule needs.
    pub(crate) fn ask_validators(
        &mut self,
        is_connected: &dyn Fn(&NodeId) -> bool,
        cx: &mut Context<'_>,
    ) {
        let committee = &cx.shared.committee;
        let due = self.validator.as_ref().map(|validator| validator.to_ask(committee));
        let due = due.unwrap_or_default().into_iter();
        for node in due.filter_map(|other| committee.node(other)) {
            self.ask_newest(node, is_connected, cx);
        }
    }

    /// Asks another validator for the newest checkpoint of this one that it knows, and for its own.
    pub(crate) fn ask_newest(
        &mut self,
        peer: NodeId,
        is_connected: &dyn Fn(&NodeId) -> bool,
        cx: &mut Context<'_>,
    ) {
        let committee = &cx.shared.committee;
        let Some(other) = committee.author_of(&peer) else { return };
        let Some(validator) = &mut self.validator else { return };
        if is_connected(&peer) && validator.to_ask(committee).contains(&other) {
            let authors = [validator.author(), other];
            for (id, author) in validator.ask(other).into_iter().zip(authors) {
                cx.out.ask(peer, id, Message::GetNewest(author));
            }
        }
    }

    /// Ignores the open answers of `peer` for the resume rule.
    pub(crate) fn discard_answer(&mut self, peer: &NodeId, cx: &Context<'_>) {
        if let Some((validator, other)) =
            self.validator.as_mut().zip(cx.shared.committee.author_of(peer))
        {
            validator.cancel_requests(other);
        }
    }

    /// Handles the end of a request for the newest checkpoint of a validator. Returns false for one
    /// that is not open.
    pub(crate) fn end_newest(&mut self, id: RequestId, is_whole: bool, now: Time) -> bool {
        let Self { validator, reached, .. } = self;
        validator.as_mut().is_some_and(|one| one.handle_answer(now, id, is_whole, reached))
    }

    /// Requests missing checkpoints if that is due, from `any` peer if none is known to have them.
    /// Returns when to call this again.
    pub(crate) fn request_missing(
        &mut self,
        is_connected: &dyn Fn(&NodeId) -> bool,
        any: Option<NodeId>,
        cx: &mut Context<'_>,
    ) -> Option<Time> {
        let Self { engine, requests, .. } = self;
        let wants_undecided = requests.wants_undecided();
        let lookback = requests.lookback();
        let request = || {
            let missing = engine.missing();
            if missing.is_empty() && wants_undecided {
                let last = engine.last_leader_round();
                let above = cx.shared.committee.authors().map(|_| last).collect();
                let to = Round::new(last.epoch(), Round::COUNT_MAX);
                return Some((GetCheckpoints { above, to }, Vec::new()));
            }
            let to = missing.iter().map(|reference| reference.round).max()?;
            let (above, versions) = lowest_rounds(engine, missing, lookback, &cx.shared.committee);
            Some((GetCheckpoints { above, to }, versions))
        };
        requests.send_due(cx.now, request, is_connected, any, cx.out)
    }

    /// Handles the end of a request for missing checkpoints. Returns whether a quorum has reached a
    /// higher round since the last one.
    pub(crate) fn end_request(&mut self, id: RequestId, cx: &mut Context<'_>) -> bool {
        let reached = self.engine.quorum_round();
        let has_advanced = reached > self.requested_at;
        self.requested_at = reached;
        let is_here = |version: &CheckpointRef| self.engine.checkpoint(version).is_some();
        if let Some(due) = self.requests.handle_end(cx.now, id, has_advanced, is_here) {
            cx.timers.set(Timer::Catchup, due);
        }
        has_advanced
    }
}

/// Per author, the highest accepted round. Also returns the `missing` checkpoints at or below it:
/// they are other versions of their slots, and the round of their author is `lookback` rounds below
/// the one before them.
fn lowest_rounds(
    engine: &super::Engine,
    mut missing: Vec<CheckpointRef>,
    lookback: u64,
    committee: &Committee,
) -> (Vec<Round>, Vec<CheckpointRef>) {
    let mut above: Vec<Round> = committee.authors().map(|_| engine.gc_round()).collect();
    for reference in engine.accepted().map(|one| one.reference()) {
        if let Some(round) = above.get_mut(reference.author.index()) {
            *round = reference.round.max(*round);
        }
    }
    missing.retain(|one| above.get(one.author.index()).is_some_and(|round| one.round <= *round));
    for version in &missing {
        if let Some(round) = above.get_mut(version.author.index()) {
            let below = Round(version.round.0.saturating_sub(1 + lookback));
            *round = (*round).min(below.max(engine.gc_round()));
        }
    }
    (above, missing)
}
