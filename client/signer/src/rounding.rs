//! Split of a coefficient into high and low bits (FIPS 204 Algorithm 36), without a division.

use crate::field::{Q, sign_mask};

/// Range of the low bits.
pub(crate) const GAMMA2: i32 = (Q - 1) / (2 * HIGH_VALUES);
/// Number of values of the high bits.
const HIGH_VALUES: i32 = 44;

/// Returns the high and the low bits of an `x` in `0..Q`.
#[inline(always)]
pub(crate) fn decompose(x: i32) -> (i32, i32) {
    // 2 gamma2 is 2^11 * 93, and 11,276 / 2^20 is slightly above 1 / 93.
    let high = (((x + GAMMA2 - 1) >> 11) * 11_276) >> 20;
    let low = x - high * 2 * GAMMA2;
    // The last value stands for q - 1, which wraps to 0 with a remainder of -1.
    let wraps = sign_mask(HIGH_VALUES - 1 - high);
    (high & !wraps, low + wraps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_coefficient_is_decomposed_as_the_standard_says() {
        for x in 0..Q {
            let low = GAMMA2 - (GAMMA2 - x).rem_euclid(2 * GAMMA2);
            let expected =
                if x - low == Q - 1 { (0, low - 1) } else { ((x - low) / (2 * GAMMA2), low) };
            assert_eq!(decompose(x), expected, "{x}");
        }
    }
}
