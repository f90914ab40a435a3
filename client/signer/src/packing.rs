//! Bit packing of coefficients, least significant bit first (FIPS 204 Algorithms 16 and 18).

use crate::field::N;

/// Length of a polynomial with `bits` per coefficient, in bytes.
pub(crate) const fn packed_bytes(bits: usize) -> usize {
    N * bits / 8
}

/// Fills `out` with `values` of `bits` each. Each value is in `0..2^bits`, and `bits` in `1..=24`.
#[inline(never)]
pub(crate) fn pack(values: &[i32], bits: usize, out: &mut [u8]) {
    let mut values = values.iter();
    let mut pending = 0;
    let mut count = 0;
    for byte in out {
        while count < 8
            && let Some(value) = values.next()
        {
            pending |= value << count;
            count += bits;
        }
        [*byte, ..] = pending.to_le_bytes();
        pending >>= 8;
        count -= 8;
    }
}

/// Fills `out` with the values of `bits` each that [`pack`] has written to `bytes`.
#[inline(never)]
pub(crate) fn unpack(bytes: &[u8], bits: usize, out: &mut [i32]) {
    let mut bytes = bytes.iter();
    let mut pending = 0;
    let mut count = 0;
    for value in out {
        while count < bits
            && let Some(&byte) = bytes.next()
        {
            pending |= i32::from(byte) << count;
            count += 8;
        }
        *value = pending & ((1 << bits) - 1);
        pending >>= bits;
        count -= bits;
    }
}
