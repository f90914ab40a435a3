//! Routes for the holder of a link: a page, and the final readings that the link's Grant opens.
//!
//! Invariants: the page has no data, and a request uses nothing up. The gateway decides about each
//! reading by the Grant, and writes its access receipt.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Request, State},
    http::{
        HeaderMap,
        header::{
            AUTHORIZATION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY,
            X_CONTENT_TYPE_OPTIONS,
        },
    },
    response::{IntoResponse as _, Response},
};
use weft_client::host::machine_time;
use weft_core::{
    device::{Grant, Scope},
    time::Time,
};
use weft_gateway::hosted::HostedReader;
use weft_sdk::{
    Error, ErrorKind,
    grants::{start_of, streams_of},
    site::api::GuestShare,
};

use super::{Answer, Refusal, links::guest_account};
use crate::{
    front::{GatewayRoutes, bearer_token},
    site::{Site, stalled_since},
};

const POLICY: &str = "default-src 'none'; script-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'";

pub(super) async fn page() -> Response {
    file("text/html; charset=utf-8", include_str!("guest.html"))
}

pub(super) async fn script() -> Response {
    file("text/javascript; charset=utf-8", include_str!("guest.js"))
}

pub(super) async fn share(State(site): State<Arc<Site>>, headers: HeaderMap) -> Answer<GuestShare> {
    let grant = find_grant(&site, &headers).await?;
    let streams = streams_of(&grant.rights);
    Ok(Json(GuestShare {
        site: site.name().to_owned(),
        device: streams.as_str().split('/').next().unwrap_or_default().to_owned(),
        since: start_of(&grant.rights).map_or(0, Time::as_millis),
        until: grant.expiry.map(Time::as_millis),
        now: machine_time().as_millis(),
    }))
}

/// Has the parameters and the answer of `/v1/series`.
pub(super) async fn series(
    State(site): State<Arc<Site>>,
    Extension(gateway): Extension<GatewayRoutes>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let grant = find_grant(&site, request.headers()).await?;
    let reader = HostedReader {
        account: guest_account(&site)?.ok_or_else(ended)?,
        device: grant.rights.device.ok_or_else(ended)?,
        grant: grant.id,
        streams: Scope::all(),
    };
    let path = format!("/v1/series?{}", request.uri().query().unwrap_or_default());
    *request.uri_mut() = path.parse().map_err(Error::usage)?;
    request.headers_mut().remove(AUTHORIZATION);
    request.extensions_mut().insert(reader);
    Ok(gateway.call(request).await)
}

/// The Grant of the secret in `headers`, if that Grant is in force.
async fn find_grant(site: &Site, headers: &HeaderMap) -> Result<Grant, Error> {
    let secret = bearer_token(headers).unwrap_or_default();
    let access = site.access.get();
    let found = access.links.iter().find(|(_, link)| link.secret.matches(secret.as_bytes()));
    let id = found.ok_or_else(ended)?.0.parse().map_err(Error::failed)?;
    if stalled_since(site.node_client()).await.is_some() {
        let cause = "the site cannot check this link now, because its ledger stands still";
        return Err(Error::new(ErrorKind::Unreachable, cause)
            .with_code("stalled")
            .next("retry later"));
    }
    match site.node_client().grant(id).await {
        Ok(info) if !info.void && !info.decoded().is_over(machine_time()) => {
            Ok(info.decoded().clone())
        }
        Err(error) if error.is_transient() => Err(error.into()),
        _ => Err(ended()),
    }
}

fn ended() -> Error {
    Error::new(ErrorKind::Refused, "this link has ended, or is incomplete")
        .with_code("login")
        .next("ask its sender for a new one")
}

fn file(content_type: &'static str, text: &'static str) -> Response {
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (REFERRER_POLICY, "no-referrer"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, text).into_response()
}
