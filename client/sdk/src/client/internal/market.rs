//! Internal operations of sellers and buyers. Each `directory` has their records, and an empty
//! one stands for the folders of the account.

use std::path::Path;

use weft_api::{LedgerChannel, ListedOffer, NodeClient, machine_time};
use weft_core::{
    time::Span,
    tx::{ChannelTopUp, OfferEnd, Payload},
    units::Amount,
};
use weft_market::bill::Month;
use weft_text::{argument::KEY, ids::ShortId};
use weft_trade::{
    bill::read_bill,
    buy::{SellerTerms, period, purchase::OfferBuyer, sample, trust::BatchTrust},
    context::seller_dirs,
    folders,
    ledger::post,
    offers,
    sell::{ClaimResult, claim},
};

use super::Internal;
use crate::{
    Bill, Error, ErrorKind,
    devices::for_each,
    ids::IdKind,
    session::{shared_key::SharedKey, unanswered::repeatable},
};

/// Number of channels per request.
const CHANNELS_PER_PAGE: u16 = 200;

impl Internal<'_> {
    /// Ends an offer by its id, or all own offers of a stream. Adds each ended offer to `ended`,
    /// also before an error.
    pub async fn end_offers(&self, offer: &str, ended: &mut Vec<ListedOffer>) -> Result<(), Error> {
        let _turn = self.client.posts.lock().await;
        let context = self.client.market_account().await?;
        let seller = context.ledger.poster().address();
        for offer in select_offers(&self.client.node, &seller, offer).await? {
            post(&context.ledger, Payload::OfferEnd(OfferEnd { offer: offer.id })).await?;
            ended.push(offer);
        }
        Ok(())
    }

    /// Claims the stored payments of one channel, or of all. Adds the results to `claimed`, also
    /// before an error.
    pub async fn claim(
        &self,
        directory: &Path,
        channel: Option<&ShortId>,
        claimed: &mut Vec<ClaimResult>,
    ) -> Result<(), Error> {
        let _turn = self.client.posts.lock().await;
        let context = self.client.market_account().await?;
        let only = IdKind::Channel.resolve_some(channel, &self.client.node).await?;
        let market = self.client.market_of_account(directory).await?;
        // The store of a running seller must not keep the payments of the others unclaimed.
        let mut result = Ok(());
        for dir in seller_dirs(&market.folders.all) {
            match claim(&dir, only, &context.ledger).await {
                Ok(results) => claimed.extend(results),
                Err(error) => result = result.and(Err(Error::from(error))),
            }
        }
        result
    }

    /// The bill of one month or of all, without names. `None` if the directory has no records.
    pub async fn directory_bill(
        &self,
        directory: &Path,
        month: Option<&str>,
    ) -> Result<Option<Bill>, Error> {
        let parse = |text: &str| {
            text.parse::<Month>()
                .map_err(|error| Error::usage(format!("invalid month {text:?}: {error}")))
        };
        let month = month.map(parse).transpose()?;
        let node = &self.client.node;
        read_bill(node, &folders::of_network(directory, node).await?, month).await
    }

    /// The channels of an account that have not ended.
    pub async fn channels(&self, address: &str) -> Result<Vec<LedgerChannel>, Error> {
        let mut channels = Vec::new();
        let page = async |after: Option<String>| {
            self.client.node.channels(address, after.as_deref(), CHANNELS_PER_PAGE).await
        };
        let keep = |channel| {
            channels.push(channel);
            Ok(())
        };
        for_each(page, keep).await?;
        Ok(channels)
    }

    /// As the buyer, ends a channel: within a day, and at once if its seller answers.
    pub async fn withdraw_channel(
        &self,
        directory: &Path,
        channel: &ShortId,
    ) -> Result<LedgerChannel, Error> {
        let market = self.client.market_of_account(directory).await?;
        let channel = IdKind::Channel.resolve(channel, &market.node).await?;
        let _turn = self.client.posts.lock().await;
        period::withdraw(&market, channel, self.client.notes).await?;
        Ok(market.node.channel(channel).await?)
    }

    /// Adds to the deposit of a channel, which then lasts for at least `lifetime`.
    pub async fn top_up_channel(
        &self,
        channel: &ShortId,
        amount: Amount,
        lifetime: Span,
    ) -> Result<LedgerChannel, Error> {
        let terms = format!("top-up of {} for {} ms, channel", amount.0, lifetime.as_millis());
        repeatable(self.client.key(), &format!("{terms} {channel}"), async {
            let _turn = self.client.posts.lock().await;
            let (key, context) =
                SharedKey::open(self.client.key(), &self.client.node, self.client.notes).await?;
            let channel = IdKind::Channel.resolve(channel, &self.client.node).await?;
            key.resume(&format!("{terms} {channel}")).await?;
            let top_up = ChannelTopUp { channel, amount, expiry: machine_time() + lifetime };
            post(&context.ledger, Payload::ChannelTopUp(top_up)).await?;
            Ok(self.client.node.channel(channel).await?)
        })
        .await
    }

    /// The stream of an offer, and the terms of its seller with the free chunks.
    pub async fn sample(&self, offer: &ShortId) -> Result<(String, SellerTerms), Error> {
        let offer = IdKind::Offer.resolve(offer, &self.client.node).await?;
        let context = self.client.market_account().await?;
        let stream = self.client.node.offer(offer).await?.offer.stream;
        context.lock.share().await?;
        Ok((stream, sample(offer, &context.ledger).await?))
    }

    /// Locks the key and the records for quotes, purchases and refunds of one offer.
    pub async fn buyer(
        &self,
        offer: &ShortId,
        directory: &Path,
        trust: &BatchTrust,
    ) -> Result<OfferBuyer, Error> {
        let market = self.client.market_of_account(directory).await?;
        OfferBuyer::open(offer, &market, trust, self.client.notes).await
    }
}

/// The offer with the id `text`, or all offers of `seller` for the stream `text`.
pub(super) async fn select_offers(
    node: &NodeClient,
    seller: &str,
    text: &str,
) -> Result<Vec<ListedOffer>, Error> {
    let offers = offers::of_stream(node, seller, text).await?;
    if !offers.is_empty() {
        return Ok(offers.into_iter().map(|offer| offer.listed).collect());
    }
    let next = &format!("check {KEY} and `weft market list`");
    let id: ShortId = text.parse().map_err(|_| {
        Error::new(ErrorKind::NotFound, format!("{seller} has no offer of stream {text:?}"))
            .next(next)
    })?;
    let listed = node.offer(IdKind::Offer.resolve(&id, node).await?).await?;
    if listed.seller != seller {
        let cause = format!("offer {id} belongs to {}", listed.seller);
        return Err(Error::new(ErrorKind::Refused, cause).next(next));
    }
    Ok(vec![listed])
}
