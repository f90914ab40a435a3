//! Renewal: a validator that is a quorum alone continues in a new epoch after it has lost rounds.
//!
//! Each checkpoint of such a validator references the one before, so it cannot skip a round. If a
//! round is lost for good, its epoch could only continue with a second signature. The validator
//! therefore takes the newest commit that a peer proves, and signs a recovery vote for it.
//!
//! Invariant: the validator gives up on data only after the patience has passed without progress.
//! A second machine that still signs with the same key also extends the patience.

use super::super::{
    components::Components,
    interface::{By, Context, Shared, Signing, Timer},
    sync::{Progress, Stage, StoreAge, Target},
};
use crate::{committee::Author, time::Time, units::CommitIndex};

impl Components {
    /// Ends the waits whose time is over, and starts the new epoch if one is due.
    pub(super) fn advance_peer_check(&mut self, cx: &mut Context<'_>) {
        let was_comparing = self.is_comparing_chains(cx.shared);
        self.observe_store(cx);
        let own = self.execution.chain.last().index;
        if self.join.peers.is_patience_over(cx.now) {
            self.join.peers.pass_over_source(own, cx.now);
            self.join.peers.end_limited_waits();
        }
        if self.join.peers.resume_offers(own, cx.now) {
            self.sync.offers_due = cx.now;
            self.request_offers(cx);
        }
        let is_over = self.join.peers.is_patience_over(cx.now);
        let reports = &self.epochs.reports;
        self.join.peers.note_absent(own, |peer| reports.recent(peer, cx.now).is_none());
        let check = &self.join.peers;
        if check.is_quorum_alone && check.awaited_peer().is_none() && !check.has_lasting_claim(own)
        {
            if is_over || self.has_replayed_proof() {
                self.continue_without_checkpoints(cx);
            } else if check.store == StoreAge::Unknown && check.awaited_commit(own).is_none() {
                self.renew_epoch(cx);
            }
        }
        if was_comparing && !self.is_comparing_chains(cx.shared) {
            cx.timers.set(Timer::Pace, cx.now);
        }
    }

    /// Notes progress, and the signs that the store lacks signed rounds.
    fn observe_store(&mut self, cx: &Context<'_>) {
        let check = &mut self.join.peers;
        let validator = self.consensus.validator.as_ref();
        let Some(validator) = validator.filter(|_| check.is_quorum_alone) else {
            check.store = StoreAge::Current;
            if !self.sync.is_active() {
                check.note_commit(self.execution.chain.last().index, self.execution.chain.time());
            }
            return;
        };
        let accepted = self.consensus.engine.quorum_round();
        let commit = self.execution.chain.last().index;
        let mut progress = Progress { accepted, commit, ..Progress::default() };
        if let Stage::Fetching(fetch) = &self.sync.stage {
            progress.target = fetch.target.record.index;
            progress.missing_bodies = fetch.missing_bodies.len();
            progress.missing_parts = fetch.parts.len() + fetch.parts_open;
        }
        check.note_progress(progress, cx.now);

        let is_behind = match &self.epochs.next {
            Some(next) => commit < next.last.index,
            None => {
                self.sync.is_active()
                    || validator.signing(&cx.shared.committee) == Signing::Observer
            }
        };
        if check.has_members && is_behind {
            check.store = StoreAge::Outdated;
        }
        // In protocol 1 the validator continues in its epoch, and a later renewal is of no use.
        if self.is_before_first_proposal(cx.shared) && !self.is_joining() && !self.sync.is_active()
        {
            self.join.peers.store = StoreAge::Current;
        }
    }

    /// Replays the commits that a peer has proved. After the last of them, or if no peer supplies
    /// them, drops all further claims.
    fn continue_without_checkpoints(&mut self, cx: &mut Context<'_>) {
        if self.epochs.next.is_some() || self.awaits_other_source(cx) {
            return;
        }
        if self.replayed_proof().is_some() && !self.has_replayed_proof() {
            self.join.peers.drop_prover();
        }
        let proven = self.join.peers.next_proven(self.execution.chain.last().index);
        if let Some((peer, record)) = proven {
            if let Some(offer) = self.sync.offer() {
                self.join.peers.withheld_offer = offer.record.index;
            }
            self.join.peers.follow_prover(peer, cx.now);
            let target = Target::without_consensus(record, self.consensus.engine.state());
            self.begin_sync(By::Commits, target, cx);
            self.sync.servers.clear();
            self.sync.offers_due = cx.now;
            cx.timers.set(Timer::Sync, cx.now);
            return self.observe_store(cx);
        }
        self.join.peers.drop_claims();
        self.renew_epoch(cx);
    }

