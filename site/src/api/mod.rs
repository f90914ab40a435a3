//! HTTP API of a site, below `/site/v1`. `weft_site_api::api` has its JSON types.
//!
//! Invariant: [`all_routes`] is the only source of the router, of these routes in the
//! [table of access](crate::access::table), and of the OpenAPI document.

mod accesses;
mod alarms;
mod backups;
mod bill;
mod changes;
mod chunks;
mod clock;
mod committee;
mod credentials;
mod credits;
mod departure;
mod device_lists;
pub(crate) mod devices;
#[cfg(test)]
mod document;
mod download;
pub(crate) mod export;
mod grants;
mod guests;
mod imports;
mod journal;
mod keys;
pub(crate) mod links;
mod logins;
mod overview;
mod partners;
pub(crate) mod readings;
mod received;
mod receivers;
mod renewal;
mod report_schedules;
mod reports;
mod rights;
mod sales;
pub(crate) mod shares;
mod stamps;
mod starting_balance;
pub(crate) mod status;
pub(crate) mod tokens;
pub(crate) mod values;

use std::sync::Arc;

use axum::{
    Json, Router,
    body::{Body, Bytes, to_bytes},
    extract::{FromRequest, Request, State},
    http::{
        HeaderValue, Method, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE, WWW_AUTHENTICATE},
    },
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use serde::de::DeserializeOwned;
use weft_routes::{Audience, Route, audiences::HEALTH, routes};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::api::SiteProblem;

use crate::{
    journal::{Effect, attend},
    site::Site,
};

/// Maximum length of a request body, in bytes, and the time in which it must arrive.
const BODY_BYTES_MAX: usize = 256 << 10;
const BODY_TIME: std::time::Duration = std::time::Duration::from_secs(30);

const OPENAPI: &str = include_str!("openapi.json");

/// Who may call a route, and how its changes reach the journal.
pub(crate) type Access = (Audience, Effect);

pub(crate) type Routes = Vec<Route<Arc<Site>, Access>>;

type Answer<T> = Result<Json<T>, Refusal>;

/// An error as a response.
pub(crate) struct Refusal(Error);

/// A JSON body. The content type does not matter, so `curl -d` works.
struct JsonBody<T>(T);

pub(crate) fn all_routes() -> Routes {
    let groups = [
        routes(),
        accesses::routes(),
        alarms::routes(),
        backups::routes(),
        bill::routes(),
        changes::routes(),
        chunks::routes(),
        clock::routes(),
        committee::routes(),
        credentials::routes(),
        credits::routes(),
        device_lists::routes(),
        devices::routes(),
        export::routes(),
        guests::routes(),
        imports::routes(),
        journal::routes(),
        keys::routes(),
        links::routes(),
        logins::routes(),
        overview::routes(),
        partners::routes(),
        readings::routes(),
        received::routes(),
        receivers::routes(),
        renewal::routes(),
        report_schedules::routes(),
        reports::routes(),
        rights::routes(),
        sales::routes(),
        shares::routes(),
        stamps::routes(),
        status::routes(),
        tokens::routes(),
        values::routes(),
    ];
    groups.into_iter().flatten().collect()
}

fn routes() -> Routes {
    routes! {
        tag "status";

        /// Returns this document.
        get "/site/v1/openapi.json" => openapi, (HEALTH, Effect::None), (
            responses((status = 200, body = Object)),
        );
    }
}

async fn openapi() -> Response {
    ([(CONTENT_TYPE, "application/json")], OPENAPI).into_response()
}

/// The front admits each request before it calls this router.
pub(crate) fn router(site: Arc<Site>) -> Router {
    let mut router = Router::new();
    for Route { path, access: (_, effect), handler, .. } in all_routes() {
        let layer = from_fn_with_state((site.clone(), path, effect), complete);
        router = router.route(path, handler.route_layer(layer));
    }
    let unknown = async || Refusal(unknown_route());
    router.method_not_allowed_fallback(unknown).fallback(unknown).with_state(site)
}

pub(crate) fn unknown_route() -> Error {
    Error::new(ErrorKind::NotFound, "the site has no such route")
        .next("GET /site/v1/openapi.json lists the routes")
}

async fn complete(
    State((site, path, effect)): State<(Arc<Site>, &'static str, Effect)>,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let is_change = request.method() != Method::GET && request.method() != Method::HEAD;
    let attended = async move { attend(&site, path, effect, request, |it| next.run(it)).await };
    let mut response = match is_change {
        // A change also completes if its caller leaves.
        true => tokio::spawn(attended).await.map_err(Error::failed)?,
        false => attended.await,
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

pub(crate) fn no_login(cause: &str) -> Error {
    Error::new(ErrorKind::Refused, cause)
        .with_code("login")
        .next("get a code with `weft login --new` at the site, and run `weft login CODE`")
}

pub(crate) async fn read_body(body: Body) -> Result<Bytes, Error> {
    let bytes = tokio::time::timeout(BODY_TIME, to_bytes(body, BODY_BYTES_MAX)).await;
    bytes.ok().and_then(Result::ok).ok_or_else(|| {
        Error::usage(format!("the body is incomplete, or exceeds {BODY_BYTES_MAX} bytes"))
    })
}

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, _: &S) -> Result<Self, Refusal> {
        let bytes = read_body(request.into_body()).await?;
        let invalid = |error| Error::usage(format!("invalid request: {error}"));
        Ok(Self(serde_json::from_slice(&bytes).map_err(invalid)?))
    }
}

impl<E: Into<Error>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let problem = SiteProblem::from(&self.0);
        let status = StatusCode::from_u16(problem.status).expect("a valid status");
        let mut response = (status, Json(problem)).into_response();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if status == StatusCode::UNAUTHORIZED {
            headers
                .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"weft site\""));
        }
        response
    }
}
