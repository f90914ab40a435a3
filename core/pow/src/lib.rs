//! Proof of work with SIMD: finds the first nonce whose BLAKE2s-256 digest ends in zero bits.
//!
//! The message is a prefix of two blocks, followed by a little-endian nonce of 8 bytes. A
//! [`NonceFilter`] compresses the prefix once, and then tries one nonce in each lane of a vector.
//!
//! ```
//! use weft_pow::{NonceFilter, STRIDE};
//!
//! let filter = NonceFilter::new(b"weft.txn", &[7; 128], 8);
//! let nonce = u64::from(filter.count_misses(0, u32::MAX)) * u64::from(STRIDE);
//! assert_eq!(filter.count_misses(nonce, 1), 0);
//! ```
//!
//! Invariant: each [`Backend`] gives the result of trying one nonce after the other, so no result
//! depends on the CPU.
//!
//! Invariant: only the modules `x86` and `neon` contain `unsafe`.
//!
//! Left out on purpose: threads, and the verdict on a nonce. `weft_core::pow::Search` hashes each
//! candidate again with the `blake2` crate, so a fault of this package cannot cause invalid work.

mod backend;
mod blake2s;
mod filter;
mod kernel;
#[cfg(target_arch = "aarch64")]
mod neon;
mod simd;
#[cfg(target_arch = "x86_64")]
mod x86;

pub use backend::Backend;
pub use filter::NonceFilter;
pub use kernel::{FILTER_BITS_MAX, PREFIX_BYTES, STRIDE};

#[cfg(test)]
mod tests;