    /// Whether state sync cannot end at the last commit, or knows of a source that is still due.
    fn awaits_other_source(&self, cx: &mut Context<'_>) -> bool {
        let next = self.execution.chain.next();
        // A snapshot follows such a replay, or an archive node waits for another archive. Nobody
        // signs `lowest`, so a member must come up with that snapshot soon.
        let is_pruned = self.sync.offer().is_some_and(|offer| {
            offer.lowest > next
                && self.has_gap_before(offer)
                && (!self.join.peers.has_members || self.may_abandon_replay(cx))
        });
        // A node outside the configured peers has sent a later checkpoint, and has its ancestors.
        let has_other_peer = !self.join.peers.has_members
            && self.sole_author(cx.shared).is_some_and(|own| {
                let newest = self.consensus.reached.newest(own);
                newest > self.join.peers.signed && !self.consensus.engine.has_reached(own, newest)
            });
        is_pruned
            || has_other_peer
            || matches!(self.sync.stage, Stage::Arrived(_) | Stage::Broken)
            || cx.tables().is_ledger_mixed()
    }

    /// Whether the validator of a site cannot continue from its last commit, and gets no data. Its
    /// ledger is partly replaced, or it has signed a later end of the epoch.
    pub(in crate::machine) fn is_stranded(&self, now: Time) -> bool {
        let check = &self.join.peers;
        let own = self.execution.chain.last().index;
        let lacks_end = self.epochs.next.as_ref().is_some_and(|next| own < next.last.index);
        check.has_members
            && check.is_quorum_alone
            && check.is_patience_over(now)
            && (lacks_end || self.sync.status(own).is_some_and(|sync| sync.by == By::Snapshot))
            && !self.witness.is_stopped()
    }

    /// The commit of the proof that state sync follows.
    fn replayed_proof(&self) -> Option<CommitIndex> {
        let Stage::Fetching(fetch) = &self.sync.stage else { return None };
        fetch.target.lacks_consensus.then_some(fetch.target.record.index)
    }

    fn has_replayed_proof(&self) -> bool {
        self.replayed_proof() == Some(self.execution.chain.last().index)
    }

    /// Ends the epoch after the last commit, if the validator must not sign in it any more.
    fn renew_epoch(&mut self, cx: &mut Context<'_>) {
        let chain = &self.execution.chain;
        let last = chain.record(chain.last().index, &cx.tables());
        let can_end = last.is_some_and(|record| record.last) && self.epochs.next.is_none();
        if !can_end || !self.needs_new_epoch(cx.shared) || self.sign_recovery_vote(cx).is_err() {
            return;
        }
        self.certify_handover(cx);
        self.join.peers.store = StoreAge::Current;
        if self.sync.is_active()
            && let Some(handover) = self.epochs.next.clone()
        {
            self.begin_sync(By::Commits, handover.as_ref().into(), cx);
            self.continue_sync(cx);
        }
    }

    /// Whether this validator can have signed rounds of the epoch that it cannot continue from.
    pub(in crate::machine) fn needs_new_epoch(&self, shared: &Shared) -> bool {
        let check = &self.join.peers;
        self.sole_author(shared).is_some_and(|own| {
            check.store != StoreAge::Current
                || !self.consensus.engine.has_reached(own, check.signed)
        })
    }

    /// The place of this validator, if it is a quorum alone in an epoch that it may end.
    pub(super) fn sole_author(&self, shared: &Shared) -> Option<Author> {
        let validator = self.consensus.validator.as_ref()?;
        let may_end = self.join.peers.is_quorum_alone && !self.is_before_first_proposal(shared);
        may_end.then(|| validator.author())
    }

    /// Whether the check of the peers keeps this validator from signing.
    pub(in crate::machine) fn is_comparing_chains(&self, shared: &Shared) -> bool {
        self.is_checking_peers() || self.needs_new_epoch(shared)
    }
}
