//! Comparison: checks each signed statement about the chain against the commits of this node.
//!
//! | Statement | Compared |
//! |---|---|
//! | votes of a checkpoint | on arrival, also if consensus never accepts the checkpoint |
//! | certificate | as soon as this node has executed its commit (`certify`) |
//! | offer | on arrival; before a snapshot, also the commit after the last own one |
//! | replayed commit | before its execution |
//! | handover | on arrival, and when it is due |
//!
//! Invariant: a node that has stopped at a second history executes, signs and offers no commit,
//! so it neither mixes the histories nor leads another node onto its own. Signatures of a replaced
//! committee count for nothing.

use alloc::{collections::BTreeMap, format, string::ToString as _, vec::Vec};
use core::cmp::Ordering;

use super::super::{
    components::Components,
    execution::{Archive, Divergence, Offer},
    interface::{Context, SecondHistory, Shared, StateKey, WitnessStatus},
    sync::Stage,
    witness::HistoryEvidence,
};
use crate::{
    checkpoint::{Checkpoint, VerifiedCheckpoint, Vote},
    commit::{CommitRecord, Mountain, Signer},
    committee::Author,
    epoch::Handover,
    units::{CommitIndex, Round},
};

/// Rounds from a leader to the checkpoints that commit it.
const COMMIT_ROUNDS: u64 = 2;

impl Components {
    /// Returns whether consensus may see the checkpoint.
    pub(super) fn compare_checkpoint(
        &mut self,
        verified: &VerifiedCheckpoint,
        cx: &mut Context<'_>,
    ) -> bool {
        if self.witness.is_stopped() {
            return false;
        }
        let checkpoint = verified.checkpoint();
        let is_sole_signer = self.is_quorum_alone(cx.shared)
            && cx.shared.committee.node(verified.author()) == Some(cx.shared.own);
        let mut contradicted = self.contradicted_by_votes(&checkpoint.votes, cx);
        if contradicted.is_none() && is_sole_signer && self.is_overtaken(checkpoint, cx) {
            contradicted = Some(self.execution.chain.vote());
        }
        if contradicted.is_none() && votes_beyond_handover(checkpoint, cx) {
            contradicted = Some(self.execution.chain.vote());
        }
        let Some(commit) = contradicted else { return true };
        let epoch = verified.round().epoch();
        if !has_current_committee(epoch, cx) || is_after_recovery(epoch, commit.index, cx) {
            return true;
        }
        let signer = Signer::from(checkpoint);
        if self.witness.is_abandoned(core::slice::from_ref(&signer)) {
            // Other nodes accept the checkpoint of a single validator with a false vote.
            let committee = &cx.shared.committee;
            return committee.weight(verified.author()) < committee.quorum();
        }
        let shared = cx.shared;
        let quorum = self.witness.count_dissent(signer, &shared.committee, shared.epoch.number());
        // A false vote of a single validator leaves its checkpoint valid.
        let Some(signers) = quorum else { return true };
        self.meet_history(commit, signers, cx);
        false
    }

    /// Returns whether the signed `handover` can end the current epoch of this node.
    pub(super) fn compare_handover(&mut self, handover: &Handover, cx: &mut Context<'_>) -> bool {
        let own = self.execution.chain.vote();
        let is_passed = self.is_quorum_alone(cx.shared) && own.index > handover.last.index;
        let contradicted = self.contradicted_by_record(&handover.last, cx);
        let Some(commit) = contradicted.or(is_passed.then_some(own)) else { return true };
        if !self.witness.is_abandoned(&handover.signers) {
            self.meet_history(commit, handover.signers.clone(), cx);
        }
        false
    }

    /// Returns whether the certified `offer` can belong to the history of this node.
    pub(super) fn compare_offer(&mut self, offer: &Offer, cx: &mut Context<'_>) -> bool {
        self.compare_certified(&offer.record, offer, cx)
    }

    /// Returns whether `record`, which `offer` certifies, can belong to the history of this node.
    pub(super) fn compare_certified(
        &mut self,
        record: &CommitRecord,
        offer: &Offer,
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(commit) = self.contradicted_by_record(record, cx) else { return true };
        let epoch = offer.certificate.epoch();
        let signers = &offer.certificate.signers;
        let is_in_force = epoch > cx.shared.epoch.number() || has_current_committee(epoch, cx);
        if is_in_force && !self.witness.is_abandoned(signers) {
            self.meet_history(commit, signers.clone(), cx);
        }
        false
    }

    /// Whether the commits before a snapshot, whose range is verified, differ from the stored ones.
    /// Only whole mountains can be compared, so this shows old differences alone.
    pub(super) fn contradicts_mountain(mountain: &Mountain, cx: &Context<'_>) -> bool {
        let archive = Archive::new(cx.reads);
        mountain.placed().any(|peak| {
            archive.mountain(peak.height, peak.number).is_some_and(|own| own != peak.digest)
        })
    }

