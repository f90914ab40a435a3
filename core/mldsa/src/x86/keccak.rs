//! Keccak-f\[1600\] with the instructions of x86-64, for one state and for four.
//!
//! AVX-512VL has 32 registers, a rotation, and logic of three inputs. The state then stays in
//! registers, and a round takes 90 instructions, so vectors are faster even for one state.

use std::arch::x86_64::*;

use super::vector::{load_lanes, store_lanes};
use crate::keccak::{FourStates, LaneOps, State, permute_scalar, permute_with};

/// Truth table of `a ^ b ^ c`.
const XOR3: i32 = 0x96;
/// Truth table of `a ^ (!b & c)`.
const CHI: i32 = 0xd2;

#[target_feature(enable = "bmi1,bmi2")]
pub(super) fn permute_bmi(state: &mut State) {
    permute_scalar(state);
}

#[target_feature(enable = "avx512f,avx512vl")]
pub(super) fn permute_avx512(state: &mut State) {
    let ops = LaneOps {
        xor3: |a, b, c| _mm_ternarylogic_epi64::<XOR3>(a, b, c),
        rotate: |a, bits: u32| _mm_rolv_epi64(a, _mm_set1_epi64x(bits.into())),
        chi: |a, b, c| _mm_ternarylogic_epi64::<CHI>(a, b, c),
        iota: |a, constant: u64| _mm_xor_si128(a, _mm_set1_epi64x(constant.cast_signed())),
    };
    let mut vectors = [_mm_setzero_si128(); 25];
    for (vector, lane) in vectors.iter_mut().zip(&*state) {
        *vector = _mm_cvtsi64_si128(lane.cast_signed());
    }
    permute_with(&mut vectors, &ops);
    for (lane, vector) in state.iter_mut().zip(&vectors) {
        *lane = _mm_cvtsi128_si64(*vector).cast_unsigned();
    }
}

#[target_feature(enable = "avx2")]
pub(super) fn permute_four_avx2(states: &mut FourStates) {
    let ops = LaneOps {
        xor3: |a, b, c| _mm256_xor_si256(a, _mm256_xor_si256(b, c)),
        rotate: |a, bits: u32| {
            let left = _mm256_sllv_epi64(a, _mm256_set1_epi64x(bits.into()));
            _mm256_or_si256(left, _mm256_srlv_epi64(a, _mm256_set1_epi64x((64 - bits).into())))
        },
        chi: |a, b, c| _mm256_xor_si256(a, _mm256_andnot_si256(b, c)),
        iota: |a, constant: u64| _mm256_xor_si256(a, _mm256_set1_epi64x(constant.cast_signed())),
    };
    let mut vectors = load_states(states);
    permute_with(&mut vectors, &ops);
    store_states(states, &vectors);
}

#[target_feature(enable = "avx512f,avx512vl")]
pub(super) fn permute_four_avx512(states: &mut FourStates) {
    let ops = LaneOps {
        xor3: |a, b, c| _mm256_ternarylogic_epi64::<XOR3>(a, b, c),
        rotate: |a, bits: u32| _mm256_rolv_epi64(a, _mm256_set1_epi64x(bits.into())),
        chi: |a, b, c| _mm256_ternarylogic_epi64::<CHI>(a, b, c),
        iota: |a, constant: u64| _mm256_xor_si256(a, _mm256_set1_epi64x(constant.cast_signed())),
    };
    let mut vectors = load_states(states);
    permute_with(&mut vectors, &ops);
    store_states(states, &vectors);
}

#[inline]
#[target_feature(enable = "avx2")]
fn load_states(states: &FourStates) -> [__m256i; 25] {
    let mut vectors = [_mm256_setzero_si256(); 25];
    for (vector, lanes) in vectors.iter_mut().zip(states) {
        *vector = load_lanes(lanes);
    }
    vectors
}

#[inline]
#[target_feature(enable = "avx2")]
fn store_states(states: &mut FourStates, vectors: &[__m256i; 25]) {
    for (lanes, vector) in states.iter_mut().zip(vectors) {
        store_lanes(lanes, *vector);
    }
}
