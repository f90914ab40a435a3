//! DID view: a device as a DID document (W3C DID Core), with its key as a JSON Web Key (RFC 9964).
//!
//! Invariant: the document has a key only while bodies with that key take effect.

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse as _, Response},
};
use data_encoding::BASE64URL_NOPAD;
use serde::Serialize;
use weft_core::{
    address::Address,
    device::DeviceState,
    digest::KeyId,
    keys::{PublicKey, Scheme},
    machine::Archive,
    tx::Payload,
};
use weft_routes::{audiences::LEDGER_OBJECTS, routes};
use weft_storage::Store;

use crate::api::{
    context::SharedApi,
    http::{
        params::{Cursor, Segment},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::{
        Routes,
        account_history::{place_at, stored},
    },
};

const CONTEXT: [&str; 2] = ["https://www.w3.org/ns/did/v1", "https://w3id.org/security/jwk/v1"];

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns the DID document of a device. Its id is `did:weft:NETWORK:ADDRESS`, where
        /// NETWORK is the genesis id. The owner is the `controller`. A disabled device has no
        /// verification method.
        get "/v1/devices/{address}/did" => did, Rule::public(&LEDGER_OBJECTS), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = Object, content_type = "application/did+ld+json"),
                (status = 400, body = Problem),
                (status = 404, body = Problem,
                    description = "Not claimed, `retired`, or unknown key"),
            ),
        );
    }
}

/// DID Core allows no empty list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DidDocument {
    #[serde(rename = "@context")]
    context: [&'static str; 2],
    id: String,
    controller: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    verification_method: Vec<VerificationMethod>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    authentication: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    assertion_method: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct VerificationMethod {
    id: String,
    #[serde(rename = "type")]
    kind: &'static str,
    controller: String,
    public_key_jwk: JsonWebKey,
}

#[derive(Serialize)]
struct JsonWebKey {
    kty: &'static str,
    alg: &'static str,
    #[serde(rename = "pub")]
    bytes: String,
}

async fn did(State(api): State<SharedApi>, Segment(text): Segment<String>) -> ApiResult<Response> {
    let address = api.address(&text)?;
    let device = api.read_ledger(move |ledger| ledger.device(&address)).await??;
    let network = api.genesis.id();
    let kind = api.genesis.kind;
    let did = |account: Address| format!("did:weft:{network}:{}", account.text(kind));
    let mut methods = Vec::new();
    if let Some(id) = device.key.filter(|_| device.state == DeviceState::Enabled) {
        let key =
            api.read(move |store| find_key(store, &address, &id)).await?.ok_or_else(|| {
                Problem::not_found(format!(
                    "this node lacks key {id} of the device; ask an archive node, or let the \
                     device post"
                ))
            })?;
        methods.extend(json_web_key(&key).map(|public_key_jwk| VerificationMethod {
            id: format!("{}#{id}", did(address)),
            kind: "JsonWebKey",
            controller: did(address),
            public_key_jwk,
        }));
    }
    let ids = Vec::from_iter(methods.iter().map(|method| method.id.clone()));
    let document = DidDocument {
        context: CONTEXT,
        id: did(address),
        controller: did(device.owner),
        verification_method: methods,
        authentication: ids.clone(),
        assertion_method: ids,
    };
    Ok(([(header::CONTENT_TYPE, "application/did+ld+json")], Json(document)).into_response())
}

/// Key `id` of a device. Before the first body of the device, only its claim contains the key.
fn find_key(store: &dyn Store, device: &Address, id: &KeyId) -> Option<PublicKey> {
    store.key(id).or_else(|| {
        let (_, first) =
            Archive::new(store).device_history(device, place_at(Cursor::START), 1).pop()?;
        match stored(store, &first)?.1.payload {
            Payload::DeviceClaim(claim) if claim.key.id() == *id => Some(claim.key),
            _ => None,
        }
    })
}

/// `None` for the scheme that precedes the standard, which has no algorithm name.
fn json_web_key(key: &PublicKey) -> Option<JsonWebKey> {
    let algorithm = match key.scheme() {
        Scheme::MlDsa44 => "ML-DSA-44",
        Scheme::MlDsa65 => "ML-DSA-65",
        Scheme::Dilithium2 => return None,
    };
    let bytes = BASE64URL_NOPAD.encode(key.as_bytes());
    Some(JsonWebKey { kty: "AKP", alg: algorithm, bytes })
}
