//! Offer payload: a stream for sale, its price, and its seller's addresses (docs/spec/market.md).
//!
//! Invariant: an [`Offer`] has a price, a printable title, and at least one address. The ledger
//! checks the seller's balance and the expiry.

use alloc::{
    string::{String, ToString as _},
    vec::Vec,
};
use core::net::SocketAddr;

use super::StreamName;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_text},
    digest::{BodyId, DIGEST_BYTES, NodeId},
    market::terms::{REACH_MAX, Sample, TITLE_BYTES_MAX, Unit},
    message::{decode_socket, encode_socket},
    time::Time,
    units::Amount,
};

/// A stream for sale. The offer's id is the id of this body; the seller is the issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The stream.
    pub stream: StreamName,
    /// The account whose Data transactions contain the stream's sealed batches.
    pub source: Address,
    /// The displayed title.
    pub title: Title,
    /// The unit that one tick pays for.
    pub unit: Unit,
    /// The price of a tick, in base units; never 0.
    pub price: Amount,
    /// The free sample.
    pub sample: Sample,
    /// The node id that the seller's endpoint proves: the id of the key in its certificate.
    pub endpoint: NodeId,
    /// The seller's addresses: 1 to [`REACH_MAX`], in order of preference.
    pub addresses: Vec<SocketAddr>,
    /// The digest of the terms of use; all zero bytes mean none. Buyer and seller agree on the
    /// document.
    pub terms: [u8; DIGEST_BYTES],
    /// The ledger time until which the offer is listed.
    pub expiry: Time,
}

/// A printable text: 1 to [`TITLE_BYTES_MAX`] bytes without control characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Title(String);

impl Title {
    /// Parses a title.
    pub fn parse(text: &str) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "title", rule });
        match text.len() {
            0 => broken("at least one character"),
            1..=TITLE_BYTES_MAX if text.chars().any(char::is_control) => {
                broken("no control characters")
            }
            1..=TITLE_BYTES_MAX => Ok(Self(text.to_string())),
            actual => {
                let limit = TITLE_BYTES_MAX;
                Err(DecodeError::TooLong { field: "title", limit, actual })
            }
        }
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Ends an offer and releases its bond. Existing channels continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfferEnd {
    /// The offer.
    pub offer: BodyId,
}

impl Offer {
    fn check_shape(&self) -> Result<(), DecodeError> {
        let broken = |field, rule| Err(DecodeError::NotCanonical { field, rule });
        if self.price == Amount::ZERO {
            return broken("price", "above 0");
        }
        if self.addresses.is_empty() {
            return broken("addresses", "at least one");
        }
        Ok(())
    }
}

/// A single address as a list element.
struct Reach(SocketAddr);

impl Decode for Reach {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let rule = "an address is present";
        let missing = DecodeError::NotCanonical { field: "address", rule };
        decode_socket(reader)?.ok_or(missing).map(Self)
    }
}

impl Encode for Reach {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_socket(&self.0, out);
    }
}

pub(super) fn encode_addresses(addresses: &[SocketAddr], out: &mut Vec<u8>) {
    encode_list(&Vec::from_iter(addresses.iter().copied().map(Reach)), out);
}

pub(super) fn decode_addresses(reader: &mut Reader<'_>) -> Result<Vec<SocketAddr>, DecodeError> {
    Ok(reader.list("addresses", REACH_MAX)?.into_iter().map(|Reach(address)| address).collect())
}

impl Encode for Offer {
    fn encode(&self, out: &mut Vec<u8>) {
        self.stream.encode(out);
        self.source.encode(out);
        encode_text(self.title.as_str(), out);
        self.unit.encode(out);
        self.price.encode(out);
        self.sample.encode(out);
        self.endpoint.encode(out);
        encode_addresses(&self.addresses, out);
        out.extend_from_slice(&self.terms);
        self.expiry.encode(out);
    }
}

impl Decode for Offer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let offer = Self {
            stream: StreamName::decode(reader)?,
            source: Address::decode(reader)?,
            title: Title::parse(reader.text("title", TITLE_BYTES_MAX)?)?,
            unit: Unit::decode(reader)?,
            price: Amount::decode(reader)?,
            sample: Sample::decode(reader)?,
            endpoint: NodeId::decode(reader)?,
            addresses: decode_addresses(reader)?,
            terms: reader.array()?,
            expiry: Time::decode(reader)?,
        };
        offer.check_shape()?;
        Ok(offer)
    }
}

impl Encode for OfferEnd {
    fn encode(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
    }
}

impl Decode for OfferEnd {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { offer: BodyId::decode(reader)? })
    }
}
