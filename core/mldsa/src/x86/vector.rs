//! AVX2 vectors: loads and stores through references, and shuffles that several kernels share.

use std::arch::x86_64::*;

/// Loads 8 coefficients.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn load(values: &[i32; 8]) -> __m256i {
    // SAFETY: the reference covers the 32 bytes, and the instruction needs no alignment.
    unsafe { _mm256_loadu_si256(values.as_ptr().cast()) }
}

/// Stores 8 coefficients.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn store(values: &mut [i32; 8], vector: __m256i) {
    // SAFETY: the exclusive reference covers the 32 bytes, all bits are valid integers, and the
    // instruction needs no alignment.
    unsafe { _mm256_storeu_si256(values.as_mut_ptr().cast(), vector) }
}

/// Loads one lane of four Keccak states.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn load_lanes(lanes: &[u64; 4]) -> __m256i {
    // SAFETY: the reference covers the 32 bytes, and the instruction needs no alignment.
    unsafe { _mm256_loadu_si256(lanes.as_ptr().cast()) }
}

/// Stores one lane of four Keccak states.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn store_lanes(lanes: &mut [u64; 4], vector: __m256i) {
    // SAFETY: the exclusive reference covers the 32 bytes, all bits are valid integers, and the
    // instruction needs no alignment.
    unsafe { _mm256_storeu_si256(lanes.as_mut_ptr().cast(), vector) }
}

/// Loads the first 16 bytes into the low half, and the last 16 bytes into the high half.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn load_first_and_last<const BYTES: usize>(bytes: &[u8; BYTES]) -> __m256i {
    let first: &[u8; 16] = bytes.first_chunk().expect("a group has at least 16 bytes");
    let last: &[u8; 16] = bytes.last_chunk().expect("a group has at least 16 bytes");
    // SAFETY: each reference covers 16 bytes, and the instructions need no alignment.
    unsafe { _mm256_loadu2_m128i(last.as_ptr().cast(), first.as_ptr().cast()) }
}

/// Requests each cache line of `values` for the second-level cache.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn prefetch(values: &[i32]) {
    for line in values.as_chunks::<16>().0 {
        _mm_prefetch::<_MM_HINT_T1>(line.as_ptr().cast());
    }
}

/// Copies the odd coefficients to the even positions, which a widening multiplication reads.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn odd(vector: __m256i) -> __m256i {
    _mm256_castps_si256(_mm256_movehdup_ps(_mm256_castsi256_ps(vector)))
}

/// Interleaves the high halves of the 64-bit results for the even and the odd coefficients.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn high_halves(of_even: __m256i, of_odd: __m256i) -> __m256i {
    _mm256_blend_epi32::<0b1010_1010>(odd(of_even), of_odd)
}

/// Transposes a matrix of 8 by 8 coefficients.
#[inline]
#[target_feature(enable = "avx2")]
pub(super) fn transpose([r0, r1, r2, r3, r4, r5, r6, r7]: [__m256i; 8]) -> [__m256i; 8] {
    let zip32 = |a, b| (_mm256_unpacklo_epi32(a, b), _mm256_unpackhi_epi32(a, b));
    let zip64 = |a, b| (_mm256_unpacklo_epi64(a, b), _mm256_unpackhi_epi64(a, b));
    let zip128 =
        |a, b| (_mm256_permute2x128_si256::<0x20>(a, b), _mm256_permute2x128_si256::<0x31>(a, b));
    let (a0, a1) = zip32(r0, r1);
    let (a2, a3) = zip32(r2, r3);
    let (a4, a5) = zip32(r4, r5);
    let (a6, a7) = zip32(r6, r7);
    let (b0, b1) = zip64(a0, a2);
    let (b2, b3) = zip64(a1, a3);
    let (b4, b5) = zip64(a4, a6);
    let (b6, b7) = zip64(a5, a7);
    let (c0, c4) = zip128(b0, b4);
    let (c1, c5) = zip128(b1, b5);
    let (c2, c6) = zip128(b2, b6);
    let (c3, c7) = zip128(b3, b7);
    [c0, c1, c2, c3, c4, c5, c6, c7]
}
