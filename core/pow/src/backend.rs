//! Backends: the instruction sets that run the kernel, selected at run time by the CPU's features.

use std::fmt;

#[cfg(target_arch = "aarch64")]
use crate::neon::Neon;
#[cfg(target_arch = "x86_64")]
use crate::x86::{Avx2, Avx512};
use crate::{
    kernel::{Kernel, NonceRange},
    simd::Portable,
};

/// A code path that this CPU supports: `portable`, `avx2`, `avx512` or `neon`.
#[derive(Clone, Copy)]
pub struct Backend(InstructionSet);

impl Backend {
    /// Returns the backends that this CPU supports, the slowest first.
    pub fn supported() -> impl Iterator<Item = Self> {
        let detected = [
            Some(InstructionSet::Portable),
            #[cfg(target_arch = "x86_64")]
            Avx2::detect().map(InstructionSet::Avx2),
            #[cfg(target_arch = "x86_64")]
            Avx512::detect().map(InstructionSet::Avx512),
            #[cfg(target_arch = "aarch64")]
            Neon::detect().map(InstructionSet::Neon),
        ];
        detected.into_iter().flatten().map(Self)
    }

    /// Returns the fastest backend that this CPU supports.
    pub fn fastest() -> Self {
        Self::supported().last().unwrap_or(Self(InstructionSet::Portable))
    }

    /// Returns the name of the backend.
    pub fn name(self) -> &'static str {
        match self.0 {
            InstructionSet::Portable => "portable",
            #[cfg(target_arch = "x86_64")]
            InstructionSet::Avx2(_) => "avx2",
            #[cfg(target_arch = "x86_64")]
            InstructionSet::Avx512(_) => "avx512",
            #[cfg(target_arch = "aarch64")]
            InstructionSet::Neon(_) => "neon",
        }
    }

    /// Runs [`Kernel::count_misses`]. Never inlined, so the kernel has the optimisation level of
    /// this package and not that of a caller.
    #[inline(never)]
    pub(crate) fn count_misses(self, kernel: &Kernel, nonces: NonceRange) -> u32 {
        match self.0 {
            InstructionSet::Portable => kernel.count_misses(Portable, nonces),
            #[cfg(target_arch = "x86_64")]
            InstructionSet::Avx2(avx2) => avx2.count_misses(kernel, nonces),
            #[cfg(target_arch = "x86_64")]
            InstructionSet::Avx512(avx512) => avx512.count_misses(kernel, nonces),
            #[cfg(target_arch = "aarch64")]
            InstructionSet::Neon(neon) => neon.count_misses(kernel, nonces),
        }
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An instruction set, with the proof that the CPU supports it.
#[derive(Clone, Copy)]
enum InstructionSet {
    Portable,
    #[cfg(target_arch = "x86_64")]
    Avx2(Avx2),
    #[cfg(target_arch = "x86_64")]
    Avx512(Avx512),
    #[cfg(target_arch = "aarch64")]
    Neon(Neon),
}
