//! Portable backend: the inner loops in plain Rust, with the NTT in the order of FIPS 204.

use crate::{
    backend::Kernels,
    encoding::unpack,
    field::{FORWARD, Factor, INVERSE, N, Poly, Q, SCALE, canonical, montgomery_reduce},
    keccak::{FourStates, SHAKE128_RATE, State, permute_scalar},
    params::ParameterSet,
    rounding,
};

/// The backend for all CPUs.
pub(crate) struct Portable;

impl Kernels for Portable {
    fn name(&self) -> &'static str {
        "portable"
    }

    #[inline(never)]
    fn permute(&self, state: &mut State) {
        permute_scalar(state);
    }

    #[expect(clippy::indexing_slicing, reason = "each lane has four streams")]
    fn permute_four(&self, states: &mut FourStates) {
        for stream in 0..4 {
            let mut state = states.map(|lanes| lanes[stream]);
            self.permute(&mut state);
            states.iter_mut().zip(state).for_each(|(lanes, lane)| lanes[stream] = lane);
        }
    }

    fn sample_uniform(&self, block: &[u8; SHAKE128_RATE], poly: &mut Poly, filled: usize) -> usize {
        sample_uniform(block, poly, filled)
    }

    fn reorder(&self, _: &mut Poly) {}

    fn unpack_response(&self, set: ParameterSet, bytes: &[u8], poly: &mut Poly) -> i32 {
        match set {
            ParameterSet::MlDsa44 => unpack::<9>(bytes, poly, |stored| set.gamma1() - stored),
            ParameterSet::MlDsa65 => unpack::<10>(bytes, poly, |stored| set.gamma1() - stored),
        }
        poly.0.iter().fold(0, |norm, coefficient| norm.max(coefficient.abs()))
    }

    fn ntt(&self, poly: &mut Poly) {
        let butterfly = |low: &mut i32, high: &mut i32, factor: Factor| {
            let product = factor.multiply(*high);
            (*low, *high) = (*low + product, *low - product);
        };
        layer::<128>(poly, &FORWARD, butterfly);
        layer::<64>(poly, &FORWARD, butterfly);
        layer::<32>(poly, &FORWARD, butterfly);
        layer::<16>(poly, &FORWARD, butterfly);
        layer::<8>(poly, &FORWARD, butterfly);
        layer::<4>(poly, &FORWARD, butterfly);
        layer::<2>(poly, &FORWARD, butterfly);
        layer::<1>(poly, &FORWARD, butterfly);
    }

    fn dot_product(&self, left: &[Poly], right: &[Poly], product: &mut Poly) {
        let mut sums = [0_i64; N];
        for (left, right) in left.iter().zip(right) {
            for (sum, (left, right)) in sums.iter_mut().zip(left.0.iter().zip(&right.0)) {
                *sum += i64::from(*left) * i64::from(*right);
            }
        }
        product.0.iter_mut().zip(&sums).for_each(|(out, sum)| *out = montgomery_reduce(*sum));
    }

    fn inverse_ntt(&self, poly: &mut Poly) {
        let butterfly = |low: &mut i32, high: &mut i32, factor: Factor| {
            (*low, *high) = (*low + *high, factor.multiply(*low - *high));
        };
        layer::<1>(poly, &INVERSE, butterfly);
        layer::<2>(poly, &INVERSE, butterfly);
        layer::<4>(poly, &INVERSE, butterfly);
        layer::<8>(poly, &INVERSE, butterfly);
        layer::<16>(poly, &INVERSE, butterfly);
        layer::<32>(poly, &INVERSE, butterfly);
        layer::<64>(poly, &INVERSE, butterfly);
        layer::<128>(poly, &INVERSE, butterfly);
        poly.0.iter_mut().for_each(|value| *value = canonical(SCALE.multiply(*value)));
    }

    fn high_bits(&self, set: ParameterSet, poly: &Poly, high: &mut [u8; N]) {
        rounding::high_bits(set, poly, high);
    }
}

/// Implements [`Kernels::sample_uniform`] for any number of candidates of 3 bytes.
pub(crate) fn sample_uniform(bytes: &[u8], poly: &mut Poly, mut filled: usize) -> usize {
    for [low, middle, high] in bytes.as_chunks().0 {
        let Some(coefficient) = poly.0.get_mut(filled) else { break };
        *coefficient = i32::from_le_bytes([*low, *middle, high & 0x7f, 0]);
        filled += usize::from(*coefficient < Q);
    }
    filled
}

/// Applies `butterfly` to all pairs of coefficients at `DISTANCE`.
#[inline]
fn layer<const DISTANCE: usize>(
    poly: &mut Poly,
    factors: &[Factor; N],
    butterfly: impl Fn(&mut i32, &mut i32, Factor),
) {
    let factors = factors.split_at(N / (2 * DISTANCE)).1;
    for (group, factor) in poly.0.chunks_exact_mut(2 * DISTANCE).zip(factors) {
        let (low, high) = group.split_at_mut(DISTANCE);
        low.iter_mut().zip(high).for_each(|(low, high)| butterfly(low, high, *factor));
    }
}
