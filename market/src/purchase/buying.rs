//! Run of a purchase: selects, extends or opens the channel of each session, and judges its end.
//!
//! ```text
//!  plan -> Session -> Pause -> review -> plan -> ..
//! ```
//!
//! Each `?` and each `perform` hands a step to the driver, and the phase runs again from its top
//! after the answer. [`facts`](super::facts) explains that.
//!
//! Invariants:
//! - Each deposit follows from the [`DepositRule`].
//! - A session starts at the position of the one before, and ends before each bought chunk.
//! - During a live session, only bought chunks lie between the positions of the open channels.
//! - Stored gaps are reported before the next session, and before a regular end.

use core::{ops::Range, time::Duration};

use weft_core::{
    digest::BodyId,
    market::terms::GRACE_MAX,
    time::{Backoff, Time},
    units::Amount,
};

use super::{
    Change, ChannelRecord, ChunkSet, DepositPlan, DepositRule, End, LiveStart, Order, Records,
    Selection, SessionPlan, StartRule, Step,
    facts::{ALL_TIMES, Decision, Facts, perform},
    wanted::{EarlyChunk, first_wanted},
};
use crate::{
    buyer::{ChunkFault, EndReason, Event},
    frame::Code,
    seal::BatchMismatch,
};

/// Shortest and longest pause before a session. Pauses grow while sessions end without a payment.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Pause from which the purchase reports that it waits.
const PAUSE_REPORTED: Duration = Duration::from_secs(1);

const WAITS_FOR_WANTED: &str =
    "the newest readings of the seller were measured before the start of the subscription";

/// State of a purchase that outlives its channels.
pub(super) struct PurchaseRun {
    pub(super) order: Order,
    pub(super) spending: Spending,
    phase: Phase,
    /// Cause of the pause that comes before the phase.
    pause: Option<String>,
    backoff: Backoff,
    /// The reason for which the last session has ended.
    reason: EndReason,
    /// The chunk before which the last session had to stop.
    stop_before: Option<u64>,
    /// Whether a session or a wait has begun. An earlier failure ends the run, because its user
    /// still waits for the start.
    has_begun: bool,
    is_stopping: bool,
    /// Whether this run may give up a paid chunk. A dishonest seller could repeat that loss, so
    /// only a payment of an earlier run qualifies.
    may_give_up: bool,
    /// A payment of this run whose key was missing at the end of the last session.
    exposed: Option<ExposedPayment>,
    /// Open channels whose rest buys no chunk.
    used_up: Vec<BodyId>,
    /// Chunk whose batch was missing, although it has a proof. It gets a second session.
    unproved_chunk: Option<u64>,
}

/// The amounts of the channel in use.
pub(super) struct Spending {
    pub(super) channel: BodyId,
    pub(super) has_paid: bool,
    price: Amount,
    /// Amount spent through all other channels.
    before: Amount,
    spent: Amount,
    /// Amount that the channel can pay in total.
    capacity: Amount,
}

#[derive(Clone)]
enum Phase {
    /// Finds the next chunks, and a channel for them.
    Plan,
    /// Waits for the close of a channel, in whose place the next one opens.
    Replace(BodyId),
    /// Moves the usable channel to these chunks, if there are any.
    Move(Option<Range<u64>>),
    /// Passes the next chunks of a subscription that have no measurement since this time.
    Filter(Time),
    /// Starts a session that stops before this chunk at the latest.
    Start(Option<u64>),
    /// Judges the end of the last session.
    Review,
    /// Reports the stored gaps, and ends.
    Finish(End),
    Ended(End),
}

#[derive(Clone, Copy)]
struct ExposedPayment {
    channel: BodyId,
    chunk: u64,
    amount: Amount,
}

/// The action after a session.
enum NextAction {
    Continue,
    /// Gives up the chunks below this one, which no session would deliver, and continues.
    SkipTo(u64),
    /// Continues after this chunk, whose batch the buyer has.
    Pass(u64),
    End,
}

