//! Backends: the code paths of a check, selected at run time by the features of the CPU.
//!
//! A backend supplies the inner loops. The algorithms of FIPS 204 that call them exist once.

use std::fmt;

use crate::{
    field::{N, Poly},
    keccak::{FourStates, SHAKE128_RATE, State},
    params::ParameterSet,
    portable::Portable,
};

/// A code path that this CPU supports: `portable`, `avx2` or `avx512`.
#[derive(Clone, Copy)]
pub struct Backend(pub(crate) &'static dyn Kernels);

impl Backend {
    /// Returns the backends that this CPU supports, the slowest first.
    pub fn supported() -> impl Iterator<Item = Self> {
        let all = std::iter::once(Self(&Portable));
        #[cfg(target_arch = "x86_64")]
        let all = all.chain(crate::x86::supported());
        all
    }

    /// Returns the fastest backend that this CPU supports.
    pub fn fastest() -> Self {
        Self::supported().last().unwrap_or(Self(&Portable))
    }

    /// Returns the name of the backend.
    pub fn name(self) -> &'static str {
        self.0.name()
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The inner loops of a backend. The module `field` derives the bounds.
///
/// Each backend has its own order of the coefficients of an NTT.
pub(crate) trait Kernels: Send + Sync + std::panic::RefUnwindSafe {
    fn name(&self) -> &'static str;

    /// Applies Keccak-f\[1600\].
    fn permute(&self, state: &mut State);

    /// Applies Keccak-f\[1600\] to four states.
    fn permute_four(&self, states: &mut FourStates);

    /// Appends the candidates of `block` that are below q to the first `filled` coefficients, until
    /// `poly` is full (Algorithm 30). Returns the new number of coefficients.
    fn sample_uniform(&self, block: &[u8; SHAKE128_RATE], poly: &mut Poly, filled: usize) -> usize;

    /// Converts an NTT from the order of FIPS 204 to the order of this backend.
    fn reorder(&self, poly: &mut Poly);

    /// Decodes one packed polynomial of z (Algorithm 19) and returns its infinity norm.
    fn unpack_response(&self, set: ParameterSet, bytes: &[u8], poly: &mut Poly) -> i32;

    /// Starts to load `poly` into the caches of the CPU, without waiting for it.
    fn prefetch(&self, _poly: &Poly) {}

    /// Computes the NTT (Algorithm 41). Magnitudes: below q before, below 11 q after.
    fn ntt(&self, poly: &mut Poly);

    /// Computes the dot product of two vectors of NTTs, divided by 2^32. Magnitudes: below q after.
    fn dot_product(&self, left: &[Poly], right: &[Poly], product: &mut Poly);

    /// Computes the inverse NTT (Algorithm 42), multiplied by 2^32. Magnitudes: below q before.
    /// The results are in `0..Q`.
    fn inverse_ntt(&self, poly: &mut Poly);

    /// Computes `HighBits` (Algorithm 37) of coefficients in `0..Q`.
    fn high_bits(&self, set: ParameterSet, poly: &Poly, high: &mut [u8; N]);
}
