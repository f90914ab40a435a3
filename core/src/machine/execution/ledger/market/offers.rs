//! Rules of offers: listing an offer locks a bond, and ending it returns the bond.

use alloc::vec;

use super::{MarketContext, MarketEffect, ObjectChange, listing, owned};
use crate::{
    machine::interface::Tables,
    market::{
        objects::Listing,
        terms::{may_expire, offer_bond},
    },
    outcome::Outcome,
    tx::{Offer, OfferEnd},
};

pub(super) fn list(context: MarketContext<'_>, offer: &Offer) -> Result<MarketEffect, Outcome> {
    if !may_expire(offer.expiry, context.at.time) {
        return Err(Outcome::BadExpiry);
    }
    let bond = offer_bond(context.dust);
    let listing = Listing { id: context.id, seller: *context.by, bond, offer: offer.clone() };
    let object = ObjectChange::listing(None, Some(listing));
    Ok(MarketEffect { locks: bond, object, ..MarketEffect::default() })
}

pub(super) fn end(
    context: MarketContext<'_>,
    end: &OfferEnd,
    tables: &Tables<'_>,
) -> Result<MarketEffect, Outcome> {
    let listing = listing(&end.offer, context.at.time, tables)?;
    owned(&listing.seller, context)?;
    let pays = vec![(listing.seller, listing.bond)];
    Ok(MarketEffect {
        pays,
        object: ObjectChange::listing(Some(listing), None),
        ..MarketEffect::default()
    })
}
