//! Purchases of a client: finds offers, buys streams and periods, subscribes, and asks for refunds.
//!
//! Invariant: a chunk counts as received only after the program has processed its last reading.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    vec,
};

use weft_api::{
    DetailedOffer, ListedOffer, content::Decoded, machine_time, offer_search::OfferSearch,
    time_text::TimeZone,
};
use weft_core::{address::NetworkKind, digest::BodyId, time::Time};
use weft_readings::signatures::sensor_text;
use weft_trade::{
    SPENDING_LIMIT, await_release,
    buy::{
        Budget, PeriodPrice, PurchasedReading,
        period::{KeptReading, parse_period},
        period_rows::rows_at,
        purchase::{OfferBuyer, Purchase},
        trust::BatchTrust,
    },
    offers,
};

use super::{Client, internal::shop::ProofSaver};
use crate::{
    Error, Notes, SubscribeOptions, Subscription,
    devices::{PAGE, for_each},
    signatures::parse_demand,
};

/// The limits of a purchase.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BuyOptions {
    /// The amount that all runs together may spend on the offer, and the chunks to buy.
    pub budget: Budget,
    /// The directory with the records of the purchase. A later run continues from them. The default
    /// is the empty path, which selects the folder of the account in the user's data folder. Any
    /// other directory pays for its own readings.
    pub directory: PathBuf,
    /// A genesis or committee file. The default is that of [`Settings`](crate::Settings), or else
    /// the genesis that the node reported at first.
    pub committee: Option<PathBuf>,
    /// The start of a period, in the forms of [`ReadOptions`](crate::ReadOptions). The purchase
    /// then buys the readings of that period that the directory lacks, returns the rest of its
    /// deposit, and gives all readings of the period. It locks nothing if the price is too high.
    pub since: Option<String>,
    /// The end of the period, exclusive. The default is now.
    pub until: Option<String>,
    /// Requires that a sensor has signed each reading itself: `any`, or its address. The purchase
    /// fails with the code `sensor_signature` at another reading, and pays nothing further.
    pub sensor_signature: Option<String>,
}

impl BuyOptions {
    /// Buys from the next chunk on, for at most `max_spend` base units.
    pub fn new(max_spend: u64) -> Self {
        let budget = Budget::of(max_spend);
        Self {
            budget,
            directory: PathBuf::new(),
            committee: None,
            since: None,
            until: None,
            sensor_signature: None,
        }
    }

    fn period(&self) -> Result<Option<Range<Time>>, Error> {
        parse_period(self.since.as_deref(), self.until.as_deref(), &TimeZone::UTC)
    }
}

/// A paid reading, verified against the ledger.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BoughtReading {
    /// Time, content and values: one entry, or one per time of a SenML pack. A period has only
    /// the entries that lie in it.
    pub decoded: Vec<Decoded>,
    /// The name of the stream.
    pub stream: String,
    /// The address of the account that sealed the chunk.
    pub issuer: String,
    /// The id of the body with the batch of the chunk.
    pub body: BodyId,
    /// The number of the chunk.
    pub chunk: u64,
    /// The index within the chunk.
    pub place: usize,
    /// `signed` if the sensor has signed value and time, `undated` if its clock was wrong and its
    /// site has set the time, and otherwise `unsigned`.
    pub signature: &'static str,
    /// The address of the sensor that has signed.
    pub sensor: Option<String>,
}

/// A running purchase.
pub struct BoughtStream {
    /// `None` after the spending limit.
    purchase: Option<Purchase>,
    /// The readings of a period.
    kept: vec::IntoIter<KeptReading>,
    times: Range<Time>,
    stream: String,
    issuer: String,
    kind: NetworkKind,
    notes: Notes,
    proofs: ProofSaver,
    /// Kept while the last proofs are saved, because the program can cancel that wait.
    failure: Option<Error>,
}

impl Client {
    /// Lists the offers of a stream, or all offers. Any account can offer a name: check the seller.
    pub async fn offers(&self, stream: Option<&str>) -> Result<Vec<ListedOffer>, Error> {
        let mut offers = Vec::new();
        let page = async |after: Option<String>| {
            self.node.offers(after.as_deref(), PAGE, stream, None).await
        };
        for_each(page, |offer| {
            offers.push(offer);
            Ok(())
        })
        .await?;
        Ok(offers)
    }

    /// Lists the offers that `search` selects, with their descriptions and their activity.
    pub async fn search_offers(&self, search: &OfferSearch) -> Result<Vec<DetailedOffer>, Error> {
        offers::search(&self.node, search).await
    }

    /// Asks the seller for the price of the period of `options`, or else of all stored readings.
    /// Locks nothing.
    pub async fn quote(&self, offer: &str, options: &BuyOptions) -> Result<PeriodPrice, Error> {
        let times = options.period()?.unwrap_or(Time::ZERO..machine_time());
        let _turn = self.posts.lock().await;
        self.open_buyer(offer, options).await?.quote(times).await
    }

