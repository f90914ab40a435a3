//! Purchase of a stream: runs the purchase machine and its sessions, and yields their events.
//!
//! Invariant: all work that outlasts a call of `next` is a stored future, so that the call is
//! cancel safe.

use std::{collections::VecDeque, mem, path::Path, sync::Arc};

use futures_util::{
    FutureExt as _, Stream,
    future::{BoxFuture, OptionFuture},
    stream,
};
use tokio::{sync::oneshot, time::Instant};
use weft_core::{
    digest::BodyId,
    keys::{HostVerifier, Sign},
    market::{batch::Reading, objects::Listing},
    units::Amount,
};
use weft_formats::{
    offer::Sensor,
    signed::{self, Mark, SignatureFault},
};
use weft_market::{
    buyer::{EndReason, Event, PurchaseOptions, SignatureTerms},
    purchase::{Answer, End, Goal, Order, PurchaseMachine, Selection, SessionPlan, Step},
    store::{BuyerRecords, MarketStore, Store},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::{dial::Dial, ledger_error::LedgerError, store::group_commit::GroupCommitWriter};

use super::{
    Budget, BuyerChannel, BuyerSession, BuyerSessionEvent, MarketBuyer, PeriodPrice, PurchaseEvent,
    PurchasedReading,
    channel_watch::{is_outdated, keep_open},
    driver::PurchaseDriver,
};
use crate::{
    MarketError, blocking,
    ledger::{HttpLedger, Ledger},
};

/// Purchase in progress. Requesting the next event confirms that the previous one was processed.
/// After a crash, an unconfirmed reading is delivered again without a second payment.
///
/// The purchase extends its channel, and replaces one that has ended or is used up, as far as the
/// budget allows. It fails with [`MarketError::NoOffer`] once its offer has ended.
pub struct StreamPurchase {
    machine: PurchaseMachine,
    state: State,
    buyer: MarketBuyer,
    budget: Budget,
    listing: Listing,
    is_net: bool,
    signatures: SignatureTerms,
    ready: VecDeque<PurchaseEvent>,
    /// The readings of the last chunk, and its blinding.
    chunk: Vec<Reading>,
    blinding: Option<Reading>,
    marks: Vec<Mark>,
}

enum State {
    Buying(Box<Session>),
    /// Any other step. It begins once the caller has taken the events before it.
    Performing(BoxFuture<'static, (PurchaseDriver, Answer)>),
    Ended,
}

struct Session {
    session: BuyerSession,
    driver: PurchaseDriver,
    start: Instant,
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
        let store = blocking(&dir.to_owned(), |dir| MarketStore::open(&dir)).await?;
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
        MarketBuyer::new((records.clone(), writer), key, ledger, dial)
            .buy(offer, budget, None)
            .await
    }

    pub(crate) async fn start(
        offer: BodyId,
        budget: Budget,
        period: Option<PeriodPrice>,
        mut buyer: MarketBuyer,
    ) -> Result<Self, MarketError> {
        let selection = match period {
            Some(period) => Selection::Period { quoted: period.limit(), chunks: period.chunks },
            None => Selection::Live { from: budget.from },
        };
        let listing = buyer.ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let sensor = buyer.ledger.sensor(offer).await?;
        // Read once, so that a seller cannot take its promise back during the purchase.
        let times = buyer.demanded_times.take();
        let signatures =
            SignatureTerms::new(sensor.as_ref(), buyer.demand, times).map_err(|fault| {
                let signer = sensor.as_ref().and_then(Sensor::account);
                let reason = buyer.demand.map_or(fault.to_string(), |it| it.explain(fault, signer));
                LedgerError::refused(SignatureFault::CODE, &format!("{reason}; nothing was locked"))
            })?;
        let limit = Amount(budget.max);
        let guard = mem::take(&mut buyer.guard);
        let order =
            Order { selection, limit, guard, readings: budget.readings, has_one_channel: false };
        let driver = PurchaseDriver::new(offer, buyer.clone());
        let mut purchase = Self {
            machine: PurchaseMachine::new(Goal::Buy(order)),
            state: State::Ended,
            listing,
            is_net: buyer.ledger.is_net(offer).await?,
            signatures,
            buyer,
            budget,
            ready: VecDeque::new(),
            chunk: Vec::new(),
            blinding: None,
            marks: Vec::new(),
        };
        purchase.begin_step(driver)?;
        // The caller gets a purchase that has its channel, or has something to report.
        while purchase.channel() == BodyId::ZERO && purchase.ready.is_empty() {
            purchase.advance().await?;
        }
        Ok(purchase)
    }

    /// Explains an end with [`EndReason::ChainUsed`]: fails with [`EndReason::SpendCap`] if the
    /// budget allows no more than the used channel could pay. Otherwise returns `false`, because
    /// [`Self::next`] has opened each channel that the budget allows.
    pub async fn renew(&mut self) -> Result<bool, MarketError> {
        self.machine.reached_limit().map_or(Ok(false), |reason| Err(reason.into()))
    }

    /// Returns the offer as listed on the ledger.
    pub const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns the id of the current payment channel.
    pub const fn channel(&self) -> BodyId {
        self.machine.channel()
    }

    /// Returns the records of the purchase.
    pub const fn records(&self) -> &BuyerRecords {
        &self.buyer.records
    }

    /// Whether this run has paid through the current channel.
    pub const fn has_paid(&self) -> bool {
        self.machine.has_paid()
    }

    /// The blinding of the chunk with the last returned reading. Evidence of the chunk needs it.
    pub const fn blinding(&self) -> Option<&Reading> {
        self.blinding.as_ref()
    }

    /// All readings of the chunk with the last returned reading.
    pub fn chunk(&self) -> &[Reading] {
        &self.chunk
    }

    /// The signature of the reading at `place` in the chunk with the last returned reading.
    #[doc(hidden)]
    pub fn mark(&self, place: usize) -> Mark {
        self.marks.get(place).copied().unwrap_or(Mark::Unsigned)
    }

    /// Stops paying. Readings that are already paid still arrive, then the purchase ends.
    pub fn stop(&mut self) {
        self.machine.stop();
        match &mut self.state {
            State::Buying(buying) => buying.session.stop(),
            State::Performing(_) => match self.machine.next_step() {
                Step::End(End::Bought(reason)) => self.end(reason),
                _ => self.end(EndReason::Stopped),
            },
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
            if let Err(error) = self.advance().await {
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
    /// Waits for one event of the session, or for the answer to another step.
    async fn advance(&mut self) -> Result<(), MarketError> {
        match &mut self.state {
            State::Buying(buying) => tokio::select! {
                event = buying.session.next() => match event {
                    Some(event) => self.handle_event(event?),
                    None => self.handle_session_end()?,
                },
                Some(is_outdated) = OptionFuture::from(buying.check.as_mut()) => {
                    buying.check = None;
                    if is_outdated {
                        buying.session.interrupt();
                    }
                }
            },
            State::Performing(step) => {
                let (driver, answer) = step.await;
                self.machine.handle(answer);
                self.begin_step(driver)?;
            }
            State::Ended => {}
        }
        Ok(())
    }

    fn begin_step(&mut self, mut driver: PurchaseDriver) -> Result<(), MarketError> {
        match self.machine.next_step() {
            Step::Session(plan) => self.start_session(driver, *plan)?,
            Step::End(End::Bought(reason)) => self.end(reason),
            Step::End(end) => return Err(driver.explain(end)),
            step => {
                self.announce(&step);
                let performing = async move {
                    let answer = driver.perform(step).await;
                    (driver, answer)
                };
                self.state = State::Performing(performing.boxed());
            }
        }
        Ok(())
    }

    fn announce(&mut self, step: &Step) {
        match step {
            Step::Report(gaps) => {
                for gap in gaps {
                    self.ready.push_back(PurchaseEvent::Gap { from: gap.start, to: gap.end });
                }
            }
            Step::Pause { cause, .. } => {
                self.ready.extend(cause.clone().map(PurchaseEvent::Waiting))
            }
            _ => {}
        }
    }

    fn start_session(
        &mut self,
        mut driver: PurchaseDriver,
        plan: SessionPlan,
    ) -> Result<(), MarketError> {
        self.listing.clone_from(driver.listing()?);
        let options = PurchaseOptions {
            level: self.budget.level,
            exposure: self.budget.exposure,
            spend_max: Some(plan.spend_max),
            readings_max: plan.readings_max,
            ..PurchaseOptions::new(self.listing.clone())
        };
        let channel =
            BuyerChannel { counter: plan.counter, ..driver.channel(plan.channel).clone() };
        let MarketBuyer { writer, key, ledger, dial, .. } = self.buyer.clone();
        let _extension = keep_open(ledger.clone(), channel.channel.clone());
        let mut session = BuyerSession::new(options, channel, key, ledger, dial, writer);
        session.set_guard(plan.guard);
        session.require_signatures(self.signatures.clone());
        session.restore_released(plan.released);
        session.stop_before(plan.stop_before.unwrap_or(u64::MAX));
        if self.is_net {
            session.count_net_readings();
        }
        let session = Session { session, driver, start: Instant::now(), check: None, _extension };
        self.state = State::Buying(Box::new(session));
        Ok(())
    }

    fn handle_event(&mut self, event: BuyerSessionEvent) {
        let event = match event {
            BuyerSessionEvent::Apart { cause, .. } => return self.handle_wait(cause),
            BuyerSessionEvent::Event(event) => event,
        };
        self.machine.handle_event(&event);
        match event {
            Event::Waiting(refusal) => self.handle_wait(refusal.to_string()),
            Event::Readings { sequence, batch, index: ticks, chunk } => {
                let count = chunk.without_blinding().len();
                let is_proved = self.buyer.ledger.is_proving();
                // The session passes on no chunk with a fault.
                let stream = self.listing.offer.stream.as_str();
                self.marks = signed::check_chunk(stream, &chunk, &HostVerifier).unwrap_or_default();
                let mut readings = chunk.into_readings();
                self.blinding = readings.split_off(count).pop();
                self.chunk.clone_from(&readings);
                for (place, reading) in readings.into_iter().enumerate() {
                    let chunk = sequence;
                    let bought =
                        PurchasedReading { chunk, place, batch, is_proved, ticks, reading };
                    self.ready.push_back(PurchaseEvent::Reading(Box::new(bought)));
                }
            }
            Event::Gap { from, to } => self.ready.push_back(PurchaseEvent::Gap { from, to }),
            Event::Began { .. } | Event::Paid { .. } | Event::Ended(_) => {}
        }
    }

    fn handle_wait(&mut self, cause: String) {
        if let State::Buying(buying) = &mut self.state
            && buying.check.is_none()
        {
            let ledger = self.buyer.ledger.clone();
            let check = is_outdated(ledger, self.listing.clone(), self.machine.channel());
            buying.check = Some(check.boxed());
        }
        self.ready.push_back(PurchaseEvent::Waiting(cause));
    }

    fn handle_session_end(&mut self) -> Result<(), MarketError> {
        let State::Buying(mut buying) = mem::replace(&mut self.state, State::Ended) else {
            return Ok(());
        };
        self.machine.handle_guard(buying.session.take_guard());
        self.machine.handle(Answer::SessionOver { lasted: buying.start.elapsed() });
        self.begin_step(buying.driver)
    }

    fn end(&mut self, reason: EndReason) {
        self.state = State::Ended;
        self.ready.push_back(PurchaseEvent::Ended(reason));
    }
}
