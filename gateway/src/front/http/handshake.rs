//! Gateway login over HTTP. Neither request needs a token.
//!
//! ```text
//! POST /login          Hello                 -> handshake id 16 | Answer
//! POST /login/finish   handshake id | Finish -> length 4 | Result | Data: name, token (texts)
//! ```

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::Response,
};
use weft_routes::{audiences::DEVICE_TRAFFIC, routes};

use super::{Http, Routes, problem_text, read_body};
use crate::{admission::login::LoginError, upload::CONTROL_BYTES_MAX};

/// Retry delay for clients while the gateway accepts no login.
const BUSY_PAUSE: Duration = Duration::from_secs(2);

pub(super) fn routes() -> Routes {
    routes! {
        tag "login";

        /// Starts the handshake in which a claimed device proves its key.
        post "/login" => hello, &DEVICE_TRAFFIC, (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")),
        );

        /// Ends the handshake, and returns the name and a token of the device, encrypted.
        post "/login/finish" => finish, &DEVICE_TRAFFIC, (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")),
        );
    }
}

async fn hello(
    State(http): State<Arc<Http>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Vec<u8>, Response> {
    let hello = read_frame(&headers, body).await?;
    http.logins.handle_hello(hello).await.map_err(|error| problem(&error))
}

async fn finish(
    State(http): State<Arc<Http>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Vec<u8>, Response> {
    let bytes = read_frame(&headers, body).await?;
    let (id, finish) = bytes.split_first_chunk().ok_or_else(|| problem(&LoginError::Unknown))?;
    http.logins.handle_finish(id, finish).await.map_err(|error| problem(&error))
}

async fn read_frame(headers: &HeaderMap, body: Body) -> Result<Vec<u8>, Response> {
    let too_long = |actual| {
        let detail = format!(
            "frame too long: {actual} bytes, the limit is {CONTROL_BYTES_MAX}; send no state proofs"
        );
        problem_text(StatusCode::PAYLOAD_TOO_LARGE, "format", &detail, None)
    };
    read_body(headers, body, CONTROL_BYTES_MAX, too_long).await
}

fn problem(error: &LoginError) -> Response {
    let (status, code, wait) = match error {
        LoginError::Off | LoginError::Forbidden(_) => (StatusCode::FORBIDDEN, "not_allowed", None),
        LoginError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "busy", Some(BUSY_PAUSE)),
        LoginError::Unknown => (StatusCode::NOT_FOUND, "not_found", None),
        LoginError::Frame(_) => (StatusCode::BAD_REQUEST, "handshake", None),
    };
    problem_text(status, code, &error.to_string(), wait)
}
