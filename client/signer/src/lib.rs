//! ML-DSA-44 signer (FIPS 204) for microcontrollers: little stack, little code, no allocator.
//!
//! A [`SigningKey`] is derived once from a seed. Each signature generates the matrix and the mask
//! as it needs them, which trades time for memory. A reference to the key is a
//! [`Signer`](weft_core::keys::Signer) for the tiny client.
//!
//! ```
//! use weft_signer::{SIGNATURE_BYTES, SigningKey};
//!
//! let mut key = SigningKey::empty();
//! key.derive(&[7; 32]);
//! let mut signature = [0; SIGNATURE_BYTES];
//! key.sign(b"message", &mut signature)?;
//! # Ok::<(), weft_core::keys::KeyError>(())
//! ```
//!
//! Invariant: public key and signatures equal those of `weft_core::keys::SeedKey`, byte for byte.
//!
//! Invariant: no branch and no address depends on a secret. Branches depend only on the matrix, the
//! challenge, the hints, and the rejection of a sample or an attempt. Such a branch is in a
//! function of its own, so that `testing/firmware` can compare the paths through all others.
//!
//! Invariant: a call leaves no secret on the stack.
//!
//! [`verify()`] checks signatures of all three schemes. It has no secrets.
//!
//! Left out on purpose: signing with other parameter sets, context strings, hedged signatures, and
//! protection against power analysis and injected faults.

#![no_std]

mod challenge;
mod field;
mod keccak;
mod key;
mod matrix;
mod ntt;
mod packing;
mod rounding;
mod secret;
mod shake;
mod sign;
mod verify;
mod workspace;

pub use key::SigningKey;
pub use verify::verify;

use weft_core::keys::Scheme;

/// Length of a seed, in bytes.
pub const SEED_BYTES: usize = Scheme::SEED_BYTES;
/// Length of a public key, in bytes.
pub const PUBLIC_KEY_BYTES: usize = SCHEME.public_key_bytes();
/// Length of a signature, in bytes.
pub const SIGNATURE_BYTES: usize = SCHEME.signature_bytes();

const SCHEME: Scheme = Scheme::MlDsa44;
