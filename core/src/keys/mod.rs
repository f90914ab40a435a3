//! Post-quantum keys and signatures: three schemes, distinguished by a tag byte.
//!
//! In: a [`PublicKey`], the signed bytes and a [`Signature`]. Out: a verdict. All implementations
//! of [`Verify`] must agree on it, otherwise nodes would fork.
//!
//! Invariant: a [`PublicKey`] and a [`Signature`] have the length of their scheme. The scheme is
//! part of the value, and a mismatch is a specific error.
//!
//! Left out on purpose: a source of randomness. Keys are derived from a 32-byte seed that the
//! caller draws, except those of scheme 3, whose library draws its own. Signatures are
//! deterministic (FIPS 204 section 3.4, `rnd` = 0), so a replayed run is identical.

#[cfg(feature = "alloc")]
mod backend;
#[cfg(feature = "alloc")]
mod device;
#[cfg(feature = "host")]
mod dilithium2;
#[cfg(feature = "host")]
mod encoding;
#[cfg(feature = "host")]
mod host;
mod scheme;
mod seed;
#[cfg(feature = "alloc")]
mod values;

use crate::digest::{Domain, Hasher, KeyId};

#[cfg(feature = "alloc")]
pub use backend::{BackendError, Fault};
#[cfg(feature = "alloc")]
pub use device::{DeviceKey, DeviceVerifier};
#[cfg(feature = "host")]
pub use dilithium2::Dilithium2Key;
#[cfg(feature = "host")]
pub use host::{HostKey, HostVerifier};
pub use scheme::{Scheme, UnknownScheme};
pub use seed::{SeedKey, Signer, put_public_key, put_signature};
#[cfg(feature = "alloc")]
use values::same_scheme;
#[cfg(feature = "alloc")]
pub use values::{PublicKey, Sign, Signature, SignatureError, Verify};

/// The identifier of a key, computed from its bytes without a length check: `H("weft.key", scheme
/// || key)`.
pub fn key_id(scheme: Scheme, key: &[u8]) -> KeyId {
    KeyId(key_hasher(scheme).chain(key).finish())
}

/// Starts the identifier of a key of `scheme`; the key's bytes follow.
fn key_hasher(scheme: Scheme) -> Hasher {
    Hasher::new(Domain::Key).chain(&[scheme.tag()])
}

/// Error of a key. Never caused by a peer. Its variants depend on the feature `alloc`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The length does not match the scheme.
    #[error("wrong length of a {scheme} {what}: expected {expected} bytes, actual {actual}")]
    Length {
        /// The part with the wrong length.
        what: &'static str,
        /// The scheme named.
        scheme: Scheme,
        /// The length of that scheme.
        expected: usize,
        /// The length found.
        actual: usize,
    },
    /// This kind of key does not exist for the scheme.
    #[error("cannot derive a {scheme} key from a seed: {reason}")]
    Unsupported {
        /// The scheme asked for.
        scheme: Scheme,
        /// The reason and the alternative.
        reason: &'static str,
    },
    /// The key does not verify its own signature, or two libraries disagree about the key.
    #[error(
        "this {scheme} key fails its self-check: its halves belong to two keys, or memory is faulty"
    )]
    Inconsistent {
        /// The scheme.
        scheme: Scheme,
    },
    /// The library, or the signer of a device, gave no signature.
    #[error("the {scheme} key failed to sign; check its signer, or create another key")]
    Signing {
        /// The scheme.
        scheme: Scheme,
    },
    /// The agent, token or site that keeps the secret gave no signature.
    #[cfg(feature = "alloc")]
    #[error(transparent)]
    Backend(alloc::boxed::Box<BackendError>),
}