impl Spending {
    const NONE: Self = Self {
        channel: BodyId::ZERO,
        has_paid: false,
        price: Amount::ZERO,
        before: Amount::ZERO,
        spent: Amount::ZERO,
        capacity: Amount::ZERO,
    };

    pub(super) const fn total(&self) -> Amount {
        Amount(self.before.0.saturating_add(self.spent.0))
    }
}

impl PurchaseRun {
    pub(super) const fn new(mut order: Order) -> Self {
        // The user has accepted the price of a period, also if its file has some rows twice.
        order.guard.readings.is_frozen |= matches!(order.selection, Selection::Period { .. });
        Self {
            order,
            spending: Spending::NONE,
            phase: Phase::Plan,
            pause: None,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            reason: EndReason::Settled,
            stop_before: None,
            has_begun: false,
            is_stopping: false,
            may_give_up: true,
            exposed: None,
            used_up: Vec::new(),
            unproved_chunk: None,
        }
    }

    /// Passes through the phases until one needs a step. A phase whose step must not be repeated
    /// sets its successor first.
    pub(super) fn decide(&mut self, facts: &Facts) -> Decision<End> {
        loop {
            if let Some(cause) = self.pause.take() {
                self.has_begun = true;
                let time = self.backoff.next_pause();
                return perform(Step::Pause {
                    time,
                    cause: (time >= PAUSE_REPORTED).then_some(cause),
                });
            }
            self.phase = match self.phase.clone() {
                Phase::Plan => self.plan(facts)?,
                Phase::Replace(channel) => replace(facts, channel)?,
                Phase::Move(target) => self.move_channel(facts, target)?,
                Phase::Filter(since) => self.pass_unwanted(facts, since)?,
                Phase::Start(end) => self.start_session(facts, end)?,
                Phase::Review => self.review(facts)?,
                Phase::Finish(end) => report_gaps(facts).map(|()| Phase::Ended(end))?,
                Phase::Ended(end) => return Ok(end),
            };
        }
    }

    pub(super) fn handle_event(&mut self, event: &Event) {
        match event {
            Event::Began { paid, .. } => {
                self.spending.spent = Amount(self.spending.price.0.saturating_mul((*paid).into()));
            }
            Event::Paid { spent, .. } => {
                self.spending.spent = *spent;
                self.spending.has_paid = true;
                // From now on, a missing key can be that of a payment of this run.
                self.may_give_up = false;
                self.backoff.reset();
            }
            Event::Readings { chunk, .. } => {
                let count = chunk.without_blinding().len() as u64;
                self.order.readings = self.order.readings.map(|left| left.saturating_sub(count));
            }
            Event::Ended(reason) => self.reason = reason.clone(),
            Event::Gap { .. } | Event::Waiting(_) => {}
        }
    }

    pub(super) fn handle_session_end(&mut self, lasted: Duration) {
        if lasted > PAUSE_MAX {
            self.backoff.reset();
        }
        // A seller that repeats one chunk could repeat all of them. A lost key is the graver news.
        if let Some(repeat) = self.order.guard.repeat
            && !matches!(self.reason, EndReason::Cheated { .. } | EndReason::Silent { .. })
        {
            self.phase = Phase::Ended(End::Repeated(repeat));
            return;
        }
        let is_complete = self.is_stopping || self.order.readings == Some(0);
        if let Some(chunk) = self.note_earlier_refusal()
            && !is_complete
            && !self.is_selected(chunk)
        {
            self.pause = Some(self.reason.to_string());
            self.phase = Phase::Review;
            return;
        }
        let spent = self.spending.total();
        let limit = self.order.limit;
        let is_at_limit = spent.0.saturating_add(self.spending.price.0) > limit.0;
        // The deposit follows from the limit, so the user must raise the limit, whatever ran out.
        let reason = match self.reason.clone() {
            EndReason::ChainUsed | EndReason::DepositUsed | EndReason::SpendCap { .. }
                if is_at_limit =>
            {
                EndReason::SpendCap { spent, limit }
            }
            reason @ (EndReason::SpendCap { .. } | EndReason::Cheated { .. }) => reason,
            reason @ (EndReason::Silent { .. } | EndReason::Broken(_)) if is_complete => reason,
            _ if is_complete => EndReason::Stopped,
            reason => {
                self.pause = Some(reason.to_string());
                self.phase = Phase::Review;
                return;
            }
        };
        self.phase = Phase::Ended(End::Bought(reason));
    }

