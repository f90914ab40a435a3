//! Changes of devices that a login sends to the management routes of the gateway.

use std::{sync::Arc, time::Duration};

use axum::{body::Body, extract::Request, http::Method, response::Response};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, de::IgnoredAny};
use tokio::time::timeout;
use weft_sdk::Error;
use weft_site_api::credentials::CredentialKind;

use super::{GatewayRoutes, read_while_logged_in};
use crate::{
    access::caller::LoggedIn,
    api::devices::{find_record, refuse_source},
    credentials,
    journal::{self, Effect},
    site::{Site, stalled_since},
};

/// The only path at which the management routes change anything.
const DEVICE_PATH: &str = "/admin/devices/{name}";

/// Longest wait for the last public readings of a device. A client waits 30 s for the answer, and
/// shows the new token only then.
const PUBLIC_TIME: Duration = Duration::from_secs(10);

/// The members of a change that concern the site.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Members {
    token: Option<IgnoredAny>,
    remove: bool,
}

/// Passes a request to the gateway. Applies the limits of an operator to a change of a device, and
/// notes the creator of a new token.
pub(super) async fn pass_on(
    site: &Arc<Site>,
    login: &LoggedIn,
    gateway: GatewayRoutes,
    request: Request,
) -> Result<Response, Error> {
    let Some(name) = changed_device(&request) else { return Ok(gateway.call(request).await) };
    let (head, body) = request.into_parts();
    let body = read_while_logged_in(site, login, body).await?;
    if !login.role.is_owner() {
        login.may_send_change(&body)?;
        login.may_change(site, &find_record(site, &name).await?)?;
    }
    let Members { token, remove } = serde_json::from_slice(&body).unwrap_or_default();
    if remove && let Ok(name) = name.parse() {
        refuse_source(site, &name)?;
    }
    let mut request = Request::from_parts(head, Body::from(body));
    request.extensions_mut().insert(login.clone());
    let response = attend(site, gateway, request).await;
    if token.is_some() && response.status().is_success() {
        credentials::record(site, login, CredentialKind::Device, &name)?;
    }
    if response.status().is_success() {
        await_last_public(site, &name).await;
    }
    Ok(response)
}

/// Calls the gateway. The journal records a change of a device.
pub(super) async fn call(site: &Arc<Site>, gateway: GatewayRoutes, request: Request) -> Response {
    if !request.uri().path().starts_with("/admin/devices/") {
        return gateway.call(request).await;
    }
    let changed = changed_device(&request);
    let response = attend(site, gateway, request).await;
    if let Some(name) = changed.filter(|_| response.status().is_success()) {
        await_last_public(site, &name).await;
    }
    response
}

async fn attend(site: &Arc<Site>, gateway: GatewayRoutes, request: Request) -> Response {
    let effect = if changed_device(&request).is_some() { Effect::DEVICE } else { Effect::None };
    Box::pin(journal::attend(site, DEVICE_PATH, effect, request, |it| gateway.call(it))).await
}

fn changed_device(request: &Request) -> Option<String> {
    let name = request.uri().path().strip_prefix("/admin/devices/")?;
    let is_change = [Method::PUT, Method::PATCH].contains(request.method());
    is_change.then(|| percent_decode_str(name).decode_utf8_lossy().into_owned())
}

/// Private readings show from their acknowledgement on, and public ones only when final. So a
/// device that has become private gets its token only when no read would have a hole between them.
async fn await_last_public(site: &Site, name: &str) {
    if stalled_since(&site.node).is_none()
        && let Ok(device) = find_record(site, name).await
        && device.was_public
        && let Ok(parts) = site.parts()
        && timeout(PUBLIC_TIME, parts.queue.flush_public(Some(device.name))).await != Ok(Ok(()))
    {
        tracing::info!(name, "a device is private before its public readings are final");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_by_a_management_route_reaches_the_journal() {
        for (method, path, _) in weft_gateway::route_audiences() {
            if path.starts_with("/admin") && method != Method::GET {
                let is_recorded =
                    path == DEVICE_PATH && [Method::PUT, Method::PATCH].contains(&method);
                assert!(is_recorded, "{method} {path} needs an effect on the journal");
            }
        }
    }
}
