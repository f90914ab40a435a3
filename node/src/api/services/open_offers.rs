//! Open offers: the content that a buyer gets without a reader token, with `api.open_offers`.
//!
//! Invariant: only an offer of its own issuer opens a sealed batch, and nothing opens a whole
//! bundle. So the offer of a stranger opens no stream with the same name.

use weft_core::{digest::BodyId, machine::Archive, tx::Body};

use crate::api::{context::Api, http::problem::ApiResult};

/// Offers of one stream name that a request examines. Each one has locked a bond.
const OFFERS_MAX: usize = 1_024;

impl Api {
    /// Whether `body`, or that member of it, is a sealed batch which its issuer offers for sale.
    pub(crate) async fn is_open_to_buyers(
        &self,
        body: &Body,
        member: Option<u16>,
    ) -> ApiResult<bool> {
        if !self.opens_offers {
            return Ok(false);
        }
        let reading = body.readings().find(|reading| reading.member == member);
        let Some(batch) = reading.filter(|reading| reading.data.sealed_batch().is_some()) else {
            return Ok(false);
        };
        let stream = batch.data.stream.id();
        let issuer = body.issuer;
        self.read(move |store| {
            let archive = Archive::new(store);
            let offers = archive.offers(Some((stream, BodyId::ZERO)), OFFERS_MAX);
            let of_stream = offers.iter().take_while(|(offered, _)| *offered == stream);
            let mut listings = of_stream.filter_map(|(_, id)| archive.listing(id));
            listings.any(|listing| listing.seller == issuer && listing.offer.source == issuer)
        })
        .await
    }
}
