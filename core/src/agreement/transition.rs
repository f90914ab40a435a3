//! Transition function: applies a step to an agreement, and returns the effects for the ledger.
//!
//! Invariants: the payments of a step sum up to the decrease of the deposits. The step that ends an
//! agreement returns all remaining deposits.

use alloc::{collections::BTreeMap, vec, vec::Vec};

use bytes::Bytes;

use super::{
    Action, Agreement, Answer, Effect, Event, Member, RESULT_EXPIRED, RESULT_NOT_ACCEPTED,
    RESULT_SETTLED, SettlementVote, Status, Step, VotePeriod,
};
use crate::{
    codec::Encode as _,
    digest::{DIGEST_BYTES, Hasher},
    time::Time,
    units::Amount,
};

/// Reason why a step does not fit an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidStep {
    /// The action is not possible in the status of the agreement.
    #[error("the agreement has not started, or has ended")]
    Status,
    /// The account may not accept or vote.
    #[error("the account is no party or arbiter, has accepted already, or votes before it accepts")]
    Member,
    /// An effect names a party that does not exist, or a device that is not locked.
    #[error("an effect names a party that does not exist, or a device that is not locked")]
    Index,
    /// A payment exceeds the remaining deposit.
    #[error("a payment exceeds the remaining deposit")]
    Overdraft,
    /// The state exceeds the limit of the proposal.
    #[error("the state has {actual} bytes, and the proposal allows {limit} bytes")]
    StateTooLong {
        /// The limit, in bytes.
        limit: u16,
        /// The length, in bytes.
        actual: usize,
    },
    /// The module rejected the event.
    #[error("the module rejected the event with reason {0}")]
    Rejected(u16),
}

/// The digest over `step` and the steps that gave `history`.
pub(super) fn history_after(history: &[u8; DIGEST_BYTES], step: &Step) -> [u8; DIGEST_BYTES] {
    Hasher::personal(b"weft.agh").chain(history).chain(&step.to_bytes()).finish()
}

impl Agreement {
    /// The agreement after step 0. `None` if `step` is no proposal.
    pub fn proposed(step: &Step) -> Option<Self> {
        let Action::Propose { spec, bond } = &step.action else { return None };
        let mut agreement = Self {
            id: step.body?,
            spec: (**spec).clone(),
            status: Status::Proposed,
            start: None,
            deposits: vec![None; spec.parties.len()],
            holders: vec![None; spec.devices.len()],
            votes: Vec::new(),
            vote_periods: BTreeMap::new(),
            proposed_at: None,
            kept_until: None,
            extension: None,
            state: Bytes::new(),
            timers_left: spec.timers,
            timer: None,
            steps: 0,
            history: [0; DIGEST_BYTES],
            bond: *bond,
        };
        agreement.extend_history(step);
        Some(agreement)
    }

    /// Applies a further step. Returns its effects in order; a returned deposit is a payment of a
    /// party to itself. An error changes nothing.
    pub fn apply(&mut self, step: &Step) -> Result<Vec<Effect>, InvalidStep> {
        if self.has_ended() {
            return Err(InvalidStep::Status);
        }
        let mut next = self.clone();
        let now = step.time;
        let effects = match &step.action {
            Action::Propose { .. } => return Err(InvalidStep::Status),
            Action::Accept(party) => next.accept(*party).map(|()| Vec::new())?,
            Action::Run { event, answer, .. } => next.run(event, answer, now)?,
            Action::TimerFailed => next.use_timer().map(|()| Vec::new())?,
            Action::Vote { member, effects } => {
                next.store_vote(*member, effects)?;
                next.settle_if_agreed(*member, effects, now)?
            }
            Action::ExpiringVote { member, effects, expiry, sold } => {
                next.retain_votes(|voter, _| !sold.contains(&voter));
                next.store_vote(*member, effects)?;
                next.vote_periods.insert(*member, VotePeriod { cast: now, expiry: *expiry });
                next.retain_votes(|_, period| period.is_some_and(|period| now <= period.expiry));
                next.settle_if_agreed(*member, effects, now)?
            }
            Action::TopUp { party, amount } => next.top_up(*party, *amount).map(|()| Vec::new())?,
            Action::Halt { halt, is_read } if self.status == Status::Active => {
                next.extend(*halt, *is_read);
                Vec::new()
            }
            Action::Halt { .. } => return Err(InvalidStep::Status),
            Action::Expire if self.status == Status::Active => {
                next.end(RESULT_EXPIRED, &[], now)?
            }
            Action::Expire => next.end(RESULT_NOT_ACCEPTED, &[], now)?,
        };
        if let Action::Run { event, .. } = &step.action {
            next.drop_outdated_votes(self, event);
            next.renew_hold(self, event, now);
        }
        next.proposed_at = next.proposed_at.filter(|_| next.status == Status::Proposed);
        next.extend_history(step);
        *self = next;
        Ok(effects)
    }

