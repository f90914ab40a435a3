//! Number-theoretic transform and its inverse (FIPS 204 Algorithms 41 and 42), in place.

use crate::field::{Factor, N, OPERAND_BOUND, PRODUCT_BOUND, Poly, Q, RANK, canonical, reduce};

/// A primitive 512th root of unity (zeta).
const ROOT: i64 = 1_753;
/// The inverse of 256 modulo q.
const SCALE: Factor = Factor::new(Q - (Q - 1) / 256);

/// The powers of [`ROOT`] in bit-reversed order. A layer with `n` groups of butterflies uses the
/// entries from `n` to `2 n`.
static TWIDDLES: Poly = twiddles();

/// Transforms coefficients of magnitude below q. Each of the 8 layers adds one product.
#[inline(never)]
pub(crate) fn forward(poly: &mut Poly) {
    let mut twiddles = TWIDDLES.iter().skip(1);
    for layer in (0..8).rev() {
        let mut rest = poly.as_mut_slice();
        while let Some((lower, upper)) = next_group(&mut rest, 1 << layer)
            && let Some(&twiddle) = twiddles.next()
        {
            let factor = Factor::new(twiddle);
            for (a, b) in lower.iter_mut().zip(upper) {
                let product = factor.multiply(*b);
                *b = *a - product;
                *a += product;
            }
        }
    }
}

/// Transforms sums of [`RANK`] products back, to coefficients in `0..Q`.
#[inline(never)]
pub(crate) fn inverse(poly: &mut Poly) {
    let mut twiddles = TWIDDLES.iter().rev();
    for layer in 0..8 {
        let mut rest = poly.as_mut_slice();
        while let Some((lower, upper)) = next_group(&mut rest, 1 << layer)
            && let Some(&twiddle) = twiddles.next()
        {
            let factor = Factor::new(twiddle);
            for (a, b) in lower.iter_mut().zip(upper) {
                let difference = *b - *a;
                *a = reduce(*a + *b);
                *b = factor.multiply(difference);
            }
        }
    }
    for coefficient in poly {
        *coefficient = canonical(SCALE.multiply(*coefficient));
    }
}

/// Splits the two halves of a group of butterflies off `rest`.
#[inline(always)]
fn next_group<'a>(rest: &mut &'a mut [i32], half: usize) -> Option<(&'a mut [i32], &'a mut [i32])> {
    Some((rest.split_off_mut(..half)?, rest.split_off_mut(..half)?))
}

#[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
#[expect(clippy::cast_possible_truncation, reason = "exponents are below 256, residues below q")]
const fn twiddles() -> Poly {
    let mut twiddles = [0; N];
    let mut power = 1;
    let mut exponent = 0;
    while exponent < N {
        twiddles[(exponent as u8).reverse_bits() as usize] = power as i32;
        power = power * ROOT % Q as i64;
        exponent += 1;
    }
    twiddles
}

const _: () = assert!(Q + 8 * PRODUCT_BOUND <= OPERAND_BOUND);
const _: () = assert!(2 * RANK * PRODUCT_BOUND as usize <= OPERAND_BOUND as usize);
