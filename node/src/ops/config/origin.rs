//! Web origins (RFC 6454) in the setting `api.cors_origins`.

use axum::http::uri::Authority;
use serde::{Deserialize, Serialize};

/// Origin of web pages as browsers send it, such as `https://example.org`; or `*` for all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct WebOrigin(String);

/// Error of an invalid origin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid origin {0:?}: write http://HOST[:PORT] or https://HOST[:PORT] without a path, or *"
)]
pub struct ParseOriginError(String);

impl WebOrigin {
    /// Whether this setting covers the header `Origin` of a request.
    pub(crate) fn matches(&self, header: &[u8]) -> bool {
        self.0 == "*" || self.0.as_bytes() == header
    }
}

impl TryFrom<String> for WebOrigin {
    type Error = ParseOriginError;

    fn try_from(text: String) -> Result<Self, ParseOriginError> {
        normalize(&text.to_ascii_lowercase()).map(Self).ok_or(ParseOriginError(text))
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
            assert!(WebOrigin::try_from(text.to_owned()).unwrap().matches(header.as_bytes()));
        }
        for text in ["", "a.org", "null", "ftp://a", "http://a/x", "http://*.a", "http://a:x"] {
            assert!(WebOrigin::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
