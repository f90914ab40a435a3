//! Capture routes: take or preview a document, and report its job.
//!
//! Invariant: 202 is sent after all records and their copies are stored durably.

use axum::{
    Json,
    body::Body,
    http::{
        HeaderMap, StatusCode, Uri,
        header::{CONTENT_TYPE, LOCATION},
    },
    response::{IntoResponse, Response},
};
use weft_api::CapturePreview;
use weft_registry::DeviceName;

use super::{Caller, Problem, ProblemKind, ROOT, hold_until_read};
use crate::{
    epcis::{PackedRecords, Permit, blocking},
    front::http::encoding::read_unpacked,
};

/// Maximum size of a document, as sent and unpacked, in bytes. A larger one gets 413.
const DOCUMENT_BYTES_MAX: usize = 8 << 20;

/// A valid document of a device, with the permits under which the document is in memory.
struct Upload {
    device: DeviceName,
    records: PackedRecords,
    worker: Permit,
    transfer: Permit,
}

pub(super) async fn capture(
    caller: Caller,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let Upload { device, records, worker, transfer: _transfer } =
        receive(&caller, &headers, body).await?;
    let Caller { company, partner, .. } = caller;
    let job = company.captures.capture(device, partner, records, worker).await?;
    let location = [(LOCATION, format!("{ROOT}{}/{}", uri.path(), job.id))];
    Ok((StatusCode::ACCEPTED, location, Json(job)).into_response())
}

pub(super) async fn preview(
    caller: Caller,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let Upload { device, records, worker, transfer } = receive(&caller, &headers, body).await?;
    let events = caller.company.captures.preview(device, records, worker).await?;
    let response = Json(CapturePreview { events }).into_response();
    Ok(hold_until_read(response, transfer.for_response()).await)
}

pub(super) async fn job(Caller { company, id, .. }: Caller) -> Result<Response, Problem> {
    let unknown = || format!("unknown capture {id:?}; use the Location of the capture's response");
    let job = company.captures.job(&id).await?;
    let job = job.ok_or_else(|| Problem::new(ProblemKind::NotFound, unknown()))?;
    Ok(Json(job).into_response())
}

async fn receive(caller: &Caller, headers: &HeaderMap, body: Body) -> Result<Upload, Problem> {
    let read_only = "the operator token only reads; capture with name and token of the device";
    let device =
        caller.device.clone().ok_or_else(|| Problem::new(ProblemKind::Login, read_only))?;
    let transfer = caller.company.budget.document().await;
    let body = read_document(headers, body).await?;
    check_media_type(headers, &body)?;
    let worker = caller.company.budget.worker().await;
    let (records, worker) = blocking(move || Ok((PackedRecords::parse(&body), worker))).await?;
    Ok(Upload { device, records: records?, worker, transfer })
}

async fn read_document(headers: &HeaderMap, body: Body) -> Result<Vec<u8>, Problem> {
    match read_unpacked(headers, body, DOCUMENT_BYTES_MAX, too_long).await {
        Ok(document) => Ok(document),
        Err(refusal) => Err(Problem::of_body(refusal).await),
    }
}

/// Refuses known other formats only, because `curl -d` and `fetch` mislabel JSON by default.
fn check_media_type(headers: &HeaderMap, body: &[u8]) -> Result<(), Problem> {
    let declared = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let declared = declared.and_then(|value| value.split(';').next()).unwrap_or_default();
    let is = |name: &&str| declared.to_ascii_lowercase().contains(name);
    let first = body.iter().find(|byte| byte.is_ascii_graphic());
    if first == Some(&b'<') || ["xml", "csv", "multipart"].iter().any(is) {
        let detail = "unsupported format: send an EPCIS 2.0 document as JSON or JSON-LD; convert \
                      XML first, and capture CSV with `weft trace capture`";
        return Err(Problem::new(ProblemKind::MediaType, detail));
    }
    Ok(())
}

fn too_long(actual: usize) -> Response {
    let detail = format!(
        "document too long: {actual} bytes exceed {DOCUMENT_BYTES_MAX}; split the document, or use \
         `weft trace capture`"
    );
    Problem::new(ProblemKind::CaptureTooLarge, detail).into_response()
}
