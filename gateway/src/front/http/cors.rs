//! Cross-origin resource sharing (CORS) for the origins of `http.cors_origins`.
//!
//! A listed page needs the same tokens as each other client. The management routes refuse pages.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use weft_tls::cors::{Origin, Policy};

use super::HttpHandler;

/// The wildcard does not cover `authorization`.
const POLICY: Policy = Policy {
    methods: "GET, POST, PUT, PATCH, DELETE",
    headers: "authorization, content-type, idempotency-key, *",
};

impl HttpHandler {
    /// Lets pages of `origins` call all routes.
    pub(crate) fn allow_origins(self, origins: &[Origin]) -> Self {
        if origins.is_empty() {
            return self;
        }
        Self(self.0.layer(from_fn_with_state(Arc::from(origins), apply)))
    }
}

async fn apply(State(origins): State<Arc<[Origin]>>, request: Request, next: Next) -> Response {
    POLICY.apply(&origins, request, next).await
}
