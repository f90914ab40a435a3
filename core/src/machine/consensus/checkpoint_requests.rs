//! Checkpoint requests: fetches checkpoints that others reference and that have not arrived.
//!
//! One request covers a range of rounds, so a new or long-offline node gets whole answers, lowest
//! rounds first, and continues from there. One request is open at a time. The peer whose checkpoint
//! referenced the missing ones is asked first, because it must have them. Other peers follow.
//!
//! An equivocator can have signed a second chain, of which each checkpoint reveals only the one
//! before. So each answer that brings a missing checkpoint doubles the lookback: the number of
//! rounds that the next request covers below a missing version of a slot.
//!
//! Invariant: while a checkpoint is missing and a peer is connected, a request is open or due.
//!
//! Left out on purpose: the list of missing checkpoints (`engine`), and transactions (`network`).

use alloc::{collections::VecDeque, vec::Vec};

use crate::{
    checkpoint::CheckpointRef,
    digest::NodeId,
    machine::interface::{Outbox, RequestId},
    message::{GetCheckpoints, Message},
    time::{Span, Time},
};

/// Limit of remembered peers that should have the missing checkpoints.
const SOURCES_MAX: usize = 8;

/// Time in which a missing checkpoint may still arrive without a request.
const DELAY: Span = Span::from_millis(30);

/// Pause after an answer without new checkpoints.
const RETRY_DELAY: Span = Span::from_millis(300);

/// Limit of the lookback, in rounds.
const LOOKBACK_MAX: u64 = 64;

/// Requests for missing checkpoints.
#[derive(Debug, Default)]
pub(crate) struct CheckpointRequests {
    /// Peers that should have the missing checkpoints, the next one to ask in front.
    sources: VecDeque<NodeId>,
    open: Option<(RequestId, NodeId)>,
    due: Option<Time>,
    count: u64,
    /// Whether the next request covers all rounds above the last leader.
    wants_undecided: bool,
    /// Missing checkpoints of the last request whose slots have another version.
    versions: Vec<CheckpointRef>,
    lookback: u64,
}

impl CheckpointRequests {
    /// Notes that `source` referenced a missing checkpoint. Returns when to send a request.
    pub(crate) fn handle_missing(&mut self, now: Time, source: Option<NodeId>) -> Time {
        if let Some(source) = source {
            self.sources.retain(|known| *known != source);
            self.sources.push_front(source);
            self.sources.truncate(SOURCES_MAX);
        }
        *self.due.get_or_insert(now + DELAY)
    }

    /// Plans a request to `source` for all checkpoints above the last leader. Returns its time.
    pub(crate) fn request_undecided(&mut self, now: Time, source: NodeId) -> Time {
        self.wants_undecided = true;
        self.handle_missing(now, Some(source))
    }

    /// Whether [`Self::request_undecided`] was called since the last request.
    pub(crate) const fn wants_undecided(&self) -> bool {
        self.wants_undecided
    }

    /// Number of rounds that the next request covers below a missing version of a slot.
    pub(crate) const fn lookback(&self) -> u64 {
        self.lookback
    }

    /// Sends a request if one is due and none is open. `request` returns the missing range and the
    /// missing versions of slots, `any` is a random peer. Returns when to call this again.
    pub(crate) fn send_due(
        &mut self,
        now: Time,
        request: impl FnOnce() -> Option<(GetCheckpoints, Vec<CheckpointRef>)>,
        connected: &dyn Fn(&NodeId) -> bool,
        any: Option<NodeId>,
        out: &mut Outbox,
    ) -> Option<Time> {
        let due = self.due?;
        if self.open.is_some() || due > now {
            return self.due.filter(|due| *due > now);
        }
        let Some((request, versions)) = request() else {
            self.due = None;
            self.lookback = 0;
            return None;
        };
        self.sources.retain(connected);
        let Some(to) = self.sources.pop_front().or(any) else {
            // The next connection triggers a request.
            self.due = Some(now + RETRY_DELAY);
            return self.due;
        };
        let ticket = RequestId::Checkpoints(self.count);
        self.count += 1;
        self.wants_undecided = false;
        self.versions = versions;
        self.open = Some((ticket, to));
        out.ask(to, ticket, Message::GetCheckpoints(request));
        None
    }

