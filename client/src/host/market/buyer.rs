//! Buyer: quotes the price of a period, starts purchases, and asks sellers for refunds.

use std::{ops::Range, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, timeout, timeout_at};
use weft_core::{digest::BodyId, keys::Sign, market::objects::Listing, time::Time, units::Amount};
use weft_market::{
    drive::{
        ChannelSurvey, Dial, GroupCommitWriter, Inquirer, Ledger, TermsRequestError,
        request_refund, retry_transient,
    },
    frame::{PeriodQuote, PeriodRequest, Supply},
    purchase::PeriodChunks,
    store::BuyerRecords,
};

use super::{Budget, MarketError, StreamPurchase, blocking};

/// Maximum number of runs of chunks in a period. Each one takes a request.
const RUNS_MAX: usize = 256;

/// Time for the seller's promise of a refund, and for its close on the ledger.
const PROMISE_TIME: Duration = Duration::from_secs(5);
const CLOSE_TIME: Duration = Duration::from_secs(30);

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
}

/// The price of the readings in a period, as the seller states it. A purchase pays no more.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeriodPrice {
    /// The chunks with readings in the period, ascending.
    pub chunks: Vec<Range<u64>>,
    /// Number of readings in these chunks. The first and the last one can reach beyond the period.
    pub readings: u64,
    /// Number of those readings that the store has not bought yet.
    pub new_readings: u64,
    /// Further readings of the period, which cannot be bought: the node has pruned their batches,
    /// and the seller has no proofs of them.
    pub pruned_readings: u64,
    /// Time of the latest of those readings.
    pub pruned_until: Time,
    /// Price of the new readings.
    pub price: Amount,
    /// Amount that the store has spent on the offer so far.
    pub spent: Amount,
}

impl PeriodPrice {
    /// The lowest spending limit that buys the period: its price, and the amount spent before.
    pub const fn limit(&self) -> Amount {
        Amount(self.spent.0.saturating_add(self.price.0))
    }
}

impl MarketBuyer {
    /// `writer` writes to the store of `records`, and `key` belongs to the account of `ledger`.
    pub fn new(
        (records, writer): (BuyerRecords, GroupCommitWriter),
        key: Arc<dyn Sign>,
        ledger: Arc<dyn Ledger>,
        dial: Arc<dyn Dial>,
    ) -> Self {
        Self { records, writer, key, ledger, dial }
    }

    /// The records of the purchases.
    pub const fn records(&self) -> &BuyerRecords {
        &self.records
    }

    /// Asks the seller for the price of the readings at `times`. Locks nothing.
    pub async fn quote(
        &self,
        offer: BodyId,
        times: Range<Time>,
    ) -> Result<PeriodPrice, MarketError> {
        let listing = self.ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let spent =
            ChannelSurvey::take(&*self.ledger, &self.records, &listing).await?.amount_spent();
        let mut request = PeriodRequest::all(offer);
        request.times = times;
        let runs = self.runs(&listing, request).await?;
        let ranges = Vec::from_iter(runs.iter().map(|run| run.chunks.clone()));
        let mut unbought = Vec::new();
        for run in ranges.clone() {
            unbought.extend(blocking(&self.records, move |it| it.unbought(&offer, run)).await?);
        }
        let mut provable = 0;
        if let Some(first) = unbought.first() {
            let seller = Inquirer::new(listing.clone());
            provable = seller.first_provable(&*self.ledger, &*self.dial, first.start).await?;
        }
        let chunks = PeriodChunks::divide(&ranges, &unbought, provable);
        let new = self.quote_parts(&listing, &runs, &chunks.new).await?;
        let unproved = self.quote_parts(&listing, &runs, &chunks.unproved).await?;
        let stated = runs.iter().map(|run| run.readings).fold(0, u64::saturating_add);
        Ok(PeriodPrice {
            chunks: chunks.delivered,
            readings: stated.saturating_sub(unproved.readings),
            new_readings: new.readings,
            pruned_readings: unproved.readings,
            pruned_until: unproved.last,
            price: Amount(listing.offer.price.0.saturating_mul(new.ticks)),
            spent,
        })
    }

    /// Asks the seller whether further readings come.
    #[doc(hidden)]
    pub async fn supply(&self, listing: Listing) -> Result<Supply, MarketError> {
        Ok(Inquirer::new(listing).supply(&*self.dial).await?)
    }

