//! Cross-origin resource sharing (CORS): lets pages of the configured origins read responses.
//!
//! Invariant: no page of another origin can make the node pay. Paid routes need a header, for which
//! browsers need a successful preflight, and never get one. Cookies are never allowed.

use axum::{
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};

use super::classes::RouteClass;
use crate::api::context::SharedApi;

/// Answers preflight requests, and adds the headers of CORS to other responses.
pub(crate) async fn allow_origins(
    State(api): State<SharedApi>,
    request: Request,
    next: Next,
) -> Response {
    let origins = &api.config.cors_origins;
    if origins.is_empty() || RouteClass::of(&request) == RouteClass::Paid {
        return next.run(request).await;
    }
    let is_allowed = |sent: &HeaderValue| origins.iter().any(|one| one.matches(sent.as_bytes()));
    let origin = request.headers().get(header::ORIGIN).cloned().filter(is_allowed);
    let is_preflight = origin.is_some() && request.method() == Method::OPTIONS;
    let mut response = if is_preflight { preflight() } else { next.run(request).await };
    let headers = response.headers_mut();
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    if let Some(origin) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    response
}

fn preflight() -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type, last-event-id"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}
