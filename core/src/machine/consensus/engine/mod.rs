//! Consensus engine: accepts checkpoints, commits leaders and orders transactions, without I/O.
//!
//! ```text
//! add -> pending -> dag -> decide -> order -> the ledger
//!                      \-> pacemaker -> select -> the next own checkpoint
//! ```
//!
//! The commit rule is that of Mysticeti (arXiv 2310.14821), the pacemaker that of Starfish (ePrint
//! 2025/567). docs/spec/consensus.md describes the differences.
//!
//! Invariant: with up to f faults, nodes decide and order alike, whichever checkpoints they have
//! and in whichever order these arrive.
//!
//! Left out on purpose: keys, disks and transactions. The caller signs, stores accepted checkpoints
//! before it sends messages about them, and answers queries about transactions.

mod accept;
mod dag;
mod decide;
mod order;
mod pacemaker;
mod pending;
mod schedule;
mod select;
mod state;
#[cfg(test)]
pub(crate) mod tests;

use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

use self::{
    dag::{Dag, slot_start},
    decide::{Decider, Decision},
    order::{Linearizer, Subdag},
    pacemaker::{Pacemaker, PacemakerInput},
    pending::Pending,
    schedule::Schedule,
};
use crate::{
    checkpoint::{CheckpointRef, VerifiedCheckpoint},
    committee::{Author, Committee},
    digest::TxId,
    epoch::Horizon,
    machine::{dag::Orderable, interface::RoundLimits},
    params::SCHEDULE_LEADERS,
    time::{Span, Time},
    tx::NetworkId,
    units::Round,
};

pub(crate) use self::{
    accept::{Added, CheckpointStatus},
    decide::Alarm,
    pacemaker::{Create, Reason},
    state::ConsensusState,
};

/// Number of rounds above the quorum round in which unrequested checkpoints are accepted.
const AHEAD_MAX: u64 = 8;

/// Result of a committed leader, in order.
#[derive(Debug)]
pub(crate) struct Ordered {
    /// Time of the commit, above that of the commit before.
    pub(crate) time: Time,
    /// Ordered checkpoints.
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests compare their order"))]
    pub(crate) checkpoints: Vec<Arc<VerifiedCheckpoint>>,
    /// Ordered transactions.
    pub(crate) transactions: Vec<TxId>,
    /// Checkpoints that became complete because their missing dependencies were garbage-collected.
    pub(crate) accepted: Vec<Arc<VerifiedCheckpoint>>,
}

/// Rules of consensus with their state.
#[derive(Debug)]
pub(crate) struct Engine {
    dag: Dag,
    pending: Pending,
    schedule: Schedule,
    decider: Decider,
    linearizer: Linearizer,
    pacemaker: Pacemaker,
    horizon: Horizon,
    /// The fields `decided`, `rotation` and `own_last` are outdated here: see [`Self::state`].
    state: ConsensusState,
    /// Accepted checkpoints with tips that are not sequenced. While there is one, rounds are short.
    unsequenced: BTreeSet<CheckpointRef>,
    /// Number of versions of a slot that are accepted although no checkpoint needs them.
    versions_max: usize,
}

impl Engine {
    /// Continues from `state`. `checkpoints` are all accepted ones above its gc round, in any
    /// order. `own` is the index of this node if it is a validator that may sign.
    pub(crate) fn restore(
        committee: Arc<Committee>,
        own: Option<Author>,
        network: NetworkId,
        rounds: RoundLimits,
        horizon: Horizon,
        state: ConsensusState,
        mut checkpoints: Vec<Arc<VerifiedCheckpoint>>,
    ) -> Self {
        let gc_round = state.gc_round(horizon);
        let schedule = Schedule::new(network, committee.clone(), state.rotation.clone());
        let mut dag = Dag::new(committee, own, state.own_last, state.start, gc_round);
        checkpoints.sort_unstable_by_key(|checkpoint| checkpoint.reference());
        for checkpoint in checkpoints.into_iter().filter(|one| one.round() > gc_round) {
            dag.accept(checkpoint, &schedule);
        }
        let mut linearizer = Linearizer::default();
        for leader in &state.leaders {
            linearizer.linearize(&dag, leader, gc_round);
        }
        let has_tips = |one: &&Arc<VerifiedCheckpoint>| !one.checkpoint().tips.is_empty();
        let with_tips = dag.iter().filter(has_tips).map(|one| one.reference());
        let unsequenced = with_tips.filter(|one| !linearizer.contains(one)).collect();
        let decider = Decider::new(state.decided);
        let pacemaker = Pacemaker::new(rounds, &dag);
        let pending = Pending::new(horizon.round_time);
        Self {
            dag,
            pending,
            schedule,
            decider,
            linearizer,
            pacemaker,
            horizon,
            state,
            unsequenced,
            versions_max: 1,
        }
    }

