//! Driver of the purchase machine: performs its steps on ledger, seller and store, and so quotes
//! periods, asks for refunds, and finds held chunks and gaps.
//!
//! Invariants:
//! - The driver decides nothing about chunks and amounts. `stream_purchase` runs the sessions.
//! - No deposit is locked for an outdated seller.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, timeout, timeout_at};
use weft_core::{
    digest::BodyId, keys::Sign, market::objects::Listing, outcome::Outcome, time::Time,
    units::Amount,
};
use weft_formats::signed::Demand;
use weft_market::{
    buyer::EndReason,
    frame::{Code, PeriodRequest},
    purchase::{
        Answer, ChunkMark, End, Gap, Goal, Held, Holdings, PeriodPrice, PurchaseMachine, RUNS_MAX,
        Repeat, RepeatGuard, Step,
    },
    store::{BuyerRecords, Store},
};
use weft_sealed::{dial::Dial, ledger_error::LedgerError, store::group_commit::GroupCommitWriter};
use weft_text::Error;

use super::{
    channel::{BuyerChannel, ChannelSettings, extend_channel, open_channel, survey_channels},
    inquirer::Inquirer,
    requests::{request_quote, request_refund},
};
use crate::{
    MarketError, blocking,
    ledger::{Ledger, retry_transient},
};

/// Time for the terms of a seller.
const TERMS_TIME: Duration = Duration::from_secs(30);

/// Time for the seller's promise of a refund, and for its close on the ledger.
const PROMISE_TIME: Duration = Duration::from_secs(5);
const CLOSE_TIME: Duration = Duration::from_secs(30);

/// Time for which a stored channel waits to learn whether its seller is outdated.
const RELEASE_TIME: Duration = Duration::from_secs(3);

/// Pause between two lookups of a channel that the seller closes.
const CLOSE_POLL: Duration = Duration::from_millis(200);

/// Store, key, ledger and socket of purchases.
#[derive(Clone)]
pub struct MarketBuyer {
    pub(super) records: BuyerRecords,
    pub(super) writer: GroupCommitWriter,
    pub(super) key: Arc<dyn Sign>,
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) dial: Arc<dyn Dial>,
    pub(super) guard: RepeatGuard,
    pub(super) demand: Option<Demand>,
    /// The times to which that demand applies. `None` stands for all.
    pub(super) demanded_times: Option<Range<Time>>,
}

