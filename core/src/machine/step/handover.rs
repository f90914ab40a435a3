//! Handover: signals of this validator, the choice of the last leader, and the certificate.
//!
//! Invariant: the last leader is a function of the committed sequence, so all correct nodes choose
//! the same one. A validator signs the handover vote only after it executed that leader.

use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    interface::{Context, Shared, Timer},
};
use crate::{
    checkpoint::{VerifiedCheckpoint, Vote},
    commit::Signer,
    committee::Author,
    digest::NodeId,
    epoch::{Handover, NetworkConfig, PendingConfig, Signal},
    params::GC_DEPTH,
    units::Round,
};

/// Rounds of 50 ms without the idle pause after the first own readiness signal. A stopped validator
/// leaves the window of ordered checkpoints within these rounds. A config can be pending for
/// days.
const AWAKE_ROUNDS: u64 = GC_DEPTH + 16;
/// Commits of 50 ms by which a new validator may lag and still count as up to date.
const JOIN_LAG: u64 = GC_DEPTH;

impl Components {
    /// Signals for the own checkpoint of `round`.
    pub(super) fn signals(&mut self, round: Round, cx: &Context<'_>) -> Vec<Vote> {
        let newest = cx.shared.limits.protocol_max;
        let supports = newest > cx.shared.epoch.config.protocol;
        let mut signals = Vec::from_iter(supports.then(|| Signal::Supports(newest).vote()));
        if let Some(closing) = &self.epochs.closing {
            signals.push(closing.vote);
        } else if let Some((pending, signal)) = self.execution.pending(cx.shared)
            && self.is_ready_for(&pending.config, cx)
        {
            signals.push(*signal);
            let number = pending.config.number;
            let first = self.epochs.signalled.filter(|(signalled, _)| *signalled == number);
            self.epochs.signalled = first.or(Some((number, round)));
        }
        signals
    }

    /// Whether this node supports `config`, and is connected to a quorum of its committee. A
    /// validator counts only if it supports `config`, and a new one only if it is up to date.
    fn is_ready_for(&self, config: &NetworkConfig, cx: &Context<'_>) -> bool {
        let committee = &config.committee;
        let last = self.execution.chain.last().index;
        let lag = cx.shared.epoch.config.round_time().scale(JOIN_LAG);
        let is_up_to_date = |node: &NodeId| {
            self.epochs.reports.recent(node, cx.now).is_some_and(|report| {
                !report.is_syncing
                    && report.protocol >= config.protocol
                    && report.commit.index.0.saturating_add(lag) >= last.0
            })
        };
        let activity = &self.epochs.activity;
        let in_force = cx.shared.epoch.config.protocol;
        let is_here = |node: NodeId| match cx.shared.committee.author_of(&node) {
            Some(_) if node == cx.shared.own => true,
            Some(author) => {
                self.network.peers.is_connected(&node)
                    && activity.protocol(author, in_force).unwrap_or(in_force) >= config.protocol
            }
            None => cx.shared.successor == Some(node) || is_up_to_date(&node),
        };
        let here = committee.authors().filter(|one| committee.node(*one).is_some_and(is_here));
        config.protocol <= cx.shared.limits.protocol_max
            && committee.weigh(here) >= committee.quorum()
    }

    /// Whether an epoch change is in progress, so that rounds follow without the idle pause.
    pub(super) fn is_changing_epoch(&self, cx: &Context<'_>) -> bool {
        let epoch = &cx.shared.epoch;
        let certified = self.execution.certifier.certified();
        let is_signalling = |(pending, _): &(Arc<PendingConfig>, Vote)| match self.epochs.signalled
        {
            Some((number, first)) if number == pending.config.number => first
                .is_within(epoch.config.round_time().scale(AWAKE_ROUNDS), self.consensus.round()),
            _ => self.consensus.validator.is_some() && self.is_ready_for(&pending.config, cx),
        };
        self.epochs.closing.is_some()
            || (epoch.number() > 0 && certified.is_none_or(|vote| vote.index < epoch.first_commit))
            || self.execution.pending(cx.shared).is_some_and(is_signalling)
    }

