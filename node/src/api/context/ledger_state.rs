//! Ledger state: read access to the last commit, for objects, lists, state proofs and grant tokens.
//!
//! Invariant: the cost of a page of an index depends on its limit alone.

use std::{collections::BTreeSet, time::Duration};

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
};
use data_encoding::HEXLOWER;
use weft_api::codes;
use weft_core::{
    address::NetworkKind,
    codec::Encode,
    digest::DIGEST_BYTES,
    machine::{Archive, SubmitRefusal, Table},
    object::ObjectKey,
    time::Time,
    units::CommitIndex,
};
use weft_storage::Store;

use super::Api;
use crate::api::{
    http::problem::{ApiResult, Problem},
    services::grant_token::{AGE_MAX, Claims, GrantAccess},
};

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

/// Key of an index that groups ids by an account or a stream.
#[derive(Clone, Copy)]
pub(crate) struct IndexKey {
    pub(crate) group: [u8; DIGEST_BYTES],
    pub(crate) id: [u8; DIGEST_BYTES],
}

impl IndexKey {
    /// Length of a key, in bytes.
    pub(crate) const BYTES: usize = 2 * DIGEST_BYTES;

    pub(crate) fn from_bytes(bytes: impl AsRef<[u8]>) -> Option<Self> {
        let (group, id) = bytes.as_ref().split_first_chunk()?;
        Some(Self { group: *group, id: id.try_into().ok()? })
    }

    /// The cursor of the page after `last`.
    pub(crate) fn cursor(last: Option<Self>) -> String {
        last.map_or("0".to_owned(), |last| HEXLOWER.encode(&[last.group, last.id].concat()))
    }
}

impl LedgerState<'_> {
    /// At most `limit` keys of `index` after `after`, ascending.
    pub(crate) fn scan(
        &self,
        index: Table,
        after: Option<IndexKey>,
        limit: usize,
    ) -> Vec<IndexKey> {
        let from = after.map_or_else(Vec::new, |key| [&key.group[..], &key.id, &[0]].concat());
        let records = self.store.records(index, &from, limit);
        records.into_iter().filter_map(|(key, _)| IndexKey::from_bytes(key)).collect()
    }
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

    /// Returns the readings that a grant token opens now.
    pub(crate) async fn verify_grant_token(&self, token: &str) -> ApiResult<GrantAccess> {
        let refuse = |cause: &str| {
            let detail = format!("{cause}; check the grant, then use `weft grant token` again");
            Problem::new(StatusCode::UNAUTHORIZED, codes::UNAUTHORIZED, detail)
        };
        let claims = self.authenticator.grants.open(token);
        let claims = claims.ok_or_else(|| refuse("grant token mistyped, or of another node"))?;
        self.check_claims(claims).await?.map_err(|cause| refuse(&cause))
    }

    pub(crate) async fn check_claims(
        &self,
        claims: Claims,
    ) -> ApiResult<Result<GrantAccess, String>> {
        self.whole_ledger()?;
        let (_, committed) = self.status.borrow().committed;
        let now = self.wall.now();
        if now.since(committed) > AGE_MAX {
            return Err(SubmitRefusal::Behind.into());
        }
        let names = self.index.names.clone();
        self.read(move |store| claims.check(Archive::new(store), &names, now.max(committed))).await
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
