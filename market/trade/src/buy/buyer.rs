//! Buyer: quotes the price of a period, starts purchases, and asks sellers for refunds.

use std::{ops::Range, sync::Arc};

use weft_core::{digest::BodyId, keys::Sign, market::objects::Listing, time::Time, units::Amount};
use weft_formats::signed::Demand;
use weft_market::{
    frame::Supply,
    purchase::{End, Goal, Held, RepeatGuard},
    store::BuyerRecords,
};
use weft_sealed::{dial::Dial, store::group_commit::GroupCommitWriter};

use super::{Budget, ChannelSurvey, Inquirer, StreamPurchase, driver::PurchaseDriver};
use crate::{MarketError, ledger::Ledger};

/// Store, key, ledger and socket of purchases.
#[derive(Clone)]
pub struct MarketBuyer {
    pub(crate) records: BuyerRecords,
    pub(crate) writer: GroupCommitWriter,
    pub(crate) key: Arc<dyn Sign>,
    pub(crate) ledger: Arc<dyn Ledger>,
    pub(crate) dial: Arc<dyn Dial>,
    pub(crate) guard: RepeatGuard,
    pub(crate) demand: Option<Demand>,
    /// The times to which that demand applies. `None` stands for all.
    pub(crate) demanded_times: Option<Range<Time>>,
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
    /// Whether the seller lacks chunks at an edge of the period, which can have had readings in it.
    #[doc(hidden)]
    pub borders_gap: bool,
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
        let guard = RepeatGuard::inactive();
        Self { records, writer, key, ledger, dial, guard, demand: None, demanded_times: None }
    }

    /// Pays for nothing that the directory has from other purchases.
    #[doc(hidden)]
    #[must_use]
    pub fn holding(self, held: Held) -> Self {
        let records = self.records.holding(held.chunks.ranges().to_vec());
        Self { records, guard: held.guard, ..self }
    }

    /// Stops after a chunk in which a reading at `times` lacks the signature of `demand`.
    #[doc(hidden)]
    #[must_use]
    pub fn demanding(self, demand: Option<Demand>, times: Option<Range<Time>>) -> Self {
        Self { demand, demanded_times: times, ..self }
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
        let mut driver = PurchaseDriver::new(offer, self.clone());
        match driver.pursue(Goal::Quote(times)).await {
            End::Quoted(cost) => Ok(PeriodPrice {
                chunks: cost.chunks,
                readings: cost.readings,
                new_readings: cost.new_readings,
                pruned_readings: cost.pruned_readings,
                pruned_until: cost.pruned_until,
                borders_gap: cost.borders_gap,
                price: cost.price,
                spent: cost.spent,
            }),
            end => Err(driver.explain(end)),
        }
    }

    /// Asks the seller whether further readings come.
    #[doc(hidden)]
    pub async fn supply(&self, listing: Listing) -> Result<Supply, MarketError> {
        Ok(Inquirer::new(listing).supply(&*self.dial).await?)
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
