//! Buyer: purchases a stream of readings through one payment channel after the other.
//!
//! Invariant: all work that outlasts a call of `next` is a stored future, so that the call is
//! cancel safe.

use std::{collections::VecDeque, mem, path::Path, sync::Arc, time::Duration};

use futures_util::{
    FutureExt as _, Stream,
    future::{BoxFuture, OptionFuture},
    stream,
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};
use weft_core::{
    digest::BodyId,
    keys::Sign,
    market::{batch::Reading, objects::Listing},
    time::Backoff,
    units::Amount,
};
use weft_market::{
    buyer::{EndReason, Event, PurchaseOptions},
    drive::{BuyerSession, BuyerSessionEvent, Dial, GroupCommitWriter, Ledger},
    store::{BuyerRecords, FjallStore, Store},
};

use super::{
    Budget, BuyerEndpoint, HttpLedger, MarketError, PurchaseEvent, PurchasedReading, blocking,
    renewal::{Plan, Renewal, SessionEnd, SessionPlan, is_outdated, is_transient, keep_open},
};

/// Shortest and longest pause before a session. Pauses grow while sessions end without a payment.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Pause from which the purchase reports that it waits.
const PAUSE_REPORTED: Duration = Duration::from_secs(1);

/// Purchase in progress. Requesting the next event confirms that the previous one was processed.
/// After a crash, an unconfirmed reading is delivered again without a second payment.
///
/// The purchase extends its channel, and replaces one that has ended or is used up, as far as the
/// budget allows. It fails with [`MarketError::NoOffer`] once its offer has ended.
pub struct StreamPurchase {
    state: State,
    renewal: Renewal,
    writer: GroupCommitWriter,
    key: Arc<dyn Sign>,
    channel: BodyId,
    ready: VecDeque<PurchaseEvent>,
    /// Deletes the stored gaps, once the caller has taken them from `ready`.
    confirmation: Option<BoxFuture<'static, Result<(), MarketError>>>,
    blinding: Option<Reading>,
    /// Amount spent by earlier channels for this offer, and by the current one.
    before: Amount,
    spent: Amount,
    /// Amount that the current channel can pay in total.
    capacity: Amount,
    has_paid: bool,
    is_stopping: bool,
    backoff: Backoff,
}

enum State {
    Buying(Box<Session>),
    /// A plan is in progress, after a session that ended for this reason.
    Planning(BoxFuture<'static, (Renewal, Result<Plan, MarketError>)>, EndReason),
    Ended,
}

struct Session {
    session: BuyerSession,
    start: Instant,
    next_bought: Option<u64>,
    end: Option<EndReason>,
    /// Finds out whether the purchase waits for an offer or a channel that has ended.
    check: Option<BoxFuture<'static, bool>>,
    _extension: oneshot::Sender<()>,
}

impl StreamPurchase {
    /// Buys `offer` within `budget`. The directory `dir` stores channels and position, so that
    /// another call continues there, also after a crash. `key` belongs to the account of `ledger`.
    pub async fn open(
        offer: BodyId,
        budget: Budget,
        dir: &Path,
        key: Arc<dyn Sign>,
        ledger: Arc<HttpLedger>,
    ) -> Result<Self, MarketError> {
        ledger.require_key().await?;
        let store = blocking(&dir.to_owned(), |dir| FjallStore::open(&dir)).await?;
        let store: Arc<dyn Store> = Arc::new(store);
        let caller = BuyerEndpoint::open().await?;
        let records = BuyerRecords::new(store.clone());
        let writer = GroupCommitWriter::start(store);
        Self::open_with(offer, budget, &records, writer, key, ledger, caller).await
    }

