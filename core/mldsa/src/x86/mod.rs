//! Backends for x86-64: AVX2, and AVX2 with a Keccak that uses AVX-512VL.
//!
//! No backend uses 512-bit registers, which lower the clock of some CPUs.
//!
//! Invariant: only [`supported`] creates an [`Avx2`], after it has detected the CPU features. Each
//! `unsafe` block of this file relies on that. The other `unsafe` blocks are in `vector`.

#![expect(
    unsafe_code,
    reason = "calls of functions that need CPU features; vector loads and stores"
)]

mod coefficients;
mod keccak;
mod ntt;
mod vector;

use crate::{
    backend::{Backend, Kernels},
    field::{N, Poly},
    keccak::{FourStates, SHAKE128_RATE, State},
    params::ParameterSet,
};

/// Returns the backends of this module that the CPU supports, the slowest first.
pub(crate) fn supported() -> impl Iterator<Item = Backend> {
    let has_avx2 = is_x86_feature_detected!("avx2")
        && is_x86_feature_detected!("bmi1")
        && is_x86_feature_detected!("bmi2");
    let has_avx512 =
        has_avx2 && is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vl");
    let avx2 = has_avx2.then_some(Backend(&Avx2 { has_avx512: false }));
    let avx512 = has_avx512.then_some(Backend(&Avx2 { has_avx512: true }));
    avx2.into_iter().chain(avx512)
}

/// Proof that the CPU has AVX2, BMI1 and BMI2.
struct Avx2 {
    /// Whether the CPU also has AVX-512F and AVX-512VL.
    has_avx512: bool,
}

impl Kernels for Avx2 {
    fn name(&self) -> &'static str {
        if self.has_avx512 { "avx512" } else { "avx2" }
    }

    fn permute(&self, state: &mut State) {
        if self.has_avx512 {
            // SAFETY: `has_avx512` proves AVX-512F and AVX-512VL.
            unsafe { keccak::permute_avx512(state) }
        } else {
            // SAFETY: `self` proves BMI1 and BMI2.
            unsafe { keccak::permute_bmi(state) }
        }
    }

    fn permute_four(&self, states: &mut FourStates) {
        if self.has_avx512 {
            // SAFETY: `has_avx512` proves AVX-512F and AVX-512VL.
            unsafe { keccak::permute_four_avx512(states) }
        } else {
            // SAFETY: `self` proves AVX2.
            unsafe { keccak::permute_four_avx2(states) }
        }
    }

    fn sample_uniform(&self, block: &[u8; SHAKE128_RATE], poly: &mut Poly, filled: usize) -> usize {
        // SAFETY: `self` proves AVX2.
        unsafe { coefficients::sample_uniform(block, poly, filled) }
    }

    fn reorder(&self, poly: &mut Poly) {
        // SAFETY: `self` proves AVX2.
        unsafe { ntt::reorder(poly) }
    }

    fn unpack_response(&self, set: ParameterSet, bytes: &[u8], poly: &mut Poly) -> i32 {
        // SAFETY: `self` proves AVX2.
        unsafe { coefficients::unpack_response(set, bytes, poly) }
    }

    fn prefetch(&self, poly: &Poly) {
        // SAFETY: `self` proves AVX2.
        unsafe { vector::prefetch(&poly.0) }
    }

    fn ntt(&self, poly: &mut Poly) {
        // SAFETY: `self` proves AVX2.
        unsafe { ntt::forward(poly) }
    }

    fn dot_product(&self, left: &[Poly], right: &[Poly], product: &mut Poly) {
        // SAFETY: `self` proves AVX2.
        unsafe { coefficients::dot_product(left, right, product) }
    }

    fn inverse_ntt(&self, poly: &mut Poly) {
        // SAFETY: `self` proves AVX2.
        unsafe { ntt::inverse(poly) }
    }

    fn high_bits(&self, set: ParameterSet, poly: &Poly, high: &mut [u8; N]) {
        // SAFETY: `self` proves AVX2.
        unsafe { coefficients::high_bits(set, poly, high) }
    }
}
