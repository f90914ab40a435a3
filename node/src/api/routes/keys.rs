//! Queries of public keys by id.

use axum::{Json, extract::State};
use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::digest::KeyId;

use super::table::{Routes, routes};
use crate::api::{
    context::SharedApi,
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
};

pub(super) fn routes() -> Routes {
    routes! { get "/v1/keys/{id}" => key }
}

/// Public key. Its id is its digest, so a client can check the answer.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KeyShown))]
struct KeyView {
    /// Key id.
    id: String,
    /// Signature scheme.
    scheme: &'static str,
    /// Public key in hexadecimal.
    key: String,
}

/// Returns a public key by its id: the first key of an account, or one after a rotation.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/keys/{id}", tag = "ledger", params(("id" = String,)),
    responses(
        (status = 200, body = KeyView),
        (status = 400, body = Problem),
        (status = 404, body = Problem),
    )
))]
async fn key(
    State(api): State<SharedApi>,
    Segment(id): Segment<KeyId>,
) -> ApiResult<Json<KeyView>> {
    let found = api.read(move |store| store.key(&id)).await?;
    let found = found.ok_or_else(|| {
        Problem::not_found(format!("key {id} is unknown: its account has not posted anything yet"))
    })?;
    let (scheme, key) = (found.scheme().name(), HEXLOWER.encode(found.as_bytes()));
    Ok(Json(KeyView { id: id.to_string(), scheme, key }))
}
