//! Signature verifier that remembers the latest valid signatures, which proofs share.
//!
//! Invariant: the verdict equals that of [`HostVerifier`].

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use weft_core::{
    digest::KeyId,
    keys::{HostVerifier, PublicKey, Signature, SignatureError, Verify},
};

/// Most remembered signatures, of about 3 kB each. The oldest is forgotten first.
const SIGNATURES_MAX: usize = 64;

/// Verifies the certificate of a commit once for all batches in that commit.
pub(super) struct RecentVerifier(Mutex<VecDeque<ValidSignature>>);

struct ValidSignature {
    key: KeyId,
    message: Vec<u8>,
    signature: Signature,
}

impl RecentVerifier {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    fn recent(&self) -> MutexGuard<'_, VecDeque<ValidSignature>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Verify for RecentVerifier {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let is_same = |valid: &ValidSignature| {
            valid.key == key.id() && valid.message == message && valid.signature == *signature
        };
        if self.recent().iter().any(is_same) {
            return Ok(());
        }
        HostVerifier.verify(key, message, signature)?;
        let signature = signature.clone();
        let mut recent = self.recent();
        recent.truncate(SIGNATURES_MAX - 1);
        recent.push_front(ValidSignature { key: key.id(), message: message.to_vec(), signature });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use weft_core::keys::{HostKey, Scheme, Sign as _};

    use super::*;

    #[test]
    fn a_remembered_signature_holds_for_no_other_key_or_message() {
        let signers = [1, 2].map(|seed| HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap());
        let signatures = signers.each_ref().map(|signer| signer.sign(b"signed").unwrap());
        let verifier = RecentVerifier::new();
        for message in [&b"signed"[..], b"signed", b"other"] {
            for key in signers.iter().map(HostKey::public_key) {
                for signature in &signatures {
                    let expected = HostVerifier.verify(key, message, signature);
                    assert_eq!(verifier.verify(key, message, signature), expected);
                }
            }
        }
        assert_eq!(verifier.recent().len(), 2, "each valid signature was verified once");
    }
}
