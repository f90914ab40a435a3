//! Buyer: purchases a stream of readings through a payment channel.

use std::{collections::VecDeque, mem, path::Path, sync::Arc};

use futures_util::{Stream, stream};
use tokio::task::spawn_blocking;
use weft_core::{
    digest::BodyId,
    keys::Sign,
    market::{
        batch::{Reading, SealLevel},
        objects::Listing,
    },
    units::Amount,
};
use weft_market::{
    buyer::{EndReason, Event, Exposure, PurchaseOptions},
    drive::{
        BuyerChannel, BuyerSession, BuyerSessionEvent, ChannelSettings, Dial, GroupCommitWriter,
        Ledger, OpenError, SellerTerms, open_channel, request_terms, resume_channel,
    },
    store::{BuyerRecords, FjallStore, Store},
};

use super::{BuyerEndpoint, HttpLedger, MarketError};

/// Spending limits and selection of a purchase.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Maximum spending in base units, over all runs with the same directory. The amount is locked
    /// as a deposit; the remainder returns when the channel ends.
    pub max: u64,
    /// Maximum exposure: ticks paid before the key arrived. Default: one chunk at a time.
    pub exposure: Exposure,
    /// Minimum trust level of the readings. Default: sealed by the gateway.
    pub level: SealLevel,
    /// First chunk to buy; `None` for the next one. A resumed channel ignores it. If the directory
    /// has bought this chunk, a new channel starts at the next chunk that it has not bought.
    pub from: Option<u64>,
    /// Number of options readings. Nothing is paid after the chunk that contains the last of them.
    pub readings: Option<u64>,
}

impl Budget {
    /// Buys from the next chunk on, for at most `max` base units.
    pub const fn of(max: u64) -> Self {
        Self {
            max,
            exposure: Exposure::OneChunk,
            level: SealLevel::Gateway,
            from: None,
            readings: None,
        }
    }
}

/// Paid reading, fully verified against the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurchasedReading {
    /// Index of the chunk in the stream.
    pub chunk: u64,
    /// Index within the chunk.
    pub place: usize,
    /// Id of the body that contains the chunk's batch. A proof is requested by this id.
    pub batch: BodyId,
    /// Whether the committee's proof of the batch was verified before the payment.
    pub is_proved: bool,
    /// Number of ticks that the channel paid, up to and including this chunk.
    pub ticks: u32,
    /// Content of the reading.
    pub reading: Reading,
}

/// Event of a purchase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PurchaseEvent {
    /// A reading arrived.
    Reading(Box<PurchasedReading>),
    /// The seller does not have these chunks. They were not paid.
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
pub struct StreamPurchase {
    session: BuyerSession,
    listing: Listing,
    channel: BodyId,
    is_proving: bool,
    ready: VecDeque<PurchasedReading>,
    blinding: Option<Reading>,
    /// Amount spent by earlier channels for this offer, and by the current one.
    before: Amount,
    spent: Amount,
    /// Amount that the current channel can pay in total.
    capacity: Amount,
    /// Whether an earlier run opened the channel, and the purchase was not stopped.
    is_renewable: bool,
    has_paid: bool,
    buyer: BuyerParts,
}

/// Settings and services that all channels of a purchase use.
#[derive(Clone)]
struct BuyerParts {
    budget: Budget,
    records: BuyerRecords,
    writer: GroupCommitWriter,
    key: Arc<dyn Sign>,
    ledger: Arc<dyn Ledger>,
    dial: Arc<dyn Dial>,
}

