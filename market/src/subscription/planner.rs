//! Planner of a subscription: decides the next probe, purchase or refund of each offer.
//!
//! ```text
//! no deposit -> Probe -> waits for budget -> Buy -> used up, failed or stopped -> Refund -> ..
//! ```
//!
//! Invariants:
//! - A running purchase counts with its whole limit, so a late report cannot break the budget.
//! - An offer gets a new deposit only after the rest of its last one has returned.
//! - Of all offers of a stream, at most one has a task other than a repeated refund.
//! - Streams with a backlog get deposits in the order in which they began to wait. Other streams
//!   give their deposits back for that.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use weft_core::{
    digest::BodyId,
    market::chain::CHAIN_MAX,
    time::{Span, Time},
    units::Amount,
};

use super::{OfferTerms, STREAMS_MAX, SubscriptionTerms, losses::Losses};
use crate::bill::Month;

/// Interval between two probes of a stream that has neither a deposit nor a backlog, in ms: the
/// shortest one, and the part for each such stream, which limits all of them to five per second.
const PROBE_INTERVAL_MIN_MS: u64 = 2_000;
const PROBE_SPACING_MS: u64 = 200;

/// Longest pause after a failed task, in seconds. Pauses double up to this one.
const RETRY_MAX_S: u64 = 60;

/// Time without a payment after which a stream gives its deposit to a waiting one.
const IDLE_TIME: Span = Span::from_secs(10);

/// Time after which a stream that keeps paying does so too.
const TURN_TIME: Span = Span::from_secs(60);

/// Shortest time between two such moves of a deposit, each of which takes two transactions.
const MOVE_INTERVAL: Span = Span::from_secs(5);

/// Ticks that a first deposit covers, if the budget has room.
const FIRST_TICKS: u64 = 256;

/// The stored state of a budget. The default has ended, so a new subscription begins a month.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BudgetMonth {
    /// Start of the next month.
    pub end: Time,
    /// Amount that all offers together had cost before this month.
    pub spent_before: Amount,
}

/// The money of one offer, by the buyer's records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Funds {
    /// All final payments so far: those for received chunks, and those of settled channels.
    pub spent: Amount,
    /// The rest of each deposit that is signed and not known to be settled or refused.
    pub locked: Amount,
    /// The part of `locked` that has paid for chunks whose keys are missing.
    pub exposed: Amount,
}

/// The chunks that the seller has and the buyer lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// Price of the first chunk, in ticks.
    pub first_ticks: u64,
    /// Price of all chunks, in ticks.
    pub ticks: u64,
}

/// A step for the driver. `Probe`, `Buy` and `Refund` start a task, which ends with one call of
/// [`Planner::handle_end`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Store the month before any further step. No purchase may pay after the stored month's end.
    Store(BudgetMonth),
    /// Ask the seller for the backlog of this offer.
    Probe(BodyId),
    /// Buy until the limit allows no further chunk.
    Buy {
        /// Id of the offer.
        offer: BodyId,
        /// Maximum of both [`Funds`] together.
        limit: Amount,
    },
    /// Stop the purchase of this offer.
    Stop(BodyId),
    /// Fetch the paid chunks of this offer, let the seller close its channels, and settle them.
    Refund(BodyId),
    /// Tell the user.
    Report(Notice),
}

/// The result of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskEnd {
    /// A probe has found chunks.
    Backlog(Backlog),
    /// A probe has found none, or another task has ended regularly.
    Done,
    /// The task has failed, and a later one may succeed.
    Failed,
    /// A purchase has paid for readings that the buyer had.
    Repeated,
}

/// A change that the user should know of. Each is reported once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The subscription follows a new stream, or a new offer of a stream.
    Following(OfferTerms),
    /// The stream waits for a lower price.
    PriceTooHigh(OfferTerms),
    /// The stream waits for a price in the unit of the highest price.
    OtherUnit(OfferTerms),
    /// The stream is left out, because [`STREAMS_MAX`] others are followed.
    TooManyStreams(OfferTerms),
    /// The stream has no offer any more.
    Unlisted(OfferTerms),
    /// The stream waits for the next month or run, because payments have brought no new readings.
    Suspended(OfferTerms),
    /// The rest of the budget opens no channel for a stream with a backlog.
    BudgetUsed {
        /// Payments of this month.
        spent: Amount,
        /// Deposits that the seller has not returned on request.
        withheld: Amount,
        /// Deposit that the stream needs.
        needed: Amount,
        /// Start of the next month.
        until: Time,
    },
}

