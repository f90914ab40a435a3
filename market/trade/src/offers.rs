//! Offers: searches them, and selects those of a seller.

use weft_api::{DetailedOffer, NodeClient, codes, offer_search::OfferSearch, pages::collect};
use weft_core::tx::StreamName;
use weft_text::{Error, Notes};

use crate::PAGE;

/// All offers that `search` selects. With an area, the nearest one is first.
pub async fn search(node: &NodeClient, search: &OfferSearch) -> Result<Vec<DetailedOffer>, Error> {
    let page =
        async |after: Option<String>| node.search_offers(after.as_deref(), PAGE, search).await;
    let mut offers = collect(page).await?;
    if let Some(area) = search.near {
        let km =
            |offer: &DetailedOffer| offer.described().1.place.map(|it| area.centre.distance_km(it));
        offers.sort_by_cached_key(|offer| km(offer).map(f64::to_bits));
    }
    Ok(offers)
}

/// The listed offers of `seller` for `stream`.
pub async fn of_stream(
    node: &NodeClient,
    seller: &str,
    stream: &str,
) -> Result<Vec<DetailedOffer>, Error> {
    if StreamName::parse(stream).is_err() {
        return Ok(Vec::new());
    }
    let own = async |after: Option<String>| {
        node.detailed_offers(after.as_deref(), PAGE, Some(stream), Some(seller)).await
    };
    Ok(collect(own).await?)
}

/// Names each offer of `before` that the start of a sale has ended.
pub(crate) async fn report_ended(node: &NodeClient, before: Vec<DetailedOffer>, notes: Notes) {
    for earlier in before {
        let id = earlier.listed.id;
        if node.offer(id).await.is_err_and(|error| error.has_code(codes::NOT_FOUND)) {
            notes.note(&format!(
                "note: offer {id} has ended, because its terms differ, such as price, unit or size \
                 of a chunk; its buyers must buy the new offer"
            ));
        }
    }
}
