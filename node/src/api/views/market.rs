//! JSON representation of market payloads.
//!
//! Amounts are decimal strings in base units, since they can exceed the integers of JSON. Times are
//! ledger times in ms since the Unix epoch.

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    market::details::OfferDetails,
    tx::{
        ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw, Claim, Offer,
        OfferEnd,
    },
};

/// Offer of a stream.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = OfferSaid))]
pub(crate) struct OfferPayload {
    /// Stream name.
    stream: String,
    /// Address that publishes the sealed batches of the stream.
    source: String,
    /// Title for people.
    title: String,
    /// Unit of a tick: `reading`, `24-bytes`, `chunk`, `minute` or `net-reading`.
    unit: &'static str,
    /// Price of a tick.
    price: String,
    /// Number of free sample readings; 0 if there are none.
    sample_readings: u16,
    /// Minimum age of the samples, in seconds.
    sample_delay_s: u32,
    /// Node id that the seller proves.
    endpoint: String,
    /// Addresses of the seller, best first.
    addresses: Vec<String>,
    /// Digest of the terms of use in hexadecimal, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    terms: Option<String>,
    /// Time until which the offer is listed.
    expiry: u64,
}

impl OfferPayload {
    pub(crate) fn of(offer: &Offer, kind: NetworkKind) -> Self {
        Self {
            stream: offer.stream.to_string(),
            source: offer.source.text(kind),
            title: offer.title.as_str().to_owned(),
            unit: offer.unit.name(),
            price: offer.price.to_string(),
            sample_readings: offer.sample.readings,
            sample_delay_s: offer.sample.delay_s,
            endpoint: offer.endpoint.to_string(),
            addresses: offer.addresses.iter().map(ToString::to_string).collect(),
            terms: (offer.terms != [0; 32]).then(|| HEXLOWER.encode(&offer.terms)),
            expiry: offer.expiry.as_millis(),
        }
    }

    /// Names the net reading, on which a buyer that does not know this unit fails in time.
    pub(crate) fn net_if(self, is_net: bool) -> Self {
        Self { unit: if is_net { OfferDetails::NET_UNIT } else { self.unit }, ..self }
    }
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

/// Terms of a payment channel.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = OpenSaid))]
pub(crate) struct ChannelTerms {
    /// Offer id.
    offer: String,
    /// Address of the payee.
    payee: String,
    /// Locked deposit.
    deposit: String,
    /// Price of a tick.
    price: String,
    /// Length of the hash chain, in ticks.
    length: u32,
    /// Salt of the hash chain, in hexadecimal.
    salt: String,
    /// Root of the hash chain, in hexadecimal.
    root: String,
    /// End of the planned use.
    expiry: u64,
    /// Time after `expiry` during which claims are accepted, in ms.
    grace_ms: u64,
}

impl ChannelTerms {
    pub(crate) fn of(open: &ChannelOpen, kind: NetworkKind) -> Self {
        Self {
            offer: open.offer.to_string(),
            payee: open.payee.text(kind),
            deposit: open.deposit.to_string(),
            price: open.price.to_string(),
            length: open.length,
            salt: open.salt.to_string(),
            root: open.root.to_string(),
            expiry: open.expiry.as_millis(),
            grace_ms: open.grace.as_millis(),
        }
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