impl MarketBuyer {
    /// Buys into `store`. `key` belongs to the account of `ledger`.
    pub fn new(
        store: Arc<dyn Store>,
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Self {
        let records = BuyerRecords::new(store.clone());
        Self::with_records(records, GroupCommitWriter::start(store), key, ledger, dial)
    }

    /// Buys into a part of a store, to which `writer` writes.
    pub(super) fn with_records(
        records: BuyerRecords,
        writer: GroupCommitWriter,
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Self {
        let guard = RepeatGuard::inactive();
        Self { records, writer, key, ledger, dial, guard, demand: None, demanded_times: None }
    }

    /// Pays for nothing that the directory has from other purchases.
    pub(super) fn holding(self, held: Held) -> Self {
        let records = self.records.holding(held.chunks.ranges().to_vec());
        Self { records, guard: held.guard, ..self }
    }

    /// Stops after a chunk in which a reading at `times` lacks the signature of `demand`.
    pub(super) fn demanding(self, demand: Option<Demand>, times: Option<Range<Time>>) -> Self {
        Self { demand, demanded_times: times, ..self }
    }

    /// Asks the seller for the price of the readings at `times`. Locks nothing.
    pub async fn quote(
        &self,
        offer: BodyId,
        times: Range<Time>,
    ) -> Result<PeriodPrice, MarketError> {
        let mut driver = PurchaseDriver::new(offer, self.clone());
        match driver.pursue(Goal::Quote(times)).await {
            End::Quoted(price) => Ok(price),
            end => Err(driver.explain(end)),
        }
    }

    /// Whether an open channel for `offer` has paid for a chunk that it has not confirmed.
    pub(super) async fn awaits_key(&self, offer: BodyId) -> Result<bool, MarketError> {
        let listing = self.ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let channels = survey_channels(&*self.ledger, &self.records, &listing).await?;
        Ok(channels.iter().any(|open| !open.counter.unkeyed.is_empty()))
    }

    /// Asks the seller to close the open channels for `offer`, or `only` one of them. Returns each
    /// channel with the result. No purchase of the offer may run meanwhile. The seller of an
    /// ended offer closes its channels by itself, so the call only waits for that.
    pub(super) async fn refund(
        &self,
        offer: BodyId,
        only: Option<BodyId>,
    ) -> Result<Vec<(BodyId, Result<(), MarketError>)>, MarketError> {
        let mut driver = PurchaseDriver::new(offer, self.clone());
        match driver.pursue(Goal::Refund { only }).await {
            End::Refunded(channels) => {
                let result = |(id, _)| (id, driver.unclosed.remove(&id).map_or(Ok(()), Err));
                Ok(channels.into_iter().map(result).collect())
            }
            end => Err(driver.explain(end)),
        }
    }
}

/// Compares `holdings` with the chunks of `listing`. `read_mark` reads a chunk by the index of its
/// offer and its sequence.
pub(super) async fn find_held(
    holdings: Holdings,
    read_mark: impl Fn(usize, u64) -> Result<ChunkMark, Error>,
    listing: &Listing,
    dial: &dyn Dial,
) -> Result<Held, Error> {
    let seller = Inquirer::new(listing.clone());
    let mut machine = PurchaseMachine::new(Goal::Hold(holdings));
    let mut failure: Option<MarketError> = None;
    loop {
        let result = match machine.next_step() {
            Step::Offer => Ok(Answer::Offer(Some(listing.offer.price))),
            Step::Stock => within(TERMS_TIME, ask_stock(&seller, dial)).await,
            Step::Run { times, chunks } => {
                within(TERMS_TIME, ask_run(&seller, dial, times, chunks)).await
            }
            Step::BatchOf(chunk) => within(TERMS_TIME, ask_batch(&seller, dial, chunk)).await,
            Step::Kept { offer, sequence } => Ok(Answer::Kept(read_mark(offer, sequence)?)),
            Step::End(End::Held(held)) => return Ok(*held),
            Step::End(End::Failed) => {
                return Err(failure.expect("a failed step has left its error").into());
            }
            step => unreachable!("a search for held chunks has the step {step:?}"),
        };
        machine.handle(result.unwrap_or_else(|error| answer_of(failure.insert(error))));
    }
}

/// Asks the seller for the times and the cause of missing `chunks`. `since` is the start of a
/// subscription. `None` if the seller does not answer.
pub(super) async fn locate_gap(
    chunks: Range<u64>,
    since: Option<Time>,
    listing: &Listing,
    dial: &dyn Dial,
) -> Option<Vec<Gap>> {
    let seller = Inquirer::new(listing.clone());
    let mut machine = PurchaseMachine::new(Goal::Locate { chunks, since });
    loop {
        let answer = match machine.next_step() {
            Step::Run { times, chunks } => ask_run(&seller, dial, times, chunks).await.ok()?,
            Step::IsRecorded(chunk) => Answer::Whether(seller.has_proof(dial, chunk).await.ok()?),
            Step::End(End::Located(gaps)) => return Some(gaps),
            step => unreachable!("a search for a gap has the step {step:?}"),
        };
        machine.handle(answer);
    }
}

/// The connections and channels behind one machine.
pub(super) struct PurchaseDriver {
    offer: BodyId,
    buyer: MarketBuyer,
    /// The seller, at the address of the last lookup of its offer.
    seller: Option<Inquirer>,
    /// The open channels with their pay chains. Only the store has their current counters.
    open: Vec<BuyerChannel>,
    /// The error of the last failed step.
    error: Option<MarketError>,
    /// The cause for each channel that the seller has not closed.
    unclosed: BTreeMap<BodyId, MarketError>,
    /// End of the wait for all channels of an ended offer.
    close_deadline: Option<Instant>,
    /// Whether the seller has answered an inquiry, which an outdated one cannot.
    is_seller_current: bool,
}

impl PurchaseDriver {
    pub(super) const fn new(offer: BodyId, buyer: MarketBuyer) -> Self {
        Self {
            offer,
            buyer,
            seller: None,
            open: Vec::new(),
            error: None,
            unclosed: BTreeMap::new(),
            close_deadline: None,
            is_seller_current: false,
        }
    }

    /// Runs a machine whose goal needs no session.
    async fn pursue(&mut self, goal: Goal) -> End {
        let mut machine = PurchaseMachine::new(goal);
        loop {
            match machine.next_step() {
                Step::End(end) => return end,
                step => machine.handle(self.perform(step).await),
            }
        }
    }

    /// Performs any step but a session.
    pub(super) async fn perform(&mut self, step: Step) -> Answer {
        // Boxed, so that the future of each caller stays small.
        let result = Box::pin(self.try_step(step)).await;
        result.unwrap_or_else(|error| answer_of(self.error.insert(error)))
    }

    /// The error for an end at which the machine has not reached its goal.
    pub(super) fn explain(&mut self, end: End) -> MarketError {
        match end {
            End::NoOffer => MarketError::NoOffer,
            End::Exhausted { spent, limit } => {
                MarketError::Ended(EndReason::SpendCap { spent, limit })
            }
            End::SmallDeposit { deposit, minimum } => {
                let price = self.listing().map_or(Amount::ZERO, |listing| listing.offer.price);
                if deposit < price {
                    return MarketError::TooSmall { deposit, price };
                }
                let cause = format!("the deposit of {deposit} is below the minimum of {minimum}");
                MarketError::Open(LedgerError::refused(Outcome::SmallDeposit.code(), cause))
            }
            End::Repeated(repeat) => LedgerError::refused(Repeat::CODE, repeat.to_string()).into(),
            End::Scattered => MarketError::invalid(
                "period",
                format!("its readings lie in more than {RUNS_MAX} runs of chunks; split it"),
            ),
            End::Failed => self.error.take().expect("a failed step has left its error"),
            end => unreachable!("the goal cannot end with {end:?}"),
        }
    }

    /// The offer, as the ledger last listed it.
    pub(super) fn listing(&self) -> Result<&Listing, MarketError> {
        Ok(&self.seller()?.listing)
    }

    pub(super) fn channel(&mut self, id: BodyId) -> &mut BuyerChannel {
        let found = self.open.iter_mut().find(|open| open.channel.id == id);
        found.expect("the machine names only channels of its records")
    }

    fn seller(&self) -> Result<&Inquirer, MarketError> {
        self.seller.as_ref().ok_or(MarketError::NoOffer)
    }

    async fn try_step(&mut self, step: Step) -> Result<Answer, MarketError> {
        let offer = self.offer;
        let MarketBuyer { records, ledger, dial, .. } = self.buyer.clone();
        match step {
            Step::Offer => {
                let Some(listing) = ledger.listing(offer).await? else {
                    return Ok(Answer::Offer(None));
                };
                let seller = self.seller.insert(Inquirer::new(listing));
                Ok(Answer::Offer(Some(seller.listing.offer.price)))
            }
            Step::DepositMin => {
                Ok(Answer::DepositMin(retry_transient(|| ledger.deposit_min()).await?))
            }
            Step::Deposits => {
                let open = ledger.channels_for(offer).await?;
                Ok(Answer::Deposits(open.iter().map(|channel| channel.id).collect()))
            }
            Step::Stock => within(TERMS_TIME, ask_stock(self.seller()?, &*dial)).await,
            Step::Run { times, chunks } => ask_run(self.seller()?, &*dial, times, chunks).await,
            Step::Provable(from) => {
                let seller = self.seller()?;
                Ok(Answer::Provable(seller.first_provable(&*ledger, &*dial, from).await?))
            }
            Step::Survey => {
                self.open = survey_channels(&*ledger, &records, self.listing()?).await?;
                self.read().await
            }
            Step::Read => self.read().await,
            Step::Write(change) => {
                blocking(&records, move |records| records.apply(&offer, change)).await?;
                self.read().await
            }
            Step::Report(_) => {
                blocking(&records, move |records| records.forget_gaps(&offer)).await?;
                self.read().await
            }
            Step::Open { deposit, first } => {
                self.refuse_outdated_seller(TERMS_TIME).await?;
                let channel = self.open_channel(deposit, first).await?;
                self.open.push(channel);
                self.read().await
            }
            // This step precedes each session on a stored channel, which outlasts an absent seller.
            Step::Extend(id) => match self.refuse_outdated_seller(RELEASE_TIME).await {
                Err(MarketError::Outdated) => Err(MarketError::Outdated),
                _ => self.extend(id).await.map(Answer::Whether),
            },
            Step::Close(id) => {
                let result = self.close(id).await;
                Ok(self.note_close(id, result))
            }
            Step::AwaitClose(id) => {
                let deadline = *self.close_deadline.get_or_insert(Instant::now() + PROMISE_TIME);
                let result = timeout_at(deadline, await_close(&*ledger, id)).await;
                Ok(self.note_close(id, result.unwrap_or(Err(MarketError::NoOffer))))
            }
            Step::Pause { time, .. } => {
                sleep(time).await;
                Ok(Answer::Resumed)
            }
            Step::IsRecorded(_)
            | Step::BatchOf(_)
            | Step::Kept { .. }
            | Step::Session(_)
            | Step::End(_) => {
                unreachable!("the caller performs {step:?}")
            }
        }
    }

    async fn refuse_outdated_seller(&mut self, time: Duration) -> Result<(), MarketError> {
        if !self.is_seller_current {
            // An inquirer of its own, so that no idle connection stays beside the session.
            let inquirer = Inquirer::new(self.listing()?.clone());
            within(time, inquirer.supply(&*self.buyer.dial)).await?;
            self.is_seller_current = true;
        }
        Ok(())
    }

    async fn read(&self) -> Result<Answer, MarketError> {
        let offer = self.offer;
        let open = Vec::from_iter(self.open.iter().map(|open| open.channel.clone()));
        let view = blocking(&self.buyer.records, move |records| records.view(&offer, &open));
        view.await.map(Answer::Records)
    }

    async fn open_channel(&self, deposit: Amount, first: u64) -> Result<BuyerChannel, MarketError> {
        let MarketBuyer { records, ledger, .. } = &self.buyer;
        let listing = self.listing()?;
        let open =
            || open_channel(&**ledger, records, listing, ChannelSettings::of(deposit), first);
        match open().await {
            // The ledger time has jumped over a halt, or another purchase has used the sequence.
            Err(MarketError::Open(error))
                if error.has_outcome(&[Outcome::BadExpiry, Outcome::SeqUsed]) =>
            {
                open().await
            }
            opened => opened,
        }
    }

    async fn extend(&mut self, id: BodyId) -> Result<bool, MarketError> {
        let ledger = Arc::clone(&self.buyer.ledger);
        let channel = &mut self.channel(id).channel;
        match extend_channel(&*ledger, channel).await {
            Ok(expiry) => {
                channel.terms.expiry = expiry;
                Ok(true)
            }
            // The channel can outlast a halt, but no seller serves it for a replaced key.
            Err(error) if error.has_outcome(&[Outcome::BadKey]) => Err(error.into()),
            Err(_) => Ok(false),
        }
    }

    async fn close(&mut self, id: BodyId) -> Result<(), MarketError> {
        let open = self.channel(id).clone();
        let MarketBuyer { key, ledger, dial, .. } = &self.buyer;
        let signer = (ledger.network(), &**key);
        within(PROMISE_TIME, request_refund(&**dial, self.listing()?, &open, signer)).await?;
        within(CLOSE_TIME, await_close(&**ledger, id)).await
    }

    fn note_close(&mut self, id: BodyId, result: Result<(), MarketError>) -> Answer {
        let Err(error) = result else { return Answer::Whether(true) };
        self.unclosed.insert(id, error);
        Answer::Whether(false)
    }
}

async fn ask_batch(seller: &Inquirer, dial: &dyn Dial, chunk: u64) -> Result<Answer, MarketError> {
    Ok(Answer::Batch(seller.stated_batch(dial, chunk).await?))
}

async fn ask_stock(seller: &Inquirer, dial: &dyn Dial) -> Result<Answer, MarketError> {
    let quote = request_quote(dial, &seller.listing).await?;
    Ok(Answer::Stock(quote.first..quote.next))
}

async fn ask_run(
    seller: &Inquirer,
    dial: &dyn Dial,
    times: Range<Time>,
    chunks: Range<u64>,
) -> Result<Answer, MarketError> {
    let mut request = PeriodRequest::all(seller.listing.id);
    request.times = times;
    request.chunks = chunks;
    Ok(Answer::Run(seller.period(dial, request).await?))
}

/// Limits the time of an exchange with the seller.
pub(super) async fn within<T, E: From<MarketError>>(
    time: Duration,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    timeout(time, request).await.map_err(|_| MarketError::late())?
}

async fn await_close(ledger: &dyn Ledger, channel: BodyId) -> Result<(), MarketError> {
    while retry_transient(|| ledger.channel(channel)).await?.is_some() {
        sleep(CLOSE_POLL).await;
    }
    Ok(())
}

fn answer_of(error: &MarketError) -> Answer {
    Answer::Failed { cause: error.to_string(), is_transient: is_transient(error) }
}

/// Whether a later attempt of a running purchase can succeed.
fn is_transient(error: &MarketError) -> bool {
    match error {
        MarketError::Ledger(error) | MarketError::Open(error) => {
            let may_pass =
                [Outcome::SeqUsed, Outcome::NoChannel, Outcome::NoOffer, Outcome::NotMember];
            error.is_passing() || error.has_outcome(&may_pass)
        }
        MarketError::Refused(EndReason::Refused(refusal)) => {
            matches!(refusal.code, Code::Busy | Code::Stopping | Code::NoSuchOffer)
        }
        MarketError::Unanswered(_) => true,
        _ => false,
    }
}
