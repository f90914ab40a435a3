//! HTTP API, version 1.
//!
//! Queries read snapshots of the store and the published status; no query reaches the machine.
//! Every error is a problem document (RFC 9457) with a cause and a next step. Only `/query` has
//! the errors of InfluxDB.
//!
//! Imports lead one way: [`routes`], [`middleware`] and [`tasks`] use [`context`], which uses
//! [`services`] and [`views`], which use [`http`].
//!
//! The router, the classes of [`middleware::classes`], the table of a site and the OpenAPI document
//! all follow from the declarations in [`routes`].

pub(crate) mod context;
#[cfg(test)]
mod document;
pub(crate) mod http;
pub(crate) mod middleware;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod tasks;
mod views;

use std::sync::Arc;

use axum::{
    Router,
    http::{Method, StatusCode, Uri},
    middleware::{from_fn_with_state, map_request},
    response::{IntoResponse as _, Response},
};
use weft_routes::Audience;

use self::{
    context::SharedApi,
    http::{influx, problem::Problem},
    middleware::{access, classes::RouteClasses, cors, guard::guard, rest},
    routes::readings,
};

/// The routes of a node, each with the principals to which a site opens it.
pub fn route_audiences() -> Vec<(Method, &'static str, &'static Audience)> {
    let mut audiences = Vec::new();
    for route in routes::all() {
        let path = match route.path {
            // A site sees the request before the slashes in the name are encoded.
            "/v1/streams/{stream}/readings" => "/v1/streams/{*stream}",
            path if path.starts_with("/explorer/") => "/explorer/{*file}",
            path => path,
        };
        audiences.push((route.method, path, route.access.audience));
    }
    // The files of the explorer are declared together.
    audiences.dedup();
    audiences
}

/// Creates the router of the API and the explorer.
pub(crate) fn router(api: SharedApi) -> Router {
    let routes = routes::all();
    let classes = Arc::new(RouteClasses::new(&routes));
    let router = weft_routes::router(routes)
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(api.clone(), rest::wake))
        .layer(from_fn_with_state((api.clone(), classes.clone()), access::authorize))
        .layer(from_fn_with_state(api.clone(), guard))
        .layer(from_fn_with_state((api.clone(), classes), cors::allow_origins))
        .with_state(api);
    // A layer of the inner router would run after the route is selected.
    Router::new().fallback_service(router).layer(map_request(readings::encode_stream_name))
}

async fn unknown_path(uri: Uri) -> Response {
    let detail = "unknown path; GET /openapi.json lists the API, / is the explorer";
    influx::misdirected(uri.path()).unwrap_or_else(|| Problem::not_found(detail).into_response())
}

async fn wrong_method() -> Problem {
    let detail = "method not allowed for this path; GET /openapi.json lists the methods";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method", detail)
}
