//! Rules of offers with details: a listing with a description, and the update of a listing.
//!
//! Invariant: the bond of the listing includes the bond of its description.

use bytes::Bytes;

use super::{super::changeset::Changeset, listing};
use crate::{
    market::{
        details::OfferDetails,
        objects::Listing,
        terms::{description_bond, may_expire, offer_bond},
    },
    object::{Object, ObjectKey},
    outcome::Outcome,
    tx::{DescribedOffer, OfferUpdate},
    units::Amount,
};

pub(in super::super) fn list(
    described: &DescribedOffer,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let bond = offer_bond(set.dust);
    let listing = Listing { id: set.id, seller: set.issuer, bond, offer: described.offer.clone() };
    let details = OfferDetails { is_net: described.is_net, ..OfferDetails::default() };
    store(listing, details, &described.description, set)?;
    set.debit(set.issuer, bond)
}

pub(in super::super) fn update(
    update: &OfferUpdate,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let before = listing(&update.offer, set.now, set.tables)?;
    if before.seller != set.issuer {
        return Err(Outcome::NotYours);
    }
    let details = match set.get(&ObjectKey::offer_details(&before.id)) {
        Some(Object::OfferDetails(details)) => details,
        _ => OfferDetails::default(),
    };
    let revision = details.revision.checked_add(1).filter(|_| details.revision == update.revision);
    let details = OfferDetails { revision: revision.ok_or(Outcome::OfferDiffers)?, ..details };
    let offer = update.applied_to(before.offer);
    store(Listing { offer, ..before }, details, &update.description, set)
}

/// Writes an offer with a new description, whose bond replaces the one in `details`.
fn store(
    mut listing: Listing,
    details: OfferDetails,
    description: &Bytes,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    if !may_expire(listing.offer.expiry, set.now) {
        return Err(Outcome::BadExpiry);
    }
    // A renewal needs no money, also after the minimum balance has risen.
    let is_same = details.description == *description;
    let bond = if is_same { details.bond } else { description_bond(set.dust, description.len()) };
    set.credit(set.issuer, details.bond);
    set.debit(set.issuer, bond)?;
    listing.bond = Amount((listing.bond.0 - details.bond.0).saturating_add(bond.0));
    let details = OfferDetails { bond, description: description.clone(), ..details };
    set.set(ObjectKey::offer_details(&listing.id), Some(Object::OfferDetails(details)));
    set.set(ObjectKey::listing(&listing.id), Some(Object::Listing(listing)));
    Ok(())
}
