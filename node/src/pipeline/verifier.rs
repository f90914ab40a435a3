//! Signature verifier of a node: ML-DSA with a cache of expanded keys, shared by all threads.
//!
//! Invariant: the verdict equals that of `HostVerifier`, whether the key is cached or not.

use weft_core::keys::{HostVerifier, PublicKey, Signature, SignatureError, Verify};
use weft_mldsa::{CacheStats, KeyCache};

/// Verifies transactions, checkpoints, votes and certificates.
#[derive(Debug)]
pub(crate) struct CachingVerifier {
    expanded_keys: KeyCache,
}

impl CachingVerifier {
    /// Creates a verifier that keeps at most `bytes_max` of expanded keys.
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { expanded_keys: KeyCache::new(bytes_max) }
    }

    /// Size and counters of the cache.
    pub(crate) fn stats(&self) -> CacheStats {
        self.expanded_keys.stats()
    }
}

impl Verify for CachingVerifier {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let scheme = key.scheme();
        let Some(set) = scheme.parameter_set().filter(|_| signature.scheme() == scheme) else {
            // Scheme 3, or the error of two different schemes.
            return HostVerifier.verify(key, message, signature);
        };
        // A `PublicKey` computes its id from its scheme and its bytes.
        let id = key.id();
        let key = key.as_bytes();
        let signature = signature.as_bytes();
        let is_valid = self.expanded_keys.verify(id.as_bytes(), set, key, message, signature);
        if is_valid { Ok(()) } else { Err(SignatureError::Invalid { scheme }) }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::keys::{Dilithium2Key, HostKey, Scheme, Sign};

    use super::*;

    #[test]
    fn verdicts_and_errors_equal_those_of_the_host_verifier() {
        let signers: [Box<dyn Sign>; 4] = [
            Box::new(HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap()),
            Box::new(HostKey::from_seed(Scheme::MlDsa44, &[2; 32]).unwrap()),
            Box::new(HostKey::from_seed(Scheme::MlDsa65, &[1; 32]).unwrap()),
            Box::new(Dilithium2Key::generate()),
        ];
        let signatures = signers.each_ref().map(|signer| signer.sign(b"signed").unwrap());
        for bytes_max in [0, 1 << 20] {
            let verifier = CachingVerifier::new(bytes_max);
            for message in [&b"other"[..], b"signed", b"signed", b"other"] {
                for key in signers.iter().map(|signer| signer.public_key()) {
                    for signature in &signatures {
                        let expected = HostVerifier.verify(key, message, signature);
                        assert_eq!(verifier.verify(key, message, signature), expected);
                    }
                }
            }
            let stats = verifier.stats();
            assert_eq!((stats.hits > 0, stats.bytes > 0), (bytes_max > 0, bytes_max > 0));
        }
    }
}