    /// The next config, if the leader that was just ordered is the last of the epoch. The caller
    /// asks before it executes the leader.
    pub(super) fn config_after_leader(&self, cx: &Context<'_>) -> Option<NetworkConfig> {
        let (pending, signal) = self.execution.pending(cx.shared)?;
        let mut active = BTreeSet::new();
        let mut ready = BTreeSet::new();
        for checkpoint in self.consensus.engine.ordered() {
            active.insert(checkpoint.author());
            if checkpoint.checkpoint().votes.contains(signal) {
                ready.insert(checkpoint.author());
            }
        }
        let committee = &cx.shared.committee;
        let is_due = ready == active || self.execution.chain.time() >= pending.deadline;
        (is_due && committee.weigh(ready) >= committee.quorum()).then(|| pending.config.clone())
    }

    /// Counts the handover votes, and stores the handover once they weigh a quorum.
    pub(super) fn certify_handover(&mut self, cx: &mut Context<'_>) {
        let (Some(closing), None) = (&mut self.epochs.closing, &self.epochs.next) else { return };
        let engine = &self.consensus.engine;
        for checkpoint in engine.accepted().chain(engine.pending()).map(|one| one.checkpoint()) {
            if checkpoint.votes.contains(&closing.vote) {
                closing.count(&Signer::from(checkpoint));
            }
        }
        if closing.weight(&cx.shared.committee) >= cx.shared.committee.quorum() {
            let handover = closing.handover.clone();
            self.store_handover(handover, cx);
        }
    }

    /// Stores the next handover. A recovery follows a loss, which can include the certified commit
    /// or the checkpoints of an earlier offer. So state sync then looks for another target.
    pub(super) fn store_handover(&mut self, handover: Handover, cx: &mut Context<'_>) {
        self.execution.drop_void_certificate(&handover, &mut cx.tables());
        let is_recovery =
            handover.signers.iter().all(|signer| signer.core.round.count() == Round::COUNT_MAX);
        if is_recovery && self.sync.offer().is_some() {
            self.sync.abandon_target();
            self.sync.offers_due = cx.now;
            cx.timers.set(Timer::Sync, cx.now);
        }
        self.epochs.add_handover(handover, cx);
    }

    /// Adds a late handover vote to the stored handover. With more signers, proofs can skip epochs.
    pub(super) fn add_late_vote(checkpoint: &VerifiedCheckpoint, cx: &mut Context<'_>) {
        let mut tables = cx.tables();
        let votes = &checkpoint.checkpoint().votes;
        if votes.iter().any(Vote::is_signal)
            && let Some(mut handover) = tables.handover_after(checkpoint.round().epoch())
            && !handover.signers.is_empty()
            && votes.contains(&handover.vote())
            && Signer::from(checkpoint.checkpoint()).join(&mut handover.signers)
        {
            tables.write_handover(&handover);
        }
    }

    /// The handover with which this node switches now, because it has executed the last commit.
    pub(in crate::machine) fn due_handover(&self, shared: &Shared) -> Option<Arc<Handover>> {
        let next = self.epochs.next.as_ref().filter(|_| !self.sync.is_active())?;
        let is_supported = next.config.protocol <= shared.limits.protocol_max;
        (is_supported && next.last.id() == self.execution.chain.id()).then(|| next.clone())
    }

    /// Whether the network is in epoch 0, and its ledger has executed no proposal yet.
    pub(super) fn is_before_first_proposal(&self, shared: &Shared) -> bool {
        !shared.epoch.config.rules().epochs && !self.execution.has_governance_state()
    }

    /// Whether this node takes proposals and approvals from its clients. The first one waits until
    /// a quorum signs. Otherwise each founder that starts alone would post a proposal of its own.
    pub(in crate::machine) fn accepts_proposals(&self, shared: &Shared) -> bool {
        if !self.is_before_first_proposal(shared) {
            return true;
        }
        let committee = &shared.committee;
        let gc_round = self.consensus.engine.gc_round();
        let is_active = |one: &Author| self.epochs.activity.round(*one) > Some(gc_round);
        committee.weigh(committee.authors().filter(is_active)) >= committee.quorum()
    }
}
