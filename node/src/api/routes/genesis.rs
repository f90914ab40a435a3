//! Genesis of the network in its canonical bytes.

use axum::{
    extract::State,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use weft_core::codec::Encode as _;
use weft_routes::{audiences::PAGE_FILES, routes};

use super::Routes;
use crate::api::{context::SharedApi, middleware::classes::Rule};

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Returns the genesis in its canonical bytes. Its id is their digest, so a client that
        /// knows the id can check the answer.
        get "/v1/genesis" => genesis, Rule::public(&PAGE_FILES), (
            responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")),
        );
    }
}

async fn genesis(State(api): State<SharedApi>) -> Response {
    let octets = HeaderValue::from_static("application/octet-stream");
    ([(header::CONTENT_TYPE, octets)], api.genesis.to_bytes()).into_response()
}
