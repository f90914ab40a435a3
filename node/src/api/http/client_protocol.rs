//! Client protocol: whether JSON shows a bundle as one transaction, or each member as one.
//!
//! A client that knows bundles states protocol 8 in the header `weft-protocol` or the parameter
//! `protocol`. The default is the members, so a script that looks for readings misses none. Signed
//! bytes are the same for all clients.

use axum::{extract::FromRequestParts, http::request::Parts};
use weft_api::codes::PROTOCOL_HEADER;
use weft_core::epoch::PROTOCOL_BUNDLES;

/// The protocol that a request states; 0 for a client that states none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientProtocol(u16);

impl ClientProtocol {
    /// Whether the client reads a bundle as one transaction.
    pub(crate) const fn knows_bundles(self) -> bool {
        self.0 >= PROTOCOL_BUNDLES
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ClientProtocol {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, !> {
        let header = parts.headers.get(PROTOCOL_HEADER).and_then(|value| value.to_str().ok());
        let mut pairs = parts.uri.query().unwrap_or_default().split('&');
        let stated = header.or_else(|| pairs.find_map(|pair| pair.strip_prefix("protocol=")));
        Ok(Self(stated.and_then(|text| text.parse().ok()).unwrap_or(0)))
    }
}
