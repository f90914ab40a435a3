//! Signature schemes of a world: a fast simulated one for large runs, and ML-DSA-44 as a
//! cross-check.
//!
//! Both have the key and signature sizes of ML-DSA-44 (FIPS 204 table 2), so a run transfers the
//! same number of bytes. Real signatures use the pure library of `weft-core`, which devices link
//! too.

use std::sync::Arc;

use weft_core::keys::{
    self, DeviceKey, DeviceVerifier, KeyError, PublicKey, Sign, Signature, SignatureError, Verify,
};

use crate::world::toy::{ToyKey, ToyVerifier};

/// Signature scheme.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scheme {
    /// Simulated: keyed digests, at no cost.
    #[default]
    Toy,
    /// ML-DSA-44: about 100 microseconds to verify, several times as much to sign.
    MlDsa44,
}

impl Scheme {
    /// The key derived from `seed`.
    ///
    /// # Panics
    /// Never: every seed gives a key.
    pub fn key(self, seed: &[u8; 32]) -> Key {
        match self {
            Self::Toy => Key::Toy(ToyKey::from_seed(seed)),
            Self::MlDsa44 => {
                let key = DeviceKey::from_seed(keys::Scheme::MlDsa44, seed);
                Key::MlDsa44(Arc::new(key.expect("ML-DSA keys are made from any seed")))
            }
        }
    }

    /// The verifier of the scheme.
    pub const fn verifier(self) -> Verifier {
        match self {
            Self::Toy => Verifier::Toy(ToyVerifier),
            Self::MlDsa44 => Verifier::MlDsa44(DeviceVerifier),
        }
    }
}

/// A key of either scheme.
#[derive(Clone, Debug)]
pub enum Key {
    /// Simulated.
    Toy(ToyKey),
    /// ML-DSA-44.
    MlDsa44(Arc<DeviceKey>),
}

impl From<ToyKey> for Key {
    fn from(key: ToyKey) -> Self {
        Self::Toy(key)
    }
}

impl Sign for Key {
    fn public_key(&self) -> &PublicKey {
        match self {
            Self::Toy(key) => key.public_key(),
            Self::MlDsa44(key) => key.public_key(),
        }
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        match self {
            Self::Toy(key) => key.sign(message),
            Self::MlDsa44(key) => key.sign(message),
        }
    }
}

/// A verifier of either scheme.
#[derive(Clone, Copy, Debug)]
pub enum Verifier {
    /// Simulated.
    Toy(ToyVerifier),
    /// ML-DSA-44.
    MlDsa44(DeviceVerifier),
}

impl Verify for Verifier {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        match self {
            Self::Toy(toy) => toy.verify(key, message, signature),
            Self::MlDsa44(device) => device.verify(key, message, signature),
        }
    }
}