impl StreamPurchase {
    /// Buys `offer` within `budget`. The directory `dir` stores the channel, so that another call
    /// resumes it, also after a crash. `key` belongs to the account of `ledger`.
    pub async fn open(
        offer: BodyId,
        budget: Budget,
        dir: &Path,
        key: Arc<dyn Sign>,
        ledger: Arc<HttpLedger>,
    ) -> Result<Self, MarketError> {
        let dir = dir.to_owned();
        let store = spawn_blocking(move || FjallStore::open(&dir)).await;
        let store: Arc<dyn Store> = Arc::new(store.map_err(|_| OpenError::Stopping)??);
        let caller = BuyerEndpoint::open().await?;
        let records = BuyerRecords::new(store.clone());
        Self::open_with(
            offer,
            budget,
            &records,
            GroupCommitWriter::start(store),
            key,
            ledger,
            caller,
        )
        .await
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
        // A crash may have left several channels. All of them count.
        let past = resume_channel(&*ledger, records, &listing).await?;
        let left = Amount(budget.max.saturating_sub(past.spent.0));
        let is_renewable = past.resumed.is_some();
        let resumed = match past.resumed {
            Some(resumed) => resumed,
            None if left < listing.offer.price && past.spent > Amount::ZERO => {
                let (spent, limit) = (past.spent, Amount(budget.max));
                return Err(EndReason::SpendCap { spent, limit }.into());
            }
            None => start_channel(&*ledger, &*dial, records, &listing, budget, left).await?,
        };
        let buyer = BuyerParts { budget, records: records.clone(), writer, key, ledger, dial };
        Ok(Self { is_renewable, ..Self::start(buyer, listing, resumed, past.spent) })
    }

    /// Continues in a new channel after the purchase ended with [`EndReason::ChainUsed`], if an
    /// earlier run opened the used one. Returns whether it opened a channel. Fails with
    /// [`EndReason::SpendCap`] if the budget allows no more than the used channel could pay.
    pub async fn renew(&mut self) -> Result<bool, MarketError> {
        let (before, limit) =
            (Amount(self.before.0.saturating_add(self.spent.0)), Amount(self.buyer.budget.max));
        let beyond_channel = limit.0.saturating_sub(self.before.0).saturating_sub(self.capacity.0);
        if beyond_channel < self.listing.offer.price.0 {
            return Err(EndReason::SpendCap { spent: before, limit }.into());
        }
        // At most once, so that a seller cannot make the buyer lock one deposit after the other.
        if !mem::take(&mut self.is_renewable) {
            return Ok(false);
        }
        let BuyerParts { budget, records, ledger, dial, .. } = &self.buyer;
        let (stored, used, listing) = (records.clone(), self.channel, self.listing.clone());
        let counter = spawn_blocking(move || stored.counter(&used)).await;
        let counter = counter.map_err(|_| OpenError::Stopping)??;
        let budget = Budget { from: Some(counter.next), ..*budget };
        let left = Amount(budget.max.saturating_sub(before.0));
        let channel = start_channel(&**ledger, &**dial, records, &listing, budget, left).await?;
        *self = Self::start(self.buyer.clone(), listing, channel, before);
        Ok(true)
    }

    fn start(buyer: BuyerParts, listing: Listing, resumed: BuyerChannel, before: Amount) -> Self {
        let BuyerParts { budget, writer, key, ledger, dial, .. } = buyer.clone();
        let worth = |ticks: u32| Amount(listing.offer.price.0.saturating_mul(ticks.into()));
        let options = PurchaseOptions {
            level: budget.level,
            exposure: budget.exposure,
            spend_max: Some(Amount(budget.max.saturating_sub(before.0))),
            readings_max: budget.readings,
            ..PurchaseOptions::new(listing.clone())
        };
        Self {
            channel: resumed.channel.id,
            spent: worth(resumed.counter.paid),
            capacity: worth(resumed.channel.terms.length),
            is_proving: ledger.is_proving(),
            session: BuyerSession::new(options, resumed, key, ledger, dial, writer),
            ready: VecDeque::new(),
            blinding: None,
            is_renewable: false,
            has_paid: false,
            listing,
            before,
            buyer,
        }
    }

