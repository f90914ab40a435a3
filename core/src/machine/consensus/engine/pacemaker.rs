//! Pacemaker: decides when this validator makes its next checkpoint.
//!
//! The rules are those of Starfish (ePrint 2025/567, section 4). The rule of the earlier papers has
//! endless runs without a commit.
//!
//! ADVANCE from round r: (A1) a quorum of r is accepted, and (A2) the own checkpoint of r exists. A
//! higher round of another validator is no reason to advance.
//!
//! CREATE in round r, once, when a quorum of r-1 is accepted and
//! - (C3) a quorum of r is accepted too; or
//! - (C1) the pause is over and (L1) the leader of r-1 is accepted and (L2) a quorum of r-1 votes
//!   for one proposal of r-2, or that slot can be skipped; or
//! - (C2) the pause and the leader timeout are over.
//!
//! A validator that lags by [`JUMP_MIN`] rounds jumps instead of filling them. This rule is an
//! addition of Weft (docs/spec/consensus.md).
//!
//! Invariant: the round never falls, and each round has one request to create.
//!
//! Left out on purpose: making the checkpoint (the caller has the key), and its references
//! (`select`).

use alloc::collections::BTreeSet;

use super::{
    super::round_budget::SLOW_PAUSE,
    dag::{Dag, Node},
    decide::is_skippable,
    schedule::Schedule,
    select,
};
use crate::{
    committee::Author,
    machine::interface::RoundLimits,
    params::JUMP_MIN,
    time::{Span, Time},
    units::Round,
};

/// Limit of doublings of the leader timeout.
const DOUBLINGS_MAX: u64 = 5;

/// Upper limit of the leader timeout.
const LEADER_TIMEOUT_MAX: Span = Span::from_secs(8);

/// A leader's checkpoint counts only with the transactions that it cites. On full links, these wait
/// in the backlog of their sender, and some must be requested and wait again.
const BACKLOGS_PER_TIMEOUT: u64 = 4;

/// Upper limit of the first timeout on full links.
const FULL_LINK_TIMEOUT_MAX: Span = Span::from_secs(2);

/// Rule by which a checkpoint is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// C1: the leader and the votes of the rounds before are accepted.
    Ready,
    /// C2: the leader timeout is over.
    Timeout,
    /// C3: a quorum has already completed this round.
    Behind,
}

/// An own checkpoint that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Create {
    pub(crate) round: Round,
    pub(crate) reason: Reason,
}

/// Input of the pacemaker.
pub(super) struct PacemakerInput<'a> {
    pub(super) dag: &'a Dag,
    pub(super) schedule: &'a Schedule,
    pub(super) convicted: &'a BTreeSet<Author>,
    /// Slots up to this round are decided.
    pub(super) decided: Round,
    pub(super) last_leader: Round,
    /// Whether there are transactions or votes to order.
    pub(super) awake: bool,
}

/// Pacemaker of this validator.
#[derive(Debug)]
pub(super) struct Pacemaker {
    limits: RoundLimits,
    round: Round,
    /// Time at which the round began, `None` before the first call.
    entered: Option<Time>,
    /// Time of the last progress, or of the last repeated checkpoint.
    quiet_since: Option<Time>,
    /// The last round for which a checkpoint was requested from the caller.
    requested: Round,
    /// Whether the round budget is empty.
    pub(super) is_slow: bool,
    /// End of the present or the last rest, which extends the idle pause.
    pub(super) rest_end: Time,
    /// Longest time for the backlog of a full link, in this round and in the one before.
    backlog_times: [Span; 2],
}

impl Pacemaker {
    pub(super) fn new(limits: RoundLimits, dag: &Dag) -> Self {
        let round = dag.own_round().max(Round(dag.start().0 + 1));
        Self {
            limits,
            round,
            entered: None,
            quiet_since: None,
            requested: Round::ZERO,
            is_slow: false,
            rest_end: Time::ZERO,
            backlog_times: [Span::default(); 2],
        }
    }

    pub(super) const fn round(&self) -> Round {
        self.round
    }

    pub(super) fn observe_backlog(&mut self, time: Span) {
        let [current, _] = &mut self.backlog_times;
        *current = time.max(*current);
    }

    /// Advances the round and returns the own checkpoint that is due. The caller polls after every
    /// acceptance, own checkpoints included, and at [`Self::next_deadline`].
    pub(super) fn poll(&mut self, now: Time, input: &PacemakerInput<'_>) -> Option<Create> {
        input.dag.own()?;
        self.advance(now, input.dag);
        let (due, reason) = self.due(input)?;
        if now < due {
            return None;
        }
        self.requested = self.round;
        Some(Create { round: self.round, reason })
    }

