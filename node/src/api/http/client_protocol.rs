//! Client protocol: the newest protocol whose payloads, steps and objects a client can decode.
//!
//! A client states it in the header `weft-protocol`. A page of another origin uses the parameter
//! `protocol`, because an older node would refuse the preflight for that header.

use axum::{
    extract::FromRequestParts,
    http::{StatusCode, request::Parts},
};
use weft_client::host::codes::PROTOCOL_HEADER;
use weft_core::{epoch::PROTOCOL_BUNDLES, tx::Payload};

use super::problem::{ApiResult, Problem};

/// The protocol that a request states; 0 for a client that states none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientProtocol(u16);

impl ClientProtocol {
    /// Whether the client can decode the data of protocol 8.
    pub(crate) const fn knows_bundles(self) -> bool {
        self.0 >= PROTOCOL_BUNDLES
    }

    /// Refuses signed bytes that the client cannot decode. No projection of them would verify.
    pub(crate) fn require_known(self, payload: &Payload) -> ApiResult<()> {
        if self.knows_bundles() || payload.is_known_in(PROTOCOL_BUNDLES - 1) {
            return Ok(());
        }
        let what = if payload.bundle().is_some() { "a bundle" } else { "a payload" };
        let detail = format!(
            "the signed bytes have {what} of protocol {PROTOCOL_BUNDLES}, which this client cannot \
             decode; upgrade the client, or add protocol={PROTOCOL_BUNDLES} to a request by hand"
        );
        Err(Problem::new(StatusCode::NOT_ACCEPTABLE, "outdated_client", detail))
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
