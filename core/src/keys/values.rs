//! Owned keys and signatures, and the traits for signing and verification.
//!
//! Invariant: each value has the length of its scheme.
//!
//! Left out on purpose: the implementations (`device`, `host`).

use alloc::vec::Vec;

use bytes::Bytes;

use super::{KeyError, Scheme, key_id};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::KeyId,
};

/// A public key with its scheme. Caches its identifier, which every signature check needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    pub(super) scheme: Scheme,
    pub(super) bytes: Bytes,
    id: KeyId,
}

impl PublicKey {
    /// Creates a key of `scheme`; only the length is checked here.
    pub fn new(scheme: Scheme, bytes: Bytes) -> Result<Self, KeyError> {
        expect_length("public key", scheme, scheme.public_key_bytes(), bytes.len())?;
        Ok(Self::sized(scheme, bytes))
    }

    /// Creates a key from bytes of the right length.
    pub(super) fn sized(scheme: Scheme, bytes: Bytes) -> Self {
        let id = key_id(scheme, &bytes);
        Self { scheme, bytes, id }
    }

    /// The scheme.
    pub const fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The bytes without the tag.
    pub const fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The identifier: `H("weft.key", scheme || key)`.
    pub const fn id(&self) -> KeyId {
        self.id
    }
}

impl Encode for PublicKey {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.scheme.tag());
        out.extend_from_slice(&self.bytes);
    }
}

impl Decode for PublicKey {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let scheme = Scheme::decode(reader)?;
        let bytes = reader.take("public key", scheme.public_key_bytes())?;
        Ok(Self::sized(scheme, Bytes::copy_from_slice(bytes)))
    }
}

/// A signature with its scheme.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    pub(super) scheme: Scheme,
    pub(super) bytes: Bytes,
}

impl Signature {
    /// Creates a signature of `scheme`; only the length is checked here.
    pub fn new(scheme: Scheme, bytes: Bytes) -> Result<Self, KeyError> {
        expect_length("signature", scheme, scheme.signature_bytes(), bytes.len())?;
        Ok(Self { scheme, bytes })
    }

    /// The scheme.
    pub const fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The bytes.
    pub const fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }
}

const fn expect_length(
    what: &'static str,
    scheme: Scheme,
    expected: usize,
    actual: usize,
) -> Result<(), KeyError> {
    if expected == actual {
        return Ok(());
    }
    Err(KeyError::Length { what, scheme, expected, actual })
}

/// Verifies signatures. Every implementation gives the same verdict on the same bytes.
pub trait Verify: Send + Sync {
    /// Verifies `signature` of `key` over `message`, with an empty context string.
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError>;
}

/// The common scheme, or an error if the schemes differ.
pub(super) fn same_scheme(
    key: &PublicKey,
    signature: &Signature,
) -> Result<Scheme, SignatureError> {
    if key.scheme == signature.scheme {
        return Ok(key.scheme);
    }
    Err(SignatureError::SchemeMismatch { key: key.scheme, signature: signature.scheme })
}

/// Signs with one key. Keys of this package sign deterministically; a token may randomise.
pub trait Sign: Send + Sync {
    /// The public half.
    fn public_key(&self) -> &PublicKey;

    /// A signature over `message`, with an empty context string.
    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError>;

    /// The signature over the id of `body`. A key in another process can inspect and refuse the
    /// body.
    fn sign_body(&self, body: &crate::tx::Body) -> Result<Signature, KeyError> {
        self.sign(body.id().as_bytes())
    }

    /// The account that the key signs for. That is the key's own address, unless an account has
    /// rotated to the key.
    fn signs_for(&self) -> Address {
        Address::of(self.public_key().id())
    }

    /// As [`Self::sign`], for a caller that must not wait: a key in another process is asked once.
    fn sign_once(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.sign(message)
    }
}

/// Reason why a signature is rejected. Always caused by the sender of the bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// Key and signature have different schemes. Schemes 1 and 3 have the same sizes, so only the
    /// tag tells them apart.
    #[error("wrong signature scheme: the key has {key}, the signature {signature}")]
    SchemeMismatch {
        /// The key's scheme.
        key: Scheme,
        /// The signature's scheme.
        signature: Scheme,
    },
    /// The signature does not belong to this key and message.
    #[error("invalid {scheme} signature for this key and message")]
    Invalid {
        /// The scheme of both.
        scheme: Scheme,
    },
}
