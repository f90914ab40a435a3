//! Internal operations of sellers and buyers. Each `directory` has their records, and an empty
//! one stands for the folders of the account.

use std::path::Path;

use weft_api::{LedgerChannel, ListedOffer, NodeClient, content::signed::Demand, machine_time};
use weft_core::{
    time::Span,
    tx::{ChannelTopUp, OfferEnd, Payload},
    units::Amount,
};
use weft_text::{argument::KEY, ids::ShortId};
use weft_trade::{
    buy::{OfferBuyer, withdraw},
    context::seller_dirs,
    ledger::post,
    offers,
    sell::{ClaimResult, claim},
};

use super::Internal;
use crate::{
    BuyOptions, Error, ErrorKind,
    ids::IdKind,
    session::{shared_key::SharedKey, unanswered::repeatable},
};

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

    /// As the buyer, ends a channel: within a day, and at once if its seller answers.
    pub async fn withdraw_channel(
        &self,
        directory: &Path,
        channel: &ShortId,
    ) -> Result<LedgerChannel, Error> {
        let market = self.client.market_of_account(directory).await?;
        let channel = IdKind::Channel.resolve(channel, &market.node).await?;
        let _turn = self.client.posts.lock().await;
        let account = self.client.market_account().await?;
        withdraw(channel, &market, account, self.client.notes).await?;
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

    /// Locks the key and the records for quotes, purchases and refunds of one offer.
    pub async fn buyer(
        &self,
        offer: &ShortId,
        options: &BuyOptions,
        demand: Option<Demand>,
    ) -> Result<OfferBuyer, Error> {
        let market = self.client.market_of_account(&options.directory).await?;
        let offer = IdKind::Offer.resolve(offer, &market.node).await?;
        let account = self.client.market_account().await?;
        OfferBuyer::open(offer, options, demand, &market, account, self.client.notes).await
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
