//! Signing and verification with fast libraries, for hosts.
//!
//! `aws-lc-rs` verifies schemes 1 and 2, [`dilithium2`] verifies scheme 3. Needs std and a C
//! compiler.
//!
//! Invariant: the verdict equals that of `DeviceVerifier` on every machine.
//!
//! Left out on purpose: signing with `aws-lc-rs`, which draws randomness for each signature (FIPS
//! 204 section 3.4, "hedged") and accepts none from outside. Signatures must be deterministic, so
//! that a replayed run is identical. [`HostKey`] signs like a device and verifies with
//! `weft-mldsa`. Also left out: a cache of expanded keys, which is state of a node.

use core::fmt;

use aws_lc_rs::signature::{
    KeyPair as _, ML_DSA_44, ML_DSA_44_SIGNING, ML_DSA_65, ML_DSA_65_SIGNING, PqdsaKeyPair,
    PqdsaVerificationAlgorithm, UnparsedPublicKey,
};
use weft_mldsa::{ExpandedKey, ParameterSet};

use super::{
    DeviceKey, KeyError, PublicKey, Scheme, Sign, Signature, SignatureError, Verify, dilithium2,
    same_scheme,
};

impl Scheme {
    /// The parameter set of FIPS 204, for `weft-mldsa`. Scheme 3 has none.
    pub const fn parameter_set(self) -> Option<ParameterSet> {
        match self {
            Self::MlDsa44 => Some(ParameterSet::MlDsa44),
            Self::MlDsa65 => Some(ParameterSet::MlDsa65),
            Self::Dilithium2 => None,
        }
    }
}

/// Verifies signatures of all three schemes from the bytes of the key, without state.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostVerifier;

impl Verify for HostVerifier {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let scheme = same_scheme(key, signature)?;
        let valid = match scheme {
            Scheme::MlDsa44 => ml_dsa(&ML_DSA_44, key, message, signature),
            Scheme::MlDsa65 => ml_dsa(&ML_DSA_65, key, message, signature),
            Scheme::Dilithium2 => dilithium2::verify(&key.bytes, message, &signature.bytes),
        };
        if valid { Ok(()) } else { Err(SignatureError::Invalid { scheme }) }
    }
}

fn ml_dsa(
    algorithm: &'static PqdsaVerificationAlgorithm,
    key: &PublicKey,
    message: &[u8],
    signature: &Signature,
) -> bool {
    UnparsedPublicKey::new(algorithm, &key.bytes).verify(message, &signature.bytes).is_ok()
}

/// A key of scheme 1 or 2 for validators and nodes.
///
/// Two libraries must agree on the public key at creation and on each signature before the key
/// returns it. Deterministic signatures need this check: a faulty and a correct computation of the
/// same signature together reveal the key. The key keeps its expanded public half, so the check
/// costs less than a tenth of the signing time. Wiped when dropped.
pub struct HostKey {
    signer: DeviceKey,
    expanded: ExpandedKey,
}

impl HostKey {
    /// Derives the key of `scheme` from `seed` (FIPS 204 Algorithm 6). Possession of the seed is
    /// possession of the key. Scheme 3 is rejected, as in [`DeviceKey::from_seed`].
    pub fn from_seed(scheme: Scheme, seed: &[u8; Scheme::SEED_BYTES]) -> Result<Self, KeyError> {
        let key = DeviceKey::from_seed(scheme, seed)?;
        let algorithm = match scheme {
            Scheme::MlDsa65 => &ML_DSA_65_SIGNING,
            Scheme::MlDsa44 | Scheme::Dilithium2 => &ML_DSA_44_SIGNING,
        };
        let second = PqdsaKeyPair::from_seed(algorithm, seed)
            .map_err(|_| KeyError::Inconsistent { scheme })?;
        if second.public_key().as_ref() != key.public_key().bytes {
            return Err(KeyError::Inconsistent { scheme });
        }
        let expanded = scheme
            .parameter_set()
            .and_then(|set| ExpandedKey::new(set, &key.public_key().bytes))
            .ok_or(KeyError::Inconsistent { scheme })?;
        Ok(Self { signer: key, expanded })
    }
}

impl Sign for HostKey {
    fn public_key(&self) -> &PublicKey {
        self.signer.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        let signature = self.signer.sign(message)?;
        if self.expanded.verify(message, &signature.bytes) {
            return Ok(signature);
        }
        Err(KeyError::Inconsistent { scheme: signature.scheme })
    }
}

impl fmt::Debug for HostKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HostKey").field(&self.signer).finish()
    }
}
