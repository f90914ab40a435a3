//! EPCIS routes: a subset of the REST binding of EPCIS 2.0, and traces (docs/reference/epcis.md).
//!
//! Invariant: each handler takes a [`Caller`], and so reaches the store of one company only.
//!
//! A large response keeps its place in the budget until the client has read it.

mod caller;
mod capture;
mod events;
mod parameters;
mod problem;
mod trace;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::header::CACHE_CONTROL;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};

use self::caller::Caller;
use self::problem::{Problem, ProblemKind};
use super::Http;
use crate::epcis::Permit;

/// Path of all routes.
pub(super) const ROOT: &str = "/epcis";

/// Returns the routes below [`ROOT`].
pub(super) fn routes() -> Router<Arc<Http>> {
    let mut router = Router::new();
    for base in ["/{device}", "/{device}/to/{partner}"] {
        // An identifier can be a URL whose slashes the client has not encoded.
        router = router
            .route(base, get(trace::company))
            .route(&format!("{base}/"), get(trace::company))
            .route(&format!("{base}/sources"), get(trace::sources))
            .route(&format!("{base}/capture"), post(capture::capture))
            .route(&format!("{base}/capture/{{id}}"), get(capture::job))
            .route(&format!("{base}/preview"), post(capture::preview))
            .route(&format!("{base}/events"), get(events::all))
            .route(&format!("{base}/events/{{*id}}"), get(events::by_id))
            .route(&format!("{base}/epcs/{{*id}}"), get(events::by_epc))
            .route(&format!("{base}/trace/{{*id}}"), get(trace::trace));
    }
    let wrong_method = "method not allowed: send a document with POST to /capture, else use GET";
    router
        .method_not_allowed_fallback(async move || Problem::new(ProblemKind::Method, wrong_method))
        .fallback(async || unknown_path())
        .layer(map_response(add_headers))
}

struct HeldBody {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for HeldBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn unknown_path() -> Problem {
    let detail = "path not found; below /epcis/DEVICE, use /capture, /events, /events/ID, \
                  /epcs/ID/events or /trace/ID";
    Problem::new(ProblemKind::NotFound, detail)
}

/// A shared cache does not know that `X-API-Key` makes a response private.
async fn add_headers(response: Response) -> impl IntoResponse {
    let versions = [("gs1-epcis-version", "2.0.0"), ("gs1-cbv-version", "2.0.0")];
    (versions, [(CACHE_CONTROL, "no-store")], response)
}

/// Ties `permit` to the memory of a complete response.
async fn hold_until_read(response: Response, permit: Permit) -> Response {
    let (head, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.expect("the body is in memory");
    Response::from_parts(head, Body::from(Bytes::from_owner(HeldBody { bytes, _permit: permit })))
}
