//! Rest: an idle network of sites makes one round per [`REST_PAUSE`], until a node needs more.
//!
//! A node that needs the usual rate stays awake for [`HOLD`], and sends its peers a *wake notice*,
//! which they pass on. The notice is a `GetObjects` for the snapshot 2^64 - 1. Programs that cannot
//! rest give an empty answer to it, whereas they ban the sender of an unknown message.
//!
//! Invariants: rest is a local policy, which changes no order and no outcome. A node rests only
//! while each connected peer has sent a notice, or has answered one with a value.
//!
//! Left out on purpose: the reasons to stay awake (`step/rest`).

use alloc::collections::{BTreeSet, VecDeque};

use super::interface::{Context, RequestId};
use crate::{
    digest::NodeId,
    message::{GetObjects, Message},
    time::{Span, Time},
    units::{CommitIndex, Round},
};

/// Time from a commit to the next round at rest. The ledger time lags by up to four rounds, so it
/// stays within the 60 s that readers and halts allow, with clocks that differ by 10 s. Sites
/// report a standstill after 15 s.
pub(crate) const REST_PAUSE: Span = Span::from_secs(10);

/// Time for which a reason or a notice keeps a node awake.
const HOLD: Span = Span::from_secs(9);

/// Shortest time between two notices to a peer. A notice can be lost or late within [`HOLD`].
const NOTICE_PAUSE: Span = Span::from_secs(3);

/// Connections that a notice crosses, so that it ends also in a loop of slow links.
const HOPS_MAX: u8 = 8;

const NOTICE_SNAPSHOT: CommitIndex = CommitIndex(u64::MAX);

/// Longest time after a rest in which rounds follow without the idle pause, and queries wait.
const REFRESH_TIME_MAX: Span = Span::from_secs(3);

/// Number of rounds whose times are kept. A commit has the time of the third round before it.
const ROUNDS_KEPT: usize = 16;

/// The state of the rest policy.
#[derive(Debug, Default)]
pub(crate) struct Rest {
    is_resting: bool,
    /// End of the present rest, or of the last one.
    end: Time,
    awake_until: Time,
    /// Whether the host has asked for the usual rate since the last review.
    pub(crate) is_wake_requested: bool,
    /// The connected peers that can rest.
    capable: BTreeSet<NodeId>,
    /// The peers that have not answered their last notice yet.
    notified: BTreeSet<NodeId>,
    next_notice: Time,
    notices: u64,
    /// The newest rounds with a quorum, each with the time at which this node saw that quorum.
    rounds: VecDeque<(Round, Time)>,
}

/// A request to stay awake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WakeNotice {
    /// Connections that the notice may still cross.
    hops: u8,
    /// The peer that has passed it on.
    from: Option<NodeId>,
}

impl WakeNotice {
    /// The notice for a reason of this node.
    pub(crate) const OWN: Self = Self { hops: HOPS_MAX, from: None };

    /// `None` for any other request.
    pub(crate) fn parse(from: NodeId, request: &GetObjects) -> Option<Self> {
        let hops = request.part.min(HOPS_MAX).saturating_sub(1);
        (request.snapshot == NOTICE_SNAPSHOT).then_some(Self { hops, from: Some(from) })
    }
}

impl Rest {
    pub(crate) const fn is_resting(&self) -> bool {
        self.is_resting
    }

    /// End of the present rest, or of the last one. No commit is due before it.
    pub(crate) const fn end(&self) -> Time {
        self.end
    }

    /// Rests until `end`, which can have passed: the round after a rest belongs to the rest.
    pub(crate) const fn rest_until(&mut self, end: Time) {
        self.is_resting = true;
        self.end = end;
    }

    /// Ends the rest. Returns whether there was one.
    pub(crate) fn wake(&mut self, now: Time) -> bool {
        self.end = self.end.min(now);
        core::mem::take(&mut self.is_resting)
    }

    /// Whether a rest has just ended, so that the ledger time can still be old.
    pub(crate) fn has_just_woken(&self, now: Time) -> bool {
        !self.is_resting && self.end > Time::ZERO && now < self.end + REFRESH_TIME_MAX
    }

    pub(crate) fn is_held_awake(&self, now: Time) -> bool {
        now < self.awake_until
    }

    /// Stays awake, and passes `notice` to the `connected` peers unless they have a recent one.
    pub(crate) fn hold_awake(
        &mut self,
        notice: WakeNotice,
        connected: impl Iterator<Item = NodeId>,
        cx: &mut Context<'_>,
    ) {
        self.awake_until = cx.now + HOLD;
        if notice.hops == 0 || cx.now < self.next_notice {
            return;
        }
        let request = GetObjects { snapshot: NOTICE_SNAPSHOT, part: notice.hops };
        for peer in connected.filter(|peer| Some(*peer) != notice.from) {
            if self.notified.insert(peer) {
                cx.out.ask(peer, RequestId::Wake(self.notices), Message::GetObjects(request));
                self.notices += 1;
                self.next_notice = cx.now + NOTICE_PAUSE;
            }
        }
    }

    pub(crate) fn can_rest(&self, peer: &NodeId) -> bool {
        self.capable.contains(peer)
    }

    /// Notes a notice of a connected peer, or the value in its answer to one.
    pub(crate) fn note_capable(&mut self, peer: NodeId) {
        self.capable.insert(peer);
    }

    pub(crate) fn end_notice(&mut self, peer: &NodeId) {
        self.notified.remove(peer);
    }

    /// Forgets a peer, which can return with another program.
    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.capable.remove(peer);
        self.notified.remove(peer);
    }

    /// Notes the highest round with a quorum.
    pub(crate) fn note_round(&mut self, round: Round, now: Time) {
        if self.rounds.back().is_some_and(|(last, _)| *last == round) {
            return;
        }
        if self.rounds.len() == ROUNDS_KEPT {
            self.rounds.pop_front();
        }
        self.rounds.push_back((round, now));
    }

    /// Time since `round` got its quorum. The steady clock measures it, so it does not depend on
    /// the clocks of the validators.
    pub(crate) fn age_of(&self, round: Round, now: Time) -> Span {
        let seen = self.rounds.iter().find(|(seen, _)| *seen >= round);
        seen.map(|(_, at)| now.since(*at)).unwrap_or_default()
    }

    /// Moves a periodic timer to the next round at rest, so that both need one step.
    pub(crate) fn postpone(&self, at: Time, now: Time) -> Time {
        if !self.is_resting {
            at
        } else if now < self.end {
            self.end
        } else {
            now + REST_PAUSE
        }
    }
}
