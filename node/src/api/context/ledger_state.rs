//! Ledger state: read access to the objects of the last commit, and their state proofs.

use std::{collections::BTreeSet, time::Duration};

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use weft_client::host::codes;
use weft_core::{
    address::NetworkKind, codec::Encode, machine::Archive, object::ObjectKey, time::Time,
    units::CommitIndex,
};
use weft_storage::Store;

use super::Api;
use crate::api::http::problem::{ApiResult, Problem};

/// Pause before a retry: a quarter of the period of state roots.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The ledger at the last commit.
#[derive(Clone, Copy)]
pub(crate) struct LedgerState<'a> {
    pub(crate) archive: Archive<'a>,
    pub(crate) store: &'a dyn Store,
    pub(crate) kind: NetworkKind,
    pub(crate) commit: CommitIndex,
    /// Ledger time of the commit.
    pub(crate) time: Time,
}

impl Api {
    pub(crate) async fn read_ledger<T: Send + 'static>(
        &self,
        read: impl FnOnce(LedgerState<'_>) -> T + Send + 'static,
    ) -> ApiResult<T> {
        self.whole_ledger()?;
        let kind = self.genesis.kind;
        let status = self.status.borrow().clone();
        let commit = status.anchor.index;
        let (_, time) = status.committed;
        self.read(move |store| {
            read(LedgerState { archive: Archive::new(store), store, kind, commit, time })
        })
        .await
    }

    /// Answers with a proof of the objects at `keys`, under the newest certificate.
    pub(crate) async fn state_proof(
        &self,
        keys: impl FnOnce(LedgerState<'_>) -> ApiResult<BTreeSet<ObjectKey>> + Send + 'static,
    ) -> ApiResult<Response> {
        let newest = self.feed.certificates().borrow().values().next_back().cloned();
        let proof = self.read_ledger(move |ledger| {
            let keys = keys(ledger)?;
            ApiResult::Ok(newest.and_then(|newest| ledger.archive.state_proof(&keys, &newest)))
        });
        let uncertified = || not_proven("the current state is not certified yet");
        Ok(octets(&proof.await??.ok_or_else(uncertified)?))
    }
}

/// The error with the code [`codes::NOT_PROVEN`].
pub(crate) fn not_proven(cause: &str) -> Problem {
    let detail = format!("{cause}; retry in a second");
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, codes::NOT_PROVEN, detail)
        .retry_after(RETRY_AFTER)
}

/// A response with the canonical bytes of `value`.
pub(crate) fn octets(value: &impl Encode) -> Response {
    ([(header::CONTENT_TYPE, "application/octet-stream")], value.to_bytes()).into_response()
}