    /// The chunk that the last session has refused for its signatures, if an earlier run has paid
    /// for it. That loss is not one of this run.
    fn note_earlier_refusal(&mut self) -> Option<u64> {
        match &mut self.reason {
            EndReason::Cheated { sequence, lost, reason: ChunkFault::Signature(_) }
                if self.may_give_up =>
            {
                *lost = Amount::ZERO;
                Some(*sequence)
            }
            _ => None,
        }
    }

    /// A live purchase selects each chunk, so that no restart pays a dishonest seller again.
    fn is_selected(&self, chunk: u64) -> bool {
        match &self.order.selection {
            Selection::Period { chunks, .. } => chunks.iter().any(|run| run.contains(&chunk)),
            Selection::Live { .. } => true,
        }
    }

    pub(super) fn handle_failure(&mut self, cause: String, is_transient: bool) {
        let is_review = matches!(self.phase, Phase::Review);
        if is_review && matches!(self.reason, EndReason::Silent { .. }) {
            // The user must learn of the lost payment, whatever else has failed.
            self.phase = Phase::Ended(End::Bought(self.reason.clone()));
        } else if is_transient && self.has_begun {
            self.pause = Some(cause);
            if matches!(self.phase, Phase::Move(_) | Phase::Filter(_) | Phase::Start(_)) {
                self.phase = Phase::Plan;
            }
        } else {
            self.phase = Phase::Ended(End::Failed);
        }
    }

    pub(super) const fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// A stop between two sessions must not hide the loss of the last one.
    pub(super) fn end_at_stop(&self) -> End {
        match (&self.phase, &self.reason) {
            (Phase::Ended(end), _) => end.clone(),
            (Phase::Review, loss @ EndReason::Silent { .. }) => End::Bought(loss.clone()),
            _ => End::Bought(EndReason::Stopped),
        }
    }

    pub(super) fn reached_limit(&self) -> Option<EndReason> {
        let Spending { before, capacity, price, .. } = self.spending;
        let limit = self.order.limit;
        let beyond_channel = limit.0.saturating_sub(before.0).saturating_sub(capacity.0);
        (beyond_channel < price.0)
            .then(|| EndReason::SpendCap { spent: self.spending.total(), limit })
    }
}

/// The plan of the next session.
impl PurchaseRun {
    fn plan(&mut self, facts: &Facts) -> Decision<Phase> {
        let records = facts.survey()?;
        self.used_up.retain(|id| records.channel(*id).is_some());
        let resumed = self.active_channel(records);
        if let Some(channel) = resumed {
            // A seller refuses a channel that could expire before its claim.
            facts.request_extension(channel.id)?;
        }
        if let Some(lost) = self.lost_payment(records) {
            // A new channel would expose a second payment to the same seller.
            return Ok(Phase::Ended(End::Bought(EndReason::Silent { lost })));
        }
        let target = self.target(facts, resumed)?;
        // Even a complete period needs a session while a paid chunk lacks its key.
        let awaits_key = resumed.is_some_and(ChannelRecord::awaits_key);
        if !awaits_key && target.as_ref().is_some_and(Range::is_empty) {
            return Ok(Phase::Finish(End::Bought(EndReason::Stopped)));
        }
        if resumed.is_some() { Ok(Phase::Move(target)) } else { self.open_channel(facts, target) }
    }

