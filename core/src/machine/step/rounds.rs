//! Rounds: accepted checkpoints count, leaders commit, and this validator signs its next
//! checkpoint.
//!
//! Invariant: an accepted checkpoint is written in the step that forwards it. An own checkpoint and
//! the last signed round are on disk before the first byte is sent.

use alloc::{string::ToString as _, sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    consensus::{CheckpointStatus, Create, Signed, Validator},
    execution::{Execution, VoteFaults},
    interface::Context,
};
use crate::{
    address::Address,
    checkpoint::{Checkpoint, Content, VerifiedCheckpoint},
    digest::{NodeId, TxId},
    keys::Sign,
    params::{TIPS_MAX, VOTES_MAX},
    units::Round,
};

impl Components {
    /// Applies checkpoints that count now: writes them, marks what they cite, counts their votes
    /// and forwards them.
    pub(super) fn accept_checkpoints(
        &mut self,
        accepted: Vec<Arc<VerifiedCheckpoint>>,
        from: Option<NodeId>,
        cx: &mut Context<'_>,
    ) {
        for checkpoint in accepted {
            let reference = checkpoint.reference();
            let content = checkpoint.checkpoint();
            self.execution.floor.write_checkpoint(&checkpoint, &mut cx.tables());
            self.consensus.known.note_accepted(reference, content);
            self.epochs.activity.note(&checkpoint);
            self.dag.citations.enter_round(self.consensus.round());
            self.dag.citations.add_citations(reference.round, &content.tips);
            let VoteFaults { double_votes, divergence } = self.execution.count_votes(content, cx);
            for double in double_votes {
                self.consensus.handle_double_vote([double.first, double.second], cx);
            }
            if let Some(divergence) = divergence {
                self.stop_at_divergence(divergence, cx);
            }
            if self.consensus.engine.is_near(reference.round) {
                self.network.forward(&checkpoint, from, cx);
            }
        }
    }

    /// Commits the leaders that are decided and signs the checkpoints that are due, until neither
    /// is left.
    pub(super) fn advance_rounds(&mut self, cx: &mut Context<'_>) {
        self.commit_leaders(cx);
        // Answers with checkpoints of a later epoch say nothing about the signing memory.
        if self.epochs.next.is_none() {
            self.consensus.resume_signing(cx);
        }
        self.review_rest(cx);
        while let Some(key) = self.signing_key(cx) {
            let is_awake = self.is_awake(cx);
            self.consensus.engine.set_slow(self.is_slowed(cx));
            let Some(create) = self.consensus.engine.create_due(cx.now, is_awake) else { break };
            self.consensus.budget.note_round(cx.now);
            self.sign_checkpoint(create, &*key, cx);
            self.commit_leaders(cx);
            self.review_rest(cx);
        }
        self.schedule_rest_review(cx);
        if self.signing_key(cx).is_some() {
            self.consensus.schedule_round(self.is_awake(cx), cx);
        }
    }

    /// Commits the decided leaders in order, up to the last one of the epoch.
    fn commit_leaders(&mut self, cx: &mut Context<'_>) {
        self.epochs.abandon_outdated_recovery(self.execution.certifier.certified(), cx);
        while !self.sync.is_active() && self.epochs.may_commit(self.execution.chain.last().index) {
            let leader = match self.consensus.engine.next_leader() {
                Ok(Some(leader)) => leader,
                Ok(None) => return,
                Err(violation) => return self.consensus.alarm(violation.to_string(), cx),
            };
            let accepted = self.commit(&leader, cx);
            self.accept_checkpoints(accepted, None, cx);
        }
        self.certify_handover(cx);
    }

    /// Asks all connected validators whose answers the resume rule needs.
    pub(in crate::machine) fn ask_validators(&mut self, cx: &mut Context<'_>) {
        let peers = &self.network.peers;
        self.consensus.ask_validators(&|peer| peers.is_connected(peer), cx);
    }

