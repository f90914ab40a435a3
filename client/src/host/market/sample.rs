//! Free samples of an offer.

use weft_core::{digest::BodyId, market::batch::SealLevel};
use weft_market::drive::{Ledger as _, SellerTerms, request_terms};

use super::{BuyerEndpoint, HttpLedger, MarketError};

/// Requests terms and sample readings from the seller of `offer`, and verifies them against the
/// ledger.
pub async fn sample(offer: BodyId, ledger: &HttpLedger) -> Result<SellerTerms, MarketError> {
    let listing = ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
    let caller = BuyerEndpoint::open().await?;
    Ok(request_terms(ledger, &*caller, &listing, SealLevel::Gateway, true).await?)
}