    /// The channel that waits for a key, or else the newest one that can continue.
    fn active_channel<'a>(&self, records: &'a Records) -> Option<&'a ChannelRecord> {
        let usable = records.channels.iter().filter(|it| it.can_continue());
        // Only the channel that has paid for a chunk can fetch its key.
        usable.filter(|it| !self.used_up.contains(&it.id)).max_by_key(|it| it.awaits_key())
    }

    /// The payment of this run that the seller has claimed and ended the channel with, without a
    /// key. A seller could take such a payment from each further channel.
    fn lost_payment(&self, records: &Records) -> Option<Amount> {
        let ExposedPayment { channel, chunk, amount } = self.exposed?;
        let is_resumed = self.active_channel(records).is_some_and(|usable| usable.id == channel);
        (!is_resumed && records.gaps.iter().any(|gap| gap.contains(&chunk))).then_some(amount)
    }

    /// The chunks that the purchase moves to: the next part of its period, or the live chunks from
    /// another start.
    fn target(
        &self,
        facts: &Facts,
        resumed: Option<&ChannelRecord>,
    ) -> Decision<Option<Range<u64>>> {
        let Records { bought, interrupted, .. } = facts.records()?;
        let from = match &self.order.selection {
            // A period moves the position, and the next live run must not buy all that lies
            // between.
            Selection::Period { .. } if interrupted.is_none() => {
                return perform(Step::Write(Change::KeepPosition));
            }
            Selection::Period { chunks, .. } => {
                let mut parts = chunks.iter().flat_map(|run| bought.absent(run.clone()));
                return Ok(Some(parts.next().unwrap_or_default()));
            }
            Selection::Live { from } => from,
        };
        let rule = StartRule {
            requested: from.map(|from| bought.first_absent(from)),
            interrupted: *interrupted,
            resumed: resumed.map(|channel| bought.first_absent(channel.counter.next)),
        };
        let first = match rule.decide() {
            None => return Ok(None),
            Some(LiveStart::At(first)) => first,
            Some(LiveStart::Next) => facts.stock()?.end,
        };
        Ok(Some(bought.first_absent(first)..u64::MAX))
    }

    fn open_channel(&mut self, facts: &Facts, target: Option<Range<u64>>) -> Decision<Phase> {
        let records = facts.records()?;
        let rule = DepositRule {
            limit: self.order.limit,
            quoted: self.quoted(),
            price: facts.price()?,
            deposit_min: facts.deposit_min()?,
            settled: records.settled,
        };
        let funds = Vec::from_iter(records.channels.iter().map(ChannelRecord::funds));
        let replaced = if self.order.has_one_channel { funds.first() } else { None };
        let deposit = match (rule.plan(&funds), replaced) {
            (DepositPlan::Exhausted(spent), _) => return Ok(Phase::Finish(self.exhausted(spent))),
            (DepositPlan::Open(deposit), _) if self.would_only_lock(deposit) => {
                return Ok(Phase::Finish(End::Bought(self.reason.clone())));
            }
            // Records with room for one channel would forget its deposit under a second one.
            (_, Some(channel)) => return Ok(Phase::Replace(channel.id)),
            // A deposit counts against the limit until it returns, because the seller holds it.
            (DepositPlan::AwaitRefund(channel), None) => {
                self.spending.channel = channel;
                self.reason = EndReason::Settled;
                let cause = format!("the rest of the limit is locked until channel {channel} ends");
                self.pause = Some(cause);
                return Ok(Phase::Plan);
            }
            (DepositPlan::Open(deposit), None) => deposit,
        };
        // Asks the seller in each case, so that nothing is locked for an unreachable one.
        let next = facts.stock()?.end;
        if deposit < rule.deposit_min.max(rule.price) {
            return Ok(Phase::Finish(End::SmallDeposit { deposit, minimum: rule.deposit_min }));
        }
        let wanted = match (&target, &self.order.selection) {
            (Some(chunks), _) => chunks.start,
            (None, Selection::Live { from: Some(from) }) => *from,
            (None, _) => records.position.unwrap_or(next),
        };
        // A second evaluation of this phase would lock a second deposit.
        self.phase = Phase::Move(target);
        perform(Step::Open { deposit, first: records.bought.first_absent(wanted) })
    }

    /// Whether the last channel was used up without any payment, although it could pay as much as
    /// `deposit`. A further one would only lock more.
    const fn would_only_lock(&self, deposit: Amount) -> bool {
        let Spending { spent, capacity, price, .. } = self.spending;
        is_used_up(&self.reason) && spent.0 == 0 && deposit.0 < capacity.0.saturating_add(price.0)
    }

    fn exhausted(&self, spent: Amount) -> End {
        let limit = self.order.limit;
        if !self.has_begun {
            End::Exhausted { spent, limit }
        } else if is_used_up(&self.reason) {
            End::Bought(self.reason.clone())
        } else {
            End::Bought(EndReason::SpendCap { spent, limit })
        }
    }

    fn move_channel(&mut self, facts: &Facts, target: Option<Range<u64>>) -> Decision<Phase> {
        let records = facts.records()?;
        let Some(channel) = self.active_channel(records) else { return Ok(self.plan_again()) };
        let next = channel.counter.next;
        let change = match &target {
            // The channel stays, and its session only fetches the keys.
            Some(_) if channel.awaits_key() => return Ok(Phase::Start(Some(next))),
            Some(chunks) => {
                let is_live = self.quoted().is_none();
                Some(Change::Move { channel: channel.id, first: chunks.start, is_live })
            }
            // A newer copy has paid for some of the present chunks, and nobody knows for which.
            None if records.is_outdated && records.position == Some(next) => {
                Some(Change::Skip { channel: channel.id, to: facts.stock()?.end })
            }
            None => None,
        };
        if let Selection::Live { from } = &mut self.order.selection {
            let first = target.as_ref().map_or(channel.counter.lacking(), |chunks| chunks.start);
            align_others(records, channel.id, first)?;
            // The requested start counts once. Later sessions continue at their position.
            *from = None;
        }
        let start = match (&self.order.selection, self.order.guard.start.since) {
            (Selection::Live { .. }, Some(since)) => Phase::Filter(since),
            _ => Phase::Start(target.map(|chunks| chunks.end).filter(|end| *end < u64::MAX)),
        };
        let Some(change) = change else { return Ok(start) };
        self.phase = start;
        perform(Step::Write(change))
    }

    fn pass_unwanted(&mut self, facts: &Facts, since: Time) -> Decision<Phase> {
        let records = facts.records()?;
        let Some(channel) = self.active_channel(records) else { return Ok(self.plan_again()) };
        // A payment without its chunk is lost if the session ends before it has bought one.
        if channel.awaits_key() || channel.released > channel.counter.paid {
            return Ok(Phase::Start(None));
        }
        let first = records.bought.first_absent(channel.counter.next);
        let wanted = first_wanted(facts, since, first)?;
        if wanted.start > first {
            // A skip is reported, so it must include no bought chunk.
            let next_bought = records.bought.first_present(first).unwrap_or(u64::MAX);
            return perform(Step::Write(if first > channel.counter.next {
                Change::Move { channel: channel.id, first, is_live: true }
            } else {
                Change::Skip { channel: channel.id, to: wanted.start.min(next_bought) }
            }));
        }
        let filter = &mut self.order.guard.start;
        // The batches of this backlog look new, so a session would pay for one chunk after another.
        if wanted.is_empty() && filter.stop == Some(EarlyChunk::Paid) {
            self.pause = Some(WAITS_FOR_WANTED.to_owned());
            return Ok(Phase::Plan);
        }
        filter.quoted_end = wanted.end;
        let has_unwanted_successor = wanted.end < facts.stock()?.end;
        Ok(Phase::Start(has_unwanted_successor.then_some(wanted.end)))
    }

    fn start_session(&mut self, facts: &Facts, end: Option<u64>) -> Decision<Phase> {
        let records = facts.records()?;
        let Some(channel) = self.active_channel(records) else { return Ok(self.plan_again()) };
        let funds = channel.funds();
        let before = Amount(records.spent().0.saturating_sub(funds.spent.0));
        self.spending = Spending {
            channel: channel.id,
            has_paid: self.spending.has_paid && self.spending.channel == channel.id,
            price: channel.price,
            before,
            spent: funds.spent,
            capacity: funds.capacity,
        };
        report_gaps(facts)?;
        let mut counter = channel.counter.clone();
        // A buyer that takes a payment back returns to its chunk, and so must not be past any
        // bought one.
        if !channel.awaits_key() {
            counter.next = records.bought.first_absent(counter.next);
        }
        // A seller sends chunks in order and each one must be paid, so a session cannot pass a
        // bought chunk. It stops there, and the next session begins after that chunk.
        let next_bought = records.bought.first_present(counter.next);
        let spend_max = DepositRule::spend_max(self.order.limit, self.quoted());
        self.stop_before = next_bought.into_iter().chain(end).min();
        // A session that fails before its end gives up no chunk.
        self.reason = EndReason::Settled;
        self.has_begun = true;
        self.phase = Phase::Review;
        self.order.guard.refused = None;
        self.order.guard.start.stop = None;
        perform(Step::Session(Box::new(SessionPlan {
            channel: channel.id,
            counter,
            released: channel.released,
            // The limit holds for all channels together, and a buyer knows only its own.
            spend_max: Amount(spend_max.0.saturating_sub(before.0)),
            readings_max: self.order.readings,
            stop_before: self.stop_before,
            guard: self.order.guard.clone(),
        })))
    }

    /// Handles a channel that has ended between its selection and its session.
    fn plan_again(&mut self) -> Phase {
        self.pause = Some(EndReason::Settled.to_string());
        Phase::Plan
    }

    const fn quoted(&self) -> Option<Amount> {
        match self.order.selection {
            Selection::Period { quoted, .. } => Some(quoted),
            Selection::Live { .. } => None,
        }
    }
}