    /// Returns the offer as listed on the ledger.
    pub const fn listing(&self) -> &Listing {
        &self.listing
    }

    /// Returns the id of the payment channel.
    pub const fn channel(&self) -> BodyId {
        self.channel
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
        self.is_renewable = false;
        self.session.stop();
    }

    /// Returns the next event; `None` after the end. Cancel safe: dropping the future loses no
    /// event.
    pub async fn next(&mut self) -> Option<Result<PurchaseEvent, MarketError>> {
        loop {
            if let Some(bought) = self.ready.pop_front() {
                return Some(Ok(PurchaseEvent::Reading(Box::new(bought))));
            }
            let progress = match self.session.next().await? {
                Err(error) => return Some(Err(error.into())),
                Ok(BuyerSessionEvent::Apart { cause, .. }) => PurchaseEvent::Waiting(cause),
                Ok(BuyerSessionEvent::Event(event)) => match event {
                    Event::Readings { sequence, batch, index, chunk } => {
                        let is_proved = self.is_proving;
                        let count = chunk.without_blinding().len();
                        let mut readings = chunk.into_readings();
                        self.blinding = readings.split_off(count).pop();
                        let readings = readings.into_iter().enumerate();
                        if let Some(wanted) = &mut self.buyer.budget.readings {
                            *wanted = wanted.saturating_sub(count as u64);
                        }
                        self.ready.extend(readings.map(|(place, reading)| PurchasedReading {
                            chunk: sequence,
                            place,
                            batch,
                            is_proved,
                            ticks: index,
                            reading,
                        }));
                        continue;
                    }
                    Event::Began { .. } => continue,
                    Event::Paid { spent, .. } => {
                        (self.spent, self.has_paid) = (spent, true);
                        continue;
                    }
                    Event::Gap { from, to } => PurchaseEvent::Gap { from, to },
                    Event::Waiting(refusal) => PurchaseEvent::Waiting(refusal.to_string()),
                    Event::Ended(end) => PurchaseEvent::Ended(self.end_of_budget(end)),
                },
            };
            return Some(Ok(progress));
        }
    }

    /// Reports the spending limit as the reason if the channel ended because the budget is used up.
    fn end_of_budget(&self, end: EndReason) -> EndReason {
        let spent = Amount(self.before.0.saturating_add(self.spent.0));
        let limit = Amount(self.buyer.budget.max);
        let next = spent.0.saturating_add(self.listing.offer.price.0);
        match end {
            EndReason::ChainUsed | EndReason::DepositUsed | EndReason::SpendCap { .. }
                if next > limit.0 =>
            {
                EndReason::SpendCap { spent, limit }
            }
            other => other,
        }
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

/// Opens a channel that starts at the chunk of `budget`, or at the next one.
async fn start_channel(
    ledger: &dyn Ledger,
    dial: &dyn Dial,
    records: &BuyerRecords,
    listing: &Listing,
    budget: Budget,
    deposit: Amount,
) -> Result<BuyerChannel, MarketError> {
    // Asks the seller first, so that nothing is locked for an unreachable one.
    let quote = request_terms(ledger, dial, listing, budget.level, false).await?.quote;
    let first = budget.from.map_or(quote.next, |from| from.max(quote.first));
    let (stored, offer) = (records.clone(), listing.id);
    let first = spawn_blocking(move || stored.first_unbought(&offer, first)).await;
    let first = first.map_err(|_| OpenError::Stopping)??;
    Ok(open_channel(ledger, records, listing, ChannelSettings::of(deposit), first).await?)
}

/// Requests terms and sample readings from the seller of `offer`, and verifies them against the
/// ledger.
pub async fn sample(offer: BodyId, ledger: &HttpLedger) -> Result<SellerTerms, MarketError> {
    let listing = ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
    let caller = BuyerEndpoint::open().await?;
    Ok(request_terms(ledger, &*caller, &listing, SealLevel::Gateway, true).await?)
}
