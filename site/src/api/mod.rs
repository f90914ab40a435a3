//! HTTP API of a site, below `/site/v1`. `weft_sdk::site::api` has its JSON types.
//!
//! Invariant: [`routes`] is the only source of routes. One without a row in the
//! [table of access](crate::access::table) is not served.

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
    handler::Handler,
    http::{
        HeaderValue, Method, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE, WWW_AUTHENTICATE},
    },
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::{MethodFilter, MethodRouter, on},
};
use serde::de::DeserializeOwned;
use weft_sdk::{Error, ErrorKind, site::api::SiteProblem};

use crate::{access::table, journal::attend, site::Site};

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

struct Route {
    method: Method,
    path: &'static str,
    handler: MethodRouter<Arc<Site>>,
}

fn routes() -> Vec<Route> {
    let document = async || ([(CONTENT_TYPE, "application/json")], OPENAPI);
    let mut routes = vec![
        Route::new(Method::GET, "/openapi.json", document),
        Route::new(Method::GET, "/authority", logins::authority),
        Route::new(Method::GET, "/status", status::show),
        Route::new(Method::GET, "/ports", status::show_ports),
        Route::new(Method::POST, "/reach-checks", status::check_reach),
        Route::new(Method::GET, "/keys/{name}", keys::show),
        Route::new(Method::POST, "/keys/{name}/signatures", keys::sign),
        Route::new(Method::POST, "/payments", changes::pay),
        Route::new(Method::POST, "/changes", changes::sign),
        Route::new(Method::POST, "/deliveries", changes::deliver),
        Route::new(Method::POST, "/sequences", changes::reserve),
        Route::new(Method::GET, "/call-ids", changes::find),
        Route::new(Method::POST, "/call-ids", changes::adopt),
        Route::new(Method::DELETE, "/call-ids", changes::forget),
        Route::new(Method::GET, "/devices", devices::list),
        Route::new(Method::POST, "/devices", devices::add),
        Route::new(Method::POST, "/device-lists", device_lists::add),
        Route::new(Method::POST, "/device-lists/checks", device_lists::check),
        Route::new(Method::POST, "/device-lists/rights", device_lists::inherit),
        Route::new(Method::GET, "/overview", overview::list),
        Route::new(Method::GET, "/devices/{name}", overview::show),
        Route::new(Method::PATCH, "/devices/{name}", devices::change),
        Route::new(Method::DELETE, "/devices/{name}", devices::remove),
        Route::new(Method::POST, "/devices/{name}/tokens", devices::replace_token),
        Route::new(Method::GET, "/devices/{name}/accesses", accesses::list),
        Route::new(Method::GET, "/devices/{name}/rights", rights::list),
        Route::new(Method::POST, "/devices/{name}/rights", rights::inherit),
        Route::new(Method::POST, "/commands", devices::send_command),
        Route::new(Method::POST, "/commands/signatures", keys::sign_command),
        Route::new(Method::POST, "/reports", reports::make),
        Route::new(Method::POST, "/reports/context", reports::context),
        Route::new(Method::GET, "/reports/committee-file", reports::committee_file),
        Route::new(Method::POST, "/devices/{name}/erasure-previews", reports::preview_erasure),
        Route::new(Method::POST, "/login-codes", logins::issue_code),
        Route::new(Method::POST, "/logins", logins::log_in),
        Route::new(Method::GET, "/logins", logins::list),
        Route::new(Method::DELETE, "/logins/{name}", logins::end),
        Route::new(Method::GET, "/session", credentials::show_session),
        Route::new(Method::DELETE, "/session", credentials::log_out),
        Route::new(Method::GET, "/credentials", credentials::list),
        Route::new(Method::DELETE, "/credentials/{kind}/{name}", credentials::end),
        Route::new(Method::POST, "/tickets", partners::invite),
        Route::new(Method::POST, "/partners", partners::join),
        Route::new(Method::GET, "/partners", partners::list),
        Route::new(Method::GET, "/partners/{name}/departure", partners::preview_removal),
        Route::new(Method::DELETE, "/partners/{name}", partners::remove),
        Route::new(Method::GET, "/members", partners::list_members),
        Route::new(Method::PATCH, "/members/{name}", partners::change),
        Route::new(Method::POST, "/shares", shares::give),
        Route::new(Method::GET, "/shares", shares::list),
        Route::new(Method::DELETE, "/shares", shares::end),
        Route::new(Method::POST, "/links", links::give),
        Route::new(Method::GET, "/guest/share", guests::share),
        Route::new(Method::GET, "/guest/series", guests::series),
        Route::new(Method::POST, "/guest/commands", guests::send_command),
        Route::new(Method::GET, "/nodes", committee::nodes),
        Route::new(Method::POST, "/connections", committee::connections),
        Route::new(Method::GET, "/committee", committee::show),
        Route::new(Method::GET, "/proposals/{id}", committee::preview),
        Route::new(Method::POST, "/proposals/{id}/approvals", committee::approve),
        Route::new(Method::POST, "/tokens", tokens::create),
        Route::new(Method::GET, "/tokens", tokens::list),
        Route::new(Method::DELETE, "/tokens/{name}", tokens::remove),
        Route::new(Method::POST, "/shares/confirmation", shares::confirm),
        Route::new(Method::GET, "/shared-devices/{partner}/{name}", overview::show_shared),
        Route::new(Method::POST, "/shares/acceptances", received::choose),
        Route::new(Method::POST, "/sales", sales::store),
        Route::new(Method::GET, "/sales", sales::list),
        Route::new(Method::DELETE, "/sales", sales::end),
        Route::new(Method::POST, "/sales/confirmation", sales::confirm),
        Route::new(Method::GET, "/sales/payments", sales::payments),
        Route::new(Method::GET, "/backup", backups::download),
        Route::new(Method::GET, "/backups", backups::show),
        Route::new(Method::POST, "/backup-keys", backups::generate_key),
        Route::new(Method::POST, "/backup-key", backups::set_key),
        Route::new(Method::POST, "/backup-schedule", backups::set_schedule),
        Route::new(Method::DELETE, "/backup-schedule", backups::end_schedule),
        Route::new(Method::POST, "/last-backup", backups::record),
        Route::new(Method::GET, "/renewal", renewal::show),
        Route::new(Method::POST, "/renewal", renewal::create_keys),
        Route::new(Method::POST, "/renewal/plan", renewal::plan),
        Route::new(Method::POST, "/renewal/confirmation", renewal::confirm),
        Route::new(Method::GET, "/bill", bill::show),
    ];
    routes.extend(routes_of_receivers());
    routes.extend(routes_of_readings());
    routes.extend(routes_of_alarms());
    routes.extend(routes_of_values());
    routes.extend(routes_of_time());
    routes.extend(routes_of_credits());
    routes
}