/// The decisions of one subscription.
#[derive(Debug)]
pub struct Planner {
    terms: SubscriptionTerms,
    month: BudgetMonth,
    deposit_min: Amount,
    offers: BTreeMap<BodyId, OfferState>,
    /// The last notice about the best offer of each stream.
    verdicts: BTreeMap<BodyId, Notice>,
    /// Whether the last notice of this month's budget has named withheld deposits.
    reported_budget: Option<bool>,
    losses: Losses,
    next_move: Time,
    phase: Phase,
    actions: Vec<Action>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The listed offers are not known yet.
    Starting,
    Running,
    Stopping,
    /// Each deposit gets one request for its refund.
    Closing,
}

#[derive(Debug)]
struct OfferState {
    terms: OfferTerms,
    funds: Funds,
    /// Time of the last change of the funds.
    changed: Time,
    is_followed: bool,
    /// Whether the losses of this month allow no further purchase.
    is_suspended: bool,
    /// Whether the deposit is that of an earlier run, and no task has used it since.
    is_resumable: bool,
    /// Whether the last refund has left a deposit.
    is_withheld: bool,
    task: Option<Task>,
    /// The result of the last probe since the last purchase.
    probe: Option<Probe>,
    failures: u32,
    retry_at: Time,
}

#[derive(Clone, Copy, Debug)]
enum Task {
    Probe,
    Buy { limit: Amount, start: Time, spent_before: Amount },
    Stop { limit: Amount, spent_before: Amount },
    Refund,
}

#[derive(Clone, Copy, Debug)]
struct Probe {
    time: Time,
    backlog: Option<Backlog>,
}

impl Planner {
    /// Continues in the stored `month`, with each offer that the subscription has ever bought.
    pub fn new(
        terms: SubscriptionTerms,
        month: BudgetMonth,
        bought: impl IntoIterator<Item = (OfferTerms, Funds)>,
    ) -> Self {
        let offers = bought.into_iter().map(|(it, funds)| (it.id, OfferState::new(it, funds)));
        Self {
            terms,
            month,
            deposit_min: Amount::ZERO,
            offers: offers.collect(),
            verdicts: BTreeMap::new(),
            reported_budget: None,
            losses: Losses::default(),
            next_move: Time::ZERO,
            phase: Phase::Starting,
            actions: Vec::new(),
        }
    }

    /// Takes all `listed` offers with the pattern, and the minimum deposit of the ledger.
    pub fn handle_offers(&mut self, listed: &[OfferTerms], deposit_min: Amount) {
        if !matches!(self.phase, Phase::Starting | Phase::Running) {
            return;
        }
        self.phase = Phase::Running;
        self.deposit_min = deposit_min;
        let mut best = self.terms.best_offers(listed);
        let streams = BTreeSet::from_iter(listed.iter().map(OfferTerms::stream_key));
        for offer in self.offers.values_mut() {
            if mem::take(&mut offer.is_followed) && !streams.contains(&offer.terms.stream_key()) {
                self.actions.push(Action::Report(Notice::Unlisted(offer.terms.clone())));
            }
        }
        // A new stream never takes the place of a known one.
        let known = BTreeSet::from_iter(self.offers.values().map(|it| it.terms.stream_key()));
        best.sort_by_key(|offer| !known.contains(&offer.stream_key()));
        let reported = mem::take(&mut self.verdicts);
        let mut followed = 0;
        for offer in best {
            let verdict = if !self.terms.is_comparable(offer) {
                Notice::OtherUnit(offer.clone())
            } else if !self.terms.admits(offer) {
                Notice::PriceTooHigh(offer.clone())
            } else if followed == STREAMS_MAX {
                Notice::TooManyStreams(offer.clone())
            } else {
                followed += 1;
                let new = || OfferState::new(offer.clone(), Funds::default());
                self.offers.entry(offer.id).or_insert_with(new).is_followed = true;
                Notice::Following(offer.clone())
            };
            if reported.get(&offer.id) != Some(&verdict) {
                self.actions.push(Action::Report(verdict.clone()));
            }
            self.verdicts.insert(offer.id, verdict);
        }
        // An offer that has cost anything stays, because the budget counts its payments.
        self.offers.retain(|_, it| it.is_followed || it.task.is_some() || it.committed() > 0);
    }

    /// Takes the funds of a running purchase, after a deposit or a chunk.
    pub fn handle_funds(&mut self, now: Time, offer: BodyId, funds: Funds) {
        if let Some(offer) = self.offers.get_mut(&offer).filter(|it| it.funds != funds) {
            offer.funds = funds;
            offer.changed = now;
        }
    }

