//! DER reader: steps through tag, length and content, and borrows each value from its input.
//!
//! Signatures cover the original bytes, so nothing is encoded again. No call recurses.

use jiff::{civil::DateTime, tz::Offset};

use crate::StampError::{self, Malformed};

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const OCTETS: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
pub(crate) const UTC_TIME: u8 = 0x17;
pub(crate) const GENERALIZED_TIME: u8 = 0x18;
pub(crate) const BMP_STRING: u8 = 0x1e;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// The tag `[number]` of a constructed value.
pub(crate) const fn context(number: u8) -> u8 {
    0xa0 | number
}

/// The values that are still to be read.
#[derive(Clone, Copy)]
pub(crate) struct Der<'a>(pub(crate) &'a [u8]);

#[derive(Clone, Copy)]
pub(crate) struct Value<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// With tag and length.
    pub(crate) whole: &'a [u8],
}

impl<'a> Der<'a> {
    /// The content of `bytes`, which are exactly one value with `tag`.
    pub(crate) fn only(bytes: &'a [u8], tag: u8) -> Result<Self, StampError> {
        let mut outer = Self(bytes);
        let inner = outer.enter(tag)?;
        if outer.is_empty() { Ok(inner) } else { Err(Malformed) }
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn any(&mut self) -> Result<Value<'a>, StampError> {
        let ([tag, first], rest) = self.0.split_first_chunk().ok_or(Malformed)?;
        let (length, rest) = match (*first, rest) {
            (short @ ..=0x7f, rest) => (short.into(), rest),
            (0x81, [length @ 0x80..=0xff, rest @ ..]) => ((*length).into(), rest),
            (0x82, [high @ 1..=0xff, low, rest @ ..]) => (u16::from_be_bytes([*high, *low]), rest),
            // No value of a token has 64 KiB.
            _ => return Err(Malformed),
        };
        let (content, rest) = rest.split_at_checked(length.into()).ok_or(Malformed)?;
        let (whole, _) = self.0.split_at(self.0.len() - rest.len());
        self.0 = rest;
        Ok(Value { tag: *tag, content, whole })
    }

    /// The next value, if it has `tag`.
    pub(crate) fn optional(&mut self, tag: u8) -> Result<Option<Value<'a>>, StampError> {
        if self.0.first() == Some(&tag) { self.any().map(Some) } else { Ok(None) }
    }

    /// The content of the next value, which must have `tag`.
    pub(crate) fn take(&mut self, tag: u8) -> Result<&'a [u8], StampError> {
        Ok(self.optional(tag)?.ok_or(Malformed)?.content)
    }

    /// As [`Self::take`], for a value that consists of values.
    pub(crate) fn enter(&mut self, tag: u8) -> Result<Self, StampError> {
        self.take(tag).map(Self)
    }

    /// Reads an object identifier, which must be `expected`.
    pub(crate) fn require_oid(&mut self, expected: &[u8]) -> Result<(), StampError> {
        if self.take(OID)? == expected { Ok(()) } else { Err(Malformed) }
    }

    /// In a list of sequences that each begin with an identifier, the rest of the one with `oid`.
    pub(crate) fn find(mut self, oid: &[u8]) -> Result<Option<Self>, StampError> {
        while !self.is_empty() {
            let mut item = self.enter(SEQUENCE)?;
            if item.take(OID)? == oid {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    /// Reads a time in ms since the Unix epoch. An earlier time is 0.
    pub(crate) fn time(&mut self) -> Result<u64, StampError> {
        let Value { tag, content, .. } = self.any()?;
        let century: &[u8] = match (tag, content.first()) {
            (GENERALIZED_TIME, _) => b"",
            (UTC_TIME, Some(b'5'..)) => b"19",
            (UTC_TIME, _) => b"20",
            _ => return Err(Malformed),
        };
        parse_time(&[century, content].concat()).ok_or(Malformed)
    }
}

/// Parses `YYYYMMDDhhmmss[.f]Z`.
fn parse_time(text: &[u8]) -> Option<u64> {
    let text = str::from_utf8(text).ok()?.strip_suffix('Z')?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if seconds.len() != 14 || !seconds.bytes().chain(fraction.bytes()).all(|it| it.is_ascii_digit())
    {
        return None;
    }
    let (day, time) = seconds.split_at(8);
    let local: DateTime = format!("{day}T{time}.{fraction:.3}").parse().ok()?;
    let since_epoch = local.duration_since(Offset::UTC.to_datetime(jiff::Timestamp::UNIX_EPOCH));
    Some(u64::try_from(since_epoch.as_millis()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(tag: u8, text: &str) -> Option<u64> {
        let length = u8::try_from(text.len()).unwrap();
        Der(&[&[tag, length], text.as_bytes()].concat()).time().ok()
    }

    #[test]
    fn times_are_in_utc_and_have_any_precision() {
        assert_eq!(time(GENERALIZED_TIME, "20261201000000Z"), Some(1_796_083_200_000));
        assert_eq!(time(GENERALIZED_TIME, "20261201000000.5Z"), Some(1_796_083_200_500));
        assert_eq!(time(GENERALIZED_TIME, "20261201000000.123999Z"), Some(1_796_083_200_123));
        assert_eq!(time(UTC_TIME, "261201000000Z"), Some(1_796_083_200_000));
        assert_eq!(time(UTC_TIME, "500101000000Z"), Some(0));
        // RFC 5280 gives this end to a certificate that never expires.
        assert!(time(GENERALIZED_TIME, "99991231235959Z").is_some());
        for wrong in ["20261201000000", "20261201000000+0100", "20261301000000Z", "202612010000Z"] {
            assert_eq!(time(GENERALIZED_TIME, wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_length_has_one_encoding_and_stays_within_the_input() {
        let huge = [4, 0x88, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
        for wrong in [&[4, 2, 0][..], &[4, 0x81, 1, 0], &[4, 0x82, 0, 1, 0], &[0x30, 0x80], &huge] {
            assert!(Der(wrong).any().is_err(), "{wrong:?}");
        }
    }
}