    fn extend_history(&mut self, step: &Step) {
        self.history = history_after(&self.history, step);
        self.steps += 1;
    }

    fn accept(&mut self, index: u8) -> Result<(), InvalidStep> {
        let mut parties = self.spec.parties.iter().zip(&mut self.deposits);
        let Some((party, deposit @ None)) = parties.nth(index.into()) else {
            return Err(InvalidStep::Member);
        };
        *deposit = Some(party.deposit);
        for (pledge, holder) in self.spec.devices.iter().zip(&mut self.holders) {
            if pledge.party == index {
                *holder = Some(index);
            }
        }
        Ok(())
    }

    fn top_up(&mut self, party: u8, amount: Amount) -> Result<(), InvalidStep> {
        let deposit = self.deposits.get_mut(usize::from(party)).and_then(Option::as_mut);
        let deposit = deposit.ok_or(InvalidStep::Member)?;
        *deposit = deposit.checked_add(amount.0).ok_or(InvalidStep::Overdraft)?;
        Ok(())
    }

    fn run(
        &mut self,
        event: &Event,
        answer: &Answer,
        now: Time,
    ) -> Result<Vec<Effect>, InvalidStep> {
        let clock = self.clock(now);
        match event {
            Event::Start if self.is_ready_to_start() => {
                // A vote to cancel the proposal is no vote to end the agreement.
                self.retain_votes(|_, _| false);
                self.status = Status::Active;
                self.start = Some(now);
            }
            Event::Timer => self.use_timer()?,
            Event::Statement { .. } | Event::Readings { .. } if self.status == Status::Active => {}
            _ => return Err(InvalidStep::Status),
        }
        match answer {
            Answer::Reject(reason) => Err(InvalidStep::Rejected(*reason)),
            Answer::End { result, effects } => self.end(*result, effects, now),
            Answer::Proceed { timer, state, effects } => {
                let limit = self.spec.state_limit;
                let actual = state.len();
                if actual > limit.into() {
                    return Err(InvalidStep::StateTooLong { limit, actual });
                }
                self.state = state.clone();
                // A timer in the past is due in the next commit.
                let timer = timer.map(|timer| timer.max(clock));
                let end = self.end_in_force();
                self.timer = timer.filter(|timer| self.timers_left > 0 && *timer < end);
                self.book(effects).map(|()| effects.clone())
            }
        }
    }

    fn use_timer(&mut self) -> Result<(), InvalidStep> {
        self.timer.take().ok_or(InvalidStep::Status)?;
        self.timers_left = self.timers_left.checked_sub(1).ok_or(InvalidStep::Status)?;
        self.release_clock();
        Ok(())
    }

    /// Stores a vote. Before the start, the only settlement is the cancellation by the parties that
    /// have accepted. Afterwards, a party that need not accept has a vote too.
    fn store_vote(&mut self, member: Member, effects: &[Effect]) -> Result<(), InvalidStep> {
        let is_active = self.status == Status::Active;
        let has_vote = |index| is_active || self.has_accepted(index);
        let is_arbiter = match member {
            Member::Party(index) if self.spec.party(index).is_some() && has_vote(index) => false,
            Member::Arbiter(index) if usize::from(index) < self.spec.arbiters.len() => true,
            _ => return Err(InvalidStep::Member),
        };
        if !is_active && (is_arbiter || !effects.is_empty()) {
            return Err(InvalidStep::Status);
        }
        self.clone().book(effects)?;
        let mut bytes = Vec::new();
        Effect::encode_all(effects, &mut bytes);
        let digest = Hasher::personal(b"weft.agv").chain(&bytes).finish();
        self.votes.retain(|vote| vote.member != member);
        self.votes.push(SettlementVote { member, digest });
        Ok(())
    }

