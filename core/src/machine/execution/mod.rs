//! Execution: commits become ledger changes, commit records, certificates and snapshots.
//!
//! Invariant: every change of a commit is written in the step that reports the commit, and that
//! step is synced to disk.
//!
//! Execution also knows the config that applies to a commit, and the pending config.
//!
//! Left out on purpose: which leader is committed (`consensus`).

mod archive;
mod certify;
mod chain;
mod cosign;
mod ledger;
mod log_pruner;
mod ordered;
mod prune;
mod snapshot;
mod unused_keys;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::address::Address;
use crate::authenticity::Authentic;
use crate::checkpoint::{Checkpoint, CheckpointRef, Vote};
use crate::codec::{Decode as _, Encode as _};
use crate::commit::{Certificate, CommitRecord, Leaf, Signer};
use crate::committee::Committee;
use crate::digest::{DIGEST_BYTES, KeyId};
use crate::epoch::{Handover, PendingConfig, Signal};
use crate::machine::consensus::ConsensusState;
use crate::machine::interface::{
    Context, Event, Reads, ShareLimits, Shared, StateKey, Table, Tables, Timer,
};
use crate::outcome::Outcome;
use crate::time::{Span, Time};
use crate::tx::{Body, CommitRef, NetworkId};
use crate::units::{CommitIndex, Position};
use ledger::governance::network_state;

pub use self::{
    archive::{Archive, NoProof, NoRange, RangeRequest},
    chain::{Place, Verdict},
    ledger::recount,
};
pub(crate) use self::{
    certify::{Certifier, Divergence, DoubleVote},
    chain::Chain,
    ledger::{
        KeyRange, Ledger, Part, Subtree, SubtreePage, account, address_index, consumed_key,
        fill_positions,
    },
    log_pruner::{LogBounds, PrunedLog},
    ordered::OrderedTx,
    prune::Floor,
    snapshot::{Offer, Snapshots},
    unused_keys::UnusedKeys,
};

#[cfg(test)]
pub(crate) use self::{ledger::tests as ledger_tests, snapshot::tests as snapshot_tests};

/// Number of commits per stored certificate, with rounds of 50 ms. Proofs of the other commits lead
/// to the next certificate.
const CERTIFICATE_EVERY: u64 = 16;

/// Time after which a node that can rest stores a certificate for new transactions. A proof bounds
/// the time of a body by its certificate, and 160 commits take 27 minutes at rest.
const CERTIFICATE_PERIOD: Span = Span::from_secs(150);

/// Number of certified commits that a validator still votes for after the first epoch, so that
/// certificates get all signers.
const LATE_VOTES: u64 = 3;

/// Execution of committed transactions.
#[derive(Debug)]
pub(crate) struct Execution {
    pub(crate) chain: Chain,
    pub(crate) ledger: Ledger,
    pub(crate) certifier: Certifier,
    pub(crate) snapshots: Snapshots,
    pub(crate) floor: Floor,
    pub(crate) unused_keys: UnusedKeys,
    /// Last commit of a leader: the anchor of new attachments.
    pub(crate) anchor: CommitRef,
    /// Commit that this validator votes for next.
    next_vote: CommitIndex,
    /// Last commit that ordered a transaction. After a start, the last commit counts as one.
    last_filled: CommitIndex,
    /// Last commit with a stored certificate.
    stored_certificate: CommitIndex,
    certificate_stored_at: Time,
    cosigner: cosign::Cosigner,
    log_pruner: log_pruner::LogPruner,
    /// `None` before the first proposal.
    governance: Option<Governance>,
}

/// Fields of a commit record that the committee decides.
pub(crate) struct CommitHeader {
    pub(crate) leader: CheckpointRef,
    pub(crate) time: Time,
    /// Whether this is the last record of the leader.
    pub(crate) last: bool,
    pub(crate) window_root: Option<[u8; DIGEST_BYTES]>,
}

/// Result of a commit record.
pub(crate) struct Recorded {
    pub(crate) record: Arc<CommitRecord>,
    pub(crate) leaves: Arc<[Leaf]>,
    /// Present if the committee certified another record.
    pub(crate) divergence: Option<Divergence>,
}

/// Faults that votes of a checkpoint reveal.
pub(crate) struct VoteFaults {
    pub(crate) double_votes: Vec<DoubleVote>,
    pub(crate) divergence: Option<Divergence>,
}

