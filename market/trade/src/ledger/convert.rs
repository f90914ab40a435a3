//! Conversion of node API responses to the types of `weft-market`.
//!
//! Invariant: a response that cannot be parsed completely is an error of the node.

use weft_api::{ChannelState, ClientError, LedgerChannel, ListedOffer};
use weft_core::{
    address::{Address, NetworkKind},
    digest::TxId,
    market::{
        objects::{Channel, Listing},
        terms::Sample,
    },
    time::{Span, Time},
    tx::{ChannelOpen, Offer, StreamName, Title},
    units::Amount,
};

/// Converts an open channel; `None` for an ended one.
pub(crate) fn channel(
    shown: LedgerChannel,
    kind: NetworkKind,
) -> Result<Option<Channel>, ClientError> {
    if matches!(shown.state, ChannelState::Closed | ChannelState::Expired) {
        return Ok(None);
    }
    let terms = shown.terms;
    let address = |text: &str| Address::parse(text, kind).map_err(|error| unreadable(&error));
    let terms = ChannelOpen {
        offer: terms.offer,
        payee: address(&terms.payee)?,
        salt: terms.salt,
        deposit: Amount(terms.deposit),
        price: Amount(terms.price),
        length: terms.length,
        root: terms.root,
        expiry: Time::from_millis(terms.expiry),
        grace: Span::from_millis(terms.grace_ms),
    };
    let payer = address(&shown.payer)?;
    Ok(Some(Channel { id: shown.id, payer, terms, claimed: shown.claimed }))
}

/// Converts an offer.
pub(crate) fn listing(shown: ListedOffer, kind: NetworkKind) -> Result<Listing, ClientError> {
    let address = |text: &str| Address::parse(text, kind).map_err(|error| unreadable(&error));
    let said = shown.offer;
    let unit = said.ledger_unit().ok_or_else(|| unreadable(&"unknown unit"))?;
    // A digest has the size of an id and is encoded like one.
    let terms = said.terms.as_deref().map(str::parse::<TxId>).transpose();
    let offer = Offer {
        stream: StreamName::parse(&said.stream).map_err(|error| unreadable(&error))?,
        source: address(&said.source)?,
        title: Title::parse(&said.title).map_err(|error| unreadable(&error))?,
        unit,
        price: Amount(said.price),
        sample: Sample { readings: said.sample_readings, delay_s: said.sample_delay_s },
        endpoint: said.endpoint,
        addresses: said.addresses,
        terms: terms.map_err(|error| unreadable(&error))?.unwrap_or(TxId::ZERO).0,
        expiry: Time::from_millis(said.expiry),
    };
    let seller = address(&shown.seller)?;
    Ok(Listing { id: shown.id, seller, bond: Amount(shown.bond), offer })
}

fn unreadable(cause: &dyn std::fmt::Display) -> ClientError {
    ClientError::NotANode { url: "the node".to_owned(), reason: cause.to_string() }
}