fn routes_of_receivers() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/receivers", receivers::add),
        Route::new(Method::GET, "/receivers", receivers::list),
        Route::new(Method::DELETE, "/receivers/{name}", receivers::remove),
        Route::new(Method::POST, "/receivers/{name}/tests", receivers::test),
    ]
}

fn routes_of_alarms() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/alarms", alarms::add),
        Route::new(Method::GET, "/alarms", alarms::list),
        Route::new(Method::PATCH, "/alarms/{name}", alarms::edit),
        Route::new(Method::DELETE, "/alarms/{name}", alarms::remove),
        Route::new(Method::POST, "/alarms/{name}/tests", alarms::test),
        Route::new(Method::POST, "/alarms/{name}/pause", alarms::pause),
        Route::new(Method::DELETE, "/alarms/{name}/pause", alarms::resume),
        Route::new(Method::POST, "/forgotten-sensors", alarms::forget),
        Route::new(Method::GET, "/incidents", alarms::list_incidents),
        Route::new(Method::GET, "/incidents/{id}", alarms::show_incident),
        Route::new(Method::POST, "/acknowledgements", alarms::acknowledge),
    ]
}

fn routes_of_readings() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/series", readings::series),
        Route::new(Method::GET, "/readings.csv", export::table),
        Route::new(Method::GET, "/readings/export", export::content),
        Route::new(Method::POST, "/counts", devices::count),
        Route::new(Method::POST, "/readings/search", readings::search),
        Route::new(Method::POST, "/readings/rows", readings::rows),
        Route::new(Method::POST, "/readings/signatures", keys::sign_reader),
        Route::new(Method::GET, "/readings/feed", readings::feed),
        Route::new(Method::GET, "/readings/streams", chunks::list),
        Route::new(Method::GET, "/readings/chunks", chunks::read),
        Route::new(Method::GET, "/journal", journal::list),
        Route::new(Method::GET, "/journal.csv", journal::table),
        Route::new(Method::POST, "/devices/{name}/notes", journal::add_note),
        Route::new(Method::POST, "/flush", readings::flush),
        Route::new(Method::POST, "/report-schedules", report_schedules::add),
        Route::new(Method::GET, "/report-schedules", report_schedules::list),
        Route::new(Method::DELETE, "/report-schedules/{name}", report_schedules::remove),
        Route::new(Method::POST, "/report-schedules/{name}/values", report_schedules::choose),
        Route::new(Method::POST, "/imports", imports::begin),
        Route::new(Method::GET, "/imports/{id}", imports::show),
        Route::new(Method::DELETE, "/imports/{id}", imports::end),
        Route::new(Method::POST, "/imports/{id}/pieces", imports::add_piece),
        Route::new(Method::POST, "/imports/{id}/checks", imports::check),
        Route::new(Method::POST, "/imports/{id}/confirmation", imports::confirm),
    ]
}

fn routes_of_values() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/values", values::list),
        Route::new(Method::GET, "/states", values::states),
        Route::new(Method::GET, "/units", values::list_units),
        Route::new(Method::GET, "/descriptions", values::list_descriptions),
        Route::new(Method::POST, "/descriptions", values::describe),
        Route::new(Method::POST, "/time-zone", values::set_zone),
        Route::new(Method::GET, "/guest/values", guests::values),
        Route::new(Method::GET, "/guest/states", guests::states),
    ]
}

