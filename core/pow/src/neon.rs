//! Backend for aarch64 with four lanes: NEON.
//!
//! Invariant: only `detect` creates a [`Neon`], after it has detected the CPU feature. Each call of
//! a function that needs this feature relies on that.

#![expect(unsafe_code, reason = "calls of functions that need CPU features; casts of vectors")]

use std::{
    arch::{
        aarch64::{
            uint32x4_t, vaddq_u32, veorq_u32, vreinterpretq_u16_u32, vreinterpretq_u32_u16,
            vrev32q_u16, vshlq_n_u32, vsriq_n_u32,
        },
        is_aarch64_feature_detected,
    },
    mem::transmute,
};

use crate::{
    kernel::{Kernel, NonceRange},
    simd::Simd,
};

/// Proof that the CPU has NEON.
#[derive(Clone, Copy)]
pub(crate) struct Neon(());

impl Neon {
    pub(crate) fn detect() -> Option<Self> {
        is_aarch64_feature_detected!("neon").then_some(Self(()))
    }

    pub(crate) fn count_misses(self, kernel: &Kernel, nonces: NonceRange) -> u32 {
        // SAFETY: `self` proves NEON.
        unsafe { count_misses(self, kernel, nonces) }
    }
}

impl Simd<4> for Neon {
    type Vector = uint32x4_t;

    #[inline(always)]
    fn load(self, words: [u32; 4]) -> uint32x4_t {
        // SAFETY: both types have 16 bytes, and all bit patterns are valid.
        unsafe { transmute(words) }
    }

    #[inline(always)]
    fn store(self, vector: uint32x4_t) -> [u32; 4] {
        // SAFETY: both types have 16 bytes, and all bit patterns are valid.
        unsafe { transmute(vector) }
    }

    #[inline(always)]
    fn add(self, a: uint32x4_t, b: uint32x4_t) -> uint32x4_t {
        // SAFETY: `self` proves NEON.
        unsafe { vaddq_u32(a, b) }
    }

    #[inline(always)]
    fn xor(self, a: uint32x4_t, b: uint32x4_t) -> uint32x4_t {
        // SAFETY: `self` proves NEON.
        unsafe { veorq_u32(a, b) }
    }

    #[inline(always)]
    fn rotate<const RIGHT: i32, const LEFT: i32>(self, vector: uint32x4_t) -> uint32x4_t {
        // SAFETY: `self` proves NEON.
        unsafe { rotate::<RIGHT, LEFT>(vector) }
    }
}

#[target_feature(enable = "neon")]
fn count_misses(simd: Neon, kernel: &Kernel, nonces: NonceRange) -> u32 {
    kernel.count_misses(simd, nonces)
}

/// A rotation by 16 bits swaps the halves of each word in one instruction. The others need two.
#[inline]
#[target_feature(enable = "neon")]
fn rotate<const RIGHT: i32, const LEFT: i32>(vector: uint32x4_t) -> uint32x4_t {
    if RIGHT == 16 {
        vreinterpretq_u32_u16(vrev32q_u16(vreinterpretq_u16_u32(vector)))
    } else {
        vsriq_n_u32::<RIGHT>(vshlq_n_u32::<LEFT>(vector), vector)
    }
}
