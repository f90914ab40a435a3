//! Events and the input of a module (docs/spec/agreements.md, "Module interface").
//!
//! ```text
//! input   now 8 | start 8 | end 8 | count 1, parties (accepted 1, remaining 8) | terms | state
//!         | after a halt, for a module that reads halts: 255, count 2, halts (from 8, to 8)
//!         | event or topic
//! event   0 start | 1 timer | 2 statement: by 1, address 32, text
//!         | 3 readings: source 1, origin 1, by 1, posted 8, chunk
//! ```

use alloc::vec::Vec;

use bytes::Bytes;

use super::{Agreement, STATEMENT_BYTES_MAX, decode_short, encode_short};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    market::batch::{Chunk, Reading},
    time::Time,
    tx::Data,
};

/// First byte of the halts in an input. No event and no topic has this tag.
const HALTS_TAG: u8 = 255;

/// The reason for a call of a module.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The last required party accepted.
    Start,
    /// The timer is due.
    Timer,
    /// An account made a statement.
    Statement {
        /// The role of the account.
        by: Member,
        /// The account.
        address: Address,
        /// The content, which the module defines.
        text: Bytes,
    },
    /// A source posted readings.
    Readings {
        /// Index of the source.
        source: u8,
        /// Whether the source sent the readings to the agreement itself.
        origin: Origin,
        /// The role of the account that sent the readings to the agreement.
        by: Member,
        /// Ledger time of the commit that contains the readings.
        posted: Time,
        /// The readings.
        chunk: Chunk,
    },
}

/// The role of an account in an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Member {
    /// The party with this index.
    Party(u8),
    /// The arbiter with this index.
    Arbiter(u8),
    /// Neither party nor arbiter.
    Other,
}

/// The payload by which readings reach an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Origin {
    /// A reading of the source that names the agreement.
    Live = 0,
    /// Evidence of an earlier reading.
    Evidence = 1,
}

/// The subject of a text that the function `describe` of a module gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Topic {
    /// The terms.
    Terms,
    /// The state.
    State,
    /// A result of the module.
    Result(u16),
    /// The reason of a rejection.
    Reason(u16),
}

impl Agreement {
    /// The input of the module at the ledger time `now`, for an [`Event`] or a [`Topic`].
    pub fn input(&self, now: Time, subject: &impl Encode) -> Vec<u8> {
        let mut out = Vec::new();
        for time in [self.clock(now), self.start.unwrap_or(now), self.end_in_force()] {
            time.encode(&mut out);
        }
        out.push(u8::try_from(self.deposits.len()).expect("an agreement has at most 8 parties"));
        for deposit in &self.deposits {
            out.push(deposit.is_some().into());
            deposit.unwrap_or_default().encode(&mut out);
        }
        encode_short(&self.spec.terms, &mut out);
        encode_short(&self.state, &mut out);
        if let Some(extension) = self.extension.as_ref().filter(|one| !one.halts.is_empty()) {
            out.push(HALTS_TAG);
            encode_list(&extension.halts, &mut out);
        }
        subject.encode(&mut out);
        out
    }

    /// The event of a statement by `issuer`.
    pub fn statement(&self, issuer: &Address, text: Bytes) -> Event {
        Event::Statement { by: self.spec.member(issuer), address: *issuer, text }
    }

    /// The event of a live reading in a body of `issuer` with the device time `time`. `None` if the
    /// reading is of no source.
    pub fn live_reading(
        &self,
        issuer: &Address,
        data: &Data,
        time: Time,
        now: Time,
    ) -> Option<Event> {
        let source = self.spec.source(issuer, &data.stream)?;
        let by = self.spec.member(issuer);
        let chunk = chunk_of(data, time, now)?;
        Some(Event::Readings { source, origin: Origin::Live, by, posted: now, chunk })
    }
}

/// The readings of a batch, or `data` as one reading. `posted` replaces a device time of zero.
pub(super) fn chunk_of(data: &Data, time: Time, posted: Time) -> Option<Chunk> {
    data.batch().or_else(|| {
        let time = if time == Time::ZERO { posted } else { time };
        let reading = Reading { time, content_type: data.content_type, bytes: data.bytes.to_vec() };
        Chunk::new(Vec::from([reading])).ok()
    })
}

impl Encode for Event {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Start => out.push(0),
            Self::Timer => out.push(1),
            Self::Statement { by, address, text } => {
                out.push(2);
                by.encode(out);
                address.encode(out);
                encode_short(text, out);
            }
            Self::Readings { source, origin, by, posted, chunk } => {
                [3, *source, *origin as u8].encode(out);
                by.encode(out);
                posted.encode(out);
                chunk.encode(out);
            }
        }
    }
}

impl Decode for Event {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Start),
            1 => Ok(Self::Timer),
            2 => Ok(Self::Statement {
                by: Member::decode(reader)?,
                address: Address::decode(reader)?,
                text: decode_short(reader, "statement", STATEMENT_BYTES_MAX)?,
            }),
            3 => Ok(Self::Readings {
                source: reader.u8()?,
                origin: if reader.flag()? { Origin::Evidence } else { Origin::Live },
                by: Member::decode(reader)?,
                posted: Time::decode(reader)?,
                chunk: Chunk::decode(reader)?,
            }),
            tag => Err(DecodeError::UnknownTag { field: "event", actual: tag.into() }),
        }
    }
}

impl Encode for Member {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Self::Party(index) => *index,
            Self::Arbiter(index) => 128 | index,
            Self::Other => 255,
        });
    }
}

impl Decode for Member {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            index @ ..128 => Self::Party(index),
            255 => Self::Other,
            tag => Self::Arbiter(tag - 128),
        })
    }
}

impl Encode for Topic {
    fn encode(&self, out: &mut Vec<u8>) {
        let (tag, code) = match self {
            Self::Terms => (0, None),
            Self::State => (1, None),
            Self::Result(code) => (2, Some(code)),
            Self::Reason(code) => (3, Some(code)),
        };
        out.push(tag);
        out.extend(code.into_iter().flat_map(|code| code.to_le_bytes()));
    }
}
