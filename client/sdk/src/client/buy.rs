//! Purchases of a client: resolves names, key and folders for the operations of `weft-trade`.

use std::{ops::Range, path::Path};

use weft_api::{
    DetailedOffer, ListedOffer, StreamFilter, content::signed::Demand, machine_time,
    offer_search::OfferSearch, pages::collect, time_text::TimeZone,
};
use weft_core::{digest::BodyId, time::Time};
use weft_text::{
    argument::{SELLER, parse_positional},
    parse::parse_period,
};
use weft_trade::{
    await_release,
    buy::{OfferBuyer, SubscribedStreams, subscribe},
    offers,
};

use super::{Client, internal::shop::ProofSaver};
use crate::{
    BoughtStream, BuyOptions, Error, PeriodPrice, SubscribeOptions, Subscription, addresses,
    devices::{PAGE, resolver},
    signatures::parse_demand,
};

impl Client {
    /// Lists the offers of a stream, or all offers. Any account can offer a name: check the seller.
    pub async fn offers(&self, stream: Option<&str>) -> Result<Vec<ListedOffer>, Error> {
        let page = async |after: Option<String>| {
            self.node.offers(after.as_deref(), PAGE, stream, None).await
        };
        Ok(collect(page).await?)
    }

    /// Lists the offers that `search` selects, with their descriptions and their activity.
    pub async fn search_offers(&self, search: &OfferSearch) -> Result<Vec<DetailedOffer>, Error> {
        offers::search(&self.node, search).await
    }

    /// Asks the seller for the price of the period of `options`, or else of all stored readings.
    /// Locks nothing.
    pub async fn quote(&self, offer: &str, options: &BuyOptions) -> Result<PeriodPrice, Error> {
        let times = period_of(options)?.unwrap_or(Time::ZERO..machine_time());
        let _turn = self.posts.lock().await;
        self.open_buyer(offer, options, None).await?.quote(times).await
    }

    /// Buys a stream from its seller. `offer` is the id of the offer, or its first digits.
    ///
    /// At a shop, the directory also gets the proofs of the buyer's payments, below `proofs`.
    pub async fn buy(&self, offer: &str, options: &BuyOptions) -> Result<BoughtStream, Error> {
        let period = period_of(options)?;
        let demand = parse_demand(options.sensor_signature.as_deref())?;
        let turn = self.posts.lock().await;
        let buyer = self.open_buyer(offer, options, demand).await?;
        let proofs = ProofSaver::start(self, &options.directory);
        buyer.into_readings(period, Box::new(proofs), Box::new(turn)).await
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
        let pattern = parse_positional("pattern", pattern, str::parse::<StreamFilter>)?;
        let kind = self.node.kind().await?;
        let seller = resolver::seller(&self.node, &options.seller, self.key()).await?;
        let seller = addresses::parse(&seller, kind, |error| Error::usage(error).during(SELLER))?;
        let demand = parse_demand(options.sensor_signature.as_deref())?;
        let streams = SubscribedStreams { pattern, seller: seller.text(kind), demand };
        let account = Box::pin(self.market_account());
        let proofs = ProofSaver::start(self, &options.directory);
        subscribe(streams, options, market, account, Box::new(proofs), self.notes).await
    }

    /// Asks the seller to close the channels of `offer`, which returns their rests at once. Returns
    /// the closed channels. Each other one ends within 25 hours. `directory` is that of the
    /// [`BuyOptions`].
    pub async fn refund(&self, offer: &str, directory: &Path) -> Result<Vec<BodyId>, Error> {
        let mut options = BuyOptions::new(0);
        options.directory = directory.to_owned();
        let _turn = self.posts.lock().await;
        self.open_buyer(offer, &options, None).await?.refund(None).await
    }

    async fn open_buyer(
        &self,
        offer: &str,
        options: &BuyOptions,
        demand: Option<Demand>,
    ) -> Result<OfferBuyer, Error> {
        let offer = offer.parse().map_err(|error| Error::usage(error).during("offer"))?;
        let internal = self.internal();
        await_release(|| internal.buyer(&offer, options, demand)).await
    }
}

fn period_of(options: &BuyOptions) -> Result<Option<Range<Time>>, Error> {
    parse_period(options.since.as_deref(), options.until.as_deref(), &TimeZone::UTC)
}