    /// Buys with a store and a socket that may be shared.
    pub async fn open_with(
        offer: BodyId,
        budget: Budget,
        records: &BuyerRecords,
        writer: GroupCommitWriter,
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Result<Self, MarketError> {
        let listing = ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let mut renewal = Renewal::new(listing, budget, records.clone(), (ledger, dial));
        let plan = renewal.plan_next().await?;
        if let Plan::Exhausted(spent) = plan {
            return Err(EndReason::SpendCap { spent, limit: Amount(budget.max) }.into());
        }
        let mut purchase = Self {
            state: State::Ended,
            renewal,
            writer,
            key,
            channel: BodyId::ZERO,
            ready: VecDeque::new(),
            confirmation: None,
            blinding: None,
            before: Amount::ZERO,
            spent: Amount::ZERO,
            capacity: Amount::ZERO,
            has_paid: false,
            is_stopping: false,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
        };
        purchase.follow(plan, EndReason::Settled);
        Ok(purchase)
    }

    /// Explains an end with [`EndReason::ChainUsed`]: fails with [`EndReason::SpendCap`] if the
    /// budget allows no more than the used channel could pay. Otherwise returns `false`, because
    /// [`Self::next`] has opened each channel that the budget allows.
    pub async fn renew(&mut self) -> Result<bool, MarketError> {
        let limit = Amount(self.renewal.budget.max);
        let beyond_channel = limit.0.saturating_sub(self.before.0).saturating_sub(self.capacity.0);
        if beyond_channel < self.listing().offer.price.0 {
            return Err(EndReason::SpendCap { spent: self.total_spent(), limit }.into());
        }
        Ok(false)
    }

    /// Returns the offer as listed on the ledger.
    pub const fn listing(&self) -> &Listing {
        &self.renewal.listing
    }

    /// Returns the id of the current payment channel.
    pub const fn channel(&self) -> BodyId {
        self.channel
    }

    /// Returns the records of the purchase.
    pub const fn records(&self) -> &BuyerRecords {
        &self.renewal.records
    }

    /// Whether this run has paid through the current channel.
    pub const fn has_paid(&self) -> bool {
        self.has_paid
    }

    /// The blinding of the chunk with the last returned reading. Evidence of the chunk needs it.
    pub const fn blinding(&self) -> Option<&Reading> {
        self.blinding.as_ref()
    }

    /// Stops paying. Readings that are already paid still arrive, then the purchase ends.
    pub fn stop(&mut self) {
        self.is_stopping = true;
        match &mut self.state {
            State::Buying(buying) => buying.session.stop(),
            State::Planning(..) => self.end(EndReason::Stopped),
            State::Ended => {}
        }
    }

    /// Returns the next event; `None` after the end. Cancel safe: dropping the future loses no
    /// event.
    pub async fn next(&mut self) -> Option<Result<PurchaseEvent, MarketError>> {
        while self.ready.is_empty() {
            if matches!(self.state, State::Ended) {
                return None;
            }
            if let Err(error) = self.step().await {
                self.state = State::Ended;
                return Some(Err(error));
            }
        }
        self.ready.pop_front().map(Ok)
    }

    /// Returns only the readings, as a stream. An unexpected end of the purchase is its last item.
    pub fn readings(self) -> impl Stream<Item = Result<PurchasedReading, MarketError>> + Send {
        stream::unfold(Some(self), |buying| async move {
            let mut buying = buying?;
            loop {
                match buying.next().await? {
                    Ok(PurchaseEvent::Reading(bought)) => return Some((Ok(*bought), Some(buying))),
                    Ok(PurchaseEvent::Gap { .. } | PurchaseEvent::Waiting(_))
                    | Ok(PurchaseEvent::Ended(EndReason::Stopped)) => {}
                    Ok(PurchaseEvent::Ended(end)) => {
                        // Confirms the last readings before the stream ends.
                        while buying.next().await.is_some() {}
                        return Some((Err(end.into()), None));
                    }
                    Err(error) => return Some((Err(error), None)),
                }
            }
        })
    }
}

impl StreamPurchase {
    async fn step(&mut self) -> Result<(), MarketError> {
        if let Some(confirmed) = OptionFuture::from(self.confirmation.as_mut()).await {
            self.confirmation = None;
            confirmed?;
        }
        match &mut self.state {
            State::Buying(buying) => tokio::select! {
                event = buying.session.next() => match event {
                    Some(event) => self.handle_event(event?),
                    None => self.handle_session_end(),
                },
                Some(is_outdated) = OptionFuture::from(buying.check.as_mut()) => {
                    buying.check = None;
                    if is_outdated {
                        buying.session.interrupt();
                    }
                }
            },
            State::Planning(planning, end) => {
                let ((renewal, plan), end) = (planning.await, end.clone());
                self.renewal = renewal;
                match plan {
                    Ok(plan) => self.follow(plan, end),
                    Err(error) if is_transient(&error) => self.replan(end, error.to_string()),
                    Err(error) => return Err(error),
                }
            }
            State::Ended => {}
        }
        Ok(())
    }

    fn handle_event(&mut self, event: BuyerSessionEvent) {
        let State::Buying(buying) = &mut self.state else { return };
        let Renewal { listing, ledger, budget, may_give_up, .. } = &mut self.renewal;
        let mut wait = |cause| {
            let check = || is_outdated(ledger.clone(), listing.clone(), self.channel).boxed();
            buying.check.get_or_insert_with(check);
            self.ready.push_back(PurchaseEvent::Waiting(cause));
        };
        let event = match event {
            BuyerSessionEvent::Apart { cause, .. } => return wait(cause),
            BuyerSessionEvent::Event(event) => event,
        };
        match event {
            Event::Waiting(refusal) => wait(refusal.to_string()),
            Event::Readings { sequence, batch, index, chunk } => {
                let (count, is_proved) = (chunk.without_blinding().len(), ledger.is_proving());
                let mut readings = chunk.into_readings();
                self.blinding = readings.split_off(count).pop();
                budget.readings = budget.readings.map(|left| left.saturating_sub(count as u64));
                self.ready.extend(readings.into_iter().enumerate().map(|(place, reading)| {
                    let (chunk, ticks) = (sequence, index);
                    let bought =
                        PurchasedReading { chunk, place, batch, is_proved, ticks, reading };
                    PurchaseEvent::Reading(Box::new(bought))
                }));
            }
            Event::Began { paid, .. } => {
                self.spent = Amount(listing.offer.price.0.saturating_mul(paid.into()));
            }
            Event::Paid { spent, .. } => {
                (self.spent, self.has_paid, *may_give_up) = (spent, true, false);
                self.backoff.reset();
            }
            Event::Gap { from, to } => self.ready.push_back(PurchaseEvent::Gap { from, to }),
            // The session still records the received readings.
            Event::Ended(end) => buying.end = Some(end),
        }
    }

