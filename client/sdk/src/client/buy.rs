//! Purchases of a client: lists offers, and buys a stream.
//!
//! Invariant: a chunk counts as received only after the program has processed its last reading.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use tokio::time::sleep;
use weft_client::host::{
    ListedOffer,
    content::{Decoded, decode},
    market::{Budget, PurchasedReading},
};
use weft_core::digest::BodyId;

use super::Client;
use crate::{
    Error, Notes,
    devices::{PAGE, for_each},
    market::{DIRECTORY_LOCKED, SPENDING_LIMIT, purchase::Purchase, trust::BatchTrust},
};

/// Time in which a cancelled purchase releases its directory.
const RELEASE_TIME: Duration = Duration::from_secs(3);

/// The limits of a purchase.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BuyOptions {
    /// The amount that all runs with one directory may spend, and the chunks to buy.
    pub budget: Budget,
    /// The directory with the records of the purchase. A later run continues from them.
    pub directory: PathBuf,
    /// A genesis or committee file. The default is that of [`Settings`](crate::Settings), or else
    /// the genesis that the node reported at first.
    pub committee: Option<PathBuf>,
}

impl BuyOptions {
    /// Buys from the next chunk on, for at most `max_spend` base units, with the directory
    /// `weft-market`.
    pub fn new(max_spend: u64) -> Self {
        Self { budget: Budget::of(max_spend), directory: "weft-market".into(), committee: None }
    }
}

/// A paid reading, verified against the ledger.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BoughtReading {
    /// Time, content and values: one entry, or one per time of a SenML pack.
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
}

/// A running purchase.
pub struct BoughtStream {
    /// `None` after the spending limit.
    purchase: Option<Purchase>,
    stream: String,
    issuer: String,
    notes: Notes,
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

    /// Buys a stream from its seller. `offer` is the id of the offer, or its first digits.
    pub async fn buy(&self, offer: &str, options: &BuyOptions) -> Result<BoughtStream, Error> {
        let kind = self.node.tips().await?.kind;
        let mut purchase = end_at_limit(self.open_purchase(offer, options).await, self.notes)?;
        let (mut stream, mut issuer) = Default::default();
        if let Some(purchase) = &mut purchase {
            purchase.ends_at_limit = true;
            let offer = &purchase.stream.listing().offer;
            stream = offer.stream.as_str().to_owned();
            issuer = offer.source.text(kind);
        }
        Ok(BoughtStream { purchase, stream, issuer, notes: self.notes })
    }

    async fn open_purchase(&self, offer: &str, options: &BuyOptions) -> Result<Purchase, Error> {
        let offer = offer.parse().map_err(|error| Error::usage(error).during("offer"))?;
        let context = self.market(&options.directory);
        let trust = BatchTrust { committee: options.committee.clone(), trust_node: false };
        let _turn = self.posts.lock().await;
        let start = Instant::now();
        loop {
            match Purchase::open(&offer, options.budget, &context, &trust, self.notes).await {
                Err(error)
                    if error.code() == Some(DIRECTORY_LOCKED) && start.elapsed() < RELEASE_TIME =>
                {
                    sleep(RELEASE_TIME / 30).await;
                }
                opened => return opened,
            }
        }
    }
}

impl BoughtStream {
    /// Confirms the previous reading, and returns the next one. Returns `None` at the spending
    /// limit, and after the wanted readings. The next run repeats a chunk that was not confirmed.
    pub async fn next(&mut self) -> Result<Option<BoughtReading>, Error> {
        let Some(purchase) = &mut self.purchase else { return Ok(None) };
        let next = end_at_limit(purchase.next().await, self.notes)?.flatten();
        let Some(PurchasedReading { chunk, place, batch, reading, .. }) = next else {
            self.purchase = None;
            return Ok(None);
        };
        let time_ms = reading.time.as_millis();
        Ok(Some(BoughtReading {
            decoded: decode(&self.stream, reading.content_type, &reading.bytes, time_ms),
            stream: self.stream.clone(),
            issuer: self.issuer.clone(),
            body: batch,
            chunk,
            place,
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
