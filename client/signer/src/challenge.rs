//! The challenge c (FIPS 204 Algorithm 29), and its products as sums of rotated polynomials.
//!
//! The challenge is public, also in a rejected attempt: it is the hash of a commitment that the
//! secret key cannot be computed from.

#![expect(clippy::indexing_slicing, reason = "each index is reduced, or below the weight")]

use crate::{
    field::{N, Poly},
    shake::{RATE_256, Shake},
};

/// Coefficients of the challenge that are not zero (tau).
const WEIGHT: usize = 39;

/// The sum of the powers of X with these exponents. X^256 is -1, so no term needs a sign.
pub(crate) struct Challenge([usize; WEIGHT]);

impl Challenge {
    /// Samples the challenge from the commitment hash. Branches on public data.
    #[inline(never)]
    pub(crate) fn sample(commitment: &[u8]) -> Self {
        let mut shake = Shake::new(RATE_256);
        shake.absorb(commitment);
        shake.finish();
        let mut signs = u64::from_le_bytes(shake.next_bytes());
        let mut exponents = [0; WEIGHT];
        for count in 0..WEIGHT {
            let last = N - WEIGHT + count;
            let mut position = N;
            while position > last {
                position = usize::from(u8::from_le_bytes(shake.next_bytes()));
            }
            // The shuffle moves a term that is already at this position to the last one.
            if let Some(term) = exponents[..count].iter_mut().find(|term| **term % N == position) {
                *term += last - position;
            }
            exponents[count] = position + N * usize::from(signs & 1 == 1);
            signs >>= 1;
        }
        Self(exponents)
    }

    /// Sets `out` to the product with the polynomial whose coefficients `read` takes from `source`.
    /// Sums wrap modulo 2^32.
    #[inline(always)]
    pub(crate) fn multiply<T: Copy>(
        &self,
        source: &[T; N],
        read: impl Fn(T) -> i32,
        out: &mut Poly,
    ) {
        out.fill(0);
        for (index, &stored) in source.iter().enumerate() {
            let value = read(stored);
            let signed = [value, value.wrapping_neg()];
            // Three terms per turn, because a build for size unrolls no loop.
            for &[a, b, c] in self.0.as_chunks().0 {
                add_term(out, signed, a + index);
                add_term(out, signed, b + index);
                add_term(out, signed, c + index);
            }
        }
    }
}

/// Adds a value times X to the power of `exponent`. `signed` has the value and its negation.
#[inline(always)]
const fn add_term(out: &mut Poly, signed: [i32; 2], exponent: usize) {
    out[exponent % N] = out[exponent % N].wrapping_add(signed[exponent / N % 2]);
}

const _: () = assert!(WEIGHT.is_multiple_of(3));
