//! Cross-origin resource sharing (CORS): lets pages of the configured origins read responses.
//!
//! Invariant: cookies and stored passwords of a browser are never allowed.

use std::borrow::Borrow;

use axum::{
    extract::Request,
    http::{HeaderValue, Method, StatusCode, header, uri::Authority},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use serde::{Deserialize, Serialize};

/// Origin of web pages (RFC 6454), such as `https://example.org`; or `*` for all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Origin(String);

/// Error of an invalid origin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid origin {0:?}: write http://HOST[:PORT] or https://HOST[:PORT] without a path, or *"
)]
pub struct OriginError(String);

/// Requests that pages may send. Both lists are separated by commas.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// Allowed methods.
    pub methods: &'static str,
    /// Allowed request headers.
    pub headers: &'static str,
}

impl Policy {
    /// Answers preflight requests of `origins`, and adds the headers of CORS to other responses.
    pub async fn apply(
        self,
        origins: &[impl Borrow<Origin>],
        request: Request,
        next: Next,
    ) -> Response {
        if origins.is_empty() {
            return next.run(request).await;
        }
        let is_listed =
            |sent: &HeaderValue| origins.iter().any(|one| one.borrow().matches(sent.as_bytes()));
        let origin = request.headers().get(header::ORIGIN).cloned().filter(is_listed);
        let is_preflight = origin.is_some() && request.method() == Method::OPTIONS;
        let mut response = if is_preflight { self.preflight() } else { next.run(request).await };
        let headers = response.headers_mut();
        headers.append(header::VARY, HeaderValue::from_static("origin"));
        if let Some(origin) = origin {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
        }
        response
    }

    fn preflight(self) -> Response {
        let headers = [
            (header::ACCESS_CONTROL_ALLOW_METHODS, self.methods),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, self.headers),
            (header::ACCESS_CONTROL_MAX_AGE, "600"),
        ];
        (StatusCode::NO_CONTENT, headers).into_response()
    }
}

impl Origin {
    /// Whether this setting covers the header `Origin` of a request.
    fn matches(&self, header: &[u8]) -> bool {
        self.0 == "*" || self.0.as_bytes() == header
    }
}

impl TryFrom<String> for Origin {
    type Error = OriginError;

    fn try_from(text: String) -> Result<Self, OriginError> {
        normalize(&text.to_ascii_lowercase()).map(Self).ok_or(OriginError(text))
    }
}

/// Removes a final slash and the default port, which browsers do not send.
fn normalize(text: &str) -> Option<String> {
    if text == "*" {
        return Some(text.to_owned());
    }
    let (scheme, rest) = text.trim_end_matches('/').split_once("://")?;
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return None,
    };
    let authority: Authority = rest.parse().ok()?;
    let has_valid_port = authority.host() == rest || authority.port_u16().is_some();
    let is_valid = has_valid_port && !authority.host().is_empty() && !rest.contains(['*', '@']);
    is_valid.then(|| format!("{scheme}://{}", rest.strip_suffix(default_port).unwrap_or(rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_normalized_or_rejected() {
        for (text, header) in [
            ("HTTPS://Example.org:443/", "https://example.org"),
            ("http://[::1]:8080", "http://[::1]:8080"),
            ("*", "null"),
        ] {
            assert!(Origin::try_from(text.to_owned()).unwrap().matches(header.as_bytes()));
        }
        for text in ["", "a.org", "null", "ftp://a", "http://a/x", "http://*.a", "http://a:x"] {
            assert!(Origin::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