    /// Readings, ticks and latest time of all `parts` of the quoted `runs`.
    async fn quote_parts(
        &self,
        listing: &Listing,
        runs: &[PeriodQuote],
        parts: &[Range<u64>],
    ) -> Result<PeriodQuote, MarketError> {
        let mut sum = PeriodQuote::default();
        for part in parts {
            let quote = if let Some(run) = runs.iter().find(|run| run.chunks == *part) {
                run.clone()
            } else {
                let mut request = PeriodRequest::all(listing.id);
                request.chunks = part.clone();
                Inquirer::new(listing.clone()).period(&*self.dial, request).await?
            };
            sum.readings = sum.readings.saturating_add(quote.readings);
            sum.ticks = sum.ticks.saturating_add(quote.ticks);
            sum.last = sum.last.max(quote.last);
        }
        Ok(sum)
    }

    /// Readings out of time order give several runs of chunks, between which nothing is bought.
    async fn runs(
        &self,
        listing: &Listing,
        mut request: PeriodRequest,
    ) -> Result<Vec<PeriodQuote>, MarketError> {
        let seller = Inquirer::new(listing.clone());
        let mut runs = Vec::new();
        while runs.len() <= RUNS_MAX {
            let run = seller.period(&*self.dial, request.clone()).await?;
            if run.chunks.is_empty() || run.chunks.start < request.chunks.start {
                return Ok(runs);
            }
            request.chunks.start = run.chunks.end;
            runs.push(run);
        }
        let rule = format!("its readings lie in more than {RUNS_MAX} runs of chunks; split it");
        Err(MarketError::Terms { what: "period", rule })
    }

    /// Whether an open channel for `offer` has paid for a chunk that it has not confirmed.
    pub async fn awaits_key(&self, offer: BodyId) -> Result<bool, MarketError> {
        let listing = self.ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
        let survey = ChannelSurvey::take(&*self.ledger, &self.records, &listing).await?;
        Ok(survey.open.iter().any(|open| !open.counter.unkeyed.is_empty()))
    }

    /// Buys `offer` within `budget`: the chunks of `period`, or without one from the position on.
    pub async fn buy(
        &self,
        offer: BodyId,
        budget: Budget,
        period: Option<PeriodPrice>,
    ) -> Result<StreamPurchase, MarketError> {
        StreamPurchase::start(offer, budget, period, self.clone()).await
    }

    /// Asks the seller to close the open channels for `offer`, or `only` one of them. Returns each
    /// channel with the result. No purchase of the offer may run meanwhile. The seller of an
    /// ended offer closes its channels by itself, so the call only waits for that.
    pub async fn refund(
        &self,
        offer: BodyId,
        only: Option<BodyId>,
    ) -> Result<Vec<(BodyId, Result<(), MarketError>)>, MarketError> {
        let Some(listing) = self.ledger.listing(offer).await? else {
            return self.await_refunds(offer, only).await;
        };
        let mut results = Vec::new();
        for open in ChannelSurvey::take(&*self.ledger, &self.records, &listing).await?.open {
            let id = open.channel.id;
            let signer = (self.ledger.network(), &*self.key);
            let closed = async {
                let promise =
                    timeout(PROMISE_TIME, request_refund(&*self.dial, &listing, &open, signer));
                promise.await.map_err(|_| TermsRequestError::Late)??;
                timeout(CLOSE_TIME, self.await_close(id))
                    .await
                    .map_err(|_| TermsRequestError::Late)?
            };
            if only.is_none_or(|only| only == id) {
                results.push((id, closed.await));
            }
        }
        // The node keeps the claim of a closed channel only for a time.
        ChannelSurvey::take(&*self.ledger, &self.records, &listing).await?;
        Ok(results)
    }

    /// Waits for the closes of an offer that is not listed. Fails if no channel is open.
    async fn await_refunds(
        &self,
        offer: BodyId,
        only: Option<BodyId>,
    ) -> Result<Vec<(BodyId, Result<(), MarketError>)>, MarketError> {
        let mut open = self.ledger.channels_for(offer).await?;
        if open.is_empty() {
            return Err(MarketError::NoOffer);
        }
        open.retain(|channel| only.is_none_or(|only| only == channel.id));
        let deadline = Instant::now() + PROMISE_TIME;
        let mut results = Vec::new();
        for channel in open {
            let closed = timeout_at(deadline, self.await_close(channel.id)).await;
            results.push((channel.id, closed.unwrap_or(Err(MarketError::NoOffer))));
        }
        Ok(results)
    }

    async fn await_close(&self, channel: BodyId) -> Result<(), MarketError> {
        while retry_transient(|| self.ledger.channel(channel)).await?.is_some() {
            sleep(CLOSE_POLL).await;
        }
        Ok(())
    }
}
