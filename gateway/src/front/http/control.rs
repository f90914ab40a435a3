//! Control messages over HTTP: requests of the operator to a device, and frames between devices.

use std::sync::Arc;

use axum::{
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use weft_routes::{
    audiences::{DEVICE_TRAFFIC, PAIRING},
    routes,
};

use super::{Http, Routes, admin, device, problem, read_body};
use crate::{
    control::ControlKind,
    hosted::plain::Transport,
    upload::{CONTROL_BYTES_MAX, ControlError, Refusal},
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "control";

        /// Sends the answer to a request of the operator, or a frame for a peer.
        post "/ctl/{device}/{*target}" => send, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses((status = 204)),
        );

        /// Sends a request to a device, and waits up to 10 s for its answer.
        post "/dn/{device}/{kind}" => ask, &PAIRING, (
            security(("operator_token" = [])),
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")),
        );

        /// Takes the oldest message of this kind that waits for the device.
        delete "/dn/{device}/{kind}" => take, &PAIRING, (
            security(("device_token" = [])),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 204, description = "No message waits"),
            ),
        );
    }
}

async fn send(
    State(http): State<Arc<Http>>,
    Path((name, target)): Path<(String, String)>,
    transport: Transport,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let device = device(&http, &name, &headers, transport).map_err(refused)?;
    let payload = read_message(&headers, body).await?;
    http.control.send(&device, &target, payload).map_err(refused)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn take(
    State(http): State<Arc<Http>>,
    Path((name, kind)): Path<(String, String)>,
    transport: Transport,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let device = device(&http, &name, &headers, transport).map_err(refused)?;
    let kind = ControlKind::parse(&kind).map_err(refused)?;
    Ok(match http.control.take(&device, kind, |_| true) {
        Some(message) => message.payload.into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

async fn ask(
    State(http): State<Arc<Http>>,
    Path((name, kind)): Path<(String, String)>,
    headers: HeaderMap,
    body: Body,
) -> Result<Bytes, Response> {
    if let Some(refusal) = admin::refuse_stranger(&http, &headers) {
        return Err(refusal);
    }
    let request = read_message(&headers, body).await?;
    http.control.ask(&name, &kind, request).await.map_err(refused)
}

pub(super) const fn status(error: &ControlError) -> StatusCode {
    match error {
        ControlError::Topic | ControlError::NoDevice(_) | ControlError::NoRequest => {
            StatusCode::NOT_FOUND
        }
        ControlError::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
        ControlError::NoAddress(_) => StatusCode::FORBIDDEN,
        ControlError::Full => StatusCode::TOO_MANY_REQUESTS,
        ControlError::NoAnswer => StatusCode::GATEWAY_TIMEOUT,
    }
}

async fn read_message(headers: &HeaderMap, body: Body) -> Result<Bytes, Response> {
    let too_long = |_| refused(ControlError::TooLong);
    read_body(headers, body, CONTROL_BYTES_MAX, too_long).await.map(Bytes::from)
}

fn refused(refusal: impl Into<Refusal>) -> Response {
    problem(&refusal.into())
}
