//! Integers of variable length (LEB128), for stored records. The protocol has none.

use alloc::vec::Vec;

use super::{Decode, DecodeError, Encode, Reader};

/// An integer with 7 bits per byte, the lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Varint(pub u64);

impl Varint {
    /// The step from `from` to `to`. Its sign is the lowest bit, so a small step back is short too.
    pub const fn step(from: u64, to: u64) -> Self {
        let step = to.wrapping_sub(from).cast_signed();
        Self(((step << 1) ^ (step >> 63)).cast_unsigned())
    }

    /// The end of this [step](Self::step).
    pub const fn after(self, from: u64) -> u64 {
        from.wrapping_add((self.0 >> 1) ^ (self.0 & 1).wrapping_neg())
    }

    /// Reads an integer that must fit `T`.
    pub fn read<T: TryFrom<u64>>(reader: &mut Reader<'_>) -> Result<T, DecodeError> {
        T::try_from(Self::decode(reader)?.0).map_err(|_| invalid("within the range of its field"))
    }
}

impl Encode for Varint {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut rest = self.0;
        while rest >= 0x80 {
            out.push((rest & 0x7f) as u8 | 0x80);
            rest >>= 7;
        }
        out.push((rest & 0x7f) as u8);
    }
}

impl Decode for Varint {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut integer = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = reader.u8()?;
            let bits = u64::from(byte & 0x7f);
            if (byte == 0 && shift > 0) || bits.leading_zeros() < shift {
                break;
            }
            integer |= bits << shift;
            if byte < 0x80 {
                return Ok(Self(integer));
            }
        }
        Err(invalid("at most 64 bits, in the fewest bytes"))
    }
}

const fn invalid(rule: &'static str) -> DecodeError {
    DecodeError::NotCanonical { field: "integer", rule }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_integer_and_each_step_has_one_encoding() {
        let edges = [0, 1, 127, 128, 1 << 35, u64::MAX / 2, u64::MAX];
        for from in edges {
            assert_eq!(Varint::from_bytes(&Varint(from).to_bytes()), Ok(Varint(from)));
            edges.iter().for_each(|to| assert_eq!(Varint::step(from, *to).after(from), *to));
        }
        assert_eq!(Varint::step(1_000, 999).to_bytes(), [1]);
        let too_large = [[0xff; 9].as_slice(), &[2]].concat();
        for bytes in [&[0x80][..], &[0x80, 0], &[0xff; 11], &too_large] {
            assert!(Varint::from_bytes(bytes).is_err(), "{bytes:?}");
        }
    }
}
