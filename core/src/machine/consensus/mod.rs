//! Consensus: accepted checkpoints, rounds and signatures of this validator, requests and evidence.
//!
//! Evidence is the proof that a validator signed two contradicting statements.
//!
//! Invariant: the store keeps the first proof of each kind per validator and epoch, so a faulty
//! validator cannot fill the disk.
//!
//! Left out on purpose: the commit rule (`engine`), executing commits (`execution`), and
//! references. The engine leaves convicted authors out if a quorum remains.

mod checkpoint_requests;
mod engine;
mod exchange;
mod known_checkpoints;
mod reached_rounds;
mod round_budget;
mod validator;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use self::validator::ResumeInput;
use crate::checkpoint::{CheckpointRef, VerifiedCheckpoint};
use crate::codec::Decode as _;
use crate::commit::{Evidence, Offence, Signer};
use crate::committee::Author;
use crate::digest::TxId;
use crate::keys::Sign;
use crate::machine::interface::{
    Context, Event, Reads, Shared, StateKey, TIMER_MIN, Table, Tables, Timer, scan,
};
use crate::time::{Span, Time};
use crate::units::Round;

pub(crate) use self::{
    checkpoint_requests::CheckpointRequests,
    engine::{Added, CheckpointStatus, ConsensusState, Create, Engine, Ordered},
    known_checkpoints::KnownCheckpoints,
    reached_rounds::ReachedRounds,
    validator::{Signed, Validator},
};

#[cfg(test)]
pub(crate) use engine::tests as engine_tests;

/// Consensus as one node takes part in it.
#[derive(Debug)]
pub(crate) struct Consensus {
    pub(crate) engine: Engine,
    /// The signing validator, if this node is one.
    pub(crate) validator: Option<Validator>,
    /// Highest round of each validator since the start.
    pub(crate) reached: ReachedRounds,
    /// Checkpoints that each validator has.
    pub(crate) known: KnownCheckpoints,
    /// Slows the rounds under a trickle of readings.
    pub(crate) budget: round_budget::RoundBudget,
    pub(crate) requests: CheckpointRequests,
    /// Quorum round at the end of the last request for missing checkpoints.
    requested_at: Round,
    /// Validators against which the store has evidence, each with the time of its last offence.
    pub(crate) convicted: BTreeMap<Author, Time>,
}

impl Consensus {
    /// Consensus in the current epoch.
    pub(crate) fn new(engine: Engine, shared: &Shared, tables: &Tables<'_>) -> Self {
        let committee = &shared.committee;
        let epoch = shared.epoch.number();
        let key = shared.key.clone();
        Self {
            engine,
            validator: key.and_then(|key| Validator::find(committee, epoch, key, tables)),
            reached: ReachedRounds::new(committee.len()),
            known: KnownCheckpoints::default(),
            budget: round_budget::RoundBudget::default(),
            requests: CheckpointRequests::default(),
            requested_at: Round::ZERO,
            convicted: convicted(epoch, tables.store),
        }
    }

    /// Continues with `engine` after state sync or a handover. Returns whether the epoch changed:
    /// then all state is renewed that names validators by their places.
    pub(crate) fn restart(&mut self, engine: Engine, cx: &mut Context<'_>) -> bool {
        let shared = cx.shared;
        if self.engine.gc_round().epoch() == shared.epoch.number() {
            self.engine = engine;
            self.known = KnownCheckpoints::default();
            self.requested_at = Round::ZERO;
            return false;
        }
        let before = core::mem::replace(self, Self::new(engine, shared, &cx.tables()));
        self.requests = before.requests;
        if let Some((validator, before)) = self.validator.as_mut().zip(before.validator) {
            validator.succeed(&before);
        }
        true
    }

    /// Writes the state from which consensus continues after state sync or a handover.
    pub(crate) fn write_start(&self, mut state: ConsensusState, tables: &mut Tables<'_>) {
        let before = self.engine.state();
        if before.start == state.start {
            state.convicted = before.convicted;
        } else {
            // The resume rule runs again in each epoch.
            tables.remove_state(StateKey::SigningLoss);
        }
        tables.remove_state(StateKey::Closing);
        tables.write_state(StateKey::Consensus, &state);
    }

    /// The round of this node: its own, or a higher one that a quorum has reached.
    pub(crate) fn round(&self) -> Round {
        self.engine.round().max(self.engine.quorum_round())
    }

    /// Adds a checkpoint. `anchor_of` returns the anchor round of an attached transaction.
    pub(crate) fn add(
        &mut self,
        checkpoint: Arc<VerifiedCheckpoint>,
        anchor_of: &dyn Fn(&TxId) -> Option<Round>,
        cx: &mut Context<'_>,
    ) -> Added {
        let added = self.engine.add(checkpoint, anchor_of);
        if let Some(pair) = added.evidence {
            self.handle_equivocation(pair, cx);
        }
        added
    }

