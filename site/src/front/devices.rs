//! Changes of devices that a login sends to the management routes of the gateway.

use std::sync::Arc;

use axum::{body::Body, extract::Request, http::Method, response::Response};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, de::IgnoredAny};
use weft_sdk::{Error, site::credentials::CredentialKind};

use super::{GatewayRoutes, read_while_logged_in};
use crate::{
    access::caller::LoggedIn,
    api::{devices::find_record, rights},
    credentials, journal,
    site::Site,
};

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
    let mut request = Request::from_parts(head, Body::from(body));
    request.extensions_mut().insert(login.clone());
    let response = record(site, request, |request| gateway.call(request)).await;
    if has_token && response.status().is_success() {
        credentials::record(site, login, CredentialKind::Device, &name)?;
    }
    Ok(response)
}

/// Runs the `handler` of a request for the gateway. The journal records a change of a device.
pub(super) async fn record<F: Future<Output = Response>>(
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
