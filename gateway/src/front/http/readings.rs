//! Readings over HTTP, and their receipts. A reading is the body of a request, or else its query.
//!
//! GET serves weather stations and Shelly actions. Web pages cannot use GET: see [`login`].

use std::{sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::{Path, RawQuery, State},
    http::{
        HeaderMap, Method, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE, LOCATION},
    },
    response::{IntoResponse as _, Response},
};
use weft_core::tx::ContentType;
use weft_routes::{audiences::DEVICE_TRAFFIC, routes};

use super::{
    Http, Routes, device,
    encoding::{mishap_of, read_unpacked},
    json_answer, login, method_not_allowed, problem, problem_text,
};
#[cfg(test)]
use crate::receipt::ReceiptAnswer;
use crate::{
    decode::{Declared, FormatError, detect_content_type},
    device::Mishap,
    final_wait::{InvalidWait, UNKNOWN_MESSAGE, requested_wait},
    hosted::plain::Transport,
    ingest::secrets::mask_text,
    receipt::{Receipt, Stage},
    upload::{Defect, Delivery, MessageId, Upload, UploadKind, delivery_key},
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "readings";

        /// Stores a reading durably: the body in any format, or without a body the query.
        ///
        /// The stream can have slashes. The token can also be the parameter `token`.
        post "/up/{device}/{*stream}" => post, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("wait_final" = Option<u64>, Query, maximum = 60,
                    description = "Seconds to wait for the final receipt"),
                ("Idempotency-Key" = Option<String>, Header, nullable = false,
                    description = "Requests with one key are stored once"),
            ),
            request_body(content((Object = "application/json"), (String = "text/plain"))),
            responses(
                (status = 200, description = "The receipt of a repeat, or the device's `reply`"),
                (status = 201, description = "`Location` has later receipts", body = ReceiptAnswer),
                (status = 204, description = "The settings of the device ignore this topic"),
            ),
        );

        /// Stores a reading, as POST does.
        put "/up/{device}/{*stream}" => post, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            request_body(content((Object = "application/json"), (String = "text/plain"))),
            responses((status = 200), (status = 201, body = ReceiptAnswer), (status = 204)),
        );

        /// Stores a reading, as POST does.
        patch "/up/{device}/{*stream}" => post, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            request_body(content((Object = "application/json"), (String = "text/plain"))),
            responses((status = 200), (status = 201, body = ReceiptAnswer), (status = 204)),
        );

        /// Stores the query as a reading, without its credentials. Web pages are refused.
        get "/up/{device}/{*stream}" => get, &DEVICE_TRAFFIC, (
            params(("token" = String, Query, description = "The device token")),
            responses((status = 200, description = "The receipt, or the device's `reply`")),
        );

        /// Returns the latest receipt of a message.
        get "/receipts/{device}/{id}" => receipt, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("id" = String, Path, pattern = "^[0-9a-f]{16}$"),
                ("wait_final" = Option<u64>, Query, maximum = 60,
                    description = "Seconds to wait for the final receipt"),
            ),
            responses((status = 200, body = ReceiptAnswer)),
        );
    }
}

/// Trackers send an empty body, and values in the query.
async fn post(
    State(http): State<Arc<Http>>,
    Path((name, topic)): Path<(String, String)>,
    RawQuery(query): RawQuery,
    transport: Transport,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let query = query.unwrap_or_default();
    let (in_url, values) = login::split_query(&query);
    let in_header = login::header_token(&headers, &name);
    let token = if in_header.is_empty() { in_url.as_bytes() } else { in_header.as_bytes() };
    // Authenticates before the body is read, so that strangers cannot send one.
    let device = http.ingest.authenticate(&name, token, transport);
    let device = device.map_err(|refusal| problem(&refusal))?;
    let note = |mishap| http.ingest.problems.note_at(&device, &mask_text(&topic, token), mishap);
    let limit = http.ingest.size_limit(&device).payload;
    let too_long = |actual| problem(&FormatError::TooLong { actual, limit }.into());
    let body = read_unpacked(&headers, body, limit, too_long).await.inspect_err(|answer| {
        if let Some(mishap) = mishap_of(answer, limit) {
            note(mishap);
        }
    })?;
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let media_type = text(CONTENT_TYPE.as_str()).unwrap_or_default();
    if media_type.split('/').next().is_some_and(|kind| kind.eq_ignore_ascii_case("multipart")) {
        note(Mishap::Refused(Defect::Invalid("it is a multipart form; send a plain form or JSON")));
        let detail = "unsupported type: passwords cannot be removed from a multipart form; \
                      send application/x-www-form-urlencoded";
        return Err(problem_text(StatusCode::UNSUPPORTED_MEDIA_TYPE, "format", detail, None));
    }
    let (payload, declared) = match body.is_empty() && !values.is_empty() {
        true => (values.as_bytes(), Declared::Nothing),
        false => (body.as_slice(), Declared::media_type(media_type)),
    };
    let delivery = text("idempotency-key").map_or(Delivery::Untracked, |key| {
        let key = delivery_key(&[b"http", name.as_bytes(), topic.as_bytes(), key.as_bytes()]);
        Delivery::keyed(key, payload)
    });
    let topic = &topic;
    let kind = UploadKind::Answered;
    let upload = Upload { device, token, topic, policy: "", payload, declared, delivery, kind };
    if body.is_empty() && login::has_other_credential(&query, token) {
        http.ingest.note_removed_credential(&upload);
    }
    // Without a body, each field of the query belongs to the reading.
    let options = if body.is_empty() { "" } else { values.as_str() };
    let wait = requested_wait(options.split('&')).map_err(invalid_wait)?;
    store(&http, upload, wait).await
}