    fn handle_session_end(&mut self) {
        let State::Buying(buying) = mem::replace(&mut self.state, State::Ended) else { return };
        if buying.start.elapsed() > PAUSE_MAX {
            self.backoff.reset();
        }
        let is_complete = self.is_stopping || self.renewal.budget.readings == Some(0);
        match self.end_of_budget(buying.end.unwrap_or(EndReason::Stopped)) {
            end @ (EndReason::SpendCap { .. } | EndReason::Cheated { .. }) => self.end(end),
            end @ (EndReason::Silent { .. } | EndReason::Broken(_)) if is_complete => self.end(end),
            _ if is_complete => self.end(EndReason::Stopped),
            reason => {
                let (channel, next_bought) = (self.channel, buying.next_bought);
                self.renewal.ended =
                    Some(SessionEnd { channel, reason: reason.clone(), next_bought });
                self.replan(reason.clone(), reason.to_string());
            }
        }
    }

    /// Plans the next step after a pause.
    fn replan(&mut self, end: EndReason, cause: String) {
        let (pause, mut renewal) = (self.backoff.next_pause(), self.renewal.clone());
        if pause >= PAUSE_REPORTED {
            self.ready.push_back(PurchaseEvent::Waiting(cause));
        }
        let planning = async move {
            sleep(pause).await;
            let plan = renewal.plan_next().await;
            (renewal, plan)
        };
        self.state = State::Planning(planning.boxed(), end);
    }

    /// Follows `plan`, which was made after a session that ended with `end`.
    fn follow(&mut self, plan: Plan, end: EndReason) {
        match plan {
            Plan::Buy(plan) => self.start_session(*plan),
            Plan::AwaitRefund(channel) => {
                self.channel = channel;
                let cause = format!("the rest of the limit is locked until channel {channel} ends");
                self.replan(EndReason::Settled, cause);
            }
            Plan::Exhausted(_) if matches!(end, EndReason::ChainUsed | EndReason::DepositUsed) => {
                self.end(end);
            }
            Plan::Exhausted(spent) => {
                self.end(EndReason::SpendCap { spent, limit: Amount(self.renewal.budget.max) });
            }
            Plan::End(end) => self.end(end),
        }
    }

    fn start_session(&mut self, SessionPlan { channel, before, next_bought, gaps }: SessionPlan) {
        let Renewal { listing, budget, records, ledger, dial, .. } = self.renewal.clone();
        let options = PurchaseOptions {
            level: budget.level,
            exposure: budget.exposure,
            spend_max: Some(Amount(budget.max.saturating_sub(before.0))),
            readings_max: budget.readings,
            ..PurchaseOptions::new(listing.clone())
        };
        self.has_paid &= self.channel == channel.channel.id;
        (self.channel, self.before) = (channel.channel.id, before);
        (self.spent, self.capacity) = (channel.amount_spent(), channel.capacity());
        if !gaps.is_empty() {
            let gaps = gaps.iter().map(|gap| PurchaseEvent::Gap { from: gap.start, to: gap.end });
            self.ready.extend(gaps);
            let forget = move |records: BuyerRecords| records.forget_gaps(&listing.id);
            self.confirmation = Some(async move { blocking(&records, forget).await }.boxed());
        }
        let _extension = keep_open(ledger.clone(), channel.channel.clone());
        let (key, writer) = (self.key.clone(), self.writer.clone());
        let mut session = BuyerSession::new(options, channel, key, ledger, dial, writer);
        session.stop_before(next_bought.unwrap_or(u64::MAX));
        let start = Instant::now();
        let session = Session { session, start, next_bought, end: None, check: None, _extension };
        self.state = State::Buying(Box::new(session));
    }

    fn end(&mut self, reason: EndReason) {
        self.state = State::Ended;
        self.ready.push_back(PurchaseEvent::Ended(reason));
    }

    const fn total_spent(&self) -> Amount {
        Amount(self.before.0.saturating_add(self.spent.0))
    }

    /// Reports the spending limit as the reason if the channel ended because the budget is used up.
    fn end_of_budget(&self, end: EndReason) -> EndReason {
        let (spent, limit) = (self.total_spent(), Amount(self.renewal.budget.max));
        let next = spent.0.saturating_add(self.listing().offer.price.0);
        match end {
            EndReason::ChainUsed | EndReason::DepositUsed | EndReason::SpendCap { .. }
                if next > limit.0 =>
            {
                EndReason::SpendCap { spent, limit }
            }
            other => other,
        }
    }
}
