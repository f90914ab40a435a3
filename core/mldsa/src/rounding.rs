//! Rounding of coefficients to their high bits: `HighBits` and `UseHint` (FIPS 204 section 7.4).
//!
//! `Decompose` writes r = r1 * 2 gamma2 + r0 with -gamma2 < r0 <= gamma2, so r1 is the quotient of
//! r + gamma2 - 1 and 2 gamma2. The largest quotient wraps to 0; its r0 is never positive.

#![expect(clippy::cast_possible_truncation, reason = "quotients are at most 44")]

use crate::{
    field::{N, Poly},
    params::ParameterSet,
};

/// Computes `HighBits` (Algorithm 37) of coefficients in `0..Q`. The compiler vectorizes the loops
/// with the CPU features of the caller.
#[inline(always)]
pub(crate) fn high_bits(set: ParameterSet, poly: &Poly, high: &mut [u8; N]) {
    let pairs = high.iter_mut().zip(&poly.0);
    // One loop per set, so that the divisor is a constant.
    match set {
        ParameterSet::MlDsa44 => pairs.for_each(|(r1, r)| *r1 = round(ParameterSet::MlDsa44, *r)),
        ParameterSet::MlDsa65 => pairs.for_each(|(r1, r)| *r1 = round(ParameterSet::MlDsa65, *r)),
    }
}

/// Computes `UseHint` (Algorithm 40) for a hint of 1, from `r` in `0..Q` and its high bits `r1`.
#[inline]
pub(crate) fn use_hint(set: ParameterSet, r: i32, r1: u8) -> u8 {
    // A difference above gamma2 means that the quotient wrapped.
    let is_low_positive = (1..=set.gamma2()).contains(&(r - i32::from(r1) * 2 * set.gamma2()));
    let values = set.high_values();
    let moved = r1 + if is_low_positive { 1 } else { values - 1 };
    if moved >= values { moved - values } else { moved }
}

#[inline(always)]
fn round(set: ParameterSet, r: i32) -> u8 {
    // 2 gamma2 is a multiple of 2^9, and the shifted dividend has 15 bits.
    let dividend = ((r + set.gamma2() - 1) >> 9) as u16;
    let quotient = (dividend / ((2 * set.gamma2()) >> 9) as u16) as u8;
    if quotient == set.high_values() { 0 } else { quotient }
}
