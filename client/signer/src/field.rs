//! Arithmetic modulo q = 8,380,417, with products of 32 bits only.
//!
//! Longer products take a time that depends on the operands: a Cortex-M3 ends them early, and a
//! Cortex-M0 calls a library function with branches.
//!
//! Invariant: each operand has a magnitude of at most [`OPERAND_BOUND`].

use core::hint::black_box;

/// The modulus.
pub(crate) const Q: i32 = 8_380_417;
/// Coefficients of a polynomial.
pub(crate) const N: usize = 256;
/// Rows and columns of the matrix (k and l).
pub(crate) const RANK: usize = 4;
/// Bound of the magnitude of an operand of [`Factor::multiply`], [`reduce`] and [`canonical`].
pub(crate) const OPERAND_BOUND: i32 = 1 << 28;
/// Bound of the magnitude of a result of [`Factor::multiply`].
pub(crate) const PRODUCT_BOUND: i32 = 7 * Q / 2;

/// A polynomial, or its NTT.
pub(crate) type Poly = [i32; N];

/// A factor with its quotient `value` * 2^31 / q, in halves (Barrett multiplication).
#[derive(Clone, Copy)]
pub(crate) struct Factor {
    value: i32,
    high: i32,
    low: i32,
}

impl Factor {
    /// Prepares a `value` of magnitude below q.
    #[inline(always)]
    pub(crate) const fn new(value: i32) -> Self {
        // 2^31 / q is close to 2^8 + 2^-2 + 2^-12 - 2^-15. The error of the sum is below 4.
        let quotient = (value << 8) + (value >> 2) + (value >> 12) - (value >> 15);
        Self { value, high: quotient >> 16, low: quotient & 0xffff }
    }

    /// Returns a residue of the product, between -0.5 q and 3.5 q.
    ///
    /// Two shifts and the omitted product of the low halves each lower the estimate by less than 1.
    /// The error of the quotient moves the estimate by less than 2^28 * 4 / 2^31 = 0.5.
    #[inline(always)]
    pub(crate) const fn multiply(self, x: i32) -> i32 {
        let high = x >> 15;
        let low = x & 0x7fff;
        let estimate = high * self.high + ((high * self.low) >> 16) + ((low * self.high) >> 15);
        x.wrapping_mul(self.value).wrapping_sub(estimate.wrapping_mul(Q))
    }
}

/// Returns a residue of `x` of magnitude below q.
#[inline(always)]
pub(crate) const fn reduce(x: i32) -> i32 {
    x - ((x + (1 << 22)) >> 23) * Q
}

/// Returns the residue of `x` in `0..Q`.
#[inline(always)]
pub(crate) fn canonical(x: i32) -> i32 {
    let x = reduce(x);
    x + (sign_mask(x) & Q)
}

/// Returns -1 if `x` is negative, and 0 otherwise.
///
/// The compiler must learn neither the range of `x` nor that of the result. For a processor without
/// a conditional move, it would replace the shift or the use of the mask by a branch.
#[inline(always)]
pub(crate) fn sign_mask(x: i32) -> i32 {
    black_box(black_box(x) >> 31)
}

/// Returns a negative number if the magnitude of `x` is `limit` or more.
#[inline(always)]
pub(crate) const fn margin(x: i32, limit: i32) -> i32 {
    (limit - 1 - x) | (limit - 1 + x)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both ends of the range, and values with a stride that no power of two divides.
    fn spread(bound: i32, stride: usize) -> impl Iterator<Item = i32> + Clone {
        (-bound..bound).step_by(stride).chain([-1, 0, 1, bound - 1, bound])
    }

    #[test]
    fn the_quotient_of_each_factor_has_an_error_below_4() {
        for value in 1 - Q..Q {
            let factor = Factor::new(value);
            let quotient = (i64::from(factor.high) << 16) + i64::from(factor.low);
            let error = quotient * i64::from(Q) - (i64::from(value) << 31);
            assert!(error.abs() < 4 * i64::from(Q), "{value}");
        }
    }

    #[test]
    fn a_product_is_congruent_and_bounded() {
        for value in spread(Q - 1, 16_411) {
            for x in spread(OPERAND_BOUND, 524_309) {
                let product = Factor::new(value).multiply(x);
                let error = i64::from(value) * i64::from(x) - i64::from(product);
                assert_eq!(error % i64::from(Q), 0, "{value} * {x}");
                assert!(product.abs() <= PRODUCT_BOUND, "{value} * {x}");
            }
        }
    }

    #[test]
    fn the_canonical_residue_is_the_remainder() {
        let multiples = (-32..=32).flat_map(|factor| [-1, 0, 1].map(|step| factor * Q + step));
        for x in spread(OPERAND_BOUND, 1_009).chain(multiples) {
            assert_eq!(canonical(x), x.rem_euclid(Q), "{x}");
        }
    }

    #[test]
    fn the_margin_is_negative_from_the_limit_on() {
        for x in -9_i32..=9 {
            assert_eq!(margin(x, 5) < 0, x.abs() >= 5, "{x}");
        }
    }
}