impl Execution {
    pub(crate) fn new(
        chain: Chain,
        ledger: Ledger,
        snapshots: Snapshots,
        floor: Floor,
        next_vote: CommitIndex,
    ) -> Self {
        Self {
            anchor: chain.last(),
            certifier: Certifier::new(chain.vote()),
            last_filled: chain.last().index,
            chain,
            ledger,
            snapshots,
            floor,
            unused_keys: UnusedKeys::default(),
            next_vote,
            stored_certificate: CommitIndex::ZERO,
            certificate_stored_at: Time::ZERO,
            cosigner: cosign::Cosigner::default(),
            log_pruner: log_pruner::LogPruner::default(),
            governance: None,
        }
    }

    /// Continues with the state that the store has after state sync.
    pub(crate) fn restart(&mut self, stored: Self) {
        let last_filled = self.last_filled;
        let stored_certificate = self.stored_certificate;
        let unused_keys = self.unused_keys.restarted();
        *self = Self { unused_keys, last_filled, stored_certificate, ..stored };
    }

    /// Drops the votes of the last committee. The next one votes from the last commit on.
    pub(crate) fn enter_epoch(&mut self, tables: &mut Tables<'_>) {
        self.certifier.drop_votes();
        self.cosigner = cosign::Cosigner::default();
        self.next_vote = self.chain.last().index;
        tables.write_state(StateKey::NextVote, &self.next_vote);
    }

    /// Removes a certificate that state sync has stored ahead of the last commit, if `handover`
    /// makes it void. The next epoch has another commit of that index.
    pub(crate) fn drop_void_certificate(&mut self, handover: &Handover, tables: &mut Tables<'_>) {
        let ahead = tables.range(Table::Certificate, &self.chain.next().0.to_be_bytes(), 1).pop();
        if let Some((key, bytes)) = ahead
            && let Ok(certificate) = Certificate::from_bytes(&bytes)
            && certificate.epoch() < handover.config.number
            && certificate.vote.index > handover.last.index
        {
            tables.remove(Table::Certificate, &key);
            self.certifier = Certifier::new(self.chain.vote());
        }
    }

    /// Whether a commit with transactions waits for the vote of this validator.
    pub(crate) fn has_vote_due(&self) -> bool {
        self.next_vote <= self.last_filled
    }

    /// Whether the last transactions lack the second commit after their own, whose time confirms
    /// the times of their readings.
    pub(crate) const fn awaits_confirmation(&self) -> bool {
        self.chain.last().index.0 < self.last_filled.0 + 2
    }

    /// The flow of a body in fair queueing. Anybody can send a foreign body, or repeat an executed
    /// one, so all those share one flow without a key.
    pub(crate) fn flow(body: &Body, tables: &Tables<'_>) -> Address {
        let account = account(&body.issuer, tables);
        Authentic::under(body, account.as_ref())
            .filter(|body| account.is_none_or(|account| account.is_fresh(body.sequence)))
            .map_or(Address::of(KeyId::ZERO), |body| body.issuer)
    }

    /// Weight of an account in fair queueing.
    pub(crate) fn weight(issuer: &Address, shares: ShareLimits, tables: &Tables<'_>) -> u64 {
        shares.weight(ledger::balance(issuer, tables))
    }

    /// At most `max` votes for the next own checkpoint.
    pub(crate) fn votes(&self, max: usize, cx: &mut Context<'_>) -> Vec<Vote> {
        let certified = self.certifier.certified().map_or(0, |vote| vote.index.0);
        let late = if cx.shared.epoch.number() > 0 { LATE_VOTES } else { 0 };
        let from = CommitIndex(self.next_vote.0.max(certified.saturating_sub(late) + 1));
        self.chain.votes(from, max, &cx.tables())
    }

    /// Notes that the votes up to `last` are signed.
    pub(crate) fn set_voted(&mut self, last: Vote, cx: &mut Context<'_>) {
        self.next_vote = CommitIndex(last.index.0 + 1);
        cx.tables().write_state(StateKey::NextVote, &self.next_vote);
    }

