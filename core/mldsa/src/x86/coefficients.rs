//! Coefficient-wise kernels with AVX2: sampling, unpacking, dot product and rounding.

use std::arch::x86_64::*;

use super::vector::{high_halves, load, load_first_and_last, odd, store};
use crate::{
    field::{N, Poly, Q, Q_INVERSE},
    keccak::SHAKE128_RATE,
    params::{ParameterSet, packed_bytes},
    portable, rounding,
};

/// Vectors whose sums stay in registers during a dot product.
const SUMS: usize = 4;

/// Samples 8 candidates at a time. One group in 128 has a rejection and takes the portable loop.
#[target_feature(enable = "avx2")]
pub(super) fn sample_uniform(
    block: &[u8; SHAKE128_RATE],
    poly: &mut Poly,
    mut filled: usize,
) -> usize {
    for group in block.as_chunks::<24>().0 {
        let candidates = _mm256_and_si256(unpack_group(group), _mm256_set1_epi32((1 << 23) - 1));
        let rejected = _mm256_cmpgt_epi32(candidates, _mm256_set1_epi32(Q - 1));
        match poly.0.get_mut(filled..).and_then(<[i32]>::first_chunk_mut) {
            Some(next) if _mm256_movemask_epi8(rejected) == 0 => {
                store(next, candidates);
                filled += 8;
            }
            _ => filled = portable::sample_uniform(group, poly, filled),
        }
    }
    filled
}

#[target_feature(enable = "avx2")]
pub(super) fn unpack_response(set: ParameterSet, bytes: &[u8], poly: &mut Poly) -> i32 {
    match set {
        ParameterSet::MlDsa44 => unpack_centered::<18>(bytes, poly),
        ParameterSet::MlDsa65 => unpack_centered::<20>(bytes, poly),
    }
}

/// Sums the products in 64 bits, and reduces each sum once.
#[target_feature(enable = "avx2")]
#[expect(clippy::indexing_slicing, reason = "all polynomials have the same number of vectors")]
pub(super) fn dot_product(left: &[Poly], right: &[Poly], product: &mut Poly) {
    let parts = product.0.as_chunks_mut::<8>().0.as_chunks_mut::<SUMS>().0;
    for (part, outputs) in parts.iter_mut().enumerate() {
        let mut sums = [(_mm256_setzero_si256(), _mm256_setzero_si256()); SUMS];
        for (left, right) in left.iter().zip(right) {
            for (index, (of_even, of_odd)) in sums.iter_mut().enumerate() {
                let a = load(&left.0.as_chunks().0[SUMS * part + index]);
                let b = load(&right.0.as_chunks().0[SUMS * part + index]);
                *of_even = _mm256_add_epi64(*of_even, _mm256_mul_epi32(a, b));
                *of_odd = _mm256_add_epi64(*of_odd, _mm256_mul_epi32(odd(a), odd(b)));
            }
        }
        for (output, (of_even, of_odd)) in outputs.iter_mut().zip(sums) {
            store(output, high_halves(montgomery_reduce(of_even), montgomery_reduce(of_odd)));
        }
    }
}

#[target_feature(enable = "avx2")]
pub(super) fn high_bits(set: ParameterSet, poly: &Poly, high: &mut [u8; N]) {
    rounding::high_bits(set, poly, high);
}

/// Computes the Montgomery reduction of 4 sums. The results are in the high halves.
#[inline]
#[target_feature(enable = "avx2")]
fn montgomery_reduce(sums: __m256i) -> __m256i {
    let multiples = _mm256_mul_epi32(sums, _mm256_set1_epi32(Q_INVERSE));
    _mm256_sub_epi64(sums, _mm256_mul_epi32(multiples, _mm256_set1_epi32(Q)))
}

/// Decodes coefficients that are stored as 2^(`BITS` - 1) - c, and returns the infinity norm.
#[inline]
#[target_feature(enable = "avx2")]
fn unpack_centered<const BITS: usize>(bytes: &[u8], poly: &mut Poly) -> i32 {
    assert_eq!(bytes.len(), packed_bytes(BITS), "length of a packed polynomial");
    let mask = _mm256_set1_epi32((1 << BITS) - 1);
    let center = _mm256_set1_epi32(1 << (BITS - 1));
    let mut norms = _mm256_setzero_si256();
    for (output, group) in poly.0.as_chunks_mut().0.iter_mut().zip(bytes.as_chunks::<BITS>().0) {
        let coefficients = _mm256_sub_epi32(center, _mm256_and_si256(unpack_group(group), mask));
        norms = _mm256_max_epi32(norms, _mm256_abs_epi32(coefficients));
        store(output, coefficients);
    }
    let mut lanes = [0; 8];
    store(&mut lanes, norms);
    lanes.into_iter().fold(0, i32::max)
}

/// Moves 8 fields of `BITS` bits to the low bits of 8 lanes. The caller masks the other bits.
#[inline]
#[target_feature(enable = "avx2")]
fn unpack_group<const BITS: usize>(group: &[u8; BITS]) -> __m256i {
    let (sources, shifts) = &const { field_layout(BITS) };
    let fields = _mm256_shuffle_epi8(load_first_and_last(group), load(sources));
    _mm256_srlv_epi32(fields, load(shifts))
}

/// Returns for each field the indices of its 3 bytes in its half of the vector, and its first bit.
#[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
#[expect(clippy::cast_possible_truncation, reason = "indices are below 16")]
const fn field_layout(bits: usize) -> ([i32; 8], [i32; 8]) {
    let mut sources = [0; 8];
    let mut shifts = [0; 8];
    let mut lane = 0;
    while lane < 8 {
        let start_of_half = if lane < 4 { 0 } else { bits - 16 };
        let byte = (lane * bits / 8 - start_of_half) as u8;
        let shift = lane * bits % 8;
        assert!(byte + 2 < 16 && shift + bits <= 24);
        // An index with the highest bit set selects zero.
        sources[lane] = i32::from_le_bytes([byte, byte + 1, byte + 2, 0x80]);
        shifts[lane] = shift as i32;
        lane += 1;
    }
    (sources, shifts)
}
