//! JSON representation of market payloads.
//!
//! Amounts are decimal strings in base units, since they can exceed the integers of JSON. Times are
//! ledger times in ms since the Unix epoch.

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_client::host::{ChannelTerms, OfferTerms};
use weft_core::{
    address::NetworkKind,
    market::details::OfferDetails,
    tx::{
        ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim, Offer,
        OfferEnd,
    },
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

/// End of an offer.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = OfferNamed))]
pub(crate) struct OfferReference {
    /// Offer id.
    offer: String,
}

impl OfferReference {
    pub(crate) fn of(end: &OfferEnd) -> Self {
        Self { offer: end.offer.to_string() }
    }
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

/// Change of a payment channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = TopUpSaid))]
pub(crate) struct TopUpPayload {
    /// Channel id.
    channel: String,
    /// Addition to the deposit.
    amount: String,
    /// New expiry, if it is later than the current one.
    expiry: u64,
}

impl TopUpPayload {
    pub(crate) fn of(more: &ChannelTopUp) -> Self {
        Self {
            channel: more.channel.to_string(),
            amount: more.amount.to_string(),
            expiry: more.expiry.as_millis(),
        }
    }
}

/// Claim of paid ticks.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ClaimSaid))]
pub(crate) struct ClaimPayload {
    /// Channel id.
    channel: String,
    /// Number of paid ticks.
    ticks: u32,
    /// Element of the hash chain that proves the payment, in hexadecimal.
    word: String,
}

impl ClaimPayload {
    pub(crate) fn of(ChannelClaim { channel, claim }: &ChannelClaim) -> Self {
        let Claim { index, word, .. } = claim;
        Self { channel: channel.to_string(), ticks: *index, word: word.to_string() }
    }
}

/// End of a channel by the payee.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = CloseSaid))]
pub(crate) struct ClosePayload {
    /// Channel id.
    channel: String,
    /// Number of paid ticks, if the message contains a claim.
    #[serde(skip_serializing_if = "Option::is_none")]
    ticks: Option<u32>,
}

impl ClosePayload {
    pub(crate) fn of(close: &ChannelClose) -> Self {
        let ticks = close.claim.as_ref().map(|claim| claim.index);
        Self { channel: close.channel.to_string(), ticks }
    }
}

/// Request of the payer to end a channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ChannelNamed))]
pub(crate) struct ChannelReference {
    /// Channel id.
    channel: String,
}

impl ChannelReference {
    pub(crate) fn of(wish: &ChannelWithdraw) -> Self {
        Self { channel: wish.channel.to_string() }
    }
}
