//! State proofs of accounts, devices and Grants, under the newest certificate of this node.

use std::collections::BTreeSet;

use axum::{extract::State, response::Response};
use serde::Deserialize;
use weft_core::{digest::BodyId, object::ObjectKey};
use weft_routes::{audiences::READINGS, routes};

use super::LedgerState;
use crate::api::{
    context::SharedApi,
    http::{
        params::{Params, Segment},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns a state proof of a device, signed by the committee in force. After a change of
        /// the ledger, the answer is 503 with the code `not_proven` until the next state root is
        /// certified.
        get "/v1/proofs/objects/device/{address}" => device_proof, Rule::content(&READINGS), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Returns a state proof of an account, like that of a device. It shows the key in force,
        /// and the balance. An account exists once it has posted, or has received a payment.
        get "/v1/proofs/objects/account/{address}" => account_proof, Rule::content(&READINGS), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Returns a state proof of a Grant, its parent, and the Devices that they name, like that
        /// of a device.
        get "/v1/proofs/objects/grant/{id}" => grant_proof, Rule::content(&READINGS), (
            params(DeviceParam, ("id" = String, Path)),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

async fn device_proof(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Response> {
    let address = api.address(&text)?;
    api.state_proof(move |ledger| Ok([ObjectKey::device(&ledger.device(&address)?.id)].into()))
        .await
}

async fn account_proof(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Response> {
    let address = api.address(&text)?;
    let missing = format!("account {text} has neither posted nor received a payment");
    let keys = move |ledger: LedgerState<'_>| match ledger.archive.account(&address) {
        Some(_) => Ok([ObjectKey::account(&address)].into()),
        None => Err(Problem::not_found(missing.clone())),
    };
    api.state_proof(keys).await
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct DeviceParam {
    /// Address of a further device to prove. A Grant for all devices of an owner names none.
    device: Option<String>,
}

async fn grant_proof(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
    Params(DeviceParam { device }): Params<DeviceParam>,
) -> ApiResult<Response> {
    let device = device.map(|text| api.address(&text)).transpose()?;
    let keys = move |ledger: LedgerState<'_>| {
        let grant = ledger.grant(&id)?;
        let parent = grant.rights.parent.and_then(|parent| ledger.grant(&parent).ok());
        let mut keys = BTreeSet::new();
        if let Some(address) = device {
            keys.insert(ObjectKey::device(&ledger.device(&address)?.id));
        }
        for grant in parent.into_iter().chain([grant]) {
            let named = grant.rights.device.into_iter().chain(grant.rights.receiver.account());
            let devices = named.filter_map(|named| ledger.archive.device(&named.address));
            keys.extend(devices.map(|device| ObjectKey::device(&device.id)));
            keys.insert(ObjectKey::grant(&grant.id));
        }
        Ok(keys)
    };
    api.state_proof(keys).await
}
