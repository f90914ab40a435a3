//! Offers: searches them, and selects those of a seller.

use weft_api::{DetailedOffer, ListedOffer, NodeClient, codes, offer_search::OfferSearch};
use weft_core::tx::StreamName;
use weft_text::{argument::KEY, ids::ShortId};

use crate::{
    Error, ErrorKind, Notes,
    devices::{PAGE, for_each},
    ids::IdKind,
};

/// All offers that `search` selects. With an area, the nearest one is first.
pub(crate) async fn search(
    node: &NodeClient,
    search: &OfferSearch,
) -> Result<Vec<DetailedOffer>, Error> {
    let mut offers = Vec::new();
    let page =
        async |after: Option<String>| node.search_offers(after.as_deref(), PAGE, search).await;
    for_each(page, |offer| {
        offers.push(offer);
        Ok(())
    })
    .await?;
    if let Some(area) = search.near {
        let km =
            |offer: &DetailedOffer| offer.described().1.place.map(|it| area.centre.distance_km(it));
        offers.sort_by_cached_key(|offer| km(offer).map(f64::to_bits));
    }
    Ok(offers)
}

/// The listed offers of `seller` for `stream`.
pub(super) async fn of_stream(
    node: &NodeClient,
    seller: &str,
    stream: &str,
) -> Result<Vec<DetailedOffer>, Error> {
    let mut offers = Vec::new();
    if StreamName::parse(stream).is_err() {
        return Ok(offers);
    }
    let own = async |after: Option<String>| {
        node.detailed_offers(after.as_deref(), PAGE, Some(stream), Some(seller)).await
    };
    for_each(own, |listed| {
        offers.push(listed);
        Ok(())
    })
    .await?;
    Ok(offers)
}

/// Names each offer of `before` that the start of a sale has ended.
pub(super) async fn report_ended(node: &NodeClient, before: Vec<DetailedOffer>, notes: Notes) {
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

/// The offer with the id `text`, or all offers of `seller` for the stream `text`.
pub(crate) async fn select(
    node: &NodeClient,
    seller: &str,
    text: &str,
) -> Result<Vec<ListedOffer>, Error> {
    let offers = of_stream(node, seller, text).await?;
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
