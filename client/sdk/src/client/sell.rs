//! Sales of a client: sells a stream, ends offers, and claims payments.

use std::{net::TcpListener, path::Path};

use weft_api::ListedOffer;
use weft_core::tx::StreamName;
use weft_trade::{
    MarketAccount, MarketContext,
    folders::{MarketFolders, is_named},
    sell::ClaimResult,
};

use super::Client;
use crate::{
    Error, Notes, Sale, SellOptions, Seller, account::open_unlocked, advertise::Advertiser,
    session::shared_key::SharedKey,
};

/// Ports that a seller tries for `--listen HOST:0`.
const PORT_TRIES_MAX: usize = 8;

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
        let advertiser = Advertiser::new(host, &self.node, self.node.kind().await?, notes)?;
        let _turn = self.posts.lock().await;
        options.check()?;
        self.open_seller(None, options, market, &advertiser).await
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

    /// The context with the folders of the account, unless the user has `named` one.
    #[doc(hidden)]
    pub async fn market_of_account(&self, named: &Path) -> Result<MarketContext, Error> {
        if is_named(named) {
            return Ok(MarketContext::new(self.node.clone(), MarketFolders::only(named)));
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

    /// Opens key and port, for the stream `only`, or else for many streams.
    pub(super) async fn open_seller(
        &self,
        only: Option<&StreamName>,
        options: &SellOptions,
        market: MarketContext,
        advertiser: &Advertiser,
    ) -> Result<Seller, Error> {
        let account = self.market_account().await?;
        let seed = market.endpoint_seed()?;
        let mut endpoint = advertiser.open_seller(options.listen, &options.advertise, seed).await?;
        // The system can choose a UDP port whose number is taken for TCP.
        let is_chosen = options.http && options.listen.is_some_and(|listen| listen.port() == 0);
        for _ in 1..PORT_TRIES_MAX {
            let taken = endpoint.door.take_if(|door| {
                is_chosen && door.local_addr().is_ok_and(|at| TcpListener::bind(at).is_err())
            });
            let Some(door) = taken else { break };
            door.close().await;
            endpoint = advertiser.open_seller(options.listen, &options.advertise, seed).await?;
        }
        Seller::open(only, options, market, account, endpoint, advertiser.host(), self.notes).await
    }
}
