//! Check of grant tokens against the current ledger.

use axum::http::StatusCode;
use weft_client::host::codes;
use weft_core::machine::{Archive, SubmitRefusal};

use super::Api;
use crate::api::{
    http::problem::{ApiResult, Problem},
    services::grant_token::{AGE_MAX, Claims, GrantAccess},
};

impl Api {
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
        self.read(move |store| claims.check(Archive::new(store), now.max(committed))).await
    }
}
