//! Changes of devices that a caller sends to the management routes of the gateway.

use std::{sync::Arc, time::Duration};

use axum::{body::Body, extract::Request, http::Method, response::Response};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, de::IgnoredAny};
use tokio::time::timeout;
use weft_sdk::{Error, site::credentials::CredentialKind};

use super::{GatewayRoutes, read_while_logged_in};
use crate::{
    access::caller::LoggedIn,
    api::{devices::find_record, read_body, readings::prove_waiting, rights},
    credentials, journal,
    site::Site,
};

/// Longest wait for the proofs of a device that has become public. A client waits 30 s for the
/// answer, and shows the new token only then.
const PROOF_TIME: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct PrivateMember {
    private: bool,
}

#[derive(Deserialize)]
struct TokenMember {
    token: Option<IgnoredAny>,
}

/// Passes a request to the gateway. Applies the limits of an operator to a change of a device, and
/// notes the creator of a new token.
pub(super) async fn pass_on(
    site: &Arc<Site>,
    login: &LoggedIn,
    gateway: GatewayRoutes,
    request: Request,
) -> Result<Response, Error> {
    let is_change = [Method::PUT, Method::PATCH].contains(request.method());
    let name = request.uri().path().strip_prefix("/admin/devices/");
    let Some(name) = name.filter(|_| is_change) else { return Ok(gateway.call(request).await) };
    let name = percent_decode_str(name).decode_utf8_lossy().into_owned();
    let (head, body) = request.into_parts();
    let body = read_while_logged_in(site, login, body).await?;
    if !login.role.is_owner() {
        login.may_send_change(&body)?;
        login.may_change(site, &find_record(site, &name).await?)?;
    }
    if head.method == Method::PUT {
        rights::check_name(site, &name).await?;
    }
    let has_token = serde_json::from_slice(&body).is_ok_and(|it: TokenMember| it.token.is_some());
    let is_made_public = makes_public(&head.method, &body);
    let mut request = Request::from_parts(head, Body::from(body));
    request.extensions_mut().insert(login.clone());
    let response = record(site, request, |request| gateway.call(request)).await;
    if has_token && response.status().is_success() {
        credentials::record(site, login, CredentialKind::Device, &name)?;
    }
    if is_made_public && response.status().is_success() {
        prove_last_private(site).await;
    }
    Ok(response)
}

/// Passes a request without a login to the gateway, which checks its token.
pub(super) async fn pass_on_without_login(
    site: &Arc<Site>,
    gateway: GatewayRoutes,
    mut request: Request,
) -> Result<Response, Error> {
    let mut is_made_public = false;
    if request.method() == Method::PATCH && request.uri().path().starts_with("/admin/devices/") {
        let body = read_body(std::mem::take(request.body_mut())).await?;
        is_made_public = makes_public(request.method(), &body);
        *request.body_mut() = body.into();
    }
    let response = record(site, request, |request| gateway.call(request)).await;
    if is_made_public && response.status().is_success() {
        prove_last_private(site).await;
    }
    Ok(response)
}

fn makes_public(method: &Method, body: &[u8]) -> bool {
    method == Method::PATCH
        && serde_json::from_slice(body).is_ok_and(|it: PrivateMember| !it.private)
}

/// Proves the waiting private readings, so that no public reading reaches the ledger before them.
///
/// This follows the change, because the old token brings private readings until then. It precedes
/// the answer, after which the sensor gets its new token.
async fn prove_last_private(site: &Site) {
    if !matches!(timeout(PROOF_TIME, prove_waiting(site)).await, Ok(Ok(()))) {
        tracing::info!("a device has become public before its private readings were proved");
    }
}

/// Runs the `handler` of a request for the gateway. The journal records a change of a device.
async fn record<F: Future<Output = Response>>(
    site: &Arc<Site>,
    request: Request,
    handler: impl FnOnce(Request) -> F,
) -> Response {
    if !request.uri().path().starts_with("/admin/devices/") {
        return handler(request).await;
    }
    let route = format!("{} /admin/devices/{{name}}", request.method());
    Box::pin(journal::attend(site, route, request, handler)).await
}
