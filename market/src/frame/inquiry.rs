//! Frames for inquiries about an offer: the proof of a batch, measured times, and the supply.
//!
//! They belong to no session. A buyer sends inquiries at the start of a connection.

use bytes::Bytes;
use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::BodyId,
};

use super::{PeriodQuote, PeriodRequest, SEALED_BYTES_MAX, encode_sized, sized, tag};

/// Maximum length of a proof in a frame, in bytes.
pub const PROOF_BYTES_MAX: usize = SEALED_BYTES_MAX;

/// Request of a buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inquiry {
    /// Request for the proof of a batch.
    Proof {
        /// Id of the offer.
        offer: BodyId,
        /// Sequence of the chunk.
        chunk: u64,
    },
    /// Request for the [`Supply`] of this offer.
    Supply(BodyId),
    /// Request for the chunks of a period, by the times of their measurements.
    Measured(PeriodRequest),
}

/// Answer of a seller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InquiryAnswer {
    /// The proof file of the batch.
    Proof(Bytes),
    /// The seller has no proof of the chunk.
    NoProof {
        /// The first later chunk that can have a proof.
        next: u64,
    },
    /// Whether further readings come.
    Supply(Supply),
    /// The chunks of a period, with the times of their measurements.
    Measured(PeriodQuote),
}

/// Whether a seller will publish further readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supply {
    /// The readings have no known end.
    Live = 0,
    /// The readings come from a file, and some of them are not for sale yet.
    Loading = 1,
    /// All readings of the file are for sale.
    Finished = 2,
}

impl Inquiry {
    /// Id of the offer.
    pub const fn offer(&self) -> BodyId {
        match *self {
            Self::Proof { offer, .. } | Self::Supply(offer) => offer,
            Self::Measured(ref request) => request.offer,
        }
    }
}

impl Encode for Inquiry {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Proof { offer, chunk } => {
                out.push(tag::ASK_PROOF);
                offer.encode(out);
                out.extend_from_slice(&chunk.to_le_bytes());
            }
            Self::Supply(offer) => {
                out.push(tag::ASK_SUPPLY);
                offer.encode(out);
            }
            Self::Measured(request) => {
                out.push(tag::ASK_MEASURED);
                request.encode_fields(out);
            }
        }
    }
}

impl Decode for Inquiry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            tag::ASK_PROOF => {
                Ok(Self::Proof { offer: BodyId::decode(reader)?, chunk: reader.u64()? })
            }
            tag::ASK_SUPPLY => BodyId::decode(reader).map(Self::Supply),
            tag::ASK_MEASURED => PeriodRequest::decode_fields(reader).map(Self::Measured),
            tag => Err(DecodeError::UnknownTag { field: "inquiry", actual: tag.into() }),
        }
    }
}

impl Encode for InquiryAnswer {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Proof(proof) => encode_sized(tag::PROOF, out, |out| out.extend_from_slice(proof)),
            Self::NoProof { next } => {
                out.push(tag::NO_PROOF);
                out.extend_from_slice(&next.to_le_bytes());
            }
            Self::Supply(supply) => out.extend_from_slice(&[tag::SUPPLY, *supply as u8]),
            Self::Measured(quote) => quote.encode(out),
        }
    }
}

impl Decode for InquiryAnswer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            tag::PROOF => {
                Ok(Self::Proof(Bytes::copy_from_slice(sized(reader, PROOF_BYTES_MAX)?.rest())))
            }
            tag::NO_PROOF => Ok(Self::NoProof { next: reader.u64()? }),
            tag::PERIOD => PeriodQuote::decode_fields(reader).map(Self::Measured),
            tag::SUPPLY => match reader.u8()? {
                0 => Ok(Self::Supply(Supply::Live)),
                1 => Ok(Self::Supply(Supply::Loading)),
                2 => Ok(Self::Supply(Supply::Finished)),
                actual => Err(DecodeError::UnknownTag { field: "supply", actual: actual.into() }),
            },
            tag => Err(DecodeError::UnknownTag { field: "answer", actual: tag.into() }),
        }
    }
}
