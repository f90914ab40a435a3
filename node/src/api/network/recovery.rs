//! Recovery commands: authenticates the operator, and passes one command at a time to the machine.
//!
//! Invariant: each command is signed by the key of this node, over a random challenge that is valid
//! once. Requests without that signature change nothing, the challenge included.

use std::sync::Mutex;

use axum::{Json, extract::State, http::StatusCode};
use bytes::Bytes;
use serde::Serialize;
use tokio::task::spawn_blocking;
use weft_client::host::network::RecoveryCommand;
use weft_core::{
    codec::{Decode as _, DecodeError, Reader},
    keys::{HostVerifier, PublicKey, Signature, Verify as _},
    machine::{Input, Recovery},
};

use crate::{
    api::{
        SharedApi,
        params::Octets,
        problem::{ApiResult, Problem},
    },
    lock::lock,
};

/// Maximum size of a request, in bytes: above a config of 100 validators with the longest keys.
const BYTES_MAX: usize = 512 << 10;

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

    pub(super) fn challenge(&self) -> [u8; 32] {
        *lock(&self.challenge)
    }

    /// Returns the command of a signed request, and replaces the challenge.
    fn authenticate(&self, request: &[u8]) -> ApiResult<RecoveryCommand> {
        let malformed = |error: DecodeError| {
            let detail = format!("invalid recovery request: {error}; use `weft committee recover`");
            Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
        };
        let mut reader = Reader::new(request);
        let signed = reader.array().map_err(malformed)?;
        let command = RecoveryCommand::decode(&mut reader).map_err(malformed)?;
        let signature = Signature::new(self.key.scheme(), Bytes::copy_from_slice(reader.rest()));
        let message = command.message(&signed);
        if !signature.is_ok_and(|one| HostVerifier.verify(&self.key, &message, &one).is_ok()) {
            let node = self.key.id();
            let detail = format!("the command is not signed by node {node}; use its node.key");
            return Err(Problem::new(StatusCode::FORBIDDEN, "not_operator", detail));
        }
        let mut challenge = lock(&self.challenge);
        if *challenge != signed {
            let detail = "the challenge was used, or the node restarted; give the command again";
            return Err(Problem::new(StatusCode::CONFLICT, "challenge", detail));
        }
        getrandom::fill(&mut *challenge).map_err(|_| Problem::busy("no randomness available"))?;
        Ok(command)
    }
}

/// Result of a recovery command.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct RecoveryAccepted {
    /// Number of the epoch in force after the command.
    epoch: u32,
}

/// Takes a command of `weft committee recover`, signed by the key of this node. Responds once the
/// effect is on disk.
#[cfg_attr(test, utoipa::path(
    post, path = "/v1/network/recovery", tag = "network",
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses(
        (status = 200, body = RecoveryAccepted),
        (status = 400, description = "Malformed request", body = Problem),
        (status = 403, description = "Not signed by the key of this node", body = Problem),
        (status = 409, description = "Used challenge, or recovery not possible", body = Problem),
        (status = 413, description = "Request too long", body = Problem),
        (status = 503, description = "Another command runs, or the node stops", body = Problem),
    )
))]
pub(super) async fn post_recovery(
    State(api): State<SharedApi>,
    Octets(request): Octets<BYTES_MAX>,
) -> ApiResult<Json<RecoveryAccepted>> {
    let shared = api.clone();
    let queued = spawn_blocking(move || {
        let command = match shared.operator.authenticate(&request)? {
            RecoveryCommand::Sign { commit, without } => Recovery::Sign { commit, without },
            RecoveryCommand::Trust { handover } => Recovery::Trust(handover),
        };
        let result = shared.feed.register_recovery();
        let result = result.ok_or_else(|| Problem::busy("another recovery command runs"))?;
        let queued = shared.queue.put([(Input::Recover(command), request.len())]);
        queued.map(|()| result).map_err(|_| Problem::stopping())
    });
    let result = queued.await.map_err(|_| Problem::stopping())??;
    let result = result.await.map_err(|_| Problem::stopping())?;
    result.map_err(|cause| Problem::new(StatusCode::CONFLICT, cause.code(), cause.to_string()))?;
    Ok(Json(RecoveryAccepted { epoch: api.status.borrow().epoch.current.number() }))
}
