//! State sync, method: whether a node replays missed commits, or starts from a snapshot.
//!
//! A snapshot discards the history before it. A returning node without an age limit therefore
//! replays, even across a long gap. So does a site whose age limit covers its last commit.
//!
//! Such a replay ends in favour of a snapshot if the disk is short of space, because a replay does
//! not prune. It also ends if no peer supplies the next commit, unless the node holds its history:
//! then it waits for a peer that does, or for its operator.

use super::super::{
    components::Components,
    execution::Offer,
    interface::{By, Context, History},
    sync::Stage,
};
use crate::{time::Span, units::CommitIndex};

/// Time without progress after which a replay may end. Peers connect and answer within it.
const REPLAY_TIMEOUT: Span = Span::from_secs(30);

impl Components {
    /// Whether to reach `offer` by executing commits.
    pub(super) fn prefers_replay(&self, offer: &Offer, cx: &Context<'_>) -> bool {
        cx.shared.limits.history == History::All
            || !self.has_gap_before(offer)
            || (self.preserves_history(cx) && !self.abandons_replay(offer, cx))
    }

    /// Whether the running replay ends in favour of the snapshot of `offer`.
    pub(super) fn abandons_replay(&self, offer: &Offer, cx: &Context<'_>) -> bool {
        let Some((at, since)) = self.sync.replayed else { return false };
        if self.witness.is_stopped() {
            return false;
        }
        let is_stalled = since + REPLAY_TIMEOUT <= cx.now && offer.lowest.0 > at.0 + 1;
        let gives_up = is_stalled && !cx.shared.holds_history;
        self.has_gap_before(offer) && (gives_up || is_short_of_space(cx))
    }

    /// Whether the running replay can still end in favour of a snapshot: by the next offers, or
    /// once the operator releases the history.
    pub(super) fn may_abandon_replay(&self, cx: &Context<'_>) -> bool {
        let Some((_, since)) = self.sync.replayed else { return false };
        cx.shared.holds_history || cx.now < since + REPLAY_TIMEOUT + REPLAY_TIMEOUT
    }

    /// Notes the progress of a replay that preserves history. Forgets the offers that cannot
    /// continue the replay, so that their peers are asked again.
    pub(super) fn watch_replay(&mut self, cx: &Context<'_>) {
        let replays_gap = matches!(&self.sync.stage, Stage::Fetching(fetch)
            if fetch.by == By::Commits && fetch.target.offer.as_ref()
                .is_some_and(|offer| self.has_gap_before(offer)));
        if !replays_gap || (self.sync.replayed.is_none() && !self.preserves_history(cx)) {
            self.sync.replayed = None;
            return;
        }
        let at = self.execution.chain.last().index;
        if self.sync.replayed.is_none_or(|(before, _)| before != at) {
            self.sync.replayed = Some((at, cx.now));
        }
        self.sync.servers.retain(|_, server| server.lowest.0 <= at.0 + 1 && !is_short_of_space(cx));
    }

    fn preserves_history(&self, cx: &Context<'_>) -> bool {
        let shared = cx.shared;
        let chain = &self.execution.chain;
        let is_wanted = match shared.limits.history {
            History::UNLIMITED => true,
            // A site can have the only copy of the commits that are within its age limit.
            History::For(span) if shared.is_site => {
                shared.holds_history
                    || shared.wall_time.is_some_and(|now| now < chain.time() + span)
            }
            History::For(_) | History::All => false,
        };
        is_wanted && chain.last().index > CommitIndex::ZERO
    }

    /// Whether commits are missing between the last executed one and the window of `offer`.
    pub(super) fn has_gap_before(&self, offer: &Offer) -> bool {
        self.execution.chain.next() < offer.state.window
    }
}

fn is_short_of_space(cx: &Context<'_>) -> bool {
    cx.shared.prune_below > CommitIndex::ZERO
}