    /// Takes the end of the task of `offer`, with the funds after that task.
    pub fn handle_end(&mut self, now: Time, offer: BodyId, funds: Funds, end: TaskEnd) {
        self.handle_funds(now, offer, funds);
        let Some(offer) = self.offers.get_mut(&offer) else { return };
        match offer.task {
            Some(Task::Buy { spent_before, .. } | Task::Stop { spent_before, .. }) => {
                self.losses.note_purchase(&offer.terms, funds, funds.spent > spent_before);
            }
            Some(Task::Refund) => self.losses.note_refund(offer.terms.id, funds),
            Some(Task::Probe) | None => {}
        }
        if end == TaskEnd::Repeated {
            self.losses.note_repeat(&offer.terms);
        }
        offer.end_task(now, end);
    }

    /// Stops all purchases. The deposits stay for the next run.
    pub const fn stop(&mut self) {
        self.phase = Phase::Stopping;
    }

    /// Stops all purchases, and asks once for the refund of each deposit.
    pub const fn close(&mut self) {
        self.phase = Phase::Closing;
    }

    /// Whether the subscription is stopped, and [`Self::plan`] has left no task.
    pub fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Closing)
            && self.offers.values().all(|offer| offer.task.is_none())
    }

    /// The terms of an offer that an action names.
    pub fn offer(&self, id: BodyId) -> Option<&OfferTerms> {
        self.offers.get(&id).map(|offer| &offer.terms)
    }

    /// The payments of this month, and all deposits.
    pub fn funds(&self) -> Funds {
        let spent = self.sum(|offer| offer.funds.spent.0).saturating_sub(self.month.spent_before.0);
        Funds {
            spent: Amount(spent),
            locked: Amount(self.sum(|offer| offer.funds.locked.0)),
            exposed: Amount(self.sum(|offer| offer.funds.exposed.0)),
        }
    }

    /// Returns the next steps, in order. The driver calls this after inputs, and once a second.
    pub fn plan(&mut self, now: Time) -> Vec<Action> {
        let end = Month::of(now).next().start();
        // A clock that goes back brings no new budget.
        if end > self.month.end {
            self.month =
                BudgetMonth { end, spent_before: Amount(self.sum(|offer| offer.funds.spent.0)) };
            self.reported_budget = None;
            self.losses = Losses::default();
            self.actions.push(Action::Store(self.month));
        }
        match self.phase {
            Phase::Starting => {}
            Phase::Running => {
                self.apply_losses();
                self.release_unfollowed(now);
                self.prepare_followed(now);
                self.assign_deposits(now);
            }
            Phase::Stopping | Phase::Closing => self.wind_down(),
        }
        mem::take(&mut self.actions)
    }

    fn wind_down(&mut self) {
        self.actions.extend(self.offers.values_mut().filter_map(OfferState::stop));
        if self.phase == Phase::Closing {
            for id in self.startable(|offer| offer.has_deposit() && !offer.is_withheld) {
                self.start(id, Task::Refund);
            }
        }
    }

    fn apply_losses(&mut self) {
        self.losses.give_up(|id| self.offers.get(&id).is_some_and(|offer| offer.is_followed));
        for offer in self.offers.values_mut().filter(|offer| offer.is_followed) {
            let is_suspended = self.losses.suspends(&offer.terms, self.terms.budget);
            if is_suspended && !offer.is_suspended {
                self.actions.push(Action::Report(Notice::Suspended(offer.terms.clone())));
            }
            offer.is_suspended = is_suspended;
        }
    }

    fn release_unfollowed(&mut self, now: Time) {
        let unfollowed = self.offers.values_mut().filter(|offer| !offer.is_wanted());
        self.actions.extend(unfollowed.filter_map(OfferState::stop));
        // The first refund has no pause, because it settles the position for the next offer.
        let is_due = |offer: &OfferState| !offer.is_withheld || offer.retry_at <= now;
        for id in self.startable(|it| !it.is_wanted() && it.has_deposit() && is_due(it)) {
            self.start(id, Task::Refund);
        }
    }

    /// Resumes or returns the deposits without a purchase, and probes the other streams.
    fn prepare_followed(&mut self, now: Time) {
        // An earlier run can have had a higher budget.
        let is_within_budget = self.charged() <= self.terms.budget.0;
        let interval =
            Span::from_millis(PROBE_INTERVAL_MIN_MS.max(self.unfunded() * PROBE_SPACING_MS));
        for id in self.startable(|offer| offer.is_ready(now)) {
            let Some(offer) = self.offers.get(&id) else { continue };
            let is_stale = |it: Probe| it.backlog.is_none() && it.time + interval <= now;
            if offer.has_deposit() && offer.is_resumable && is_within_budget {
                self.start(id, offer.purchase(now, 0));
            } else if offer.has_deposit() {
                self.start(id, Task::Refund);
            } else if offer.probe.is_none_or(is_stale) {
                self.start(id, Task::Probe);
            }
        }
    }

    /// Gives the free budget to the streams with a backlog, and then to the others.
    fn assign_deposits(&mut self, now: Time) {
        let mut queue = self.startable(|offer| offer.is_ready(now));
        queue
            .sort_by_key(|id| self.offers.get(id)?.probe.map(|it| (it.backlog.is_none(), it.time)));
        let spent = self.funds().spent;
        let withheld = self.sum(|offer| if offer.is_withheld { offer.funds.locked.0 } else { 0 });
        // Other streams can give their deposits back, except those that the seller withholds.
        let obtainable = self.terms.budget.0.saturating_sub(spent.0).saturating_sub(withheld);
        let mut free = self.terms.budget.0.saturating_sub(self.charged());
        for id in queue {
            let Some(offer) = self.offers.get(&id) else { continue };
            let needed = offer.least_deposit().max(self.deposit_min.0);
            if needed <= free {
                let deposit = self.size_deposit(offer, needed, free);
                free -= deposit;
                self.start(id, offer.purchase(now, deposit));
            } else if offer.backlog().is_some() && needed <= obtainable {
                return self.move_deposit(now, needed - free);
            } else if offer.backlog().is_some() && self.reported_budget != Some(withheld > 0) {
                self.reported_budget = Some(withheld > 0);
                self.actions.push(Action::Report(Notice::BudgetUsed {
                    spent,
                    withheld: Amount(withheld),
                    needed: Amount(needed),
                    until: self.month.end,
                }));
            }
        }
    }

    /// A deposit from `needed` to `free`. It grows with the payments of its offer, so a busy stream
    /// needs few channels and an idle one locks little.
    fn size_deposit(&self, offer: &OfferState, needed: u64, free: u64) -> u64 {
        let backlog = offer.backlog().map_or(0, |backlog| backlog.ticks);
        let wanted = offer.cost(backlog.max(FIRST_TICKS)).saturating_add(offer.funds.spent.0);
        // One share stays free, for the next stream that runs out.
        let share = free / (self.unfunded() + 1);
        let mut deposit = wanted.min(share).max(needed);
        if offer.failures > 0 {
            // The balance of the account may be lower than the budget.
            deposit = needed;
        } else if free - deposit < self.deposit_min.0 {
            // No channel could use such a rest.
            deposit = free;
        }
        deposit.min(offer.cost(CHAIN_MAX.into())).max(needed)
    }

    /// Stops one purchase for its deposit, unless the `missing` amount is on its way back.
    fn move_deposit(&mut self, now: Time, missing: u64) {
        let returning = self.sum(|offer| match offer.task {
            Some(Task::Stop { .. } | Task::Refund) if !offer.is_withheld => offer.unspent(),
            _ => 0,
        });
        if returning >= missing || now < self.next_move {
            return;
        }
        let donors = self.offers.values_mut().filter(|offer| offer.has_had_turn(now));
        if let Some(donor) = donors.max_by_key(|offer| (offer.is_idle(now), offer.unspent())) {
            self.actions.extend(donor.stop());
            self.next_move = now + MOVE_INTERVAL;
        }
    }

    /// The offers that `is_due` selects: at most one per stream, and none of a stream with a task.
    /// The repeated refunds of a withheld deposit run beside the next offer of their stream.
    fn startable(&self, is_due: impl Fn(&OfferState) -> bool) -> Vec<BodyId> {
        let running = self.offers.values().filter(|it| it.task.is_some() && !it.is_withheld);
        let mut taken = BTreeSet::from_iter(running.map(|offer| offer.terms.stream_key()));
        let due = self.offers.values().filter(|offer| offer.task.is_none() && is_due(offer));
        due.filter(|offer| offer.is_withheld || taken.insert(offer.terms.stream_key()))
            .map(|it| it.terms.id)
            .collect()
    }

    fn start(&mut self, id: BodyId, task: Task) {
        self.actions.extend(self.offers.get_mut(&id).map(|offer| offer.start(task)));
    }

    /// The part of the budget that is spent, locked, or promised to a running purchase.
    fn charged(&self) -> u64 {
        self.sum(OfferState::committed).saturating_sub(self.month.spent_before.0)
    }

    /// Number of followed streams without a purchase.
    fn unfunded(&self) -> u64 {
        self.sum(|offer| u64::from(offer.is_wanted() && offer.limit().is_none()))
    }

    fn sum(&self, amount: impl Fn(&OfferState) -> u64) -> u64 {
        self.offers.values().map(amount).fold(0, u64::saturating_add)
    }
}

