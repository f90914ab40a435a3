//! Terms of offers and channels: units, samples, and the limits that the ledger enforces.
//!
//! A tick is one payment step. An offer sets the price of a tick and the unit that costs one tick.
//! Invariant: the price of a chunk follows from its batch and its length alone, so buyer and seller
//! compute the same price before any payment.
//!
//! Left out on purpose: the parties of a channel (`objects`), and the rules of the ledger.

use alloc::vec::Vec;

use super::batch::SealedBatch;
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    time::{Span, Time},
    units::Amount,
};

const MINUTE_MS: u64 = 60_000;
const DAY: Span = Span::from_secs(24 * 60 * 60);

/// Maximum lifetime of an offer or a channel: 366 days. Abandoned objects expire by themselves.
pub const EXPIRY_AHEAD_MAX: Span = Span::from_millis(366 * DAY.as_millis());

/// Minimum grace: the time for claims after the expiry of a channel. Covers several commits, even
/// of a slow committee.
pub const GRACE_MIN: Span = Span::from_secs(60);

/// Maximum grace. Limits how long a seller that never claims can lock the buyer's deposit.
pub const GRACE_MAX: Span = Span::from_millis(30 * DAY.as_millis());

/// Time from a withdrawal to the expiry of the channel. A seller that checks once a day sees the
/// withdrawal in time, and has the grace in addition.
pub const WITHDRAW_DELAY: Span = DAY;

/// Bond of a listed offer, as a multiple of the minimum account balance (dust). An offer takes
/// about ten times the storage of an account.
const BOND_DUSTS: u64 = 10;

/// Maximum number of expired offers and channels that one commit settles.
pub const DUE_AT_ONCE: usize = 1_024;

/// Maximum length of an offer's title, in bytes of UTF-8.
pub const TITLE_BYTES_MAX: usize = 128;

/// Maximum length of an offer's description, in bytes.
pub const DESCRIPTION_BYTES_MAX: usize = 1_024;

/// Time before its expiry in which a halt extends an offer, so that the seller can renew the offer.
pub const RENEWAL_PERIOD: Span = Span::from_secs(3_600);

/// Maximum number of addresses in an offer.
pub const REACH_MAX: usize = 4;

/// Bond of a listed offer, where `dust` is the minimum account balance.
pub const fn offer_bond(dust: Amount) -> Amount {
    Amount(dust.0.saturating_mul(BOND_DUSTS))
}

/// Additional bond of an offer with a description of `bytes`: 1 dust per 256 bytes.
pub const fn description_bond(dust: Amount, bytes: usize) -> Amount {
    Amount(dust.0.saturating_mul(bytes.div_ceil(256) as u64))
}

/// Whether `expiry` is valid at `time`: later than `time`, by at most [`EXPIRY_AHEAD_MAX`].
pub fn may_expire(expiry: Time, time: Time) -> bool {
    expiry > time && expiry <= time + EXPIRY_AHEAD_MAX
}

/// Unit that costs one tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Unit {
    /// One reading.
    Reading = 0,
    /// 24 bytes of the plaintext chunk, rounded up.
    Bytes24 = 1,
    /// One chunk of any size.
    Chunk = 2,
    /// One minute between the first and the last reading of the chunk. A begun minute counts.
    Minute = 3,
}

impl Unit {
    /// All units. The index of a unit is its tag.
    pub const ALL: [Self; 4] = [Self::Reading, Self::Bytes24, Self::Chunk, Self::Minute];

    /// Tag on the wire.
    pub const fn tag(self) -> u8 {
        self as u8
    }

    /// Name in the CLI and the HTTP API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reading => "reading",
            Self::Bytes24 => "24-bytes",
            Self::Chunk => "chunk",
            Self::Minute => "minute",
        }
    }

    /// The unit with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|unit| unit.name() == name)
    }

    /// Price of a chunk in ticks, at least 1. `plain_bytes` is the length of the plaintext.
    /// Saturates instead of overflowing: no chain is as long.
    pub fn ticks(self, batch: &SealedBatch, plain_bytes: usize) -> u32 {
        let ticks = match self {
            Self::Reading => batch.count.into(),
            Self::Bytes24 => plain_bytes.div_ceil(24) as u64,
            Self::Chunk => 1,
            // A chunk whose readings have the same time counts as one minute.
            Self::Minute => batch.last.since(batch.first).as_millis() / MINUTE_MS + 1,
        };
        u32::try_from(ticks).unwrap_or(u32::MAX).max(1)
    }
}

impl Encode for Unit {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.tag());
    }
}

impl Decode for Unit {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let known = Self::ALL.get(usize::from(tag)).copied();
        known.ok_or(DecodeError::UnknownTag { field: "unit", actual: tag.into() })
    }
}

/// Policy for free samples: the latest readings, after a delay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// Maximum number of readings in a sample; 0 = no sample.
    pub readings: u16,
    /// Minimum age of a reading, in seconds.
    pub delay_s: u32,
}

impl Encode for Sample {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.readings.to_le_bytes());
        out.extend_from_slice(&self.delay_s.to_le_bytes());
    }
}

impl Decode for Sample {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { readings: reader.u16()?, delay_s: reader.u32()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::market::batch::SealLevel;

    #[test]
    fn price_of_a_chunk_follows_from_its_unit() {
        let ticks = |unit: Unit, last, bytes| {
            let batch = SealedBatch {
                level: SealLevel::Gateway,
                chunk: 0,
                first: Time::from_millis(1_000),
                last: Time::from_millis(last),
                count: 7,
                plain_root: [0; 32],
                ciphertext: [0; 32],
                key_commitment: [0; 32],
            };
            unit.ticks(&batch, bytes)
        };
        assert_eq!(ticks(Unit::Reading, 1_000, 900), 7);
        assert_eq!(ticks(Unit::Chunk, 900_000, 900), 1);
        assert_eq!(
            [0, 1, 24, 25, 48].map(|bytes| ticks(Unit::Bytes24, 1_000, bytes)),
            [1, 1, 1, 2, 2]
        );
        let minutes = [1_000, 60_999, 61_000, 121_000].map(|last| ticks(Unit::Minute, last, 1));
        assert_eq!(minutes, [1, 1, 2, 3]);
        assert_eq!(ticks(Unit::Minute, u64::MAX, 1), u32::MAX);
        for (at, unit) in Unit::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(unit.tag()), at);
            assert_eq!(Unit::from_name(unit.name()), Some(unit));
        }
    }

    #[test]
    fn expiry_must_be_later_and_within_366_days() {
        let (now, ms) = (Time::from_millis(5), Time::from_millis);
        let last = 5 + EXPIRY_AHEAD_MAX.as_millis();
        let may = [5, 6, last, last + 1].map(|expiry| may_expire(ms(expiry), now));
        assert_eq!(may, [false, true, true, false]);
    }
}
