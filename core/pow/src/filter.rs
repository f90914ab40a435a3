//! Nonce filter: skips the nonces whose digest does not end in enough zero bits.

use crate::{
    backend::Backend,
    kernel::{Kernel, NonceRange, PREFIX_BYTES, STRIDE},
};

/// A test of nonces for one prefix and one number of zero bits.
///
/// A nonce passes if the digest of prefix and nonce, read as a big-endian number, ends in that
/// number of zero bits, or in [`FILTER_BITS_MAX`](crate::FILTER_BITS_MAX) zero bits.
#[derive(Clone, Debug)]
pub struct NonceFilter {
    kernel: Kernel,
    backend: Backend,
}

impl NonceFilter {
    /// Creates a filter for `bits` zero bits, on the fastest backend. `personal` is the parameter
    /// of BLAKE2s that separates domains.
    pub fn new(personal: &[u8; 8], prefix: &[u8; PREFIX_BYTES], bits: u8) -> Self {
        Self { kernel: Kernel::new(personal, prefix, bits), backend: Backend::fastest() }
    }

    /// Selects another backend, for tests and benchmarks.
    #[must_use]
    pub fn with_backend(self, backend: Backend) -> Self {
        Self { backend, ..self }
    }

    /// Tries the nonces `start`, `start + STRIDE` .., wrapping. Returns the number of nonces before
    /// the first that passes, or `tries` if none of the first `tries` nonces passes.
    pub fn count_misses(&self, start: u64, tries: u32) -> u32 {
        let mut misses = 0;
        while misses < tries {
            let next = start.wrapping_add(u64::from(misses) * u64::from(STRIDE));
            let nonces = NonceRange::until_carry(next, tries - misses);
            let misses_in_range = self.backend.count_misses(&self.kernel, nonces);
            misses += misses_in_range;
            if misses_in_range < nonces.count {
                break;
            }
        }
        misses
    }
}
