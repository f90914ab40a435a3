//! Catalogue of a subscription: the listed offers of its seller whose streams have its pattern.

use std::time::Duration;

use futures_util::{Stream, stream};
use tokio::time::sleep;
use weft_api::{ListedOffer, NodeClient, StreamFilter, pages::try_for_each};
use weft_core::{address::NetworkKind, market::objects::Listing, units::Amount};
use weft_market::subscription::OfferTerms;
use weft_text::Error;

use crate::PAGE;

/// Pause between two searches. A stream that is found late loses no reading.
const SEARCH_PAUSE: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Catalogue {
    pub(super) node: NodeClient,
    /// Address of the seller.
    pub(super) seller: String,
    pub(super) pattern: StreamFilter,
}

/// The result of one search.
pub(super) struct ListedTerms {
    pub(super) offers: Vec<OfferTerms>,
    pub(super) deposit_min: Amount,
}

impl Catalogue {
    pub(super) async fn search(&self) -> Result<ListedTerms, Error> {
        let page = |after: Option<String>| async move {
            self.node.offers(after.as_deref(), PAGE, None, Some(&self.seller)).await
        };
        let mut offers = Vec::new();
        let keep = |ListedOffer { id, seller, offer, .. }| {
            if seller == self.seller && self.pattern.matches(&offer.stream) {
                let unit = offer.ledger_unit();
                let price = Amount(offer.price);
                offers.push(OfferTerms {
                    id,
                    stream: offer.stream,
                    source: offer.source,
                    price,
                    unit,
                });
            }
            Ok::<_, Error>(())
        };
        try_for_each(page, keep).await?;
        let deposit_min = self.node.network().await?.config.decoded().params.dust;
        Ok(ListedTerms { offers, deposit_min })
    }

    /// Searches again and again, each time after a pause.
    pub(super) fn follow(self) -> impl Stream<Item = Result<ListedTerms, Error>> + Send {
        stream::unfold(self, |catalogue| async move {
            sleep(SEARCH_PAUSE).await;
            Some((catalogue.search().await, catalogue))
        })
    }
}

pub(super) fn terms_of(Listing { id, offer, .. }: &Listing, kind: NetworkKind) -> OfferTerms {
    OfferTerms {
        id: *id,
        stream: offer.stream.as_str().to_owned(),
        source: offer.source.text(kind),
        price: offer.price,
        unit: Some(offer.unit),
    }
}
