//! Terms of a subscription: its budget, its highest price, and the offers that these admit.

use std::collections::BTreeMap;

use weft_core::{digest::BodyId, market::terms::Unit, units::Amount};

/// Maximum number of followed streams, each of which takes a connection to the seller. Further
/// streams are reported and left out.
pub const STREAMS_MAX: usize = 500;

/// The limits that the buyer has set.
#[derive(Clone, Copy, Debug)]
pub struct SubscriptionTerms {
    /// Maximum of the payments of a month and all deposits together.
    pub budget: Amount,
    /// Highest price of one `unit`.
    pub max_price: Amount,
    /// Unit of the highest price.
    pub unit: Unit,
}

/// A listed offer of the seller whose stream has the pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfferTerms {
    /// Id of the offer.
    pub id: BodyId,
    /// Name of the stream.
    pub stream: String,
    /// Address of the account that seals the chunks.
    pub source: String,
    /// Price of one `unit`.
    pub price: Amount,
    /// Unit as on the ledger, where a net reading is a reading. `None` if the unit is unknown.
    pub unit: Option<Unit>,
}

/// A budget that cannot open a channel for each stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the budget of {budget} is below {needed}, the sum of the minimum deposits (streams: \
     {streams}); nothing was locked"
)]
pub struct BudgetTooLow {
    /// The budget.
    pub budget: Amount,
    /// Sum of the minimum deposits.
    pub needed: Amount,
    /// Number of streams within the highest price.
    pub streams: usize,
}

impl SubscriptionTerms {
    /// Checks at the start that the budget covers the minimum deposit of each admitted stream.
    pub fn check(&self, offers: &[OfferTerms], deposit_min: Amount) -> Result<(), BudgetTooLow> {
        let mut best = self.best_offers(offers);
        best.retain(|offer| self.admits(offer));
        best.truncate(STREAMS_MAX);
        let deposits = best.iter().map(|offer| offer.price.max(deposit_min).0);
        let needed = Amount(deposits.fold(0, u64::saturating_add)).max(deposit_min);
        if needed > self.budget {
            return Err(BudgetTooLow { budget: self.budget, needed, streams: best.len() });
        }
        Ok(())
    }

    /// Whether the price of `offer` can be compared with the highest price. A chunk has at least
    /// one of each unit, so its price is an upper bound for all of them.
    pub(super) fn is_comparable(&self, offer: &OfferTerms) -> bool {
        offer.unit == Some(self.unit) || offer.unit == Some(Unit::Chunk)
    }

    pub(super) fn admits(&self, offer: &OfferTerms) -> bool {
        self.is_comparable(offer) && offer.price <= self.max_price
    }

    /// The cheapest offer of each stream, in the order of the names.
    pub(super) fn best_offers<'a>(&self, offers: &'a [OfferTerms]) -> Vec<&'a OfferTerms> {
        let rank = |offer: &OfferTerms| (!self.is_comparable(offer), offer.price, offer.id);
        let mut streams = BTreeMap::new();
        for offer in offers {
            let best = streams.entry(offer.stream_key()).or_insert(offer);
            if rank(offer) < rank(best) {
                *best = offer;
            }
        }
        streams.into_values().collect()
    }
}

impl OfferTerms {
    /// Equal for all offers that sell the same chunks.
    pub fn stream_key(&self) -> (&str, &str) {
        (&self.stream, &self.source)
    }
}