async fn get(
    State(http): State<Arc<Http>>,
    Path((name, topic)): Path<(String, String)>,
    RawQuery(query): RawQuery,
    transport: Transport,
    method: Method,
    headers: HeaderMap,
) -> Result<Response, Response> {
    // A link checker must not store a reading.
    if method == Method::HEAD {
        return Err(method_not_allowed().await);
    }
    if login::is_from_page(&headers) {
        let detail = "web pages cannot send readings with GET; use POST";
        return Err(problem_text(StatusCode::FORBIDDEN, "not_allowed", detail, None));
    }
    let query = query.unwrap_or_default();
    let (token, values) = login::split_query(&query);
    let token = token.as_bytes();
    let topic = &topic;
    let payload = values.as_bytes();
    let device = http.ingest.authenticate(&name, token, transport);
    let device = device.map_err(|refusal| problem(&refusal))?;
    if payload.is_empty() {
        let detail = "no reading in the URL; add it, as in ?token=TOKEN&temperature=21.4";
        return Err(problem_text(StatusCode::BAD_REQUEST, "format", detail, None));
    }
    let declared = Declared::Nothing;
    let delivery = Delivery::Untracked;
    let kind = UploadKind::Answered;
    let upload = Upload { device, token, topic, policy: "", payload, declared, delivery, kind };
    if login::has_other_credential(&query, token) {
        http.ingest.note_removed_credential(&upload);
    }
    let stored = store(&http, upload, None).await?;
    Ok((StatusCode::OK, [(CACHE_CONTROL, "no-store")], stored).into_response())
}

async fn store(
    http: &Http,
    upload: Upload<'_>,
    wait: Option<Duration>,
) -> Result<Response, Response> {
    let device = upload.device.clone();
    let accepted = http.ingest.store(upload).await.map_err(|refusal| problem(&refusal))?;
    let location = accepted.map(|it| [(LOCATION, format!("/receipts/{device}/{}", it.id))]);
    let reply = http.ingest.devices.input(&device).and_then(|input| input.reply.clone());
    let reply =
        reply.filter(|_| accepted.is_none_or(|it| it.remarks.doubt.is_none() && wait.is_none()));
    let response = match (reply, accepted) {
        (Some(reply), _) if detect_content_type(reply.as_bytes()) == ContentType::JSON => {
            json_answer(reply.into_bytes())
        }
        (Some(reply), _) => reply.into_response(),
        (None, None) => StatusCode::NO_CONTENT.into_response(),
        (None, Some(accepted)) => {
            let status = if accepted.is_repeat { StatusCode::OK } else { StatusCode::CREATED };
            let stage = Stage::Accepted(accepted.remarks);
            let receipt = match wait {
                Some(wait) => http.receipts.after_post(device, accepted, wait).await,
                None => Receipt { device, messages: vec![accepted.id], stage }.to_json(),
            };
            (status, json_answer(receipt)).into_response()
        }
    };
    Ok((location, response).into_response())
}

async fn receipt(
    State(http): State<Arc<Http>>,
    Path((name, id)): Path<(String, String)>,
    RawQuery(query): RawQuery,
    transport: Transport,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let device = device(&http, &name, &headers, transport).map_err(|refusal| problem(&refusal))?;
    let wait = requested_wait(query.unwrap_or_default().split('&')).map_err(invalid_wait)?;
    let unknown = || problem_text(StatusCode::NOT_FOUND, "not_found", UNKNOWN_MESSAGE, None);
    let id = MessageId::parse(&id).ok_or_else(unknown)?;
    let found = match wait {
        Some(wait) => http.receipts.fetch(&device, id, wait).await,
        None => http.receipts.stored(&device, id),
    };
    found.map_err(|refusal| problem(&refusal))?.map(json_answer).ok_or_else(unknown)
}

fn invalid_wait(error: InvalidWait) -> Response {
    problem_text(StatusCode::BAD_REQUEST, "format", &error.to_string(), None)
}
