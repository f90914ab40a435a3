//! Grant tokens: reader tokens that an account obtains for a Grant `read`, by a signed request.
//!
//! ```text
//! grant: | hex of (account 32 | grant 32 | device 32 | key id 32 | HMAC-SHA256 32)
//! ```
//!
//! The node stores nothing. Invariant: each use of a token repeats the access check on the ledger,
//! so a revocation, a sale, a disabled device or a new key of the reader ends the token at once.
//!
//! A token opens the readings of one device, and none from before its current owner. Any account
//! can own a device and grant itself `*`, so a token for the stream names alone would open all.

use aws_lc_rs::{hkdf, hmac};
use axum::{Json, extract::State, http::StatusCode};
use data_encoding::HEXLOWER;
use serde::Serialize;
use tokio::task::spawn_blocking;
use weft_client::host::{devices::TokenRequest, machine_time};
use weft_core::{
    address::Address,
    codec::{self, Decode, DecodeError, Encode as _},
    device::{AccessError, Actions, Scope, check_access},
    digest::{BodyId, KeyId},
    keys::{HostVerifier, Verify as _},
    machine::{Archive, SubmitRefusal},
    time::{Span, Time},
};
use weft_keys::Seed;

use crate::api::{
    Api, SharedApi,
    params::Octets,
    problem::{ApiResult, Problem},
};

/// Start of each grant token. No name of another token contains a colon.
pub(super) const PREFIX: &str = "grant:";

/// Maximum distance of the ledger time from the time of a request, and from the clock. A node that
/// is further behind can miss a revocation.
const AGE_MAX: Span = Span::from_secs(60);

/// Maximum size of a request, in bytes: above the longest key with its signature.
const REQUEST_BYTES_MAX: usize = 8 << 10;

/// Authenticates the grant tokens of one node.
#[derive(Clone)]
pub(super) struct TokenKey(hmac::Key);

/// The content of a token.
#[derive(Clone, Copy)]
struct Claims {
    account: Address,
    grant: BodyId,
    device: Address,
    /// The key that signed the request.
    key: KeyId,
}

/// The readings that a grant token opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GrantAccess {
    pub(super) grant: BodyId,
    pub(in crate::api) device: Address,
    /// Ledger time at which the current owner got the device.
    pub(in crate::api) since: Time,
    pub(super) scope: Scope,
    pub(super) until: Option<Time>,
}

impl GrantAccess {
    /// The error for a request that the token does not open.
    pub(in crate::api) fn refusal(&self) -> Problem {
        let detail = format!(
            "this grant token opens only queries by time for the streams {} of its device; use \
             `weft read` or `weft export` without --issuer",
            self.scope
        );
        Problem::new(StatusCode::FORBIDDEN, "forbidden", detail)
    }
}

impl TokenKey {
    /// Derives the key from the seed of the node, so that tokens survive a restart.
    pub(super) fn derive(seed: &Seed) -> Self {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"weft grant token").extract(&seed.bytes);
        Self(secret.expand(&[], hmac::HMAC_SHA256).expect("one block is within the limit").into())
    }

    fn seal(&self, Claims { account, grant, device, key }: Claims) -> String {
        let mut bytes =
            [account.to_bytes(), grant.to_bytes(), device.to_bytes(), key.to_bytes()].concat();
        bytes.extend_from_slice(hmac::sign(&self.0, &bytes).as_ref());
        format!("{PREFIX}{}", HEXLOWER.encode(&bytes))
    }

    fn open(&self, token: &str) -> Option<Claims> {
        let bytes = HEXLOWER.decode(token.strip_prefix(PREFIX)?.as_bytes()).ok()?;
        let (claims, tag) = bytes.split_last_chunk::<32>()?;
        hmac::verify(&self.0, claims, tag).ok()?;
        Claims::from_bytes(claims).ok()
    }
}

impl Decode for Claims {
    fn decode(reader: &mut codec::Reader<'_>) -> Result<Self, DecodeError> {
        let (account, grant) = (Address::decode(reader)?, BodyId::decode(reader)?);
        Ok(Self { account, grant, device: Address::decode(reader)?, key: KeyId::decode(reader)? })
    }
}