    /// The state that [`Self::restore`] needs besides the accepted checkpoints above the gc round.
    pub(crate) fn state(&self) -> ConsensusState {
        ConsensusState {
            decided: self.decider.decided(),
            rotation: self.schedule.rotation(),
            own_last: self.dag.own_last(),
            ..self.state.clone()
        }
    }

    /// Highest round of garbage-collected checkpoints.
    pub(crate) const fn gc_round(&self) -> Round {
        self.dag.gc_round()
    }

    /// The round of the last committed leader.
    pub(crate) fn last_leader_round(&self) -> Round {
        self.state.last_leader_round()
    }

    /// Lowest anchor round of transactions that can still affect the order.
    pub(crate) fn lowest_useful_round(&self) -> Round {
        let last = self.last_leader_round();
        Round::new(last.epoch(), last.count().saturating_sub(self.horizon.keep_rounds(last)))
    }

    /// Highest round whose slot is decided and processed.
    #[cfg(test)]
    pub(crate) const fn decided(&self) -> Round {
        self.decider.decided()
    }

    /// The current round of this validator.
    pub(crate) const fn round(&self) -> Round {
        self.pacemaker.round()
    }

    /// The highest round with a quorum of accepted checkpoints.
    pub(crate) const fn quorum_round(&self) -> Round {
        self.dag.quorum_round()
    }

    /// Whether this validator leads `round`.
    pub(crate) fn leads(&self, round: Round) -> bool {
        self.dag.own().is_some_and(|own| self.schedule.leader(round) == Some(own))
    }

    /// Whether an unrequested checkpoint of `round` is accepted, before its signature is checked.
    pub(crate) const fn is_near(&self, round: Round) -> bool {
        round.0 > self.gc_round().0 && round.0 <= self.quorum_round().0.saturating_add(AHEAD_MAX)
    }

    /// An accepted or pending checkpoint.
    pub(crate) fn checkpoint(&self, of: &CheckpointRef) -> Option<&Arc<VerifiedCheckpoint>> {
        self.dag.node(of).map(|node| &node.checkpoint).or_else(|| self.pending.get(of))
    }

    /// Whether a checkpoint is accepted.
    #[cfg(test)]
    pub(crate) fn is_accepted(&self, reference: &CheckpointRef) -> bool {
        self.dag.contains(reference)
    }

    /// Whether `author` has reached `round`: a checkpoint of it at or above `round` is accepted, or
    /// the round is garbage-collected.
    pub(crate) fn has_reached(&self, author: Author, round: Round) -> bool {
        let mut rounds = round.0..=self.dag.highest().0;
        round <= self.gc_round() || rounds.any(|at| self.dag.first(Round(at), author).is_some())
    }

