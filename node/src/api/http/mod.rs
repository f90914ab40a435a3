//! HTTP without the state of the node: the server, parameters, headers and errors.

mod client_protocol;
pub(crate) mod influx;
pub(crate) mod params;
pub(crate) mod problem;
pub(crate) mod serve;

use axum::{
    http::{HeaderMap, header},
    response::Response,
};

pub(crate) use self::client_protocol::ClientProtocol;

/// Returns the token in the header `Authorization` (RFC 6750 section 2.1).
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

pub(crate) fn is_event_stream(response: &Response) -> bool {
    response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream")
}