    /// Handles the timer of the pacemaker.
    pub(in crate::machine) fn handle_round_timeout(&mut self, cx: &mut Context<'_>) {
        let is_awake = self.is_awake(cx);
        if self.signing_key(cx).is_some() && self.consensus.engine.is_stuck(cx.now, is_awake) {
            self.consensus.resend_last(self.network.peers.connected(), cx);
        }
        self.advance_rounds(cx);
    }

    /// Whether rounds follow each other without the idle pause.
    pub(super) fn is_awake(&self, cx: &Context<'_>) -> bool {
        self.dag.citations.has_citable_tips()
            || cx.shared.hurries
            || self.execution.has_vote_due()
            || self.is_changing_epoch(cx)
            || self.is_refreshing_time(cx.now, cx.shared)
    }

    /// Whether the round budget slows the rounds. A single validator sends no checkpoints.
    pub(super) fn is_slowed(&self, cx: &Context<'_>) -> bool {
        self.consensus.budget.is_empty()
            && cx.shared.epoch.config.rules().round_budget
            && cx.shared.committee.len() > 1
            && !self.is_changing_epoch(cx)
    }

    /// The key of this validator, if it may sign. State sync pauses signing.
    pub(super) fn signing_key(&self, cx: &Context<'_>) -> Option<Arc<dyn Sign>> {
        let is_paused = self.sync.is_active()
            || cx.shared.holds_checkpoints
            || self.witness.awaited_round(self.consensus.engine.quorum_round()).is_some()
            || self.lacks_chain()
            || self.is_comparing_chains(cx.shared)
            || self.suspects_split(cx.shared);
        self.consensus.signing_key().filter(|_| !is_paused && self.epochs.may_sign())
    }

    /// Signs the checkpoint that is due, and sends it.
    fn sign_checkpoint(&mut self, create: Create, key: &dyn Sign, cx: &mut Context<'_>) {
        let Create { round, reason } = create;
        let Some(author) = self.consensus.validator.as_ref().map(Validator::author) else { return };
        self.dag.citations.enter_round(round);
        let signals = self.signals(round, cx);
        let mut votes = self.execution.votes(VOTES_MAX - signals.len(), cx);
        let last_vote = votes.last().copied();
        votes.extend(signals);
        let time = self.consensus.next_time(cx.shared.wall_time.unwrap_or(cx.now));
        let content = Content {
            refs: self.consensus.engine.references(round),
            tips: self.tips_to_cite(round, cx),
            votes,
        };
        let signed = Checkpoint::sign(cx.shared.network, (round, author), time, content, key);
        let Ok(signed) = signed else {
            return self.consensus.alarm("the validator's key does not sign".into(), cx);
        };
        if let Some(last) = last_vote {
            self.execution.set_voted(last, cx);
        }
        let own = Arc::new(VerifiedCheckpoint::own(signed));
        if let Some(validator) = &mut self.consensus.validator {
            let signed = Signed { reference: own.reference(), time };
            validator.remember(&signed, &mut cx.out.writes.records);
        }
        cx.out.durable = true;
        let tangle = &self.dag.tangle;
        let reads = cx.reads;
        let added = self.consensus.add(own.clone(), &|id| tangle.anchor_of(id, reads), cx);
        let is_accepted = added.status == CheckpointStatus::Accepted;
        assert!(is_accepted, "an own checkpoint references accepted ones alone");
        self.accept_checkpoints(added.accepted, None, cx);
        self.consensus.send_own(&own, reason, self.network.peers.connected(), cx);
    }

    /// Transactions that the checkpoint of `round` cites. The closing phase orders none.
    fn tips_to_cite(&self, round: Round, cx: &mut Context<'_>) -> Vec<TxId> {
        if self.epochs.closing.is_some() || self.follows_rest(round, cx.now) {
            return Vec::new();
        }
        let is_leader = self.consensus.engine.leads(round);
        let shares = cx.shared.limits.shares;
        let tables = cx.tables();
        let weigh = |issuer: &Address| Execution::weight(issuer, shares, &tables);
        self.dag.citations.candidates(round, is_leader, TIPS_MAX, &weigh)
    }
}