impl OfferState {
    const fn new(terms: OfferTerms, funds: Funds) -> Self {
        Self {
            terms,
            funds,
            changed: Time::ZERO,
            is_followed: false,
            is_suspended: false,
            is_resumable: true,
            is_withheld: false,
            task: None,
            probe: None,
            failures: 0,
            retry_at: Time::ZERO,
        }
    }

    /// A purchase that may lock `deposit` in addition.
    fn purchase(&self, now: Time, deposit: u64) -> Task {
        let limit = Amount(self.committed().saturating_add(deposit));
        Task::Buy { limit, start: now, spent_before: self.funds.spent }
    }

    const fn start(&mut self, task: Task) -> Action {
        let offer = self.terms.id;
        self.task = Some(task);
        self.is_resumable = false;
        self.probe = None;
        match task {
            Task::Probe => Action::Probe(offer),
            Task::Buy { limit, .. } => Action::Buy { offer, limit },
            Task::Stop { .. } => Action::Stop(offer),
            Task::Refund => Action::Refund(offer),
        }
    }

    const fn stop(&mut self) -> Option<Action> {
        let Some(Task::Buy { limit, spent_before, .. }) = self.task else { return None };
        Some(self.start(Task::Stop { limit, spent_before }))
    }

    fn end_task(&mut self, now: Time, end: TaskEnd) {
        let mut has_failed = end == TaskEnd::Failed;
        match self.task.take() {
            Some(Task::Probe) if !has_failed => {
                let backlog =
                    if let TaskEnd::Backlog(backlog) = end { Some(backlog) } else { None };
                self.probe = Some(Probe { time: now, backlog });
            }
            Some(Task::Buy { spent_before, .. }) if self.funds.spent > spent_before => {
                self.failures = 0;
            }
            // Otherwise a seller could make the buyer open channels without a pause.
            Some(Task::Buy { .. }) => has_failed = true,
            Some(Task::Refund) => {
                self.is_withheld = self.has_deposit();
                has_failed = self.is_withheld;
            }
            Some(Task::Probe | Task::Stop { .. }) | None => {}
        }
        if has_failed {
            let pause_s = 2_u64.saturating_pow(self.failures).min(RETRY_MAX_S);
            self.retry_at = now + Span::from_secs(pause_s);
            self.failures = self.failures.saturating_add(1);
        }
    }

