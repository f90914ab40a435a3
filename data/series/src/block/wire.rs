//! Encoding of integers, numbers and texts in a block.
//!
//! An integer has 7 bits per byte, the lowest first. A difference has its sign in the lowest bit.

use crate::RowId;

pub(super) fn put_integer(mut integer: u64, out: &mut Vec<u8>) {
    while integer >= 0x80 {
        out.push((integer & 0x7f) as u8 | 0x80);
        integer >>= 7;
    }
    out.push((integer & 0x7f) as u8);
}

/// Writes the difference to `previous`, which it then replaces.
pub(super) fn put_difference(integer: u64, previous: &mut u64, out: &mut Vec<u8>) {
    let difference = integer.wrapping_sub(*previous).cast_signed();
    put_integer(((difference << 1) ^ (difference >> 63)).cast_unsigned(), out);
    *previous = integer;
}

/// Writes the length plus 1, and the text; or 0.
pub(super) fn put_text(text: Option<&str>, out: &mut Vec<u8>) {
    put_integer(text.map_or(0, |text| text.len() as u64 + 1), out);
    out.extend_from_slice(text.unwrap_or_default().as_bytes());
}

pub(super) fn put_id(id: RowId, mut base: RowId, out: &mut Vec<u8>) {
    put_difference(id.time, &mut base.time, out);
    put_difference(id.position, &mut base.position, out);
    put_integer(id.item.into(), out);
    put_integer(id.part.into(), out);
}

/// The unread bytes. Each read gives `None` for damaged bytes.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    pub(super) fn integer(&mut self) -> Option<u64> {
        let mut integer = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.byte()?;
            integer |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(integer);
            }
        }
        None
    }

    pub(super) fn small<T: TryFrom<u64>>(&mut self) -> Option<T> {
        self.integer()?.try_into().ok()
    }

    pub(super) fn difference(&mut self, previous: &mut u64) -> Option<u64> {
        let folded = self.integer()?;
        *previous = previous.wrapping_add((folded >> 1) ^ (folded & 1).wrapping_neg());
        Some(*previous)
    }

    pub(super) fn float(&mut self) -> Option<f64> {
        Some(f64::from_le_bytes(self.0.split_off(..8)?.try_into().ok()?))
    }

    pub(super) fn text(&mut self) -> Option<Option<&'a str>> {
        let Some(length) = self.small::<usize>()?.checked_sub(1) else { return Some(None) };
        str::from_utf8(self.0.split_off(..length)?).ok().map(Some)
    }

    pub(super) fn id(&mut self, mut base: RowId) -> Option<RowId> {
        Some(RowId {
            time: self.difference(&mut base.time)?,
            position: self.difference(&mut base.position)?,
            item: self.small()?,
            part: self.small()?,
        })
    }
}
