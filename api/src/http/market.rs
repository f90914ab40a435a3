//! Offers and payment channels on the ledger.

use weft_core::digest::BodyId;

use super::{NodeClient, id_paging, present};
use crate::{
    ChannelPage, ClientError, Currency, DetailedOffer, LedgerChannel, ListedOffer, MarketPage,
    OwnPayments, lookups::OfferPage, offer_search::OfferSearch,
};

impl NodeClient {
    /// Returns at most `limit` (1 to 1,000) offers after the cursor `after`, which is the `next` of
    /// the previous page. Filters by stream name and seller, if given.
    pub async fn offers(
        &self,
        after: Option<&str>,
        limit: u16,
        stream: Option<&str>,
        seller: Option<&str>,
    ) -> Result<MarketPage<ListedOffer>, ClientError> {
        let MarketPage { items, next } = self.detailed_offers(after, limit, stream, seller).await?;
        Ok(MarketPage { items: items.into_iter().map(|offer| offer.listed).collect(), next })
    }

    /// Returns the page of [`Self::offers`] with revisions and descriptions.
    pub async fn detailed_offers(
        &self,
        after: Option<&str>,
        limit: u16,
        stream: Option<&str>,
        seller: Option<&str>,
    ) -> Result<MarketPage<DetailedOffer>, ClientError> {
        let mut query = id_paging(after, limit);
        query.extend(stream.map(|stream| ("stream", stream.to_owned())));
        query.extend(seller.map(|seller| ("seller", seller.to_owned())));
        self.offer_page(&query).await
    }

    /// Returns a page of the offers that `search` selects, each with its activity.
    pub async fn search_offers(
        &self,
        after: Option<&str>,
        limit: u16,
        search: &OfferSearch,
    ) -> Result<MarketPage<DetailedOffer>, ClientError> {
        let given = [
            ("q", Some(search.words.clone()).filter(|words| !words.is_empty())),
            ("unit", search.unit.clone()),
            ("near", search.near.map(|area| area.to_string())),
            ("pattern", search.pattern.as_ref().map(ToString::to_string)),
            ("stream", search.stream.clone()),
            ("seller", search.seller.clone()),
            ("activity", Some("true".to_owned())),
        ];
        let mut query = id_paging(after, limit);
        query.extend(present(given));
        self.offer_page(&query).await
    }

    async fn offer_page(
        &self,
        query: &[(&'static str, String)],
    ) -> Result<MarketPage<DetailedOffer>, ClientError> {
        let answer: OfferPage = self.json(&["v1", "market", "offers"], query).await?;
        Ok(MarketPage { items: answer.offers, next: answer.next })
    }

    /// Returns a listed offer. Fails with status 404 if the offer is not listed.
    pub async fn offer(&self, id: BodyId) -> Result<ListedOffer, ClientError> {
        Ok(self.detailed_offer(id).await?.listed)
    }

    /// Returns the offer of [`Self::offer`] with its revision and its description.
    pub async fn detailed_offer(&self, id: BodyId) -> Result<DetailedOffer, ClientError> {
        self.json(&["v1", "market", "offers", &id.to_string()], &[]).await
    }

    /// Returns an open or ended channel. Fails with status 404 if the node does not know it.
    pub async fn channel(&self, id: BodyId) -> Result<LedgerChannel, ClientError> {
        self.json(&["v1", "market", "channels", &id.to_string()], &[]).await
    }

    /// Returns at most `limit` (1 to 1,000) open channels of the account at `address`, as payer or
    /// payee, after the cursor `after`, which is the `next` of the previous page.
    pub async fn channels(
        &self,
        address: &str,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<LedgerChannel>, ClientError> {
        let query = id_paging(after, limit);
        let answer: ChannelPage =
            self.json(&["v1", "accounts", address, "channels"], &query).await?;
        Ok(MarketPage { items: answer.channels, next: answer.next })
    }

    /// Returns the name of the base unit and the way to get some. Both only add to texts for
    /// people, so they are missing if the request fails.
    pub async fn currency(&self) -> Currency {
        let stated: Result<Currency, _> = self.json(&["v1", "market", "currency"], &[]).await;
        stated.unwrap_or_default().checked()
    }

    /// Returns the bodies of a commit that have moved the money of the account whose token this
    /// client has. Only a site has this route.
    #[doc(hidden)]
    pub async fn own_payments(&self, commit: u64) -> Result<Vec<BodyId>, ClientError> {
        let path = ["v1", "market", "payments", &commit.to_string()];
        self.json(&path, &[]).await.map(|answer: OwnPayments| answer.bodies)
    }

    /// Returns the index of the oldest commit that the node keeps; 1 for a complete history.
    pub async fn lowest_commit(&self) -> Result<u64, ClientError> {
        let status: serde_json::Value = self.json(&["v1", "status"], &[]).await?;
        Ok(status.pointer("/finality/lowest").and_then(serde_json::Value::as_u64).unwrap_or(1))
    }
}
