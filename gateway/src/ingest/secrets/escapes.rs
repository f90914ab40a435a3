//! Escaped text: reads a value through its escape sequences, and masks it without breaking one.

use std::{borrow::Cow, iter};

use super::{MASK, rule::Secrecy, text};

/// Returns the byte that the escape sequence at the start of a text means, and its length.
pub(super) type Escape = fn(&[u8]) -> Option<(u8, usize)>;

/// First bytes of the escape sequences of all formats.
const ESCAPE_STARTS: &[u8] = b"\\%+";

/// Returns each byte of the meaning of `raw`, with its spelling.
fn units(mut raw: &[u8], escape: Escape) -> impl Iterator<Item = (u8, &[u8])> {
    iter::from_fn(move || {
        let (byte, length) = escape(raw).or(Some((*raw.first()?, 1)))?;
        Some((byte, raw.split_off(..length)?))
    })
}

/// Splits `raw` before the first of `ends` that is not escaped.
pub(super) fn split<'a>(raw: &'a [u8], ends: &[u8], escape: Escape) -> (&'a [u8], &'a [u8]) {
    let spellings = units(raw, escape).map(|(_, spelling)| spelling);
    let before = spellings.take_while(|it| !matches!(it, [byte] if ends.contains(byte)));
    raw.split_at(before.map(<[u8]>::len).sum())
}

pub(super) fn unescape(raw: &[u8], escape: Escape) -> Cow<'_, [u8]> {
    if !raw.iter().any(|byte| ESCAPE_STARTS.contains(byte)) {
        return raw.into();
    }
    units(raw, escape).map(|(byte, _)| byte).collect()
}

/// Returns `raw` with the masks of `masked`, which is its unescaped and masked form.
pub(super) fn respell(raw: &[u8], masked: &[u8], escape: Escape) -> Vec<u8> {
    let spell = |((byte, spelling), new): ((u8, _), &u8)| match byte == *new {
        true => spelling,
        false => [MASK].as_slice(),
    };
    units(raw, escape).zip(masked).flat_map(spell).copied().collect()
}

/// Masks a value whose name has this `secrecy`. `None` if the value contains no secret.
pub(super) fn masked(raw: &[u8], secrecy: Secrecy, escape: Escape) -> Option<Vec<u8>> {
    text::masked(&unescape(raw, escape), secrecy).map(|masked| respell(raw, &masked, escape))
}

/// Parses hexadecimal digits. A value outside of ASCII becomes some byte outside of ASCII.
pub(super) fn hexadecimal(digits: &[u8]) -> Option<u8> {
    let add = |sum: u32, digit: &u8| Some(sum * 16 + char::from(*digit).to_digit(16)?);
    digits.iter().try_fold(0, add).map(|value| u8::try_from(value).unwrap_or(u8::MAX))
}