    /// The key of this validator, if it may sign.
    pub(crate) fn signing_key(&self) -> Option<Arc<dyn Sign>> {
        self.validator.as_ref().and_then(Validator::key)
    }

    /// Time of the next own checkpoint, above the time of the last one.
    pub(crate) fn next_time(&self, now: Time) -> Time {
        let last = self.engine.own_last().map(|(_, time)| time);
        last.map_or(now, |last| now.max(last + Span::from_millis(1)))
    }

    /// Handles a violation of consensus safety: this validator stops signing, and all data is kept.
    /// With at most f faulty validators, the cause is a fault of this node.
    pub(crate) fn alarm(&mut self, cause: String, cx: &mut Context<'_>) {
        if let Some(validator) = &mut self.validator {
            validator.alarm();
        }
        cx.alarm(cause);
    }

    /// Compares a received checkpoint with the signing memory. Returns whether it is an own one
    /// that the disk lacks: then all validators have to be asked.
    pub(crate) fn recall(&mut self, reference: &CheckpointRef, cx: &mut Context<'_>) -> bool {
        let Some(validator) = &mut self.validator else { return false };
        let is_lost = validator.recall(reference, &mut cx.out.writes.records);
        cx.out.durable |= is_lost;
        is_lost
    }

    /// Applies the resume rule: lets this validator sign as soon as that is safe.
    pub(crate) fn resume_signing(&mut self, cx: &mut Context<'_>) {
        let Some(validator) = &mut self.validator else { return };
        let now = cx.now;
        let committee = &*cx.shared.committee;
        let input = ResumeInput { now, committee, engine: &self.engine, reached: &self.reached };
        validator.advance(&input, &mut cx.out.writes.records);
        if let Some(due) = validator.deadline() {
            cx.timers.set(Timer::Pace, due.max(now + TIMER_MIN));
        }
    }

    /// Sets the timer of the pacemaker.
    pub(crate) fn schedule_round(&mut self, is_awake: bool, cx: &mut Context<'_>) {
        if let Some(at) = self.engine.next_deadline(is_awake) {
            cx.timers.set(Timer::Pace, at.max(cx.now + TIMER_MIN));
        }
    }

    /// Keeps evidence against a validator that voted for two commits of one index.
    pub(crate) fn handle_double_vote(&mut self, votes: [Arc<Signer>; 2], cx: &mut Context<'_>) {
        let [first, second] = votes.map(Arc::unwrap_or_clone);
        let author = second.core.author;
        let round = second.core.round;
        self.keep_evidence(Evidence::new(first, second), cx);
        cx.out.events.push(Event::Equivocated { author, round });
    }

    /// Keeps evidence against a validator that signed two checkpoints of one round.
    fn handle_equivocation(&mut self, pair: [CheckpointRef; 2], cx: &mut Context<'_>) {
        let CheckpointRef { round, author, .. } = pair[1];
        let signer = |reference| {
            let found = self.engine.checkpoint(&reference)?;
            Some(Signer::from(found.checkpoint()))
        };
        if let [Some(first), Some(second)] = pair.map(signer) {
            self.keep_evidence(Evidence::new(first, second), cx);
        }
        cx.out.events.push(Event::Equivocated { author, round });
    }

    fn keep_evidence(&mut self, evidence: Option<Evidence>, cx: &mut Context<'_>) {
        let Some(evidence) = evidence else { return };
        let kind = match evidence.offence() {
            Offence::TwoCheckpoints(_) => 0,
            Offence::TwoVotes(_) => 1,
        };
        convict(&evidence, &mut self.convicted);
        let [high, low] = evidence.author().0.to_be_bytes();
        let mut key = Vec::from([high, low, kind]);
        if evidence.epoch() > 0 {
            key.extend(evidence.epoch().to_be_bytes());
        }
        let mut tables = cx.tables();
        if tables.bytes(Table::Evidence, &key).is_none() {
            tables.write(Table::Evidence, &key, &evidence);
        }
    }
}

/// The stored evidence.
pub(crate) fn stored_evidence(reads: &dyn Reads) -> Vec<Evidence> {
    let all = scan(Table::Evidence, Vec::new(), reads);
    let decode = |(_, bytes): (_, bytes::Bytes)| Evidence::from_bytes(&bytes);
    all.map(|record| decode(record).expect("a stored evidence record decodes")).collect()
}

/// Validators of `epoch` against which the store has evidence.
fn convicted(epoch: u32, reads: &dyn Reads) -> BTreeMap<Author, Time> {
    let mut convicted = BTreeMap::new();
    for evidence in stored_evidence(reads).iter().filter(|one| one.epoch() == epoch) {
        convict(evidence, &mut convicted);
    }
    convicted
}

fn convict(evidence: &Evidence, convicted: &mut BTreeMap<Author, Time>) {
    let time = convicted.entry(evidence.author()).or_default();
    *time = evidence.time().max(*time);
}