    /// Buys a stream from its seller. `offer` is the id of the offer, or its first digits.
    ///
    /// At a shop, the directory also gets the proofs of the buyer's payments, below `proofs`.
    pub async fn buy(&self, offer: &str, options: &BuyOptions) -> Result<BoughtStream, Error> {
        let kind = self.node.kind().await?;
        let period = options.period()?;
        let demand = parse_demand(options.sensor_signature.as_deref())?;
        let turn = self.posts.lock().await;
        let buyer = self.open_buyer(offer, options).await?.demanding(demand);
        let mut proofs = ProofSaver::start(self, &options.directory);
        let mut purchase = None;
        let mut kept = Vec::new();
        let listing = if let Some(times) = period.clone() {
            let listing = buyer.listing().await?;
            let price = buyer.quote(times.clone()).await?;
            buyer.share_key().await?;
            drop(turn);
            let bought = buyer.buy_period(times, price, options.budget).await;
            proofs.finish().await;
            kept = bought?;
            Some(listing)
        } else {
            purchase = end_at_limit(buyer.buy(options.budget, None).await, self.notes)?;
            purchase.iter_mut().for_each(|purchase| purchase.ends_at_limit = true);
            purchase.as_ref().map(|purchase| purchase.stream.listing().clone())
        };
        let names = listing.map(|it| (it.offer.stream.to_string(), it.offer.source.text(kind)));
        let (stream, issuer) = names.unwrap_or_default();
        let times = period.unwrap_or(Time::ZERO..Time::from_millis(u64::MAX));
        Ok(BoughtStream {
            purchase,
            kept: kept.into_iter(),
            times,
            stream,
            issuer,
            kind,
            notes: self.notes,
            proofs,
            failure: None,
        })
    }

    /// Buys all streams of one seller that have `pattern`, such as `van-4/#`, and follows new
    /// streams and new prices. Fails with the code `spending_limit` if the budget is below the
    /// minimum deposits of the listed streams. Saves proofs as [`Self::buy`] does.
    pub async fn subscribe(
        &self,
        pattern: &str,
        options: &SubscribeOptions,
    ) -> Result<Subscription, Error> {
        let _turn = self.posts.lock().await;
        let market = self.market_of_account(&options.directory).await?;
        let open = || Subscription::open(pattern, options, market.clone(), self.notes);
        Ok(await_release(open).await?.with_proofs(ProofSaver::start(self, &options.directory)))
    }

    /// Asks the seller to close the channels of `offer`, which returns their rests at once. Returns
    /// the closed channels. Each other one ends within 25 hours. `directory` is that of the
    /// [`BuyOptions`].
    pub async fn refund(&self, offer: &str, directory: &Path) -> Result<Vec<BodyId>, Error> {
        let options = BuyOptions { directory: directory.to_owned(), ..BuyOptions::new(0) };
        let _turn = self.posts.lock().await;
        self.open_buyer(offer, &options).await?.refund(None).await
    }

    async fn open_buyer(&self, offer: &str, options: &BuyOptions) -> Result<OfferBuyer, Error> {
        let offer = offer.parse().map_err(|error| Error::usage(error).during("offer"))?;
        let trust = BatchTrust { committee: options.committee.clone(), trust_node: false };
        let internal = self.internal();
        await_release(|| internal.buyer(&offer, &options.directory, &trust)).await
    }
}

impl BoughtStream {
    /// Confirms the previous reading, and returns the next one. Returns `None` at the spending
    /// limit, and after the wanted readings. The next run repeats a chunk that was not confirmed.
    pub async fn next(&mut self) -> Result<Option<BoughtReading>, Error> {
        if self.failure.is_none() {
            match self.next_reading().await {
                Ok(Some(reading)) => return Ok(Some(reading)),
                end => self.failure = end.err(),
            }
        }
        self.proofs.finish().await;
        self.failure.take().map_or(Ok(None), Err)
    }

    async fn next_reading(&mut self) -> Result<Option<BoughtReading>, Error> {
        let next = match &mut self.purchase {
            Some(purchase) => end_at_limit(purchase.next().await, self.notes)?.flatten().map(
                |PurchasedReading { chunk, place, batch, reading, .. }| KeptReading {
                    chunk,
                    place,
                    batch,
                    reading,
                    mark: purchase.stream.mark(place),
                },
            ),
            None => self.kept.next(),
        };
        let Some(KeptReading { chunk, place, batch, reading, mark }) = next else {
            self.purchase = None;
            return Ok(None);
        };
        Ok(Some(BoughtReading {
            decoded: rows_at(&self.stream, &reading, &self.times),
            stream: self.stream.clone(),
            issuer: self.issuer.clone(),
            body: batch,
            chunk,
            place,
            signature: mark.name(),
            sensor: sensor_text(mark, self.kind),
        }))
    }
}

/// The spending limit is the regular end, also of a run that can buy nothing.
fn end_at_limit<T>(result: Result<T, Error>, notes: Notes) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.code() == Some(SPENDING_LIMIT) => {
            notes.note(error.cause());
            Ok(None)
        }
        result => result.map(Some),
    }
}
