//! Offers with details: updates, the bond of a description, and the net reading.

use super::{super::super::market, *};
use crate::{
    market::details::OfferDetails,
    tx::{DescribedOffer, Offer, OfferEnd, OfferUpdate, Title},
};

pub(super) fn plain(expiry: u64) -> Offer {
    market::offer("s", 5, expiry).offer().unwrap().clone()
}

pub(super) fn revised(offer: BodyId, revision: u32, expiry: u64, description: usize) -> Payload {
    let Offer { sample, endpoint, addresses, expiry, .. } = plain(expiry);
    let title = Title::parse("corrected").unwrap();
    let description = vec![b'd'; description].into();
    let update =
        OfferUpdate { offer, revision, title, sample, endpoint, addresses, expiry, description };
    Payload::OfferUpdate(update.into())
}

pub(super) fn described(expiry: u64, description: usize) -> Payload {
    let description = vec![b'd'; description].into();
    Payload::DescribedOffer(
        DescribedOffer { offer: plain(expiry), is_net: true, description }.into(),
    )
}

#[test]
fn an_update_replaces_one_revision_and_keeps_id_and_price() {
    let mut net = Network::upgraded();
    let id = net.run(SELLER, Payload::Offer(plain(DAY))).unwrap();
    net.change_config(|config| config.protocol = PROTOCOL_BUNDLES);
    assert_eq!(net.outcome(BUYER, revised(id, 0, 2 * DAY, 0)), Outcome::NotYours);
    assert_eq!(net.outcome(SELLER, revised(id, 0, 400 * DAY, 0)), Outcome::BadExpiry);
    net.run(SELLER, revised(id, 0, 2 * DAY, 0)).unwrap();
    assert_eq!(net.outcome(SELLER, revised(id, 0, 3 * DAY, 0)), Outcome::OfferDiffers);
    net.wait(DAY);
    let offer = net.archive().listing(&id).unwrap().offer;
    assert_eq!(offer, Offer { title: Title::parse("corrected").unwrap(), ..plain(2 * DAY) });
    net.wait(DAY);
    assert_eq!(net.outcome(SELLER, revised(id, 1, 3 * DAY, 0)), Outcome::NoOffer);
    assert_eq!(net.archive().offer_details(&id), OfferDetails::default());
    assert_eq!(net.balance(SELLER), START);
}

#[test]
fn a_description_has_a_bond_and_leaves_with_its_offer() {
    let mut net = Network::newest();
    let id = net.run(SELLER, described(DAY, 1_024)).unwrap();
    assert_eq!(net.balance(SELLER), START - 140);
    net.run(SELLER, revised(id, 0, DAY, 1)).unwrap();
    assert_eq!(net.balance(SELLER), START - 110);
    assert!(net.archive().offer_details(&id).is_net);
    net.run(SELLER, Payload::OfferEnd(OfferEnd { offer: id })).unwrap();
    assert_eq!(net.archive().object(&ObjectKey::offer_details(&id)), None);
    assert_eq!(net.balance(SELLER), START);
    assert!(Payload::from_bytes(&described(DAY, 1_025).to_bytes()).is_err());
}