    /// Makes the newest certificate again from the `accepted` checkpoints, and writes it. Few
    /// certificates are stored, and a node that restarts without a quorum gets no further one.
    pub(crate) fn restore_certificate(
        &mut self,
        accepted: &[&Checkpoint],
        committee: &Committee,
        tables: &mut Tables<'_>,
    ) {
        let mut certifier = Certifier::new(self.chain.vote());
        let counted = accepted.iter().map(|one| certifier.vote(Signer::from(*one), committee));
        let executed =
            |one: &Certificate| self.chain.votes(one.vote.index, 1, tables) == [one.vote];
        let newest = counted.flat_map(|counted| counted.certificates).filter(executed).last();
        let stored = self.certifier.certified().map(|vote| vote.index);
        let Some(mut newest) = newest.filter(|one| Some(one.vote.index) > stored) else { return };
        // All voters, for the reason in `cosign`.
        for voter in accepted.iter().filter(|one| one.votes.contains(&newest.vote)) {
            Signer::from(*voter).join(&mut newest.signers);
        }
        tables.write(Table::Certificate, &newest.vote.index.0.to_be_bytes(), &newest);
        self.certifier.note_certified(newest.vote);
    }

    /// Counts the votes of an accepted checkpoint. Writes and reports the certificates that follow.
    pub(crate) fn count_votes(
        &mut self,
        checkpoint: &Checkpoint,
        cx: &mut Context<'_>,
    ) -> VoteFaults {
        if checkpoint.votes.iter().all(Vote::is_signal) {
            return VoteFaults { double_votes: Vec::new(), divergence: None };
        }
        let signer = Signer::from(checkpoint);
        self.cosigner.count(&signer, cx);
        let counted = self.certifier.vote(signer, &cx.shared.committee);
        for certificate in counted.certificates {
            let index = certificate.vote.index;
            let every = cx.shared.horizon().round_time.scale(CERTIFICATE_EVERY);
            let is_overdue = cx.shared.is_site
                && self.stored_certificate < self.last_filled
                && cx.now.since(self.certificate_stored_at) >= CERTIFICATE_PERIOD;
            let is_stored = is_overdue || index.0 / every > self.stored_certificate.0 / every;
            if *cx.shared.committee != cx.shared.genesis.committee {
                self.cosigner.add(certificate.clone(), is_stored);
            }
            if is_stored {
                self.stored_certificate = index;
                self.certificate_stored_at = cx.now;
                let bytes = certificate.to_bytes().into();
                let records = &mut cx.out.writes.records;
                records.set(Table::Certificate, &index.0.to_be_bytes(), Some(bytes));
            }
            cx.out.events.push(Event::Certified { certificate: Arc::new(certificate) });
        }
        VoteFaults { double_votes: counted.evidence, divergence: counted.divergence }
    }

    /// Makes one commit record: settles due objects, executes `transactions`, and appends the
    /// record to the chain.
    pub(crate) fn record(
        &mut self,
        header: &CommitHeader,
        transactions: &[OrderedTx],
        cx: &mut Context<'_>,
    ) -> Recorded {
        self.select_rules(header.leader.round.epoch(), cx);
        let mut tables = cx.tables();
        let time = self.chain.next_time(header.time);
        let at = ledger::Moment { index: self.chain.next(), time };
        self.ledger.note_gap(self.chain.time(), at, &mut tables);
        self.ledger.settle_due(at, &mut tables);
        let mut leaves = Vec::with_capacity(transactions.len());
        for (number, tx) in (0..).zip(transactions) {
            let executed = ledger::Executed {
                id: tx.id,
                body_id: tx.body_id,
                body: tx.body(),
                anchor_ok: self.chain.has_anchor(&tx.attachment.anchor),
            };
            let outcome = self.ledger.execute(at, executed, &mut tables);
            if outcome == Outcome::Applied {
                self.ledger.count_readings(at, number, executed, &tx.attachment, &mut tables);
            }
            leaves.push(Leaf { tx: tx.id, body: tx.body_id, outcome });
        }
        let bodies = transactions.iter().map(OrderedTx::body);
        address_index::insert_all(at.index, &leaves, bodies, &mut tables);
        self.ledger.assert_supply();
        self.ledger.changes.write(at.index, &mut tables);
        let CommitHeader { leader, time, last, window_root } = *header;
        let is_timed =
            self.ledger.config.rules().timed_state_roots && self.chain.begins_root_period(at.time);
        let is_due = last && (self.chain.is_state_root_due() || is_timed || window_root.is_some());
        let state_root = is_due.then(|| Ledger::state_root(&mut tables));
        let executed =
            chain::RecordContent { leader, time, leaves: &leaves, last, state_root, window_root };
        let record = Arc::new(self.chain.append(&executed, &mut tables));
        let is_governance = |(tx, leaf): (&OrderedTx, &Leaf)| {
            tx.body().payload.is_governance() && leaf.outcome == Outcome::Applied
        };
        if transactions.iter().zip(&leaves).any(is_governance) {
            self.read_governance(record.network, &tables);
            cx.timers.set(Timer::Epoch, cx.now);
        }
        if !leaves.is_empty() {
            self.last_filled = record.index;
        }
        let divergence = self.certifier.note_executed(record.vote());
        let leaves: Arc<[Leaf]> = leaves.into();
        cx.out.events.push(Event::Committed { record: record.clone(), leaves: leaves.clone() });
        Recorded { record, leaves, divergence }
    }

