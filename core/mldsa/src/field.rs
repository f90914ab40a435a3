//! Arithmetic modulo q = 8,380,417: polynomials, lazy reduction, and twiddle factors.
//!
//! Coefficients are `i32` and are not reduced after additions. These bounds exclude overflow on all
//! backends; the assertions at the end of this file check the arithmetic.
//!
//! | Value | Bound of the magnitude | Reason |
//! |---|---|---|
//! | product with a [`Factor`] | 1.25 q | [`Factor::multiply`], for each `i32` |
//! | input of the NTT; matrix | q | z has 20 bits, t1 * 2^13 is at most q - 1 |
//! | output of the NTT | 11 q | each of 8 layers adds one product |
//! | dot product, as `i64` | 176 q^2 | 5 terms of q * 11 q, and one of 11 q * 11 q |
//! | dot product, reduced | q | [`montgomery_reduce`]: 176 q^2 / 2^32 + q / 2 |
//! | inside the inverse NTT | 256 q < 2^31 | each of 8 layers at most doubles the bound |

#![expect(
    clippy::cast_possible_truncation,
    reason = "reduction works on halves of 64-bit products"
)]

use crate::params::COLUMNS_MAX;

/// The modulus.
pub(crate) const Q: i32 = 8_380_417;
/// Coefficients of a polynomial.
pub(crate) const N: usize = 256;
/// The inverse of q modulo 2^32.
pub(crate) const Q_INVERSE: i32 = 58_728_449;
/// Bound of the magnitude of an output of the NTT.
pub(crate) const NTT_BOUND: i32 = 11 * Q;
/// A primitive 512th root of unity (zeta).
pub(crate) const ROOT: i64 = 1_753;

/// Twiddle factors of the NTT (FIPS 204 appendix B). Group `g` of a layer with `n` groups of
/// butterflies uses entry `n + g`.
pub(crate) static FORWARD: [Factor; N] = twiddle_factors(ROOT);
/// The inverses of [`FORWARD`], for the inverse NTT.
pub(crate) static INVERSE: [Factor; N] = twiddle_factors(power(ROOT, 511));
/// Last factor of the inverse NTT, 2^32 / 256. Also cancels the 2^-32 of [`montgomery_reduce`].
pub(crate) const SCALE: Factor = Factor::new(1 << 24);

/// A polynomial, or its NTT. Aligned so that no vector crosses a cache line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[repr(align(64))]
pub(crate) struct Poly(pub(crate) [i32; N]);

impl Poly {
    pub(crate) const ZERO: Self = Self([0; N]);
}

/// A constant factor with its precomputed quotient (Shoup multiplication).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Factor {
    /// The residue of magnitude below q / 2.
    pub(crate) value: i32,
    /// `value` * 2^32 / q, rounded to the nearest integer.
    pub(crate) quotient: i32,
}

impl Factor {
    const fn new(residue: i64) -> Self {
        let q = Q as i64;
        let value = (residue + q / 2).rem_euclid(q) - q / 2;
        Self { value: value as i32, quotient: ((value << 32) + q / 2).div_euclid(q) as i32 }
    }

    /// Returns a residue of the product between -0.25 q and 1.25 q, both excluded.
    ///
    /// The rounding of `quotient` moves the estimate by less than 2^31 * 0.5 / 2^32 = 0.25, and the
    /// shift lowers the estimate by less than 1. The result fits, so the low halves determine it.
    #[inline]
    pub(crate) const fn multiply(self, x: i32) -> i32 {
        let estimate = ((x as i64 * self.quotient as i64) >> 32) as i32;
        x.wrapping_mul(self.value).wrapping_sub(estimate.wrapping_mul(Q))
    }
}

/// Returns a residue of `x` / 2^32 of magnitude at most |`x`| / 2^32 + q / 2.
#[inline]
pub(crate) const fn montgomery_reduce(x: i64) -> i32 {
    let multiple = (x as i32).wrapping_mul(Q_INVERSE);
    ((x - multiple as i64 * Q as i64) >> 32) as i32
}

/// Returns the residue in `0..Q` of an `x` in `-Q..2 * Q`.
#[inline]
pub(crate) const fn canonical(x: i32) -> i32 {
    let x = if x < 0 { x + Q } else { x };
    if x >= Q { x - Q } else { x }
}

/// Returns `base` to the power of `exponent`, modulo q.
pub(crate) const fn power(mut base: i64, mut exponent: u32) -> i64 {
    let mut result = 1;
    while exponent > 0 {
        if exponent % 2 == 1 {
            result = result * base % Q as i64;
        }
        base = base * base % Q as i64;
        exponent /= 2;
    }
    result
}

/// The powers of `root` in bit-reversed order.
#[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
const fn twiddle_factors(root: i64) -> [Factor; N] {
    let mut factors = [Factor::new(0); N];
    let mut index = 0;
    while index < N {
        factors[index] = Factor::new(power(root, (index as u8).reverse_bits() as u32));
        index += 1;
    }
    factors
}

const _: () = {
    let q = Q as i64;
    let ntt = NTT_BOUND as i64;
    assert!(Q.wrapping_mul(Q_INVERSE) == 1 && power(ROOT, 256) == q - 1);
    assert!(q + 8 * (5 * q / 4) <= ntt);
    let dot_product = COLUMNS_MAX as i64 * q * ntt + ntt * ntt;
    assert!((dot_product >> 32) + q / 2 + 2 < q);
    assert!(256 * q <= i32::MAX as i64);
};