fn routes_of_time() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/clock", clock::confirm),
        Route::new(Method::GET, "/stamps", stamps::show),
        Route::new(Method::POST, "/stamps", stamps::stamp_now),
        Route::new(Method::GET, "/stamps/token", stamps::export),
        Route::new(Method::GET, "/stamps/list", stamps::list),
        Route::new(Method::POST, "/stamp-authority", stamps::set_authority),
        Route::new(Method::DELETE, "/stamp-authority", stamps::remove_authority),
    ]
}

fn routes_of_credits() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/credits", credits::add),
        Route::new(Method::GET, "/credits", credits::list),
        Route::new(Method::POST, "/credits/decisions", credits::decide),
        Route::new(Method::POST, "/hook", credits::change_hook),
    ]
}

impl Route {
    fn new<T: 'static>(
        method: Method,
        path: &'static str,
        handler: impl Handler<T, Arc<Site>>,
    ) -> Self {
        let filter = MethodFilter::try_from(method.clone()).expect("a standard method");
        Self { method, path, handler: on(filter, handler) }
    }

    /// The route as the table of access has it.
    fn name(&self) -> String {
        format!("{} {ROOT}{}", self.method, self.path)
    }
}

pub(crate) fn router(site: Arc<Site>) -> Router {
    // The front would take such a route for another one whose path has a parameter in its place.
    let listed = routes().into_iter().filter(|route| table::row_of(&route.name()).is_some());
    let add = |router: Router<_>, route: Route| {
        let layer = from_fn_with_state((site.clone(), route.name()), complete);
        router.route(&format!("{ROOT}{}", route.path), route.handler.route_layer(layer))
    };
    let unknown = async || Refusal(unknown_route());
    let router = listed.fold(Router::new(), add);
    router.method_not_allowed_fallback(unknown).fallback(unknown).with_state(site)
}

pub(crate) fn unknown_route() -> Error {
    Error::new(ErrorKind::NotFound, "the site has no such route")
        .next(format!("GET {ROOT}/openapi.json lists the routes"))
}

async fn complete(
    State((site, route)): State<(Arc<Site>, String)>,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let is_change = request.method() != Method::GET && request.method() != Method::HEAD;
    let attended = async move { attend(&site, route, request, |it| next.run(it)).await };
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

/// Tests that the OpenAPI document describes the table of routes.
#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::{OPENAPI, Route, routes};
    use crate::access::table::{self, Principal};

    fn document() -> Value {
        serde_json::from_str(OPENAPI).unwrap()
    }

    /// The operations of the document, each with its method and path.
    fn operations(document: &Value) -> Vec<(String, &Value)> {
        let mut found = Vec::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                found.push((format!("{} {path}", method.to_uppercase()), operation));
            }
        }
        found
    }

    /// The values of `x-callers` and `x-role` that follow from the table of access.
    fn callers(route: &str) -> String {
        let row = table::row_of(route);
        let row =
            row.unwrap_or_else(|| panic!("{route} is closed; give it a row in access/table.rs"));
        match row.role() {
            Some(role) => format!("Owner {role}"),
            None if row.has(Principal::Outsider) => "Anybody".to_owned(),
            None => "CodeHolder".to_owned(),
        }
    }

    #[test]
    fn routes_table_and_document_agree() {
        let served = Vec::from_iter(routes().iter().map(Route::name));
        let listed = table::http_routes().filter(|(_, path, _)| path.starts_with("/site/"));
        let listed = listed.map(|(method, path, _)| format!("{method} {path}"));
        let unserved = Vec::from_iter(listed.filter(|route| !served.contains(route)));
        assert!(unserved.is_empty(), "only in the table of access: {unserved:?}");

        let served =
            BTreeSet::from_iter(served.iter().map(|it| format!("{it} for {}", callers(it))));
        let document = document();
        let described =
            operations(&document).into_iter().map(
                |(route, operation)| match operation["x-callers"].as_str().unwrap_or("no x-callers")
                {
                    "Owner" => {
                        format!(
                            "{route} for Owner {}",
                            operation["x-role"].as_str().unwrap_or("owner")
                        )
                    }
                    callers => format!("{route} for {callers}"),
                },
            );
        let described = BTreeSet::from_iter(described);

        let differing = Vec::from_iter(served.symmetric_difference(&described));
        assert!(differing.is_empty(), "only in the table or only in openapi.json: {differing:#?}");
    }

    #[test]
    fn exactly_the_routes_for_logins_state_that_security() {
        for (route, operation) in operations(&document()) {
            let is_of_owner = operation["x-callers"] == "Owner";
            let expected = if is_of_owner { json!([{ "login": [] }]) } else { json!([]) };
            assert_eq!(operation["security"], expected, "{route}");
        }
    }

    #[test]
    fn each_reference_has_its_target() {
        let document = document();
        for rest in OPENAPI.split("\"#").skip(1) {
            let (pointer, _) = rest.split_once('"').unwrap();
            assert!(document.pointer(pointer).is_some(), "{pointer} is missing");
        }
    }
}
