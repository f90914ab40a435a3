//! Frames for the price of a period: the chunks with readings between two times, and their ticks.
//!
//! They belong to no session. A buyer sends requests at the start of a connection.

use core::ops::Range;

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::BodyId,
    time::Time,
};

use super::tag;

/// Request for the chunks of a period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeriodRequest {
    /// Id of the offer.
    pub offer: BodyId,
    /// Times of the wanted readings.
    pub times: Range<Time>,
    /// Sequences among which the seller searches.
    pub chunks: Range<u64>,
}

/// The chunks of a period, as the seller states them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeriodQuote {
    /// The first run of consecutive chunks with readings in the period; empty if there is none.
    pub chunks: Range<u64>,
    /// Number of readings in all of these chunks.
    pub readings: u64,
    /// Price of all of these chunks.
    pub ticks: u64,
    /// Time of their earliest reading.
    pub first: Time,
    /// Time of their latest reading.
    pub last: Time,
}

impl PeriodRequest {
    /// Requests all chunks of `offer`.
    pub const fn all(offer: BodyId) -> Self {
        Self { offer, times: Time::ZERO..Time::from_millis(u64::MAX), chunks: 0..u64::MAX }
    }

    /// Encodes the fields after the tag.
    pub(super) fn encode_fields(&self, out: &mut Vec<u8>) {
        self.offer.encode(out);
        let Self { times, chunks, .. } = self;
        for number in [times.start.as_millis(), times.end.as_millis(), chunks.start, chunks.end] {
            out.extend_from_slice(&number.to_le_bytes());
        }
    }

    pub(super) fn decode_fields(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            offer: BodyId::decode(reader)?,
            times: Time::decode(reader)?..Time::decode(reader)?,
            chunks: reader.u64()?..reader.u64()?,
        })
    }
}

impl Encode for PeriodRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(tag::ASK_PERIOD);
        self.encode_fields(out);
    }
}

impl Decode for PeriodRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        require_tag(tag::ASK_PERIOD, reader)?;
        Self::decode_fields(reader)
    }
}

impl Encode for PeriodQuote {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(tag::PERIOD);
        for number in [self.chunks.start, self.chunks.end, self.readings, self.ticks] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        self.first.encode(out);
        self.last.encode(out);
    }
}

impl Decode for PeriodQuote {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        require_tag(tag::PERIOD, reader)?;
        Self::decode_fields(reader)
    }
}

impl PeriodQuote {
    /// Decodes the fields after the tag.
    pub(super) fn decode_fields(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            chunks: reader.u64()?..reader.u64()?,
            readings: reader.u64()?,
            ticks: reader.u64()?,
            first: Time::decode(reader)?,
            last: Time::decode(reader)?,
        })
    }
}

fn require_tag(expected: u8, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
    match reader.u8()? {
        tag if tag == expected => Ok(()),
        tag => Err(DecodeError::UnknownTag { field: "frame of a period", actual: tag.into() }),
    }
}
