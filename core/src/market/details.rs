//! Offer details: the parts of a listed offer that protocol 8 adds.
//!
//! The details are an object of their own, so programs of earlier protocols still read the
//! [`Listing`](super::objects::Listing). Invariant: the details leave the ledger with their offer.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{
    batch::SealedBatch,
    terms::{DESCRIPTION_BYTES_MAX, Unit},
};
use crate::{
    agreement::{decode_short, encode_short},
    codec::{Decode, DecodeError, Encode, Reader},
    units::Amount,
};

/// Revision, unit and description of an offer. The default is that of a plain offer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OfferDetails {
    /// Number of updates so far.
    pub revision: u32,
    /// Whether the unit is the net reading: [`Unit::Reading`], but the blinding record is free.
    pub is_net: bool,
    /// The part of the offer's bond that pays for the description.
    pub bond: Amount,
    /// The description, which the ledger does not interpret.
    pub description: Bytes,
}

impl OfferDetails {
    /// Name of the net reading in the CLI and the HTTP API.
    pub const NET_UNIT: &'static str = "net-reading";

    /// Price of a chunk in net readings, at least 1. Each such chunk ends with a blinding record.
    pub fn net_ticks(batch: &SealedBatch) -> u32 {
        Unit::Reading.ticks(batch, 0).saturating_sub(1).max(1)
    }
}

impl Encode for OfferDetails {
    fn encode(&self, out: &mut Vec<u8>) {
        self.revision.to_le_bytes().encode(out);
        out.push(self.is_net.into());
        self.bond.encode(out);
        encode_short(&self.description, out);
    }
}

impl Decode for OfferDetails {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: reader.u32()?,
            is_net: reader.flag()?,
            bond: Amount::decode(reader)?,
            description: decode_short(reader, "description", DESCRIPTION_BYTES_MAX)?,
        })
    }
}
