//! Backends for x86-64 with eight lanes: AVX2, and AVX-512VL.
//!
//! The backends differ in their rotations, and AVX-512VL has 32 registers in place of 16. No
//! backend uses 512-bit registers, which lower the clock of some CPUs.
//!
//! Invariant: only `detect` creates an [`Avx2`] or an [`Avx512`], after it has detected the CPU
//! features. Each call of a function that needs these features relies on that.

#![expect(unsafe_code, reason = "calls of functions that need CPU features; casts of vectors")]

use std::{
    arch::x86_64::{
        __m256i, _mm256_add_epi32, _mm256_or_si256, _mm256_ror_epi32, _mm256_setr_epi64x,
        _mm256_shuffle_epi8, _mm256_slli_epi32, _mm256_srli_epi32, _mm256_xor_si256,
    },
    hint::black_box,
    mem::transmute,
};

use crate::{
    kernel::{Kernel, NonceRange},
    simd::Simd,
};

/// Proof that the CPU has AVX2.
#[derive(Clone, Copy)]
pub(crate) struct Avx2(());

impl Avx2 {
    pub(crate) fn detect() -> Option<Self> {
        is_x86_feature_detected!("avx2").then_some(Self(()))
    }

    pub(crate) fn count_misses(self, kernel: &Kernel, nonces: NonceRange) -> u32 {
        // SAFETY: `self` proves AVX2.
        unsafe { count_misses_avx2(kernel, nonces) }
    }
}

/// Proof that the CPU has AVX2, AVX-512F and AVX-512VL.
#[derive(Clone, Copy)]
pub(crate) struct Avx512(());

impl Avx512 {
    pub(crate) fn detect() -> Option<Self> {
        let has_avx512 =
            is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vl");
        Avx2::detect().filter(|_| has_avx512).map(|_| Self(()))
    }

    pub(crate) fn count_misses(self, kernel: &Kernel, nonces: NonceRange) -> u32 {
        // SAFETY: `self` proves AVX2, AVX-512F and AVX-512VL.
        unsafe { count_misses_avx512(kernel, nonces) }
    }
}

/// Operations on 256-bit vectors. Only the two entry functions below create a value, so each
/// variant proves AVX2 and the features of its name.
#[derive(Clone, Copy)]
enum Vectors {
    /// Rotations by whole bytes are shuffles with these orders of bytes. The others are shifts.
    Avx2 { right_8: __m256i, right_16: __m256i },
    /// Each rotation is one instruction.
    Avx512,
}

impl Simd<8> for Vectors {
    type Vector = __m256i;

    #[inline(always)]
    fn load(self, words: [u32; 8]) -> __m256i {
        // SAFETY: both types have 32 bytes, and all bit patterns are valid.
        unsafe { transmute(words) }
    }

    #[inline(always)]
    fn store(self, vector: __m256i) -> [u32; 8] {
        // SAFETY: both types have 32 bytes, and all bit patterns are valid.
        unsafe { transmute(vector) }
    }

    #[inline(always)]
    fn add(self, a: __m256i, b: __m256i) -> __m256i {
        // SAFETY: `self` proves AVX2.
        unsafe { _mm256_add_epi32(a, b) }
    }

    #[inline(always)]
    fn xor(self, a: __m256i, b: __m256i) -> __m256i {
        // SAFETY: `self` proves AVX2.
        unsafe { _mm256_xor_si256(a, b) }
    }

    #[inline(always)]
    fn rotate<const RIGHT: i32, const LEFT: i32>(self, vector: __m256i) -> __m256i {
        match self {
            // SAFETY: the variant proves AVX-512F and AVX-512VL.
            Self::Avx512 => unsafe { _mm256_ror_epi32::<RIGHT>(vector) },
            Self::Avx2 { right_8, right_16 } => match RIGHT {
                // SAFETY: `self` proves AVX2.
                8 => unsafe { _mm256_shuffle_epi8(vector, right_8) },
                // SAFETY: `self` proves AVX2.
                16 => unsafe { _mm256_shuffle_epi8(vector, right_16) },
                // SAFETY: `self` proves AVX2.
                _ => unsafe { rotate_by_shifts::<RIGHT, LEFT>(vector) },
            },
        }
    }
}

#[target_feature(enable = "avx2")]
fn count_misses_avx2(kernel: &Kernel, nonces: NonceRange) -> u32 {
    // Where the compiler knows the order of a shuffle, it emits twice as many shuffles.
    let order = |low, high| black_box(_mm256_setr_epi64x(low, high, low, high));
    let right_8 = order(0x0407_0605_0003_0201, 0x0c0f_0e0d_080b_0a09);
    let right_16 = order(0x0504_0706_0100_0302, 0x0d0c_0f0e_0908_0b0a);
    kernel.count_misses(Vectors::Avx2 { right_8, right_16 }, nonces)
}

#[target_feature(enable = "avx2,avx512f,avx512vl")]
fn count_misses_avx512(kernel: &Kernel, nonces: NonceRange) -> u32 {
    kernel.count_misses(Vectors::Avx512, nonces)
}

#[inline]
#[target_feature(enable = "avx2")]
fn rotate_by_shifts<const RIGHT: i32, const LEFT: i32>(vector: __m256i) -> __m256i {
    _mm256_or_si256(_mm256_srli_epi32::<RIGHT>(vector), _mm256_slli_epi32::<LEFT>(vector))
}