    /// Whether `record` belongs to the next epoch, although the stored handover starts that epoch
    /// later. The committee has then ended the epoch twice.
    pub(super) fn precedes_its_epoch(&self, record: &CommitRecord) -> bool {
        self.epochs.next.as_ref().is_some_and(|next| {
            record.index <= next.last.index && record.leader.round.epoch() >= next.config.number
        })
    }

    /// Stops this node, because the target of its state sync does not continue `commit`.
    pub(super) fn stop_sync(&mut self, commit: Vote, cx: &mut Context<'_>) {
        let Stage::Fetching(fetch) = &self.sync.stage else { return };
        let signers = match (&fetch.target.offer, &self.epochs.newest) {
            (Some(offer), _) => offer.certificate.signers.clone(),
            (None, Some(handover)) => handover.signers.clone(),
            (None, None) => Vec::new(),
        };
        self.stop_at(commit, signers, cx);
    }

    /// Stops this node, because the votes of accepted checkpoints certify another commit.
    pub(super) fn stop_at_divergence(&mut self, divergence: Divergence, cx: &mut Context<'_>) {
        let Divergence { index, own, certified } = divergence;
        let vote = Vote { index, id: certified };
        let accepted = self.consensus.engine.accepted().map(|one| one.checkpoint());
        let mut signers = Vec::new();
        for voter in accepted.filter(|one| one.votes.contains(&vote)) {
            Signer::from(voter).join(&mut signers);
        }
        if self.record_stop(Vote { index, id: own }, signers, cx) {
            self.consensus.alarm(divergence.to_string(), cx);
        }
    }

    /// Stops this node for good. `other` are the votes for a history without `commit`.
    pub(super) fn stop_at(&mut self, commit: Vote, other: Vec<Signer>, cx: &mut Context<'_>) {
        if self.record_stop(commit, other, cx) {
            let Vote { index, id } = commit;
            let cause = format!(
                "consensus safety violation: the committee has signed a second history, which does \
                 not continue commit {index} ({id}) of this node"
            );
            self.consensus.alarm(cause, cx);
        }
    }

    /// Notes that a snapshot ends at `last`. `is_compared` tells whether it is known to continue
    /// the chain of this node.
    pub(super) fn note_snapshot(
        &mut self,
        last: CommitIndex,
        is_compared: bool,
        cx: &mut Context<'_>,
    ) {
        let own = self.execution.chain.last().index;
        let adoption = &mut self.witness.adoption;
        if !is_compared && own > CommitIndex::ZERO {
            adoption.uncompared = Some(own);
        }
        adoption.last = adoption.last.max(last);
        cx.tables().write_state(StateKey::Adoption, adoption);
    }

    pub(in crate::machine) fn witness_status(&self, shared: &Shared) -> WitnessStatus {
        let Self { witness, consensus, .. } = self;
        let convicted = consensus.convicted.iter();
        let convicted = convicted.filter(|(_, time)| **time >= witness.abandoned.until);
        let weight = shared.committee.weigh(convicted.map(|(author, _)| *author));
        let awaited_round = witness.awaited_round(consensus.engine.quorum_round());
        WitnessStatus {
            second_history: witness.second_history(shared.epoch.number()),
            has_too_many_faults: weight > shared.committee.faulty(),
            adoption: witness.adoption,
            awaited_round: awaited_round.filter(|_| consensus.validator.is_some()),
        }
    }

    /// Handles a second history that has changed nothing at this node so far. A validator goes on
    /// if the committee has left that history: the network would otherwise have none that grows.
    fn meet_history(&mut self, commit: Vote, other: Vec<Signer>, cx: &mut Context<'_>) {
        // A faulty validator can add a vote of today to the old ones of the others.
        let committee = &cx.shared.committee;
        let recent = other.iter().filter(|signer| signer.core.time >= self.execution.chain.time());
        let is_left =
            committee.weigh(recent.map(|signer| signer.core.author)) <= committee.faulty();
        let goes_on =
            self.is_quorum_alone(cx.shared) || (self.consensus.validator.is_some() && is_left);
        if !goes_on {
            self.stop_at(commit, other, cx);
        } else if self.witness.second_history(cx.shared.epoch.number()).is_none() {
            let history = discovery(commit, cx);
            self.keep_evidence(history, other, cx);
        }
    }

    /// Returns false if the node had stopped before.
    fn record_stop(&mut self, commit: Vote, other: Vec<Signer>, cx: &mut Context<'_>) -> bool {
        if self.witness.is_stopped() {
            return false;
        }
        self.keep_evidence(SecondHistory { is_stopped: true, ..discovery(commit, cx) }, other, cx);
        self.witness.is_ledger_mixed = cx.tables().is_ledger_mixed();
        self.sync.abandon_requests();
        self.sync.stage = Stage::Broken;
        true
    }

