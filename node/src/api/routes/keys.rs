//! Public keys: queries by id, and keys that clients supply.

use axum::{Json, extract::State, http::StatusCode};
use data_encoding::HEXLOWER;
use weft_api::{codes, lookups::KeyView};
use weft_core::{codec::Decode as _, digest::KeyId, keys::PublicKey};
use weft_routes::{
    audiences::{POSTING, PURCHASES},
    routes,
};

use super::Routes;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Octets, Segment},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
};

/// Length limit of a supplied key, in bytes: more than the longest scheme needs.
const KEY_BYTES_MAX: usize = 4 << 10;

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Returns a public key by its id: the first key of an account, or one after a rotation.
        get "/v1/keys/{id}" => key, Rule::public(&PURCHASES), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = KeyView),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Supplies the public key of an account after the error `unknown_key`: the tag of its
        /// scheme (1 byte), then the key. The node takes only a key that the ledger refers to for
        /// this account, once the account has used a sequence. Other nodes fetch the key from this
        /// one.
        post "/v1/accounts/{address}/key" => supply_key, Rule::public(&POSTING), (
            tag = "submit",
            params(("address" = String, Path)),
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses(
                (status = 200, description = "The node has the key", body = KeyView),
                (status = 400, description = "Malformed address or key", body = Problem),
                (status = 413, description = "Request too long", body = Problem),
                (status = 422, body = Problem,
                    description = "The ledger does not refer to the key"),
                (status = 503, description = "Syncing, overloaded or stopping", body = Problem),
            ),
        );
    }
}

async fn key(
    State(api): State<SharedApi>,
    Segment(id): Segment<KeyId>,
) -> ApiResult<Json<KeyView>> {
    api.fetch_key(id).await?;
    let found = api.read(move |store| store.key(&id)).await?;
    let found = found.ok_or_else(|| {
        Problem::not_found(format!(
            "key {id} is unknown: its account has not posted anything yet, or only before the \
             snapshot at which this node began; ask another node"
        ))
    })?;
    Ok(Json(describe(&found)))
}

async fn supply_key(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Octets(bytes): Octets<KEY_BYTES_MAX>,
) -> ApiResult<Json<KeyView>> {
    let account = api.address(&text)?;
    let key = PublicKey::from_bytes(&bytes).map_err(|error| {
        let detail = format!("invalid key: {error}; send the tag of the scheme, then the key");
        Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
    })?;
    api.submitter.joined().await?;
    let view = describe(&key);
    if api.accept_key(account, key).await? {
        return Ok(Json(view));
    }
    let detail = format!(
        "the ledger does not refer to key {} for {text}; supply the key in force, or register a \
         new account with its transaction of sequence 0",
        view.id
    );
    Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, codes::UNKNOWN_KEY, detail))
}

fn describe(key: &PublicKey) -> KeyView {
    KeyView { id: key.id(), scheme: key.scheme(), key: HEXLOWER.encode(key.as_bytes()) }
}
