//! Authentication of the operator for commands about recovery and clock.
//!
//! Invariant: each command is signed by the key of this node, over a random challenge that is valid
//! once. Requests without that signature change nothing, the challenge included.

use axum::http::StatusCode;
use bytes::Bytes;
use parking_lot::Mutex;
use weft_core::{
    codec::{Decode, DecodeError, Reader},
    keys::{HostVerifier, PublicKey, Signature, Verify as _},
};

use crate::api::http::problem::{ApiResult, Problem};

/// Authenticates the operator of this node.
pub(crate) struct OperatorAuth {
    key: PublicKey,
    challenge: Mutex<[u8; 32]>,
}

impl OperatorAuth {
    /// `challenge` must be random.
    pub(crate) const fn new(key: PublicKey, challenge: [u8; 32]) -> Self {
        Self { key, challenge: Mutex::new(challenge) }
    }

    pub(crate) fn challenge(&self) -> [u8; 32] {
        *self.challenge.lock()
    }

    /// Returns the command of a signed request, and replaces the challenge. `message` returns the
    /// signed bytes, and `sender` is the program that makes such requests.
    pub(crate) fn authenticate<Command: Decode>(
        &self,
        request: &[u8],
        message: impl FnOnce(&Command, &[u8; 32]) -> Vec<u8>,
        sender: &str,
    ) -> ApiResult<Command> {
        let malformed = |error: DecodeError| {
            let detail = format!("invalid request: {error}; use `{sender}`");
            Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
        };
        let mut reader = Reader::new(request);
        let signed = reader.array().map_err(malformed)?;
        let command = Command::decode(&mut reader).map_err(malformed)?;
        let signature = Signature::new(self.key.scheme(), Bytes::copy_from_slice(reader.rest()));
        let message = message(&command, &signed);
        if !signature.is_ok_and(|one| HostVerifier.verify(&self.key, &message, &one).is_ok()) {
            let node = self.key.id();
            let detail = format!("the command is not signed by node {node}; use its node.key");
            return Err(Problem::new(StatusCode::FORBIDDEN, "not_operator", detail));
        }
        let mut challenge = self.challenge.lock();
        if *challenge != signed {
            let detail = "the challenge was used, or the node restarted; give the command again";
            return Err(Problem::new(StatusCode::CONFLICT, "challenge", detail));
        }
        getrandom::fill(&mut *challenge).map_err(|_| Problem::busy("no randomness available"))?;
        Ok(command)
    }
}
