//! Far anchors: rejects a transaction whose anchor lies beyond the rounds that the network has
//! reached.
//!
//! Such a transaction would be neither ordered nor stale, so pruning could not pass it.
//!
//! Invariant: the rejection is no fault of the sender, and is never final. A node that lags fetches
//! the transaction when a checkpoint cites it, because checkpoints raise the known round first.

use super::super::{
    components::Components,
    execution::{LogBounds, PrunedLog},
    interface::{Context, Source, SubmitRefusal},
};
use crate::{
    admit::{Refusal, Verified},
    time::Span,
    units::Round,
};

/// Age of the last commit from which this node may lag. A true anchor needs at least 30 s to become
/// far, and an idle network commits within 4 s.
const LAG_MIN: Span = Span::from_secs(10);

impl Components {
    /// Whether the anchor lies further ahead of the known round than an anchor may be old.
    pub(super) fn has_far_anchor(&self, tx: &Verified, cx: &Context<'_>) -> bool {
        let anchor = tx.transaction().attachment.anchor.round.count();
        anchor > self.consensus.round().count() && anchor > reach(self.known_round(cx), cx)
    }

    /// Rejects a transaction with a far anchor. A node that may lag tells its client to retry.
    pub(super) fn reject_far(&mut self, source: Source, tx: &Verified, cx: &mut Context<'_>) {
        let now = cx.shared.wall_time.unwrap_or(cx.now);
        // A client would otherwise repeat its transaction for as long as the network rests.
        let rest = self.rest_status(cx.now, cx.shared);
        let expected = if rest.is_time_old { now.before(rest.time_lag) } else { now };
        let reason = if expected.since(self.execution.chain.time()) >= LAG_MIN {
            SubmitRefusal::Behind
        } else {
            Refusal::Anchor { actual: tx.transaction().attachment.anchor }.into()
        };
        cx.refuse(tx.id(), source, reason);
        self.reject(tx.id());
    }

    /// The limits for the pruning of the log. A pending checkpoint relies on its attached tips.
    pub(super) fn log_bounds(&self, cx: &Context<'_>) -> LogBounds {
        let pending = self.consensus.engine.pending().map(|checkpoint| checkpoint.round());
        let round = pending.fold(self.known_round(cx), Round::max);
        LogBounds {
            keep_from: self.open_bodies.keep_from(),
            next: self.dag.tangle.next(),
            reach: reach(round, cx),
            anchor_lag: cx.shared.horizon().anchor_lag(round),
        }
    }

    /// Forgets pruned transactions, so that no checkpoint and no client refers to them.
    pub(super) fn forget_pruned(&mut self, pruned: &PrunedLog) {
        pruned.far.iter().for_each(|id| self.dag.citations.remove(id));
        self.dag.tips.drop_below(pruned.below);
        self.dag.tangle.drop_below(pruned.below);
    }

    /// The highest round that this node or an honest validator has reached.
    fn known_round(&self, cx: &Context<'_>) -> Round {
        let heard = self.consensus.reached.round(&cx.shared.committee);
        heard.unwrap_or_default().max(self.consensus.round())
    }
}

/// Count of the highest anchor that is not far in `round`.
fn reach(round: Round, cx: &Context<'_>) -> u64 {
    round.count() + cx.shared.horizon().anchor_lag(round)
}
