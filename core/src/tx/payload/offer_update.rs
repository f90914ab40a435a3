//! Offer payloads of protocol 8: an offer with a description, and the update of an offer.
//!
//! ```text
//! 37 described offer   offer | net 1 | description
//! 38 update            offer 32 | revision 4 | title | sample | endpoint 32 | addresses | expiry 8
//!                      | description
//! ```
//!
//! Invariant: no update changes what a tick costs or buys, so open channels continue.

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;

use super::{
    Offer, Title,
    offer::{decode_addresses, encode_addresses},
};
use crate::{
    agreement::{decode_short, encode_short},
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::{BodyId, NodeId},
    market::terms::{DESCRIPTION_BYTES_MAX, Sample, TITLE_BYTES_MAX, Unit},
    time::Time,
};

/// A stream for sale, with a description. The offer's id is the id of this body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedOffer {
    /// The offer.
    pub offer: Offer,
    /// Whether the unit is the net reading: [`Unit::Reading`], but the blinding record is free.
    pub is_net: bool,
    /// At most [`DESCRIPTION_BYTES_MAX`] bytes, which the ledger does not interpret.
    pub description: Bytes,
}

/// Renews or corrects an offer of the issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfferUpdate {
    /// The offer.
    pub offer: BodyId,
    /// The revision that this update replaces. A new offer has revision 0.
    pub revision: u32,
    /// The displayed title.
    pub title: Title,
    /// The free sample.
    pub sample: Sample,
    /// The node id that the seller's endpoint proves.
    pub endpoint: NodeId,
    /// The seller's addresses, as in [`Offer::addresses`].
    pub addresses: Vec<SocketAddr>,
    /// The ledger time until which the offer is listed.
    pub expiry: Time,
    /// The description, as in [`DescribedOffer::description`].
    pub description: Bytes,
}

impl OfferUpdate {
    /// The offer after this update.
    pub fn applied_to(&self, offer: Offer) -> Offer {
        let Self { sample, endpoint, expiry, .. } = *self;
        let title = self.title.clone();
        Offer { title, sample, endpoint, addresses: self.addresses.clone(), expiry, ..offer }
    }
}

impl Encode for DescribedOffer {
    fn encode(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
        out.push(self.is_net.into());
        encode_short(&self.description, out);
    }
}

impl Decode for DescribedOffer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let described = Self {
            offer: Offer::decode(reader)?,
            is_net: reader.flag()?,
            description: decode_short(reader, "description", DESCRIPTION_BYTES_MAX)?,
        };
        if described.is_net && described.offer.unit != Unit::Reading {
            return Err(DecodeError::NotCanonical { field: "unit", rule: "only readings are net" });
        }
        Ok(described)
    }
}

impl Encode for OfferUpdate {
    fn encode(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
        self.revision.to_le_bytes().encode(out);
        encode_text(self.title.as_str(), out);
        self.sample.encode(out);
        self.endpoint.encode(out);
        encode_addresses(&self.addresses, out);
        self.expiry.encode(out);
        encode_short(&self.description, out);
    }
}

impl Decode for OfferUpdate {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let update = Self {
            offer: BodyId::decode(reader)?,
            revision: reader.u32()?,
            title: Title::parse(reader.text("title", TITLE_BYTES_MAX)?)?,
            sample: Sample::decode(reader)?,
            endpoint: NodeId::decode(reader)?,
            addresses: decode_addresses(reader)?,
            expiry: Time::decode(reader)?,
            description: decode_short(reader, "description", DESCRIPTION_BYTES_MAX)?,
        };
        if update.addresses.is_empty() {
            return Err(DecodeError::NotCanonical { field: "addresses", rule: "at least one" });
        }
        Ok(update)
    }
}
