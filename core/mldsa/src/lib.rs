//! ML-DSA verification (FIPS 204) with expanded keys, for ML-DSA-44 and ML-DSA-65.
//!
//! Two thirds of a check from bytes depend on the public key alone. An [`ExpandedKey`] holds that
//! part, and a [`KeyCache`] keeps the expanded keys of frequent signers within a limit in bytes.
//!
//! ```
//! use weft_mldsa::{ExpandedKey, ParameterSet};
//!
//! let key = ExpandedKey::new(ParameterSet::MlDsa44, &[7; 1_312]).expect("the length is right");
//! assert!(!key.verify(b"message", &[0; 2_420]));
//! ```
//!
//! Invariant: each [`Backend`] gives the verdict of FIPS 204 Algorithm 3 with an empty context
//! string, for all bytes. `core/tests/schemes` compares each backend with four other libraries.
//!
//! Invariant: only the module `x86` contains `unsafe`.
//!
//! Left out on purpose: signing, context strings, pre-hashing and constant time. Verification
//! handles public data only.

mod backend;
mod cache;
mod encoding;
mod field;
mod keccak;
mod key;
mod params;
mod portable;
mod rounding;
mod sample;
#[cfg(target_arch = "x86_64")]
mod x86;

pub use backend::Backend;
pub use cache::{CacheStats, KeyCache};
pub use key::ExpandedKey;
pub use params::ParameterSet;

#[cfg(test)]
mod tests;