    fn keep_evidence(&mut self, history: SecondHistory, other: Vec<Signer>, cx: &mut Context<'_>) {
        let own = self.own_votes(history.commit.index, cx);
        let evidence = HistoryEvidence { history, own, other };
        cx.tables().write_state(StateKey::SecondHistory, &evidence);
        cx.out.durable = true;
        self.witness.evidence = Some(evidence);
    }

    /// For each validator, its first vote for the own chain from `index` on, or else its last one.
    fn own_votes(&self, index: CommitIndex, cx: &mut Context<'_>) -> Vec<Signer> {
        let chain = &self.execution.chain;
        let mut found = BTreeMap::<Author, (CommitIndex, &Checkpoint)>::new();
        for verified in self.consensus.engine.accepted() {
            let checkpoint = verified.checkpoint();
            let Some(vote) = checkpoint.votes.iter().rfind(|vote| !vote.is_signal()) else {
                continue;
            };
            let is_needed = found.get(&verified.author()).is_none_or(|(at, _)| *at < index);
            if is_needed && chain.votes(vote.index, 1, &cx.tables()) == [*vote] {
                found.insert(verified.author(), (vote.index, checkpoint));
            }
        }
        found.into_values().map(|(_, checkpoint)| Signer::from(checkpoint)).collect()
    }

    /// The own commit that `votes` contradict. The id of a commit covers all commits before it.
    fn contradicted_by_votes(&self, votes: &[Vote], cx: &mut Context<'_>) -> Option<Vote> {
        let chain = &self.execution.chain;
        let last = chain.last().index;
        let vote = votes.iter().rfind(|vote| !vote.is_signal() && vote.index <= last)?;
        if chain.has_recent(vote) {
            return None;
        }
        chain.record(vote.index, &cx.tables()).map(|own| own.vote()).filter(|own| own != vote)
    }

    /// The own commit that cannot be in one chain with `record`.
    fn contradicted_by_record(&self, record: &CommitRecord, cx: &mut Context<'_>) -> Option<Vote> {
        let chain = &self.execution.chain;
        // The ledger time rises with each commit.
        let is_other = match record.index.cmp(&chain.next()) {
            Ordering::Less => return self.contradicted_by_votes(&[record.vote()], cx),
            Ordering::Equal => record.previous != chain.id(),
            Ordering::Greater => record.time <= chain.time(),
        };
        is_other.then(|| chain.vote())
    }

    /// Whether this validator has signed `lost` and has since committed a leader in the place of
    /// the one that `lost` commits. The times of one validator rise with its rounds.
    fn is_overtaken(&self, lost: &Checkpoint, cx: &mut Context<'_>) -> bool {
        let chain = &self.execution.chain;
        let Some(CommitRecord { leader, .. }) = chain.record(chain.last().index, &cx.tables())
        else {
            return false;
        };
        let Some(committed) = self.consensus.engine.checkpoint(&leader) else { return false };
        leader.author == lost.core.author
            && leader.round.epoch() == lost.core.round.epoch()
            && lost.core.round >= Round(leader.round.0 + COMMIT_ROUNDS)
            && lost.core.time <= committed.checkpoint().core.time
    }
}

fn discovery(commit: Vote, cx: &Context<'_>) -> SecondHistory {
    let seen_at = cx.shared.wall_time.unwrap_or(cx.now);
    SecondHistory { commit, seen_at, epoch: cx.shared.epoch.number(), is_stopped: false }
}

/// Whether `checkpoint` votes for a commit after the last one of its epoch, which has ended here.
/// Only a recovery can leave such commits behind.
fn votes_beyond_handover(checkpoint: &Checkpoint, cx: &mut Context<'_>) -> bool {
    let epoch = checkpoint.core.round.epoch();
    if epoch >= cx.shared.epoch.number() {
        return false;
    }
    let Some(end) = cx.tables().handover_after(epoch) else { return false };
    !is_recovery(&end)
        && checkpoint.votes.iter().any(|vote| !vote.is_signal() && vote.index > end.last.index)
}

/// Whether a recovery has ended `epoch` before the commit `index`. The votes that it has left
/// behind are no second history, and any peer can still have some.
fn is_after_recovery(epoch: u32, index: CommitIndex, cx: &mut Context<'_>) -> bool {
    let end = cx.tables().handover_after(epoch);
    end.is_some_and(|end| is_recovery(&end) && index > end.last.index)
}

fn is_recovery(handover: &Handover) -> bool {
    handover.signers.iter().all(|signer| signer.core.round.count() == Round::COUNT_MAX)
}

/// Whether the committee of `epoch` is the one in force, and no recovery file has ended its chain.
fn has_current_committee(epoch: u32, cx: &mut Context<'_>) -> bool {
    let shared = cx.shared;
    let tables = cx.tables();
    let is_same = |epoch| {
        let config = tables.epoch(epoch, &shared.genesis).map(|found| found.config);
        config.is_some_and(|config| config.committee == *shared.committee)
    };
    epoch == shared.epoch.number()
        || (is_same(epoch)
            && tables.handover_after(epoch).is_none_or(|end| !end.signers.is_empty()))
}
