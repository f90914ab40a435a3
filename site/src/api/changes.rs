//! Changes of the owner's account: payments, and the requests of `weft_sdk::session::owner`.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Json,
    extract::{Query, State, rejection::QueryRejection},
};
use serde::{Deserialize, Serialize};
use weft_core::{
    digest::{BodyId, TxId},
    tx::Payload,
};
use weft_registry::parse_address;
use weft_routes::routes;
use weft_sdk::{
    Error, Notes,
    account::Account,
    confirm_unpaid, once,
    session::{
        owner::{OwnerSigner, UNCONFIRMED},
        payment::Payment,
    },
};
use weft_site_api::{
    changes::{Delivered, Delivery, Order, Record, Reservation, Reserved, Signed},
    credentials::CredentialKind,
    credits::GivenAmount,
};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::{audiences::MONEY, caller::LoggedIn},
    credentials,
    journal::Effect,
    site::Site,
};

/// Default and longest wait for the outcome of a payment, in ms.
const TIMEOUT_MS: u64 = 20_000;
const TIMEOUT_MAX_MS: u64 = 120_000;

/// Request of `POST /payments`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct NewPayment {
    /// 1 to 64 bytes: the id of `--once`.
    id: String,
    /// The address of the receiver.
    to: String,
    /// In base units.
    amount: GivenAmount,
    /// Public, and at most 64 bytes.
    #[serde(default)]
    reference: String,
    /// Answers a refusal with the code `unconfirmed`.
    #[serde(default)]
    confirm_unpaid: bool,
    /// 20,000 by default, and at most 120,000.
    timeout_ms: Option<u64>,
}

/// Answer of `POST /payments`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Paid {
    /// The id of the transaction.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: TxId,
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    body: BodyId,
    sequence: u64,
    commit: u64,
    from: String,
    to: String,
    amount: String,
    /// Whether an earlier call has signed the payment.
    repeat: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct CallId {
    id: String,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "payments";

        /// Pays, at most once for each id.
        ///
        /// After a lost answer or the result `open`, repeat the request.
        post "/site/v1/payments" => pay, (MONEY, Effect::Signs), (
            operation_id = "pay", request_body = NewPayment, responses((status = 200, body = Paid)),
        );

        /// Signs and stores a change, or finds the body of its id.
        ///
        /// The site sends the body only after `POST /site/v1/deliveries`.
        post "/site/v1/changes" => sign, (MONEY, Effect::Signs), (
            operation_id = "signChange", request_body = Order,
            responses((status = 200, body = Signed)),
        );

        /// Sends a signed body, or waits for its outcome.
        post "/site/v1/deliveries" => deliver, (MONEY, Effect::None), (
            operation_id = "deliverChange", request_body = Delivery,
            responses((status = 200, body = Delivered)),
        );

        /// Reserves sequences for payloads that depend on them.
        post "/site/v1/sequences" => reserve, (MONEY, Effect::None), (
            operation_id = "reserveSequences", request_body = Reservation,
            responses((status = 200, body = Reserved)),
        );

        /// Returns the stored record of an id.
        get "/site/v1/call-ids" => find, (MONEY, Effect::None), (
            operation_id = "findCallId", params(CallId),
            responses((status = 200, body = Option<Record>)),
        );

        /// Stores a record of `KEYFILE.changes`, unless the site knows its id.
        post "/site/v1/call-ids" => adopt, (MONEY, Effect::None), (
            operation_id = "adoptCallId", request_body = Record,
            responses((status = 200, body = ())),
        );

        /// Frees the id of the claim of a device.
        delete "/site/v1/call-ids" => forget, (MONEY, Effect::None), (
            operation_id = "freeCallId", params(CallId), responses((status = 200, body = ())),
        );
    }
}

async fn pay(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<NewPayment>,
) -> Answer<Paid> {
    let amount = request.amount.parse()?;
    parse_address(&request.to).map_err(|error| {
        Error::usage(error).during("to").next("pass an address; GET /site/v1/members lists them")
    })?;
    let timeout = request.timeout_ms.unwrap_or(TIMEOUT_MS).min(TIMEOUT_MAX_MS);
    let node = site.node_client().clone();
    let node = node.with_outcome_timeout(Some(Duration::from_millis(timeout)));
    let payment = Payment { to: &request.to, amount, reference: &request.reference };
    let call = once(&request.id, async {
        let mut account =
            Account::lock_for_payment(Some(&site.plan.owner_key), Notes::NONE).await?;
        payment.pay(&mut account, node, true).await
    });
    let paid = if request.confirm_unpaid { confirm_unpaid(call).await } else { call.await };
    let paid = paid.map_err(|error| match error.code() {
        Some(UNCONFIRMED) => error.next("check the statement, and confirm if the id is unpaid"),
        Some("id_used") => error.next("pass another id"),
        _ => error,
    })?;
    Ok(Json(Paid {
        id: paid.id,
        body: paid.body,
        sequence: paid.sequence.0,
        commit: paid.commit,
        from: site.owner.clone(),
        to: request.to,
        amount: amount.to_string(),
        repeat: paid.is_repeat,
    }))
}

async fn sign(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(order): JsonBody<Order>,
) -> Answer<Signed> {
    let signed = signer(&site)?.sign(order).await?;
    let body = &signed.sealed.body;
    if matches!(body.payload, Payload::GrantIssuance(_)) && !signed.repeat {
        credentials::record(&site, &login, CredentialKind::Share, &body.id().to_string())?;
    }
    Ok(Json(signed))
}

async fn deliver(
    State(site): State<Arc<Site>>,
    JsonBody(delivery): JsonBody<Delivery>,
) -> Answer<Delivered> {
    Ok(Json(signer(&site)?.deliver(delivery).await?))
}

async fn reserve(
    State(site): State<Arc<Site>>,
    JsonBody(Reservation { count }): JsonBody<Reservation>,
) -> Answer<Reserved> {
    Ok(Json(signer(&site)?.reserve(count).await?))
}

async fn find(
    State(site): State<Arc<Site>>,
    query: Result<Query<CallId>, QueryRejection>,
) -> Answer<Option<Record>> {
    Ok(Json(signer(&site)?.find(&query.map_err(Error::usage)?.id).await?))
}

async fn adopt(State(site): State<Arc<Site>>, JsonBody(record): JsonBody<Record>) -> Answer<()> {
    Ok(Json(signer(&site)?.adopt(record).await?))
}

async fn forget(
    State(site): State<Arc<Site>>,
    query: Result<Query<CallId>, QueryRejection>,
) -> Answer<()> {
    Ok(Json(signer(&site)?.forget(&query.map_err(Error::usage)?.id).await?))
}

/// The owner of a demo is a key file like the others of `weft dev`.
fn signer(site: &Site) -> Result<&dyn OwnerSigner, Error> {
    site.settings()?;
    Ok(site)
}
