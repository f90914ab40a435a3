//! Recovery: operators end an epoch whose finality has stopped.
//!
//! A recovery vote is a handover vote in the reserved round of the epoch. The vote is no part of
//! the DAG, needs no signing memory, and travels in reports.
//!
//! Invariant: a validator votes only for a commit that is the newest on all validators that the
//! operator did not exclude. After the vote, the validator neither signs nor commits in that epoch,
//! unless a certificate of a later commit shows that the recovery cannot get a quorum.

use alloc::{sync::Arc, vec::Vec};

use super::super::{
    components::Components,
    epochs::{Closing, follows},
    interface::{Context, Event, Recovery, RecoveryRefusal, Timer},
};
use crate::{
    checkpoint::{Checkpoint, Content, Vote},
    commit::Signer,
    committee::Author,
    digest::NodeId,
    epoch::{Handover, PROTOCOL_EPOCHS},
    keys::Sign,
    units::Round,
};

impl Components {
    /// Handles a recovery command, and reports the result.
    pub(in crate::machine) fn recover(&mut self, command: Recovery, cx: &mut Context<'_>) {
        let result = match command {
            _ if cx.shared.limits.protocol_max < PROTOCOL_EPOCHS => Err(RecoveryRefusal::Protocol),
            Recovery::Sign { commit, without } => self.sign_recovery(commit, &without, cx),
            Recovery::Trust(handover) => self.trust_handover(*handover, cx),
        };
        cx.out.events.push(Event::Recovery(result));
        self.certify_handover(cx);
        cx.timers.set(Timer::Epoch, cx.now);
    }

    fn sign_recovery(
        &mut self,
        commit: Vote,
        without: &[NodeId],
        cx: &mut Context<'_>,
    ) -> Result<(), RecoveryRefusal> {
        self.recovery_signer()?;
        if self.epochs.is_recovering() && commit == self.execution.chain.vote() {
            return Ok(());
        }
        self.check_standstill(cx)?;
        self.check_newest(commit, without, cx)?;
        self.sign_recovery_vote(cx)
    }

    fn recovery_signer(&self) -> Result<(Author, Arc<dyn Sign>), RecoveryRefusal> {
        let validator = self.consensus.validator.as_ref();
        let signer = validator.and_then(|one| Some((one.author(), one.recovery_key()?)));
        signer.ok_or(RecoveryRefusal::NoValidator)
    }

    /// Votes for the end of the epoch after the last commit.
    pub(super) fn sign_recovery_vote(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Result<(), RecoveryRefusal> {
        let (author, key) = self.recovery_signer()?;
        // A certificate for the closing phase can exist on a lost disk, so that handover stays.
        let closing = self.epochs.closing.clone().or_else(|| self.new_recovery(cx));
        let mut closing = closing.ok_or(RecoveryRefusal::NoCommit)?;
        let slot = (Round::new(cx.shared.epoch.number(), Round::COUNT_MAX), author);
        let content = Content { votes: Vec::from([closing.vote]), ..Content::default() };
        let signed = Checkpoint::sign(cx.shared.network, slot, cx.now, content, &*key);
        let vote = Signer::from(&signed.map_err(|_| RecoveryRefusal::NoValidator)?);
        closing.count(&vote);
        closing.recovery = Some(vote);
        // The next epoch is new, so a copy has signed nothing in it.
        self.join.peers.end_role_wait();
        self.epochs.close(closing, cx);
        Ok(())
    }

    /// The handover to the same rules after the last commit, without votes.
    fn new_recovery(&self, cx: &mut Context<'_>) -> Option<Closing> {
        let chain = &self.execution.chain;
        let config = cx.shared.epoch.config.successor(self.execution.next_number(cx.shared));
        Some(Closing::new(config, chain.record(chain.last().index, &cx.tables())?))
    }

    fn check_standstill(&self, cx: &Context<'_>) -> Result<(), RecoveryRefusal> {
        if self.sync.is_active() || self.epochs.next.is_some() {
            return Err(RecoveryRefusal::Syncing);
        }
        let expected = cx.shared.limits.recovery_after;
        let actual = cx.now.since(self.epochs.progress_at);
        if actual < expected { Err(RecoveryRefusal::TooEarly { expected, actual }) } else { Ok(()) }
    }

    /// Checks that `commit` is the newest on this node, and on all validators but those `without`.
    fn check_newest(
        &self,
        commit: Vote,
        without: &[NodeId],
        cx: &Context<'_>,
    ) -> Result<(), RecoveryRefusal> {
        let committee = &cx.shared.committee;
        let mut weight = 0;
        for (author, node) in committee.authors().zip(committee.nodes().iter().copied()) {
            if without.contains(&node) && node != cx.shared.own {
                continue;
            }
            let report = self.report_of(&node, cx.shared, cx.now);
            let report = report.ok_or(RecoveryRefusal::Missing(node))?;
            if report.commit != commit || report.is_syncing {
                return Err(RecoveryRefusal::OtherCommit { node, actual: report.commit.index });
            }
            weight += committee.weight(author);
        }
        if weight < committee.quorum() {
            return Err(RecoveryRefusal::NoQuorum { expected: committee.quorum(), actual: weight });
        }
        Ok(())
    }

    /// Counts the recovery vote in a report.
    pub(super) fn count_recovery_vote(&mut self, vote: &Signer, cx: &mut Context<'_>) {
        let shared = cx.shared;
        let last = self.execution.chain.vote();
        if vote.core.round.epoch() != shared.epoch.number()
            || vote.verify(&shared.committee, shared.network, &*shared.verify).is_err()
        {
            return;
        }
        if let Some(closing) = &mut self.epochs.closing {
            return closing.count(vote);
        }
        let observed = self.epochs.observed.take().filter(|one| one.handover.last.vote() == last);
        let Some(mut observed) = observed.or_else(|| self.new_recovery(cx)) else { return };
        observed.count(vote);
        if observed.weight(&shared.committee) > shared.committee.faulty() {
            self.epochs.held_at = Some(last.index);
        }
        self.epochs.observed = Some(observed);
    }

    fn trust_handover(
        &mut self,
        handover: Handover,
        cx: &mut Context<'_>,
    ) -> Result<(), RecoveryRefusal> {
        let known = cx.tables().handover(handover.config.number);
        if known.is_some_and(|known| known.vote() == handover.vote()) {
            return Ok(());
        }
        let before = self.epochs.newest_epoch(&cx.shared.epoch);
        if handover.last.network != cx.shared.network || !follows(&handover, &before) {
            return Err(RecoveryRefusal::OtherChain { epoch: before.number() });
        }
        let own = self.execution.chain.vote();
        if own.index >= handover.last.index && own != handover.last.vote() {
            return Err(RecoveryRefusal::OtherCommit { node: cx.shared.own, actual: own.index });
        }
        self.store_handover(Handover { signers: Vec::new(), ..handover }, cx);
        self.split.clear();
        self.write_reports(cx);
        Ok(())
    }
}
