//! Genesis of the network in its canonical bytes.

use axum::{
    extract::State,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use weft_core::codec::Encode as _;

use super::table::{Routes, routes};
use crate::api::context::SharedApi;

pub(super) fn routes() -> Routes {
    routes! { get "/v1/genesis" => genesis }
}

/// Returns the genesis in its canonical bytes. Its id is their digest, so a client that knows the
/// id can check the answer.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/genesis", tag = "ledger",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream"))
))]
async fn genesis(State(api): State<SharedApi>) -> Response {
    let octets = HeaderValue::from_static("application/octet-stream");
    ([(header::CONTENT_TYPE, octets)], api.genesis.to_bytes()).into_response()
}
