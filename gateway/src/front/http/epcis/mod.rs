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
use weft_routes::{audiences::PAIRING, routes};

use self::caller::Caller;
use self::problem::{Problem, ProblemKind};
use super::{Http, Routes};
use crate::epcis::Permit;

/// Path of all routes.
pub(super) const ROOT: &str = "/epcis";

/// The base URL of a company, with which each declared path begins.
const BASE: &str = "/epcis/{device}";

/// An identifier spans segments, because it can be a URL whose slashes the client has not encoded.
pub(super) fn routes() -> Routes {
    routes! {
        tag "epcis";

        /// Returns the company, with its partners and sources.
        ///
        /// Each EPCIS route also exists below `/epcis/DEVICE/to/PARTNER`. There a capture shares
        /// its events with that partner, and a query shows the shared events.
        get "/epcis/{device}" => trace::company, &PAIRING, (
            security(("device_token" = [])),
            responses((status = 200, body = weft_api::EpcisCompany)),
        );

        /// Reads the newest events of all sources, and then returns the company.
        get "/epcis/{device}/sources" => trace::sources, &PAIRING, (
            security(("device_token" = [])),
            responses((status = 200, body = weft_api::EpcisCompany)),
        );

        /// Stores the events of a document durably. A repeat stores only what is missing.
        post "/epcis/{device}/capture" => capture::capture, &PAIRING, (
            security(("device_token" = [])),
            request_body(content = Object, description = "An `EPCISDocument` of EPCIS 2.0"),
            responses((status = 202, body = weft_api::CaptureJob)),
        );

        /// Returns the state of a capture.
        get "/epcis/{device}/capture/{id}" => capture::job, &PAIRING, (
            security(("device_token" = [])),
            responses((status = 200, body = weft_api::CaptureJob)),
        );

        /// Returns the state of each event of a document, and stores nothing.
        post "/epcis/{device}/preview" => capture::preview, &PAIRING, (
            security(("device_token" = [])),
            request_body(content = Object, description = "An `EPCISDocument` of EPCIS 2.0"),
            responses((status = 200, body = weft_api::CapturePreview)),
        );

        /// Returns a page of the events that match the filters of EPCIS 2.0. `Link` has the next.
        get "/epcis/{device}/events" => events::all, &PAIRING, (
            security(("device_token" = [])),
            responses((status = 200, description = "An `EPCISQueryDocument`", body = Object)),
        );

        /// Returns an event with its error declarations.
        get "/epcis/{device}/events/{*id}" => events::by_id, &PAIRING, (
            security(("device_token" = [])),
            responses((status = 200, description = "An `EPCISQueryDocument`", body = Object)),
        );

        /// Returns a page of the events that name an EPC.
        get "/epcis/{device}/epcs/{*id}" => events::by_epc, &PAIRING, (
            security(("device_token" = [])),
            params(("id" = String, Path, description = "The EPC, followed by `/events`")),
            responses((status = 200, description = "An `EPCISQueryDocument`", body = Object)),
        );

        /// Returns the trace of an identifier or a lot code, as docs/spec/trace.md describes it.
        get "/epcis/{device}/trace/{*id}" => trace::trace, &PAIRING, (
            security(("device_token" = [])),
            params(
                ("direction" = Option<String>, Query, pattern = "^(backward|forward)$"),
                ("contact" = Option<bool>, Query),
                ("sensors" = Option<bool>, Query),
                ("since" = Option<String>, Query, description = "A time in RFC 3339"),
                ("until" = Option<String>, Query, description = "A time in RFC 3339"),
                ("refresh" = Option<bool>, Query, description = "`false` skips the sources"),
                ("proofs" = Option<bool>, Query, description = "Returns `trace` and its `file`"),
            ),
            responses((status = 200, body = Object)),
        );
    }
}

/// Serves the routes for a company and for its partners, without [`ROOT`] in their paths.
pub(super) fn router() -> Router<Arc<Http>> {
    let mut router = Router::new();
    for route in routes() {
        let rest = route.path.strip_prefix(BASE).expect("each path begins with the base URL");
        for base in ["/{device}", "/{device}/to/{partner}"] {
            router = router.route(&format!("{base}{rest}"), route.handler.clone());
            if rest.is_empty() {
                router = router.route(&format!("{base}/"), route.handler.clone());
            }
        }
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