/// The review of the last session.
impl PurchaseRun {
    fn review(&mut self, facts: &Facts) -> Decision<Phase> {
        let Some(channel) = facts.records()?.channel(self.spending.channel) else {
            return Ok(Phase::Plan);
        };
        self.exposed = None;
        match self.next_action(facts, channel)? {
            NextAction::End => Ok(Phase::Ended(End::Bought(self.reason.clone()))),
            NextAction::SkipTo(to) => {
                self.phase = Phase::Plan;
                perform(Step::Write(Change::Skip { channel: channel.id, to }))
            }
            NextAction::Pass(chunk) => {
                self.backoff.reset();
                self.phase = Phase::Plan;
                perform(Step::Write(Change::Pass { channel: channel.id, chunk }))
            }
            NextAction::Continue => {
                // The next plan finds out whether the seller keeps this payment without a key.
                if channel.awaits_key() && !self.may_give_up {
                    self.exposed = Some(ExposedPayment {
                        channel: channel.id,
                        chunk: channel.counter.lacking(),
                        amount: channel.worth(channel.counter.exposed()),
                    });
                }
                Ok(Phase::Plan)
            }
        }
    }

    fn next_action(&mut self, facts: &Facts, channel: &ChannelRecord) -> Decision<NextAction> {
        let lacking = channel.counter.lacking();
        Ok(match &self.reason {
            // The seller may have deleted the paid chunk. A payment that was taken back then pays
            // for a later chunk of the same channel.
            EndReason::Silent { .. } if self.may_give_up && facts.is_listed()? => {
                let first = first_for_sale(facts, lacking)?;
                if first > lacking { self.skip_to(first) } else { NextAction::End }
            }
            // The refused chunk of an earlier run must block neither other periods nor a refund.
            EndReason::Cheated { sequence, .. } if channel.awaits_key() && *sequence == lacking => {
                NextAction::SkipTo(lacking.saturating_add(1))
            }
            // The seller can still claim a payment that was taken back, and could take one in each
            // further session. An honest seller that has lost a paid chunk looks the same if the
            // rest of the channel buys no other one. Only the user can decide to trust it again.
            _ if channel.released > channel.counter.paid => NextAction::End,
            EndReason::Stopped => match self.order.guard.refused {
                Some(chunk) => NextAction::Pass(chunk),
                None if self.order.guard.start.stop.is_some() => NextAction::Continue,
                None => self.stop_before.map_or(NextAction::End, NextAction::SkipTo),
            },
            // The rest can still cover a tick, so the records alone would select this channel
            // again.
            EndReason::ChainUsed | EndReason::DepositUsed => {
                self.used_up.push(channel.id);
                NextAction::Continue
            }
            EndReason::Settled => NextAction::Continue,
            EndReason::Refused(refusal) => match refusal.code {
                // A small value is a grace, which no extension changes.
                Code::Expiring if (1..=GRACE_MAX.as_millis()).contains(&refusal.expected) => {
                    NextAction::End
                }
                Code::Expiring | Code::Closed => NextAction::Continue,
                // The end of the offer explains a refusal best.
                _ => facts.price().map(|_| NextAction::End)?,
            },
            EndReason::NotAsSealed { reason: BatchMismatch::NoBatch, .. } => {
                // The stock comes first, so the node must know each batch below its end.
                let provable = facts.stock()?.end.min(facts.provable(lacking)?);
                if provable <= lacking {
                    // The node may have lagged. A batch that is missing twice was never posted.
                    let is_repeated = self.unproved_chunk.replace(lacking) == Some(lacking);
                    if is_repeated { NextAction::End } else { NextAction::Continue }
                } else if channel.awaits_key() && !self.may_give_up {
                    // A skip would give up a payment of this run.
                    NextAction::End
                } else {
                    self.skip_to(provable)
                }
            }
            _ => NextAction::End,
        })
    }

