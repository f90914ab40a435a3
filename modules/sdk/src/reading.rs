//! Readings of one event, and their values as fixed-point numbers.

use crate::{call::Issuer, cursor::Cursor, number};

/// The readings of one body, in the order in which the source wrote them.
#[derive(Clone, Copy, Debug)]
pub struct Readings<'a> {
    /// Index of the source in the proposal.
    pub source: u8,
    /// Whether the source posted the readings to this agreement. Otherwise they are evidence:
    /// authentic, but [`Self::by`] chose which bodies to present, in which order and how often.
    pub is_live: bool,
    /// Role of the account that issued the event.
    pub by: Issuer,
    /// Ledger time of the commit that contains the readings, in ms.
    pub posted: u64,
    rest: Cursor<'a>,
}

/// One reading.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// Time of the measurement by the clock of the device, in ms.
    pub time: u64,
    /// CoAP content format: 0 text, 50 JSON, 110 SenML in JSON, 112 SenML in CBOR.
    pub content_type: u16,
    /// The content.
    pub bytes: &'a [u8],
}

impl<'a> Readings<'a> {
    /// The readings without the random bytes that end a paid or private chunk in evidence.
    #[must_use]
    #[inline(always)]
    pub fn without_blinding(mut self) -> Self {
        // Time 8, content type 2 (blinding, or raw bytes), length 4, and 32 random bytes.
        if let Some((before @ [_, ..], last)) = self.rest.0.split_last_chunk::<46>()
            && let Some(head) = Cursor(last.split_at(6).1).u64()
            && matches!(head >> 16, 0x20_fdf2 | 0x20_002a)
            && !self.is_live
        {
            self.rest = Cursor(before);
        }
        self
    }

    pub(crate) fn decode(mut input: Cursor<'a>) -> Option<Self> {
        // The chunk is the end of the input, so its count in the last 2 bytes is redundant.
        let mut head = Cursor(input.array::<13>()?);
        let (source, origin, by, posted) = (head.u8()?, head.u8()?, head.u8()?, head.u64()?);
        Some(Self { source, is_live: origin == 0, by: Issuer::from_tag(by), posted, rest: input })
    }
}

impl<'a> Iterator for Readings<'a> {
    type Item = Reading<'a>;

    #[inline]
    fn next(&mut self) -> Option<Reading<'a>> {
        let mut head = Cursor(self.rest.array::<14>()?);
        let (time, content_type, length) = (head.u64()?, head.u16()?, head.u32()?);
        Some(Reading { time, content_type, bytes: self.rest.take(length as usize)? })
    }
}

impl Reading<'_> {
    /// Whether these are the random bytes at the end of a paid chunk. They are never a number.
    pub const fn is_blinding(&self) -> bool {
        self.content_type == 65_010
    }

    /// The value in thousandths; `None` unless the content is exactly one number below 10^12.
    ///
    /// The content is a number as text (`4.1`, `4,1`, `-2.5e1`), a JSON object with one member, or
    /// a SenML pack with one record. `1,000` is ambiguous, and therefore no number.
    ///
    /// Further digits are rounded to the odd neighbour. A comparison with an even limit therefore
    /// has the same result as with the exact value: 8.0001 is above 8.0, and 1.9999 is below 2.0.
    pub fn thousandths(&self) -> Option<i64> {
        self.thousandths_in(&[])
    }

    /// As [`Self::thousandths`], but `None` if the content states another SenML unit than `unit`.
    /// An empty `unit` permits all units.
    #[inline]
    pub fn thousandths_in(&self, unit: &[u8]) -> Option<i64> {
        number::decode(self.content_type, self.bytes, unit)
    }

    /// The value in hundredths, rounded to the odd neighbour: 8.001 gives 801, and 1.999 gives 199.
    pub fn hundredths(&self) -> Option<i32> {
        let value = self.thousandths()?;
        let magnitude = (value.abs() / 10) | i64::from(value % 10 != 0);
        i32::try_from(magnitude * value.signum()).ok()
    }

    /// Seconds since the time `last`, which then becomes the time of this reading. Returns 0 for
    /// the first reading (`last` is 0), and for a reading that is not later than `last`.
    pub fn since(&self, last: &mut u64) -> u32 {
        let passed_s = if *last == 0 { 0 } else { (self.time / 1000).saturating_sub(*last / 1000) };
        *last = self.time.max(*last);
        u32::try_from(passed_s).unwrap_or(u32::MAX)
    }
}