    /// Handles the end of a request. `has_advanced` tells whether a quorum has reached a higher
    /// round. Returns when to send the next one, or `None` if `ticket` is not the open request.
    pub(crate) fn handle_end(
        &mut self,
        now: Time,
        ticket: RequestId,
        has_advanced: bool,
        is_here: impl FnMut(&CheckpointRef) -> bool,
    ) -> Option<Time> {
        let (_, to) = self.open.take_if(|(open, _)| *open == ticket)?;
        let has_version = self.versions.iter().any(is_here);
        // An answer begins with its lowest round, so a lookback can leave no room for the version.
        let moved = has_advanced || has_version || self.lookback > 0;
        self.lookback = if has_version { (2 * self.lookback).clamp(1, LOOKBACK_MAX) } else { 0 };
        let at = if moved { now } else { now + RETRY_DELAY };
        if moved {
            self.sources.push_front(to);
        }
        self.due = Some(at);
        self.due
    }

    /// Handles a lost connection: another peer gets the open request.
    pub(crate) fn handle_disconnect(&mut self, now: Time, peer: &NodeId) -> Option<Time> {
        self.open.take_if(|(_, to)| to == peer)?;
        self.due = Some(now);
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{committee::Author, digest::CheckpointId, machine::interface::ToNet, units::Round};

    const ALICE: NodeId = NodeId([1; 32]);
    const BOB: NodeId = NodeId([2; 32]);

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    fn request() -> Option<(GetCheckpoints, Vec<CheckpointRef>)> {
        let version = CheckpointRef { round: Round(2), author: Author(0), id: CheckpointId::ZERO };
        Some((GetCheckpoints { above: Vec::from([Round(1)]), to: Round(2) }, Vec::from([version])))
    }

    fn next_request(requests: &mut CheckpointRequests, ms: u64) -> Option<(NodeId, RequestId)> {
        let mut out = Outbox::default();
        requests.send_due(at(ms), request, &|_| true, Some(BOB), &mut out);
        match out.messages.pop()? {
            ToNet::Ask { to, ticket, .. } => Some((to, ticket.into())),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn referencing_peer_is_asked_first_then_others() {
        let mut requests = CheckpointRequests::default();
        assert_eq!(requests.handle_missing(at(0), Some(ALICE)), at(30));
        assert_eq!(next_request(&mut requests, 29), None);
        let (to, ticket) = next_request(&mut requests, 30).unwrap();
        assert_eq!(to, ALICE);
        assert_eq!(next_request(&mut requests, 40), None, "one at a time");
        assert_eq!(requests.handle_end(at(50), ticket, false, |_| false), Some(at(350)));
        assert_eq!(next_request(&mut requests, 350).unwrap().0, BOB);
    }

    #[test]
    fn useful_answer_is_followed_by_another_request_at_once() {
        let mut requests = CheckpointRequests::default();
        requests.handle_missing(at(0), Some(ALICE));
        let (_, ticket) = next_request(&mut requests, 30).unwrap();
        assert_eq!(requests.handle_end(at(50), ticket, true, |_| false), Some(at(50)));
        assert_eq!(next_request(&mut requests, 50).unwrap().0, ALICE);
        assert_eq!(requests.handle_disconnect(at(60), &ALICE), Some(at(60)));
        let late = requests.handle_end(at(61), ticket, true, |_| false);
        assert_eq!(late, None, "the request was abandoned");
    }

    #[test]
    fn second_chain_doubles_the_lookback_until_an_answer_lacks_the_version() {
        let mut requests = CheckpointRequests::default();
        requests.handle_missing(at(0), Some(ALICE));
        let mut answer = |has_version: bool| {
            let (to, ticket) = next_request(&mut requests, 30).unwrap();
            let due = requests.handle_end(at(30), ticket, false, |_| has_version);
            (to, due.unwrap(), requests.lookback())
        };
        for lookback in [1, 2, 4, 8, 16, 32, 64, 64] {
            assert_eq!(answer(true), (ALICE, at(30), lookback));
        }
        assert_eq!(answer(false), (ALICE, at(30), 0));
        assert_eq!(answer(false), (ALICE, at(330), 0));
    }
}