    /// All accepted checkpoints above the gc round, lower rounds first.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        self.dag.iter()
    }

    /// The accepted checkpoints from `round` on, lower rounds first.
    pub(crate) fn accepted_from(
        &self,
        round: Round,
    ) -> impl DoubleEndedIterator<Item = &Arc<VerifiedCheckpoint>> {
        self.dag.iter_from(round)
    }

    /// The ordered checkpoints above the gc round: the same on all nodes after the same leader.
    pub(crate) fn ordered(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        self.accepted().filter(|one| self.linearizer.contains(&one.reference()))
    }

    /// The last own checkpoint and its time. The next one needs a later time.
    pub(crate) const fn own_last(&self) -> Option<(CheckpointRef, Time)> {
        self.dag.own_last()
    }

    /// All pending checkpoints, lower rounds first.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Arc<VerifiedCheckpoint>> {
        self.pending.all()
    }

    /// Whether a pending checkpoint cites the missing transaction `tip`.
    pub(crate) fn awaits(&self, tip: &TxId) -> bool {
        self.pending.awaits(tip)
    }

    /// Missing checkpoints that pending ones reference.
    pub(crate) fn missing(&self) -> Vec<CheckpointRef> {
        self.pending.missing()
    }

    /// Missing transactions that pending checkpoints cite.
    pub(crate) fn missing_tips(&self) -> impl Iterator<Item = &TxId> {
        self.pending.tips()
    }

    /// The next committed leader, the same until [`Self::sequence`] is called. Skipped slots before
    /// it are processed. An alarm is final: the caller stops signing, keeps all data, and reports
    /// the error.
    pub(crate) fn next_leader(&mut self) -> Result<Option<Arc<VerifiedCheckpoint>>, Alarm> {
        while let Some((round, decision)) = self.decider.next(&self.dag, &self.schedule)? {
            match decision {
                Decision::Commit(leader) => return Ok(Some(leader)),
                Decision::Skip => {
                    self.decider.take();
                    if let Some(leader) = self.schedule.leader(round) {
                        self.schedule.decided(leader, true);
                    }
                }
            }
        }
        Ok(None)
    }

    /// Orders the causal history of a committed leader. `leader` is the last result of
    /// [`Self::next_leader`]. `lookup` returns the vertex of a known transaction.
    pub(crate) fn sequence(
        &mut self,
        leader: &VerifiedCheckpoint,
        lookup: &dyn Fn(&TxId) -> Option<Orderable>,
    ) -> Ordered {
        let reference = leader.reference();
        let round = reference.round;
        assert_eq!(round.0, self.decider.decided().0 + 1, "leaders are taken in order");
        let Subdag { checkpoints, slots } =
            self.linearizer.linearize(&self.dag, &reference, self.gc_round());
        let transactions = order::transactions(&checkpoints, round, self.horizon, lookup);
        let later = self.state.time + Span::from_millis(1);
        let time = order::median_time(&self.dag, leader).map_or(later, |time| time.max(later));
        for (round, author) in slots {
            self.schedule.sequenced(round, author);
        }
        for checkpoint in &checkpoints {
            self.unsequenced.remove(&checkpoint.reference());
        }
        self.schedule.decided(reference.author, false);
        self.decider.take();
        self.state.time = time;
        self.state.count += 1;
        self.versions_max = 1;
        self.state.leaders.push(reference);
        if self.state.count.is_multiple_of(SCHEDULE_LEADERS) {
            self.schedule.change(round);
            self.dag.recompute_votes(round, &self.schedule);
            self.decider.restart();
        }
        let accepted = self.forget();
        Ordered { time, checkpoints, transactions, accepted }
    }

    fn forget(&mut self) -> Vec<Arc<VerifiedCheckpoint>> {
        let gc_round = self.state.gc_round(self.horizon);
        let kept = slot_start(Round(gc_round.0 + 1), Author(0));
        self.state.leaders.retain(|leader| *leader >= kept);
        self.unsequenced = self.unsequenced.split_off(&kept);
        self.linearizer.forget(gc_round);
        self.dag.forget(gc_round);
        let complete = self.pending.forget(gc_round);
        self.accept(complete)
    }

    /// The own checkpoint that is due, at most once per round. `awake` means that the caller has
    /// transactions to cite, or a vote on a commit that ordered transactions.
    pub(crate) fn create_due(&mut self, now: Time, awake: bool) -> Option<Create> {
        if self.decider.alarm().is_some() {
            return None;
        }
        let (pacemaker, input) = self.pacemaker_input(awake);
        pacemaker.poll(now, &input)
    }

    /// Whether to send the last own checkpoint again because the round makes no progress. Returns
    /// true once per such interval.
    pub(crate) fn is_stuck(&mut self, now: Time, awake: bool) -> bool {
        let (pacemaker, input) = self.pacemaker_input(awake);
        pacemaker.is_stuck(now, &input)
    }

    /// When to call [`Self::create_due`] and [`Self::is_stuck`] again if no checkpoint is accepted
    /// before. May be in the past.
    pub(crate) fn next_deadline(&mut self, awake: bool) -> Option<Time> {
        let (pacemaker, input) = self.pacemaker_input(awake);
        pacemaker.next_deadline(&input)
    }

    /// Sets whether rounds with transactions have the pause of an empty round budget.
    pub(crate) const fn set_slow(&mut self, is_slow: bool) {
        self.pacemaker.is_slow = is_slow;
    }

    /// Sets the time before which no round without transactions ends.
    pub(crate) const fn set_rest_end(&mut self, end: Time) {
        self.pacemaker.rest_end = end;
    }

    /// Records the time in which a full link delivers its backlog. Rounds wait longer for a leader.
    pub(crate) fn observe_backlog(&mut self, time: Span) {
        self.pacemaker.observe_backlog(time);
    }

    fn pacemaker_input(&mut self, awake: bool) -> (&mut Pacemaker, PacemakerInput<'_>) {
        let input = PacemakerInput {
            dag: &self.dag,
            schedule: &self.schedule,
            convicted: &self.state.convicted,
            decided: self.decider.decided(),
            last_leader: self.state.last_leader_round(),
            awake: awake || !self.unsequenced.is_empty(),
        };
        (&mut self.pacemaker, input)
    }

    /// The references of an own checkpoint of `round`.
    pub(crate) fn references(&self, round: Round) -> Vec<CheckpointRef> {
        let lag = self.horizon.round_time.ref_lag();
        select::references(&self.dag, round, lag, &self.state.convicted)
    }
}
