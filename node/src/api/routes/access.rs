//! Read access: the streams that a reader token opens, and reader tokens for Grants.

use axum::{Extension, Json, extract::State, http::StatusCode};
use serde::Serialize;
use tokio::task::spawn_blocking;
use weft_api::{
    codes,
    devices::{GrantToken, TokenRequest},
};
use weft_core::{
    codec::Decode as _,
    keys::{HostVerifier, Verify as _},
    time::Time,
};
use weft_routes::{
    audiences::{LEDGER_OBJECTS, READINGS},
    routes,
};

use super::Routes;
use crate::{
    api::{
        context::SharedApi,
        http::{
            params::Octets,
            problem::{ApiResult, Problem},
        },
        middleware::classes::Rule,
        services::{
            grant_token::{self, AGE_MAX, Claims},
            reader::Reader,
        },
    },
    ops::config::Readers,
};

/// Maximum size of a request, in bytes: above the longest key with its signature.
const REQUEST_BYTES_MAX: usize = 8 << 10;

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns the streams that the token of the request opens.
        get "/v1/access" => access, Rule::streams(&READINGS), (
            responses((status = 200, body = Access)),
        );

        /// Takes a request of `weft grant token`, signed by an account with a Grant `read`. The
        /// token opens queries by time for the readings of one device since its last change of
        /// owner, also those that its gateway signed after confirming its name.
        post "/v1/access/tokens" => issue_token, Rule::public(&LEDGER_OBJECTS), (
            tag = "devices",
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, body = GrantToken),
                (status = 400, description = "Malformed request", body = Problem),
                (status = 403, body = Problem,
                    description = "Invalid signature or time, or no access"),
                (status = 413, description = "Request too long", body = Problem),
            ),
        );
    }
}

/// Read access of a client.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Access {
    /// Setting of the node: `open` or `tokens`.
    #[cfg_attr(test, schema(value_type = String))]
    readers: Readers,
    /// Name of the token; missing at an open node.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// Patterns of the readable streams; `*` matches any characters.
    read: Vec<String>,
    /// Whether transactions, commits, histories and proofs are readable too.
    all: bool,
    /// Expiry of the token, in ms since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<u64>,
}

async fn access(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
) -> Json<Access> {
    let (name, read, until) = match &reader {
        Reader::Token { name, scope, .. } => (
            Some(name.to_string()),
            scope.read.iter().map(ToString::to_string).collect(),
            scope.until,
        ),
        Reader::Grant(access) => {
            let name = format!("{}{}", grant_token::PREFIX, access.grant);
            (Some(name), vec![access.scope.to_string()], access.until.map(Time::as_millis))
        }
        Reader::Unrestricted | Reader::Unknown(_) => (None, Vec::new(), None),
    };
    let all = reader.reads_all();
    let read = if all { vec!["*".into()] } else { read };
    Json(Access { readers: api.config.readers, name, read, all, until })
}

async fn issue_token(
    State(api): State<SharedApi>,
    Octets(bytes): Octets<REQUEST_BYTES_MAX>,
) -> ApiResult<Json<GrantToken>> {
    let request = TokenRequest::from_bytes(&bytes).map_err(|error| {
        let detail = format!("invalid token request: {error}; use `weft grant token`");
        Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
    })?;
    let refuse = |detail: String| Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail);
    let (_, now) = api.status.borrow().committed;
    if now.since(request.time).max(request.time.since(now)) > AGE_MAX {
        return Err(refuse("the request is not of the current ledger time; sign it again".into()));
    }
    let TokenRequest { account, grant, device, .. } = request;
    let claims = Claims { account, grant, device, key: request.key.id() };
    let node = api.own;
    // The check on the ledger costs less than the signature, and reveals only public state.
    let access = api.check_claims(claims).await?;
    let access = access.map_err(|cause| refuse(format!("{cause}; see `weft grant list`")))?;
    let message = request.message(&node);
    let TokenRequest { key, signature, .. } = request;
    let verdict = spawn_blocking(move || HostVerifier.verify(&key, &message, &signature)).await;
    let verdict = verdict.map_err(|_| Problem::stopping())?;
    verdict.map_err(|error| refuse(format!("{error}; sign the request for node {node}")))?;
    let token = api.authenticator.grants.seal(claims);
    Ok(Json(GrantToken::new(token, &access.scope, access.until)))
}