    const fn limit(&self) -> Option<Amount> {
        match self.task {
            Some(Task::Buy { limit, .. } | Task::Stop { limit, .. }) => Some(limit),
            _ => None,
        }
    }

    /// The most that the offer can have cost without a further decision.
    fn committed(&self) -> u64 {
        let signed = self.funds.spent.0.saturating_add(self.funds.locked.0);
        self.limit().map_or(signed, |limit| limit.0.max(signed))
    }

    fn unspent(&self) -> u64 {
        self.committed() - self.funds.spent.0
    }

    fn backlog(&self) -> Option<Backlog> {
        self.probe?.backlog
    }

    fn least_deposit(&self) -> u64 {
        self.cost(self.backlog().map_or(1, |it| it.first_ticks.clamp(1, CHAIN_MAX.into())))
    }

    const fn cost(&self, ticks: u64) -> u64 {
        self.terms.price.0.saturating_mul(ticks)
    }

    const fn has_deposit(&self) -> bool {
        self.funds.locked.0 > 0
    }

    const fn is_wanted(&self) -> bool {
        self.is_followed && !self.is_suspended
    }

    fn is_ready(&self, now: Time) -> bool {
        self.is_wanted() && self.retry_at <= now
    }

    fn is_idle(&self, now: Time) -> bool {
        self.has_deposit() && self.changed + IDLE_TIME <= now
    }

    fn has_had_turn(&self, now: Time) -> bool {
        let Some(Task::Buy { start, .. }) = self.task else { return false };
        start + if self.is_idle(now) { IDLE_TIME } else { TURN_TIME } <= now
    }
}