    /// Keeps a snapshot at `record`, the last of the chain, so that other nodes can start from it.
    pub(crate) fn keep_snapshot(
        &mut self,
        record: &CommitRecord,
        state: &ConsensusState,
        cx: &mut Context<'_>,
    ) {
        let horizon = cx.shared.horizon();
        let lowest = self.floor.commit;
        let mut tables = cx.tables();
        let snapshot = snapshot::state_at(record, state, lowest, horizon, &self.chain, &tables);
        self.snapshots.keep(record.index, snapshot, &mut tables);
        self.ledger.snapshot(record.index);
    }

    /// Writes the state after all records of a leader, and deletes some expired history. Returns
    /// the transactions that leave the store.
    pub(crate) fn finish_commit(
        &mut self,
        state: &ConsensusState,
        unordered_from: Position,
        bounds: LogBounds,
        cx: &mut Context<'_>,
    ) -> Option<PrunedLog> {
        self.anchor = self.chain.last();
        // With short rounds, all leaders would add 27 kB to each commit.
        let is_abridged = cx.shared.epoch.config.rules().abridged_consensus_state;
        let abridged = is_abridged.then(|| state.abridged());
        let mut tables = cx.tables();
        tables.write_state(StateKey::Consensus, abridged.as_ref().unwrap_or(state));
        tables.write_state(StateKey::UnorderedFrom, &unordered_from);
        cx.out.durable = true;
        self.prune(bounds, cx)
    }

    /// Reads the governance state of the ledger again.
    pub(crate) fn read_governance(&mut self, network: NetworkId, tables: &Tables<'_>) {
        let with_signal = |approved: PendingConfig| {
            let signal = Signal::Ready(approved.config.number, approved.config.id(network));
            (Arc::new(approved), signal.vote())
        };
        let state = network_state(tables);
        self.governance =
            state.map(|state| Governance { approved: state.approved.map(with_signal) });
    }

    /// Whether the ledger has executed a proposal.
    pub(crate) const fn has_governance_state(&self) -> bool {
        self.governance.is_some()
    }

    /// Whether a governor signed `body` with the current key of its account.
    pub(crate) fn is_by_governor(&self, body: &Body, reads: &dyn Reads) -> bool {
        let account = Archive::new(reads).account(&body.issuer);
        self.ledger.config.approval_weight(&[body.issuer]) > 0
            && Authentic::under(body, account.as_ref()).is_some()
    }

    /// The pending config and its readiness signal.
    pub(crate) fn pending(&self, shared: &Shared) -> Option<&(Arc<PendingConfig>, Vote)> {
        let approved = self.governance.as_ref()?.approved.as_ref();
        approved.filter(|(approved, _)| approved.config.number > shared.epoch.number())
    }

    /// The lowest number that no config has used.
    pub(crate) fn next_number(&self, shared: &Shared) -> u32 {
        self.pending(shared).map_or(shared.epoch.number(), |(one, _)| one.config.number) + 1
    }

    /// Selects the rules for a commit of `epoch`.
    pub(crate) fn select_rules(&mut self, epoch: u32, cx: &mut Context<'_>) {
        if epoch == self.ledger.config.number {
            return;
        }
        let genesis = &cx.shared.genesis;
        let epoch = cx.tables().epoch(epoch, genesis).expect("a handover precedes its commits");
        self.chain.set_config(&epoch.config);
        self.ledger.config = epoch.config;
    }
}

/// Cached governance state of the ledger.
#[derive(Debug)]
pub(crate) struct Governance {
    /// The config that was approved last, and its readiness signal.
    approved: Option<(Arc<PendingConfig>, Vote)>,
}
