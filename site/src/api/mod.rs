//! HTTP API of a site, below `/site/v1`. `weft_sdk::site::api` has its JSON types.
//!
//! Invariant: [`table`] is the only source of routes, and states for each one who may call it.

mod accesses;
mod alarms;
mod backups;
mod bill;
mod changes;
mod committee;
mod devices;
pub(crate) mod export;
mod grants;
mod guests;
mod keys;
mod links;
mod logins;
mod overview;
mod partners;
pub(crate) mod readings;
mod reports;
mod rights;
mod sales;
pub(crate) mod shares;
pub(crate) mod status;
#[cfg(test)]
mod tests;
mod tokens;

use std::sync::Arc;

use axum::{
    Json, Router,
    body::to_bytes,
    extract::{FromRequest, Request},
    handler::Handler,
    http::{
        HeaderValue, Method, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE, WWW_AUTHENTICATE},
    },
    middleware::{Next, from_fn},
    response::{IntoResponse, Response},
    routing::{MethodFilter, MethodRouter, on},
};
use serde::de::DeserializeOwned;
use weft_sdk::{Error, ErrorKind, site::api::SiteProblem};

use crate::{
    front::{LoggedIn, require_confidential},
    site::Site,
};

const ROOT: &str = "/site/v1";

/// Maximum length of a request body, in bytes, and the time in which it must arrive.
const BODY_BYTES_MAX: usize = 256 << 10;
const BODY_TIME: std::time::Duration = std::time::Duration::from_secs(30);

const OPENAPI: &str = include_str!("openapi.json");

type Answer<T> = Result<Json<T>, Refusal>;

/// An error as a response.
pub(crate) struct Refusal(Error);

/// A JSON body. The content type does not matter, so `curl -d` works.
struct JsonBody<T>(T);

/// The callers of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Callers {
    Anybody,
    /// The handler checks the secret of a code or of a link in the request.
    CodeHolder,
    Owner,
}

struct Route {
    method: Method,
    path: &'static str,
    callers: Callers,
    handler: MethodRouter<Arc<Site>>,
}

fn table() -> Vec<Route> {
    use Callers::{Anybody, CodeHolder, Owner};
    let document = async || ([(CONTENT_TYPE, "application/json")], OPENAPI);
    vec![
        Route::new(Method::GET, "/openapi.json", Anybody, document),
        Route::new(Method::GET, "/authority", Anybody, logins::authority),
        Route::new(Method::GET, "/status", Owner, status::show),
        Route::new(Method::GET, "/ports", Owner, status::show_ports),
        Route::new(Method::GET, "/keys/{name}", Owner, keys::show),
        Route::new(Method::POST, "/keys/{name}/signatures", Owner, keys::sign),
        Route::new(Method::POST, "/payments", Owner, changes::pay),
        Route::new(Method::POST, "/changes", Owner, changes::sign),
        Route::new(Method::POST, "/deliveries", Owner, changes::deliver),
        Route::new(Method::POST, "/sequences", Owner, changes::reserve),
        Route::new(Method::GET, "/call-ids", Owner, changes::find),
        Route::new(Method::POST, "/call-ids", Owner, changes::adopt),
        Route::new(Method::DELETE, "/call-ids", Owner, changes::forget),
        Route::new(Method::GET, "/devices", Owner, devices::list),
        Route::new(Method::POST, "/devices", Owner, devices::add),
        Route::new(Method::GET, "/overview", Owner, overview::list),
        Route::new(Method::GET, "/devices/{name}", Owner, overview::show),
        Route::new(Method::PATCH, "/devices/{name}", Owner, devices::change),
        Route::new(Method::DELETE, "/devices/{name}", Owner, devices::remove),
        Route::new(Method::POST, "/devices/{name}/tokens", Owner, devices::replace_token),
        Route::new(Method::GET, "/devices/{name}/accesses", Owner, accesses::list),
        Route::new(Method::GET, "/devices/{name}/rights", Owner, rights::list),
        Route::new(Method::POST, "/devices/{name}/rights", Owner, rights::inherit),
        Route::new(Method::POST, "/commands", Owner, devices::send_command),
        Route::new(Method::GET, "/series", Owner, readings::series),
        Route::new(Method::GET, "/readings.csv", Owner, export::download),
        Route::new(Method::POST, "/counts", Owner, devices::count),
        Route::new(Method::POST, "/readings/search", Owner, readings::search),
        Route::new(Method::GET, "/readings/feed", Owner, readings::feed),
        Route::new(Method::POST, "/flush", Owner, readings::flush),
        Route::new(Method::POST, "/reports", Owner, reports::make),
        Route::new(Method::POST, "/alarms", Owner, alarms::add),
        Route::new(Method::GET, "/alarms", Owner, alarms::list),
        Route::new(Method::DELETE, "/alarms/{name}", Owner, alarms::remove),
        Route::new(Method::POST, "/alarms/{name}/tests", Owner, alarms::test),
        Route::new(Method::POST, "/login-codes", Owner, logins::issue_code),
        Route::new(Method::POST, "/logins", CodeHolder, logins::log_in),
        Route::new(Method::GET, "/logins", Owner, logins::list),
        Route::new(Method::DELETE, "/logins/{name}", Owner, logins::end),
        Route::new(Method::POST, "/tickets", Owner, partners::invite),
        Route::new(Method::POST, "/partners", CodeHolder, partners::join),
        Route::new(Method::GET, "/partners", Owner, partners::list),
        Route::new(Method::DELETE, "/partners/{name}", Owner, partners::remove),
        Route::new(Method::GET, "/members", Owner, partners::list_members),
        Route::new(Method::PATCH, "/members/{name}", Owner, partners::change),
        Route::new(Method::POST, "/shares", Owner, shares::give),
        Route::new(Method::GET, "/shares", Owner, shares::list),
        Route::new(Method::DELETE, "/shares", Owner, shares::end),
        Route::new(Method::POST, "/links", Owner, links::give),
        Route::new(Method::GET, "/guest/share", CodeHolder, guests::share),
        Route::new(Method::GET, "/guest/series", CodeHolder, guests::series),
        Route::new(Method::POST, "/guest/commands", CodeHolder, guests::send_command),
        Route::new(Method::GET, "/nodes", Owner, committee::nodes),
        Route::new(Method::POST, "/connections", Owner, committee::connections),
        Route::new(Method::GET, "/committee", Owner, committee::show),
        Route::new(Method::GET, "/proposals/{id}", Owner, committee::preview),
        Route::new(Method::POST, "/proposals/{id}/approvals", Owner, committee::approve),
        Route::new(Method::POST, "/tokens", Owner, tokens::create),
        Route::new(Method::GET, "/tokens", Owner, tokens::list),
        Route::new(Method::DELETE, "/tokens/{name}", Owner, tokens::remove),
        Route::new(Method::POST, "/shares/confirmation", Owner, shares::confirm),
        Route::new(Method::POST, "/sales", Owner, sales::store),
        Route::new(Method::GET, "/sales", Owner, sales::list),
        Route::new(Method::DELETE, "/sales", Owner, sales::end),
        Route::new(Method::POST, "/sales/confirmation", Owner, sales::confirm),
        Route::new(Method::GET, "/sales/payments", Owner, sales::payments),
        Route::new(Method::GET, "/backup", Owner, backups::download),
        Route::new(Method::GET, "/backups", Owner, backups::show),
        Route::new(Method::POST, "/backup-keys", Owner, backups::generate_key),
        Route::new(Method::POST, "/backup-key", Owner, backups::set_key),
        Route::new(Method::POST, "/backup-schedule", Owner, backups::set_schedule),
        Route::new(Method::DELETE, "/backup-schedule", Owner, backups::end_schedule),
        Route::new(Method::POST, "/last-backup", Owner, backups::record),
        Route::new(Method::GET, "/bill", Owner, bill::show),
    ]
}

