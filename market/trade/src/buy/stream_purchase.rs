//! Purchase of a stream: runs the purchase machine and its sessions, and yields their events.
//!
//! Invariant: all work that outlasts a call of `next` is a stored future, so that the call is
//! cancel safe.

use std::{collections::VecDeque, mem, ops::Range, path::Path, sync::Arc, time::Duration};

use futures_util::{
    FutureExt as _,
    future::{BoxFuture, OptionFuture},
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};
use weft_api::content::{Decoded, decode};
use weft_core::{
    digest::BodyId,
    keys::{HostVerifier, Sign},
    market::{
        batch::Reading,
        objects::{Channel, Listing},
    },
    time::Time,
    units::Amount,
};
use weft_formats::{
    offer::Sensor,
    signed::{self, Mark, SignatureFault},
};
use weft_market::{
    buyer::{EndReason, Event, PurchaseOptions, SignatureTerms},
    purchase::{
        Answer, End, Goal, Order, PeriodPrice, PurchaseMachine, Selection, SessionPlan, Step,
    },
    store::{BuyerRecords, MarketStore},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::ledger_error::LedgerError;

use super::{
    channel::{BuyerChannel, extend_channel},
    driver::{MarketBuyer, PurchaseDriver},
    open_store,
    options::Budget,
    session::{BuyerSession, BuyerSessionEvent},
};
use crate::{
    MarketError,
    ledger::{HttpLedger, Ledger},
};

/// Interval between two checks of the expiry of a channel in use.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(60);

/// Paid reading, fully verified against the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurchasedReading {
    /// Index of the chunk in the stream.
    pub chunk: u64,
    /// Index within the chunk.
    pub place: usize,
    /// Id of the body that contains the chunk's batch. A proof is requested by this id.
    pub batch: BodyId,
    /// Content of the reading.
    pub reading: Reading,
    /// The signature of its sensor.
    pub mark: Mark,
    /// Number of ticks that the channel paid, up to and including this chunk. Like the further
    /// fields, it is `None` for a reading of a period, which comes from the files of the directory.
    pub ticks: Option<u32>,
    /// Whether the committee's proof of the batch was verified before the payment.
    pub is_proved: Option<bool>,
    /// The blinding of the chunk, with its first reading. Evidence of the chunk needs it.
    pub blinding: Option<Box<Reading>>,
}

/// Event of a purchase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PurchaseEvent {
    /// A reading arrived.
    Reading(Box<PurchasedReading>),
    /// These chunks do not arrive: the seller lacks them, neither node nor seller proves their
    /// batches, or another copy of the directory has bought them.
    Gap {
        /// First missing chunk.
        from: u64,
        /// First chunk after the gap.
        to: u64,
    },
    /// The seller is unreachable or cannot deliver. The purchase retries automatically.
    Waiting(String),
    /// The purchase ended for this reason.
    Ended(EndReason),
}

/// Purchase in progress. Requesting the next event confirms that the previous one was processed.
/// After a crash, an unconfirmed reading is delivered again without a second payment.
///
/// The purchase extends its channel, and replaces one that has ended or is used up, as far as the
/// budget allows. It fails with [`MarketError::NoOffer`] once its offer has ended.
pub struct StreamPurchase {
    pub(super) machine: PurchaseMachine,
    state: State,
    pub(super) buyer: MarketBuyer,
    budget: Budget,
    listing: Listing,
    is_net: bool,
    signatures: SignatureTerms,
    ready: VecDeque<PurchaseEvent>,
    /// All readings of the chunk with the last returned reading.
    pub(super) chunk: Vec<Reading>,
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

impl PurchasedReading {
    /// The rows of this reading of `stream` that were measured at `times`. A SenML pack or a
    /// message of line protocol gives those that an export has, whenever the message arrived.
    pub fn rows_at(&self, stream: &str, times: &Range<Time>) -> Vec<Decoded> {
        let Reading { time, content_type, bytes } = &self.reading;
        let mut rows = decode(stream, *content_type, bytes, time.as_millis());
        rows.retain(|row| times.contains(&Time::from_millis(row.time)));
        rows
    }
}

impl StreamPurchase {
    /// Buys `offer` within `budget`. The directory `dir` stores channels and position, so that
    /// another call continues there, also after a crash. `key` belongs to the account of `ledger`.
    pub fn open(
        offer: BodyId,
        budget: Budget,
        dir: &Path,
        key: Arc<dyn Sign>,
        ledger: Arc<HttpLedger>,
    ) -> BoxFuture<'_, Result<Self, MarketError>> {
        Box::pin(async move {
            ledger.require_key().await?;
            let store = open_store(dir, MarketStore::open).await?;
            let dial = BuyerEndpoint::open().await?;
            Self::start(offer, budget, None, MarketBuyer::new(store, key, ledger, dial)).await
        })
    }

