//! Access control: checks the reader token of each request against the class of its route.
//!
//! Invariants: an event stream ends when its token expires, changes or is removed. No token is
//! logged or repeated in a response.

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::{MatchedPath, Query, Request, State},
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use futures_util::StreamExt as _;
use serde::Deserialize;
use tokio::{sync::oneshot, time::timeout};

use super::{
    classes::{RouteClass, RouteClasses},
    rest::ForeignRequest,
};
use crate::{
    api::{
        context::SharedApi,
        http::{bearer_token, influx, is_event_stream},
        services::{grant_token, reader::Reader},
    },
    ops::config::Readers,
};

/// Interval at which the token of an open event stream is checked, and the timeout of a check.
const RECHECK: Duration = Duration::from_secs(1);
const RECHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Refuses a request, or passes it to its handler with a [`Reader`].
pub(crate) async fn authorize(
    State((api, classes)): State<(SharedApi, Arc<RouteClasses>)>,
    mut request: Request,
    next: Next,
) -> Response {
    if api.config.readers == Readers::Open {
        request.extensions_mut().insert(Reader::Unrestricted);
        return next.run(request).await;
    }
    let class = match classes.of(&request) {
        RouteClass::Public | RouteClass::Redacted if bypasses_site(&api, &request) => {
            RouteClass::Streams
        }
        class => class,
    };
    let check = match class {
        RouteClass::Public | RouteClass::Paid => return next.run(request).await,
        RouteClass::Redacted => |_: &Reader| Ok(()),
        // The handler decides by the proven reading.
        RouteClass::Streams if api.opens_offers && is_proof(&request) => |_: &Reader| Ok(()),
        RouteClass::Streams => Reader::require_token,
        RouteClass::Content => Reader::require_all,
    };
    let token = presented_token(&request);
    let reader = identify(&api, token.as_deref()).await;
    request.extensions_mut().insert(reader.clone());
    let mut response = match check(&reader) {
        Ok(()) => next.run(request).await,
        Err(problem) if influx::is_query(&request) => influx::refusal(&problem),
        Err(problem) => problem.into_response(),
    };
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Bearer realm=\"weft\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    }
    // The token of the node itself never ends.
    if !is_event_stream(&response) || reader == Reader::Unrestricted {
        return response;
    }
    let revoked = watch_token(&api, token, reader);
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(revoked)))
}

/// Identifies the holder of a reader token or of a grant token.
pub(crate) async fn identify(api: &SharedApi, token: Option<&str>) -> Reader {
    match token {
        Some(token) if token.starts_with(grant_token::PREFIX) => {
            match api.verify_grant_token(token).await {
                Ok(access) => Reader::Grant(Arc::new(access)),
                Err(problem) => Reader::Unknown(Arc::new(problem)),
            }
        }
        other => api.authenticator.identify(other, api.wall.now()).await,
    }
}

/// The node of a site has a port for the site's own parts, which each user of the machine reaches.
fn bypasses_site(api: &SharedApi, request: &Request) -> bool {
    api.site_owner.get().is_some() && request.extensions().get::<ForeignRequest>().is_none()
}

fn is_proof(request: &Request) -> bool {
    let route = request.extensions().get::<MatchedPath>();
    route.is_some_and(|route| route.as_str() == "/v1/proofs/{id}")
}

/// Returns the token of the header, or else of the query: `EventSource` cannot set headers.
pub(crate) fn presented_token(request: &Request) -> Option<String> {
    #[derive(Deserialize)]
    struct TokenParam {
        access_token: String,
    }
    let in_query = || Some(Query::<TokenParam>::try_from_uri(request.uri()).ok()?.0.access_token);
    if influx::is_query(request) {
        return influx::token(request).or_else(in_query);
    }
    bearer_token(request.headers()).map(str::to_owned).or_else(in_query)
}

/// Returns a future that completes once the token no longer identifies `reader`. The checks run in
/// a task, because the response is not polled while its client does not read.
fn watch_token(api: &SharedApi, token: Option<String>, reader: Reader) -> oneshot::Receiver<()> {
    let (mut open, revoked) = oneshot::channel();
    let authenticator = api.authenticator.clone();
    let wall = api.wall.clone();
    tokio::spawn(async move {
        while timeout(RECHECK, open.closed()).await.is_err() {
            let current = authenticator.identify(token.as_deref(), wall.now());
            let current = timeout(RECHECK_TIMEOUT, current).await;
            if !current.is_ok_and(|current| current == reader) {
                return;
            }
        }
    });
    revoked
}
