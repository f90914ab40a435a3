//! JSON representation of market payloads.
//!
//! Amounts are decimal strings in base units, since they can exceed the integers of JSON. Times are
//! ledger times in ms since the Unix epoch.

use data_encoding::HEXLOWER;
use weft_api::{ChannelTerms, OfferTerms};
use weft_core::{
    address::NetworkKind,
    market::details::OfferDetails,
    tx::{ChannelOpen, Offer},
};

pub(crate) fn offer_terms(offer: &Offer, kind: NetworkKind) -> OfferTerms {
    OfferTerms {
        stream: offer.stream.to_string(),
        source: offer.source.text(kind),
        title: offer.title.as_str().to_owned(),
        unit: offer.unit.name().to_owned(),
        price: offer.price.0,
        sample_readings: offer.sample.readings,
        sample_delay_s: offer.sample.delay_s,
        endpoint: offer.endpoint,
        addresses: offer.addresses.clone(),
        terms: (offer.terms != [0; 32]).then(|| HEXLOWER.encode(&offer.terms)),
        expiry: offer.expiry.as_millis(),
    }
}

/// Names the net reading, on which a buyer that does not know this unit fails in time.
pub(crate) fn net_if(mut terms: OfferTerms, is_net: bool) -> OfferTerms {
    if is_net {
        terms.unit = OfferDetails::NET_UNIT.to_owned();
    }
    terms
}

pub(crate) fn channel_terms(open: &ChannelOpen, kind: NetworkKind) -> ChannelTerms {
    ChannelTerms {
        offer: open.offer,
        payee: open.payee.text(kind),
        deposit: open.deposit.0,
        price: open.price.0,
        length: open.length,
        salt: open.salt,
        root: open.root,
        expiry: open.expiry.as_millis(),
        grace_ms: open.grace.as_millis(),
    }
}
