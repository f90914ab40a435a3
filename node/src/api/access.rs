//! Access control: checks the reader token of each request against the class of its route.
//!
//! Invariants: a route without a class needs a token for all content. An event stream ends when
//! its token expires, changes or is removed. No token is logged or repeated in a response.

mod authenticator;
mod classes;
mod grant_token;
#[cfg(test)]
pub(super) mod openapi;
mod reader;

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Json,
    body::Body,
    extract::{Query, Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures_util::StreamExt as _;
use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, time::timeout};
use weft_core::time::Time;

pub(crate) use self::{
    authenticator::Authenticator, classes::RouteClass, grant_token::GrantAccess, reader::Reader,
};
use super::{
    SharedApi, is_event_stream,
    routing::{Routes, routes},
};
use crate::ops::config::Readers;

/// Interval at which the token of an open event stream is checked, and the timeout of a check.
const RECHECK: Duration = Duration::from_secs(1);
const RECHECK_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/access" => access,
        post "/v1/access/tokens" => grant_token::issue_token,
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

/// Returns the streams that the token of the request opens.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/access", tag = "node", responses((status = 200, body = Access))
))]
async fn access(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
) -> Json<Access> {
    let (name, read, until) = match &reader {
        Reader::Token { name, scope } => (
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

/// Refuses a request, or passes it to its handler with a [`Reader`].
pub(super) async fn authorize(
    State(api): State<SharedApi>,
    mut request: Request,
    next: Next,
) -> Response {
    if api.config.readers == Readers::Open {
        request.extensions_mut().insert(Reader::Unrestricted);
        return next.run(request).await;
    }
    let check = match RouteClass::of(&request) {
        RouteClass::Public | RouteClass::Paid => return next.run(request).await,
        RouteClass::Redacted => |_: &Reader| Ok(()),
        RouteClass::Streams => Reader::require_token,
        RouteClass::Content => Reader::require_all,
    };
    let token = presented_token(&request);
    let reader = match token.as_deref() {
        Some(token) if token.starts_with(grant_token::PREFIX) => {
            match api.verify_grant_token(token).await {
                Ok(access) => Reader::Grant(Arc::new(access)),
                Err(problem) => Reader::Unknown(Arc::new(problem)),
            }
        }
        other => api.authenticator.identify(other).await,
    };
    request.extensions_mut().insert(reader.clone());
    let mut response = match check(&reader) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    };
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Bearer realm=\"weft\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    }
    if !is_event_stream(&response) {
        return response;
    }
    let revoked = watch_token(&api, token, reader);
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(revoked)))
}

/// Returns the token in the header `Authorization` (RFC 6750 section 2.1).
pub(super) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns the token of the header, or else of the query: `EventSource` cannot set headers.
fn presented_token(request: &Request) -> Option<String> {
    #[derive(Deserialize)]
    struct TokenParam {
        access_token: String,
    }
    let in_query = || Some(Query::<TokenParam>::try_from_uri(request.uri()).ok()?.0.access_token);
    bearer_token(request.headers()).map(str::to_owned).or_else(in_query)
}

/// Returns a future that completes once the token no longer identifies `reader`. The checks run in
/// a task, because the response is not polled while its client does not read.
fn watch_token(api: &SharedApi, token: Option<String>, reader: Reader) -> oneshot::Receiver<()> {
    let (mut open, revoked) = oneshot::channel();
    let authenticator = api.authenticator.clone();
    tokio::spawn(async move {
        while timeout(RECHECK, open.closed()).await.is_err() {
            let current = timeout(RECHECK_TIMEOUT, authenticator.identify(token.as_deref())).await;
            if !current.is_ok_and(|current| current == reader) {
                return;
            }
        }
    });
    revoked
}
