//! Sales of a client: sells a stream, ends offers, and claims payments.

use std::path::Path;

use weft_api::ListedOffer;
use weft_trade::{
    MarketAccount, MarketContext,
    folders::{MarketFolders, is_named},
    sell::ClaimResult,
};

use super::Client;
use crate::{
    Error, Notes, Sale, SellOptions, Seller, account::open_unlocked, session::shared_key::SharedKey,
};

impl Client {
    /// Offers a stream, which locks a bond until the offer ends, and serves its buyers.
    ///
    /// A later sale of the stream keeps each term that it does not set. With the same price and
    /// unit, it continues the offer and its channels.
    pub async fn sell(&self, stream: &str, options: &SellOptions) -> Result<Sale, Error> {
        self.internal().sell(stream, options, true).await
    }

    /// Opens a seller for many streams, which share one port, one store and their transactions.
    pub async fn seller(&self, options: &SellOptions) -> Result<Seller, Error> {
        let market = self.market_of_account(&options.directory).await?.of_seller();
        let host = self.settings.advertise.as_deref();
        // A site states its addresses itself.
        let notes = if options.is_site { Notes::NONE } else { self.notes };
        let advertiser = Seller::advertiser(&market, host, notes).await?;
        let _turn = self.posts.lock().await;
        Seller::open(None, options, &market, advertiser, self.notes).await
    }

    /// Ends an own offer by its id, or all own offers of a stream by its name. Their bonds return.
    pub async fn end_offer(&self, offer: &str) -> Result<Vec<ListedOffer>, Error> {
        let mut ended = Vec::new();
        self.internal().end_offers(offer, &mut ended).await?;
        Ok(ended)
    }

    /// Claims the payments of a sale that did not stop. `directory` is that of its [`SellOptions`].
    /// A running sale claims its payments by itself.
    pub async fn claim(&self, directory: &Path) -> Result<Vec<ClaimResult>, Error> {
        let mut claimed = Vec::new();
        self.internal().claim(directory, None, &mut claimed).await?;
        Ok(claimed)
    }

    /// The context with exactly this directory.
    pub(crate) fn market(&self, directory: &Path) -> MarketContext {
        MarketContext::new(self.node.clone(), MarketFolders::only(directory))
    }

    /// The context with the folders of the account, unless the user has `named` one.
    pub(crate) async fn market_of_account(&self, named: &Path) -> Result<MarketContext, Error> {
        if is_named(named) {
            return Ok(self.market(named));
        }
        let network = self.node.constants().await?;
        let address = open_unlocked(self.key(), self.notes)?.0.text(network.kind);
        let folders = MarketFolders::of_account(named, network.genesis, &address)?;
        Ok(MarketContext::new(self.node.clone(), folders))
    }

    /// Locks the key, and connects its account to the node.
    #[doc(hidden)]
    pub async fn market_account(&self) -> Result<MarketAccount, Error> {
        Ok(SharedKey::open(self.key(), &self.node, self.notes).await?.1)
    }
}