    /// A gap ends with its session: the chunks after that are bought already, or not wanted.
    fn skip_to(&self, chunk: u64) -> NextAction {
        NextAction::SkipTo(self.stop_before.map_or(chunk, |end| end.min(chunk)))
    }
}

fn replace(facts: &Facts, channel: BodyId) -> Decision<Phase> {
    // Each further deposit could stay locked too.
    let is_closed = facts.request_close(channel)? && facts.survey()?.channel(channel).is_none();
    Ok(if is_closed { Phase::Plan } else { Phase::Finish(End::Locked(channel)) })
}

/// Moves all channels but `used` to chunk `first`. The purchase can continue from any of them, once
/// `used` has ended.
fn align_others(records: &Records, used: BodyId, first: u64) -> Decision<()> {
    let place = records.bought.first_absent(first);
    for other in records.channels.iter().filter(|it| it.id != used && !it.awaits_key()) {
        let next = other.counter.next;
        if next > first || records.bought.first_absent(next) != place {
            return perform(Step::Write(Change::Move { channel: other.id, first, is_live: false }));
        }
    }
    Ok(())
}

fn report_gaps(facts: &Facts) -> Decision<()> {
    let gaps = &facts.records()?.gaps;
    if gaps.is_empty() {
        return Ok(());
    }
    // Adjacent gaps are one for the user.
    perform(Step::Report(ChunkSet::from_iter(gaps.iter().cloned()).ranges().to_vec()))
}

/// The first chunk from `from` on that the seller has not deleted.
fn first_for_sale(facts: &Facts, from: u64) -> Decision<u64> {
    let stock = facts.stock()?;
    if !stock.contains(&from) {
        return Ok(stock.start.max(from));
    }
    let run = &facts.run(ALL_TIMES, from..stock.end)?.chunks;
    Ok(if run.is_empty() { stock.end } else { run.start })
}

const fn is_used_up(reason: &EndReason) -> bool {
    matches!(reason, EndReason::ChainUsed | EndReason::DepositUsed)
}
