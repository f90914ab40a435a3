//! Cells: the units of 16 bytes in which the journal is stored, each with its own checksum.
//!
//! ```text
//! cell       tag 1 | data 11, padded with 0xff | checksum 4, little-endian
//! tag        kind 3 bits | last cell of its record 1 bit | length of the data 4 bits
//! checksum   CRC-32C of (position 4, little-endian | tag | data)
//! ```
//!
//! Invariant: decoding corrects one wrong bit and rejects two. The position is not stored, so a
//! cell that an earlier use of its page has left is rejected too.

/// Length of a cell, in bytes.
pub(super) const CELL_BYTES: usize = 16;
/// Bytes of a record that one cell holds.
pub(super) const DATA_BYTES: usize = 11;

/// Bytes of a cell before its checksum.
const CHECKED_BYTES: usize = 1 + DATA_BYTES;
/// Polynomial of CRC-32C, reflected.
const POLYNOMIAL: u32 = 0x82f6_3b78;
const LAST: u8 = 0x10;

/// Kind of the record that a cell begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The cell continues the record of the previous cell.
    Continuation = 0,
    Header = 1,
    State = 2,
    Stream = 3,
    Reading = 4,
}

/// Content of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) kind: Kind,
    pub(super) is_last: bool,
    /// Used bytes of `data`.
    pub(super) length: u8,
    pub(super) data: [u8; DATA_BYTES],
}

impl Cell {
    pub(super) fn bytes(&self) -> &[u8] {
        self.data.get(..usize::from(self.length)).unwrap_or_default()
    }

    pub(super) fn encode(&self, position: u32) -> [u8; CELL_BYTES] {
        let tag = (self.kind as u8) << 5 | if self.is_last { LAST } else { 0 } | self.length;
        let mut bytes = [tag; CELL_BYTES];
        bytes[1..CHECKED_BYTES].copy_from_slice(&self.data);
        let sum = checksum(position, &bytes[..CHECKED_BYTES]);
        bytes[CHECKED_BYTES..].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Returns `None` for a blank, incomplete or damaged cell.
    pub(super) fn decode(bytes: [u8; CELL_BYTES], position: u32) -> Option<Self> {
        if is_blank(bytes) {
            return None;
        }
        let [mut checked @ .., a, b, c, d] = bytes;
        let syndrome = checksum(position, &checked) ^ u32::from_le_bytes([a, b, c, d]);
        // A syndrome of one bit is an error in the checksum itself.
        if syndrome.count_ones() > 1 {
            let bit = locate_error(syndrome)?;
            *checked.get_mut(bit / 8)? ^= 1 << (bit % 8);
        }
        let [tag, data @ ..] = checked;
        let kind = match tag >> 5 {
            0 => Kind::Continuation,
            1 => Kind::Header,
            2 => Kind::State,
            3 => Kind::Stream,
            4 => Kind::Reading,
            _ => return None,
        };
        let is_last = tag & LAST != 0;
        let length = tag & 0x0f;
        (1..=DATA_BYTES).contains(&length.into()).then_some(Self { kind, is_last, length, data })
    }
}

/// Whether the cell is erased, except for at most one flipped bit.
pub(super) const fn is_blank(bytes: [u8; CELL_BYTES]) -> bool {
    u128::from_ne_bytes(bytes).count_zeros() <= 1
}

/// Returns the CRC-32C of `prefix` and `bytes`.
pub(super) fn checksum(prefix: u32, bytes: &[u8]) -> u32 {
    let mut sum = !prefix;
    for _ in 0..4 {
        sum = shift_byte(sum);
    }
    for byte in bytes {
        sum = shift_byte(sum ^ u32::from(*byte));
    }
    !sum
}

/// Returns the only bit before the checksum whose flip has this syndrome.
fn locate_error(syndrome: u32) -> Option<usize> {
    let mut expected = 1;
    (0..8 * CHECKED_BYTES).rev().find(|_| {
        expected = shift_bit(expected);
        expected == syndrome
    })
}

const fn shift_bit(sum: u32) -> u32 {
    (sum >> 1) ^ (POLYNOMIAL * (sum & 1))
}

/// Shifts four bits at a time, because a table for eight would take 1 KiB of flash.
#[expect(clippy::indexing_slicing, reason = "each index has four bits")]
const fn shift_byte(sum: u32) -> u32 {
    static TABLE: [u32; 16] = {
        let mut table = [0; 16];
        let mut bits = 0;
        while bits < 16 {
            table[bits as usize] = shift_bit(shift_bit(shift_bit(shift_bit(bits))));
            bits += 1;
        }
        table
    };
    let sum = (sum >> 4) ^ TABLE[(sum & 15) as usize];
    (sum >> 4) ^ TABLE[(sum & 15) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    const CELL: Cell =
        Cell { kind: Kind::Reading, is_last: true, length: 11, data: *b"0123456789a" };

    fn flip(mut bytes: [u8; CELL_BYTES], bit: usize) -> [u8; CELL_BYTES] {
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    }

    #[test]
    fn checksum_has_the_check_value_of_crc_32c() {
        assert_eq!(checksum(u32::from_le_bytes(*b"1234"), b"56789"), 0xe306_9283);
    }

    /// The code is linear, so the result holds for each content.
    #[test]
    fn each_flipped_bit_is_corrected_and_each_pair_is_rejected() {
        for first in 0..8 * CELL_BYTES {
            let flipped = flip(CELL.encode(7), first);
            assert_eq!(Cell::decode(flipped, 7), Some(CELL), "bit {first}");
            for second in 0..first {
                assert_eq!(Cell::decode(flip(flipped, second), 7), None, "{first} and {second}");
            }
        }
    }

    #[test]
    fn cell_of_another_position_is_rejected() {
        for bit in 0..32 {
            assert_eq!(Cell::decode(CELL.encode(7), 7 ^ (1 << bit)), None, "bit {bit}");
        }
    }
}
