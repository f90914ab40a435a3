//! Request guard: the timeout, the count of responses, and headers that all routes share.

use std::time::Duration;

use axum::{
    extract::{MatchedPath, Request, State},
    http::{HeaderName, HeaderValue, header::LINK},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use tokio::time::timeout;
use weft_api::network::{RECOVERY_REPORTED, WARNING_HEADER};

use crate::api::{
    context::SharedApi,
    http::{
        is_event_stream,
        problem::{Problem, PrunedData},
    },
};

/// Tells nginx to forward event streams without buffering.
const UNBUFFERED: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Counts each response and enforces the timeout. Event streams have responded long before it.
pub(crate) async fn guard(State(api): State<SharedApi>, request: Request, next: Next) -> Response {
    let matched = request.extensions().get::<MatchedPath>();
    let route = matched.map_or("unknown", MatchedPath::as_str).to_owned();
    let limit = Duration::from_millis(api.config.request_timeout_ms);
    let mut response = timeout(limit, next.run(request)).await.unwrap_or_else(|_| {
        let detail = "the request timed out; its effect may still take place";
        Problem::timeout(detail).into_response()
    });
    api.metrics.request(&route, response.status().as_u16());
    if api.split.status.borrow().awaits_operator() {
        response.headers_mut().insert(WARNING_HEADER, HeaderValue::from_static(RECOVERY_REPORTED));
    }
    if is_event_stream(&response) {
        // By default, nginx would delay events until its buffer is full.
        response.headers_mut().insert(UNBUFFERED, HeaderValue::from_static("no"));
    }
    if let Some(url) = &api.history
        && response.extensions().get::<PrunedData>().is_some()
        && let Ok(link) = HeaderValue::try_from(format!("<{url}>; rel=\"archives\""))
    {
        response.headers_mut().insert(LINK, link);
    }
    response
}