    fn advance(&mut self, now: Time, dag: &Dag) {
        let before = self.round;
        let own_last = dag.own_round();
        // After a loss of signing memory, peers may have returned a higher own checkpoint.
        self.round = self.round.max(own_last);
        while own_last >= self.round && dag.has_quorum(self.round) {
            self.round = Round(self.round.0 + 1);
        }
        // A requested checkpoint comes before a jump: it will be the last own one.
        if self.requested <= own_last && dag.quorum_round().0 >= own_last.0 + JUMP_MIN {
            self.round = self.round.max(Round(dag.quorum_round().0 + 1));
        }
        if self.entered.is_none() || self.round > before {
            self.entered = Some(now);
            self.quiet_since = Some(now);
            let [current, _] = self.backlog_times;
            self.backlog_times = [Span::default(), current];
        }
    }

    /// Earliest time for the own checkpoint of this round, as far as known now.
    fn due(&self, input: &PacemakerInput<'_>) -> Option<(Time, Reason)> {
        let own_last = input.dag.own_round();
        let is_done = own_last >= self.round || self.requested >= self.round;
        if is_done || !select::has_quorum(input.dag, self.round, self.left_out(input)) {
            return None;
        }
        if input.dag.has_quorum(self.round) {
            return Some((Time::ZERO, Reason::Behind));
        }
        let entered = self.entered?;
        let mut pause_end = entered + self.pause(input);
        if !input.awake {
            pause_end = pause_end.max(self.rest_end);
        }
        if self.has_leader(input) && self.has_vote_quorum(input) {
            return Some((pause_end, Reason::Ready));
        }
        Some((pause_end.max(entered + self.leader_timeout(input)), Reason::Timeout))
    }

    fn left_out<'a>(&self, input: &'a PacemakerInput<'_>) -> &'a BTreeSet<Author> {
        select::left_out(input.dag, self.round, input.convicted)
    }

    fn pause(&self, input: &PacemakerInput<'_>) -> Span {
        match (input.awake, self.is_slow) {
            (true, false) => self.limits.min,
            (true, true) => self.limits.min.max(SLOW_PAUSE),
            (false, _) => self.limits.idle,
        }
    }

    /// L1. Always true for decided slots.
    fn has_leader(&self, input: &PacemakerInput<'_>) -> bool {
        let round = Round(self.round.0.saturating_sub(1));
        let Some(leader) = input.schedule.leader(round) else { return true };
        round <= input.decided || input.dag.slot(round, leader).next().is_some()
    }

    /// L2. Always true for decided slots.
    fn has_vote_quorum(&self, input: &PacemakerInput<'_>) -> bool {
        let round = self.round.0.saturating_sub(2);
        let before = self.round.0.saturating_sub(1);
        let round = Round(round);
        let before = Round(before);
        let Some(leader) = input.schedule.leader(round) else { return true };
        let left_out = self.left_out(input);
        let counts = |node: &Node| select::is_referable(node, left_out);
        let has_votes = |id| {
            let weight = input.dag.weight_where(before, |n| counts(n) && n.vote == Some(id));
            weight >= input.dag.committee().quorum()
        };
        round <= input.decided
            || input.dag.slot(round, leader).any(|proposal| has_votes(proposal.checkpoint.id()))
            || is_skippable(input.dag, round, leader, counts)
    }

    /// Time that a round waits for a leader. The timeout doubles with every 2n rounds without a
    /// commit, so it needs no assumption about the latency of the network. Doubling alone would
    /// take many seconds on full links, where rounds are long.
    fn leader_timeout(&self, input: &PacemakerInput<'_>) -> Span {
        let validators = input.dag.committee().len() as u64;
        let without = self.round.0.saturating_sub(input.last_leader.0);
        let doublings = (without / (2 * validators)).min(DOUBLINGS_MAX);
        let [current, before] = self.backlog_times;
        let backlogs = current.max(before).as_millis().saturating_mul(BACKLOGS_PER_TIMEOUT);
        let first = Span::from_millis(backlogs).min(FULL_LINK_TIMEOUT_MAX);
        let first = first.max(self.limits.leader_timeout);
        let timeout = first.as_millis().saturating_mul(1 << doublings);
        Span::from_millis(timeout).min(LEADER_TIMEOUT_MAX)
    }

    /// Whether the round takes so long that a message must have been lost. Then the last own
    /// checkpoint is sent again. Returns true once per such interval.
    pub(super) fn is_stuck(&mut self, now: Time, input: &PacemakerInput<'_>) -> bool {
        let is_stuck = self.stuck_at(input).is_some_and(|at| at <= now);
        if is_stuck {
            self.quiet_since = Some(now);
        }
        is_stuck
    }

    fn stuck_at(&self, input: &PacemakerInput<'_>) -> Option<Time> {
        input.dag.own()?;
        let round = self.pause(input).max(self.leader_timeout(input));
        self.quiet_since.map(|since| since.max(self.rest_end) + round + round)
    }

    /// When to call [`Self::poll`] and [`Self::is_stuck`] again if no checkpoint is accepted
    /// before.
    pub(super) fn next_deadline(&self, input: &PacemakerInput<'_>) -> Option<Time> {
        let due = self.due(input).map(|(due, _)| due);
        due.into_iter().chain(self.stuck_at(input)).min()
    }
}