impl Route {
    fn new<T: 'static>(
        method: Method,
        path: &'static str,
        callers: Callers,
        handler: impl Handler<T, Arc<Site>>,
    ) -> Self {
        let filter = MethodFilter::try_from(method.clone()).expect("a standard method");
        Self { method, path, callers, handler: on(filter, handler) }
    }
}

pub(crate) fn router(site: Arc<Site>) -> Router {
    let add = |router: Router<_>, Route { method, path, callers, handler }| {
        let is_change = method != Method::GET;
        let guard = from_fn(move |request, next| guard(callers, is_change, request, next));
        router.route(&format!("{ROOT}{path}"), handler.route_layer(guard))
    };
    let unknown = async || {
        let error = Error::new(ErrorKind::NotFound, "the site has no such route");
        Refusal(error.next(format!("GET {ROOT}/openapi.json lists the routes")))
    };
    let router = table().into_iter().fold(Router::new(), add);
    router.method_not_allowed_fallback(unknown).fallback(unknown).with_state(site)
}

async fn guard(
    callers: Callers,
    is_change: bool,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    match callers {
        Callers::Anybody => {}
        Callers::CodeHolder => require_confidential(&request)?,
        Callers::Owner if request.extensions().get::<LoggedIn>().is_some() => {}
        Callers::Owner => return Err(no_login("this route needs the login of the owner").into()),
    }
    let mut response = match is_change {
        // A change also completes if its caller leaves.
        true => tokio::spawn(next.run(request)).await.map_err(Error::failed)?,
        false => next.run(request).await,
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

pub(crate) fn no_login(cause: &str) -> Error {
    Error::new(ErrorKind::Refused, cause)
        .with_code("login")
        .next("get a code with `weft login --new` at the site, and run `weft login CODE`")
}

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, _: &S) -> Result<Self, Refusal> {
        let bytes = tokio::time::timeout(BODY_TIME, to_bytes(request.into_body(), BODY_BYTES_MAX));
        let bytes = bytes.await.ok().and_then(Result::ok).ok_or_else(|| {
            Error::usage(format!("the body is incomplete, or exceeds {BODY_BYTES_MAX} bytes"))
        })?;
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