    /// Buys `offer` within `budget`: the chunks of `period`, or without one from the position on.
    pub fn start(
        offer: BodyId,
        budget: Budget,
        period: Option<PeriodPrice>,
        mut buyer: MarketBuyer,
    ) -> BoxFuture<'static, Result<Self, MarketError>> {
        Box::pin(async move {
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
                    let reason =
                        buyer.demand.map_or(fault.to_string(), |it| it.explain(fault, signer));
                    let cause = format!("{reason}; nothing was locked");
                    LedgerError::refused(SignatureFault::CODE, cause)
                })?;
            let limit = Amount(budget.max);
            let guard = mem::take(&mut buyer.guard);
            let order = Order {
                selection,
                limit,
                guard,
                readings: budget.readings,
                has_one_channel: false,
            };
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
                marks: Vec::new(),
            };
            purchase.begin_step(driver)?;
            // The caller gets a purchase that has its channel, or has something to report.
            while purchase.channel() == BodyId::ZERO && purchase.ready.is_empty() {
                purchase.advance().await?;
            }
            Ok(purchase)
        })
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

    /// The signature of the reading at `place` in the chunk with the last returned reading.
    pub(super) fn mark(&self, place: usize) -> Mark {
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

    /// Waits for one event of the session, or for the answer to another step.
    fn advance(&mut self) -> BoxFuture<'_, Result<(), MarketError>> {
        Box::pin(async move {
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
        })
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
        session.buyer.set_guard(plan.guard);
        session.buyer.require_signatures(self.signatures.clone());
        session.buyer.restore_released(plan.released);
        session.buyer.stop_before(plan.stop_before.unwrap_or(u64::MAX));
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
                let mut blinding = readings.split_off(count).pop().map(Box::new);
                self.chunk.clone_from(&readings);
                for (place, reading) in readings.into_iter().enumerate() {
                    let bought = PurchasedReading {
                        chunk: sequence,
                        place,
                        batch,
                        reading,
                        mark: self.mark(place),
                        ticks: Some(ticks),
                        is_proved: Some(is_proved),
                        blinding: blinding.take(),
                    };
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
        self.machine.handle_guard(buying.session.buyer.take_guard());
        self.machine.handle(Answer::SessionOver { lasted: buying.start.elapsed() });
        self.begin_step(buying.driver)
    }

    fn end(&mut self, reason: EndReason) {
        self.state = State::Ended;
        self.ready.push_back(PurchaseEvent::Ended(reason));
    }
}

/// Extends `channel` while its offer is listed, until the returned sender is dropped. A started
/// extension is completed, because it may hold the lock of the key.
fn keep_open(ledger: Arc<dyn Ledger>, mut channel: Channel) -> oneshot::Sender<()> {
    let (sender, mut dropped) = oneshot::channel();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = &mut dropped => return,
                () = sleep(EXTENSION_INTERVAL) => {}
            }
            if let Ok(Some(_)) = ledger.listing(channel.terms.offer).await
                && let Ok(expiry) = extend_channel(&*ledger, &channel).await
            {
                channel.terms.expiry = expiry;
            }
        }
    });
    sender
}

/// Whether the ledger shows that the offer or `channel` has ended, or that the seller has moved.
async fn is_outdated(ledger: Arc<dyn Ledger>, known: Listing, channel: BodyId) -> bool {
    let is_elsewhere = |Listing { offer, .. }| {
        offer.endpoint != known.offer.endpoint || offer.addresses != known.offer.addresses
    };
    ledger.listing(known.id).await.is_ok_and(|listed| listed.is_none_or(is_elsewhere))
        || matches!(ledger.channel(channel).await, Ok(None))
}