    /// Ends the agreement if enough votes equal the stored vote of `member` for `effects`.
    fn settle_if_agreed(
        &mut self,
        member: Member,
        effects: &[Effect],
        now: Time,
    ) -> Result<Vec<Effect>, InvalidStep> {
        let Some(own) = self.votes.iter().find(|vote| vote.member == member) else {
            return Ok(Vec::new());
        };
        let is_active = self.status == Status::Active;
        let is_arbiter = matches!(member, Member::Arbiter(_));
        let voters = self.deposits.iter().filter(|deposit| is_active || deposit.is_some()).count();
        let equal = self.votes.iter().filter(|vote| vote.digest == own.digest);
        let equal = equal.filter(|vote| matches!(vote.member, Member::Arbiter(_)) == is_arbiter);
        let required = if is_arbiter { self.spec.arbiters_required.into() } else { voters };
        if equal.count() < required {
            return Ok(Vec::new());
        }
        self.end(RESULT_SETTLED, effects, now)
    }

    /// A payment or a transfer ends all expiring votes, and a statement ends that of its issuer.
    fn drop_outdated_votes(&mut self, before: &Self, event: &Event) {
        let has_paid = self.deposits != before.deposits || self.holders != before.holders;
        let has_stated = |voter| matches!(event, Event::Statement { by, .. } if *by == voter);
        self.retain_votes(|voter, period| period.is_none() || !(has_paid || has_stated(voter)));
    }

    fn retain_votes(&mut self, keep: impl Fn(Member, Option<&VotePeriod>) -> bool) {
        self.votes.retain(|vote| keep(vote.member, self.vote_periods.get(&vote.member)));
        self.vote_periods.retain(|voter, period| keep(*voter, Some(period)));
    }

    fn end(
        &mut self,
        result: u16,
        effects: &[Effect],
        now: Time,
    ) -> Result<Vec<Effect>, InvalidStep> {
        self.book(effects)?;
        let mut effects = effects.to_vec();
        for (party, deposit) in (0..).zip(&mut self.deposits) {
            let amount = deposit.as_mut().map_or(Amount::ZERO, core::mem::take);
            if amount > Amount::ZERO {
                effects.push(Effect::Pay { from: party, to: party, amount });
            }
        }
        self.status = Status::Ended { result, at: now };
        self.timer = None;
        self.extension = None;
        self.spec.terms = Bytes::new();
        self.state = Bytes::new();
        self.retain_votes(|_, _| false);
        Ok(effects)
    }

    /// Checks effects, and updates deposits and holders.
    fn book(&mut self, effects: &[Effect]) -> Result<(), InvalidStep> {
        for effect in effects {
            if let Effect::Pay { to, .. } | Effect::Transfer { to, .. } | Effect::Grant { to, .. } =
                effect
            {
                self.spec.party(*to).ok_or(InvalidStep::Index)?;
            }
            match effect {
                Effect::Pay { from, amount, .. } => {
                    let deposit = self.deposits.get_mut(usize::from(*from));
                    let deposit = deposit.ok_or(InvalidStep::Index)?;
                    let left = deposit.unwrap_or_default().0.checked_sub(amount.0);
                    let left = Amount(left.ok_or(InvalidStep::Overdraft)?);
                    *deposit = deposit.and(Some(left));
                }
                Effect::Transfer { device, to } => *self.holder(*device)? = *to,
                Effect::Grant { device, .. } => self.holder(*device).map(drop)?,
                Effect::Notify { .. } => {}
            }
        }
        Ok(())
    }

    fn holder(&mut self, device: u8) -> Result<&mut u8, InvalidStep> {
        self.holders.get_mut(usize::from(device)).and_then(Option::as_mut).ok_or(InvalidStep::Index)
    }
}
