//! Key of one login: asks the signer once, because a device waits for the answer.

use std::sync::OnceLock;

use weft_client::peer::PeerError;
use weft_core::keys::{KeyError, PublicKey, Sign, SignFailure, Signature};

use super::login::LoginError;

/// A key that keeps the cause of its failure.
pub(super) struct LoginKey<'a> {
    key: &'a dyn Sign,
    failure: OnceLock<SignFailure>,
}

impl<'a> LoginKey<'a> {
    pub(super) fn new(key: &'a dyn Sign) -> Self {
        Self { key, failure: OnceLock::new() }
    }

    /// Converts the error of a handshake. Of a failed signer, a device learns only the missing
    /// permission.
    pub(super) fn explain(&self, error: PeerError) -> LoginError {
        let Some(failure) = self.failure.get() else { return error.into() };
        tracing::warn!(%failure, "cannot sign a login");
        match failure.is_refusal {
            true => LoginError::Forbidden(failure.cause.clone()),
            false => LoginError::Unavailable("its key does not sign"),
        }
    }
}

impl Sign for LoginKey<'_> {
    fn public_key(&self) -> &PublicKey {
        self.key.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.key.sign_once(message).map_err(|failure| {
            self.failure.get_or_init(|| failure);
            KeyError::Signing { scheme: self.public_key().scheme() }
        })
    }
}
