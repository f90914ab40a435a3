//! Cross-origin resource sharing (CORS): lets pages of the configured origins read responses.
//!
//! Invariant: no page of another origin can make the node pay. Paid routes need a header, for which
//! browsers need a successful preflight, and never get one. Cookies are never allowed.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use weft_tls::cors::Policy;

use super::classes::{RouteClass, RouteClasses};
use crate::api::context::SharedApi;

const POLICY: Policy =
    Policy { methods: "GET, POST", headers: "authorization, content-type, last-event-id" };

/// Answers preflight requests, and adds the headers of CORS to other responses.
pub(crate) async fn allow_origins(
    State((api, classes)): State<(SharedApi, Arc<RouteClasses>)>,
    request: Request,
    next: Next,
) -> Response {
    if classes.of(&request) == RouteClass::Paid {
        return next.run(request).await;
    }
    POLICY.apply(&api.config.cors_origins, request, next).await
}