impl Claims {
    /// Checks the claims against the ledger. The error is the cause of the refusal.
    fn check(&self, archive: Archive<'_>, now: Time) -> Result<GrantAccess, String> {
        let account = archive.account(&self.account).unwrap_or_default();
        if account.key_in_force(&self.account) != self.key {
            return Err("the key is not the current key of the account".to_owned());
        }
        let device = archive.device(&self.device).ok_or("the device is not claimed, or retired")?;
        let chain = archive.grant_chain(&self.grant);
        let last = chain.last().ok_or_else(|| AccessError::Void.to_string())?;
        // A scope matches its own text, and the scope of a parent includes that of its child.
        let scope = last.grant.rights.scope.clone();
        check_access(&device, &chain, &self.account, Actions::READ, scope.as_str(), now)
            .map_err(|error| error.to_string())?;
        let until = chain.iter().filter_map(|link| link.grant.expiry).min();
        Ok(GrantAccess { grant: self.grant, device: device.id, since: device.since, scope, until })
    }
}

impl Api {
    /// Returns the readings that a grant token opens now.
    pub(super) async fn verify_grant_token(&self, token: &str) -> ApiResult<GrantAccess> {
        let refuse = |cause: &str| {
            let detail = format!("{cause}; check the grant, then use `weft grant token` again");
            Problem::new(StatusCode::UNAUTHORIZED, "unauthorized", detail)
        };
        let claims = self.authenticator.grants.open(token);
        let claims = claims.ok_or_else(|| refuse("grant token mistyped, or of another node"))?;
        self.check_claims(claims).await?.map_err(|cause| refuse(&cause))
    }

    async fn check_claims(&self, claims: Claims) -> ApiResult<Result<GrantAccess, String>> {
        self.whole_ledger()?;
        let ((_, committed), now) = (self.status.borrow().committed, machine_time());
        if now.since(committed) > AGE_MAX {
            return Err(SubmitRefusal::Behind.into());
        }
        self.read(move |store| claims.check(Archive::new(store), now.max(committed))).await
    }
}

/// Reader token for a Grant.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct IssuedToken {
    /// The token, for the header `Authorization`. Valid at this node only.
    token: String,
    /// Streams of the device that the token opens. A final `*` matches any suffix.
    scope: String,
    /// Expiry of the Grant, in ms since the Unix epoch; null until its revocation.
    until: Option<u64>,
}

/// Takes a request of `weft grant token`, signed by an account with a Grant `read`. The token opens
/// queries by time for the readings of one device since its last change of owner.
#[cfg_attr(test, utoipa::path(
    post, path = "/v1/access/tokens", tag = "devices",
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses(
        (status = 200, body = IssuedToken),
        (status = 400, description = "Malformed request", body = Problem),
        (status = 403, description = "Invalid signature or time, or no access", body = Problem),
        (status = 413, description = "Request too long", body = Problem),
    )
))]
pub(super) async fn issue_token(
    State(api): State<SharedApi>,
    Octets(bytes): Octets<REQUEST_BYTES_MAX>,
) -> ApiResult<Json<IssuedToken>> {
    let request = TokenRequest::from_bytes(&bytes).map_err(|error| {
        let detail = format!("invalid token request: {error}; use `weft grant token`");
        Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
    })?;
    let refuse = |detail: String| Problem::new(StatusCode::FORBIDDEN, "forbidden", detail);
    let (_, now) = api.status.borrow().committed;
    if now.since(request.time).max(request.time.since(now)) > AGE_MAX {
        return Err(refuse("the request is not of the current ledger time; sign it again".into()));
    }
    let TokenRequest { account, grant, device, .. } = request;
    let (claims, node) = (Claims { account, grant, device, key: request.key.id() }, api.own);
    // The check on the ledger costs less than the signature, and reveals only public state.
    let access = api.check_claims(claims).await?;
    let access = access.map_err(|cause| refuse(format!("{cause}; see `weft grant list`")))?;
    let (message, TokenRequest { key, signature, .. }) = (request.message(&node), request);
    let verdict = spawn_blocking(move || HostVerifier.verify(&key, &message, &signature)).await;
    let verdict = verdict.map_err(|_| Problem::stopping())?;
    verdict.map_err(|error| refuse(format!("{error}; sign the request for node {node}")))?;
    Ok(Json(IssuedToken {
        token: api.authenticator.grants.seal(claims),
        scope: access.scope.to_string(),
        until: access.until.map(Time::as_millis),
    }))
}
