//! HTTP API, version 1.
//!
//! Queries read snapshots of the store and the published status; no query reaches the machine.
//! Every error is a problem document (RFC 9457) with a cause and a next step. Only `/query` has
//! the errors of InfluxDB.
//!
//! Imports lead one way: [`routes`], [`middleware`] and [`tasks`] use [`context`], which uses
//! [`services`] and [`views`], which use [`http`].
//!
//! Each route needs a class in [`middleware::classes`], which decides on its reader token.

pub(crate) mod context;
#[cfg(test)]
mod document;
pub(crate) mod http;
pub(crate) mod middleware;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod tasks;
mod views;

use axum::{
    Router,
    http::{StatusCode, Uri, header::CONTENT_TYPE},
    middleware::{from_fn_with_state, map_request},
    response::{IntoResponse as _, Response},
    routing::get,
};

use self::{
    context::SharedApi,
    http::{influx, problem::Problem},
    middleware::{access, cors, guard::guard, rest},
    routes::{explorer, readings},
};

/// The OpenAPI document, which `cargo xtask reference` writes.
const OPENAPI: &str = include_str!("openapi.json");

/// Creates the router of the API and the explorer.
pub(crate) fn router(api: SharedApi) -> Router {
    let router = Router::new()
        .merge(routes::all())
        .route("/openapi.json", get(async || ([(CONTENT_TYPE, "application/json")], OPENAPI)))
        .merge(explorer::routes())
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(api.clone(), rest::wake))
        .layer(from_fn_with_state(api.clone(), access::authorize))
        .layer(from_fn_with_state(api.clone(), guard))
        .layer(from_fn_with_state(api.clone(), cors::allow_origins))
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
