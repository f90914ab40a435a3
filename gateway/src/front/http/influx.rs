//! Write API of InfluxDB 1, 2 and 3: each point becomes a reading of `DEVICE/MEASUREMENT`.
//!
//! Invariant: 204 is sent after all points are stored durably. Clients drop a request after 400,
//! so an invalid point does not keep the other points from being stored. Clients repeat a request
//! after 503, and from version 2 on after 429, so a point with a time is stored once.
//!
//! Organisation, bucket and database have no effect. The points of a device with `merge_points`
//! get a mark, by which queries merge their [versions](super::point_versions).

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    body::Body,
    extract::{RawQuery, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use serde_json::json;
use tokio::{task::yield_now, time::timeout};
use weft_core::{time::Time, tx::ContentType};
use weft_formats::{
    check::{TimeUnit, check_time},
    form,
    line_protocol::{self, LineError, Point, Precision, PrecisionError},
};

use super::{
    Http,
    encoding::read_unpacked,
    health_problem,
    login::{self, Authorization},
    point_versions::PointVersions,
    problem, problem_text,
    request_slots::RequestSlots,
};
use crate::{
    decode::{Declared, FormatError, PAYLOAD_BYTES_MAX},
    device::DeviceName,
    ingest::{Ingest, Pending, Submission},
    upload::{Delivery, PointVersion, Refusal, Upload, UploadKind},
};

/// Maximum length of a request, as sent and unpacked, in bytes. Telegraf splits a longer one.
const REQUEST_BYTES_MAX: usize = 16 << 20;
const _: () = assert!(REQUEST_BYTES_MAX as u64 <= PointVersion::LINES_MAX);

/// Longest wait for a request slot. The request then gets 503.
const BUSY_TIME: Duration = Duration::from_secs(5);

/// Points that wait for the disk together. Other senders are served between two groups.
const GROUP_POINTS: usize = 1_024;

/// Lines above which a request is batched, even if its device has no batching.
const BULK_LINES: usize = 64;

/// Different lines of a request that are compared. Equal points that lie further apart count once.
const COMPARED_LINES_MAX: usize = 1 << 16;

/// Start of the year 2100, which replaces the present time while the gateway's clock is not set.
const UNSET_CLOCK: Time = Time::from_millis(4_102_444_800_000);

const VERSION: &str = concat!("weft-", env!("CARGO_PKG_VERSION"));

/// Version of the write API.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Api {
    V1,
    V2,
    V3,
}

pub(super) fn routes() -> Router<Arc<Http>> {
    Router::new()
        .route("/write", post(write).layer(Extension(Api::V1)))
        .route("/api/v2/write", post(write).layer(Extension(Api::V2)))
        .route("/api/v3/write_lp", post(write).layer(Extension(Api::V3)))
        .route("/ping", get((StatusCode::NO_CONTENT, [("x-influxdb-version", VERSION)])))
        .route("/health", get(health))
        .layer(Extension(Arc::new(RequestSlots::new())))
}

/// Returns the verdict of `/healthz` in the format of InfluxDB.
async fn health(State(http): State<Arc<Http>>) -> Response {
    let (code, status, message) = match health_problem(&http) {
        None => (StatusCode::OK, "pass", "ready for writes".to_owned()),
        Some(cause) => (StatusCode::SERVICE_UNAVAILABLE, "fail", cause),
    };
    let health = json!({
        "name": "weft", "status": status, "message": message, "checks": [], "version": VERSION,
    });
    (code, Json(health)).into_response()
}

async fn write(
    State(http): State<Arc<Http>>,
    Extension(api): Extension<Api>,
    Extension(slots): Extension<Arc<RequestSlots>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let refused = |refusal| api.problem(&refusal);
    let invalid = |detail: String| problem_text(StatusCode::BAD_REQUEST, "format", &detail, None);
    let ingest = &*http.ingest;
    let query = query.unwrap_or_default();
    let (device, token) = authenticate(ingest, &headers, &query).map_err(refused)?;
    let precision = api.precision(&query).map_err(|error| invalid(error.to_string()))?;
    let slot = timeout(BUSY_TIME, slots.acquire(&device)).await;
    let _slot = slot.map_err(|_| refused(Refusal::Full { retry_after: BUSY_TIME }))?;
    let body = read_unpacked(&headers, body, REQUEST_BYTES_MAX, too_long).await?;
    let text = str::from_utf8(&body)
        .map_err(|error| invalid(format!("{error}; send line protocol in UTF-8")))?;
    let now = Some(http.clock.date(http.clock.now())).filter(|now| *now != Time::ZERO);
    let merges = ingest.devices.input(&device).and_then(|input| input.merge_points);
    let merges = merges.unwrap_or(http.merges_points);
    let is_bulk = text.lines().nth(BULK_LINES).is_some();
    let request = WriteRequest { ingest, device, token, now, merges, is_bulk, precision };
    if api == Api::V3 && parameter(&query, "accept_partial").is_some_and(|it| it == "false") {
        request.check_all(text).await.map_err(refused)?;
    }
    request.store(text).await.map_err(refused)?;
    Ok(StatusCode::NO_CONTENT)
}

impl Api {
    /// Returns the unit of the times; `None` if the magnitude of each time decides.
    fn precision(self, query: &str) -> Result<Option<Precision>, PrecisionError> {
        match (self, parameter(query, "precision").as_deref()) {
            (Self::V3, None | Some("auto")) => Ok(None),
            (_, None) => Ok(Some(Precision::NANOSECONDS)),
            (_, Some(text)) => text.parse().map(Some),
        }
    }

    /// Telegraf's output for version 1 drops its points after each status from 400 to 499.
    fn problem(self, refusal: &Refusal) -> Response {
        if self == Self::V1 && matches!(refusal, Refusal::Quota { .. }) {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            let detail = refusal.to_string();
            return problem_text(status, refusal.code(), &detail, refusal.retry_after());
        }
        problem(refusal)
    }
}

/// Finds the device by its token.
fn authenticate(
    ingest: &Ingest,
    headers: &HeaderMap,
    query: &str,
) -> Result<(DeviceName, String), Refusal> {
    let (name, token) = credentials(ingest, headers, query);
    Ok((ingest.authenticate(&name, token.as_bytes())?, token))
}

/// The device whose valid token a request has. Counts no refusal for the token of a reader.
pub(super) fn find_writer(ingest: &Ingest, headers: &HeaderMap, query: &str) -> Option<DeviceName> {
    let (name, token) = credentials(ingest, headers, query);
    let token = ingest.devices.token_hash(&name, token.as_bytes());
    name.parse().ok().filter(|name| ingest.devices.accepts(name, &token))
}

/// Returns the name and the token of a device. Only the token of a login needs the name as user.
fn credentials(ingest: &Ingest, headers: &HeaderMap, query: &str) -> (String, String) {
    let pair = match (
        parameter(query, "p").or_else(|| parameter(query, "token")),
        login::authorization(headers),
    ) {
        (Some(token), _) => format!("{}:{token}", parameter(query, "u").unwrap_or_default()),
        (None, Some(Authorization::Token(token))) => token.to_owned(),
        (None, Some(Authorization::Basic(pair))) => pair,
        (None, None) => String::new(),
    };
    let (user, token) = pair.rsplit_once(':').unwrap_or(("", &pair));
    let owner = ingest.devices.token_owner(token.as_bytes());
    (owner.as_ref().map_or(user, DeviceName::as_str).to_owned(), token.to_owned())
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let found = form::fields(query).find(|field| field.name == name && !field.value.is_empty());
    found.map(|field| field.value.into_owned())
}

fn too_long(_: usize) -> Response {
    let detail = format!("request too long: the limit is {REQUEST_BYTES_MAX} bytes; split it");
    problem_text(StatusCode::PAYLOAD_TOO_LARGE, "format", &detail, None)
}

/// How often each line has occurred in a request.
#[derive(Default)]
struct LineCounts<'a>(HashMap<&'a str, u32>);

impl<'a> LineCounts<'a> {
    /// Counts `line`, and returns the number of equal lines before it.
    fn add(&mut self, line: &'a str) -> u32 {
        if self.0.len() == COMPARED_LINES_MAX {
            self.0.clear();
        }
        *self.0.entry(line).and_modify(|count| *count += 1).or_default()
    }
}

/// Request of an authenticated device.
struct WriteRequest<'a> {
    ingest: &'a Ingest,
    device: DeviceName,
    token: String,
    /// `None` while the clock is not set.
    now: Option<Time>,
    merges: bool,
    is_bulk: bool,
    precision: Option<Precision>,
}

impl WriteRequest<'_> {
    /// Refuses `text` if one of its points is invalid.
    async fn check_all(&self, text: &str) -> Result<(), Refusal> {
        for (number, point) in (1..).zip(line_protocol::parse(text, self.precision)) {
            if let Err(cause) = self.check(point) {
                return Err(self.refuse(format!("nothing written, point {number}: {cause}")));
            }
            if number % GROUP_POINTS == 0 {
                yield_now().await;
            }
        }
        Ok(())
    }

    /// Notes the valid points of `text`, if they merge.
    async fn versions(&self, text: &str) -> Option<PointVersions<'_>> {
        let mut versions = self.merges.then(|| PointVersions::new(&self.device, self.now))?;
        for (number, point) in (1..).zip(line_protocol::parse(text, self.precision)) {
            if let Ok(point) = self.check(point) {
                versions.add(&point);
            }
            if number % GROUP_POINTS == 0 {
                yield_now().await;
            }
        }
        Some(versions)
    }

    /// Stores the valid points of `text` in their order.
    async fn store(&self, text: &str) -> Result<(), Refusal> {
        let mut group = Vec::new();
        let mut dropped = 0;
        let mut first_error = None;
        let mut lines = LineCounts::default();
        let mut versions = self.versions(text).await;
        for (number, point) in (1..).zip(line_protocol::parse(text, self.precision)) {
            let point = self.check(point).map_err(|cause| self.refuse(cause));
            let decoded = point.and_then(|mut point| match &mut versions {
                Some(versions) => {
                    let delivery = versions.identify(&mut point);
                    self.decode(&point, delivery, 0)
                }
                None => self.decode(&point, Delivery::Untracked, lines.add(point.line)),
            });
            match decoded {
                Ok(Some(submission)) => group.push(self.ingest.submit(submission).await?),
                Ok(None) => {}
                Err(Refusal::Format(error)) => {
                    dropped += 1;
                    first_error.get_or_insert((number, error));
                }
                Err(refusal) => return Err(refusal),
            }
            if number % GROUP_POINTS == 0 {
                self.wait_for(&mut group).await?;
                yield_now().await;
            }
        }
        self.wait_for(&mut group).await?;
        let Some((number, error)) = first_error else { return Ok(()) };
        // Telegraf recognises the first two words.
        let cause = format!("partial write: {dropped} dropped, first point {number}: {error}");
        Err(FormatError::Points(cause).into())
    }

    async fn wait_for(&self, group: &mut Vec<Pending>) -> Result<(), Refusal> {
        let mut result = Ok(());
        for pending in group.drain(..) {
            result = result.and(self.ingest.accepted(pending).await.map(drop));
        }
        result
    }

    /// Returns a valid point, or the cause and the next step.
    fn check<'a>(&self, point: Result<Point<'a>, LineError>) -> Result<Point<'a>, String> {
        let now = self.now.unwrap_or(UNSET_CLOCK);
        let point = point.map_err(|error| error.to_string())?;
        if let Some(Err(error)) = point.time().map(|time| check_time(time, now)) {
            let count = point.line.split_whitespace().next_back().and_then(|it| it.parse().ok());
            return Err(match count.and_then(|it| TimeUnit::detect(it, now)) {
                Some(unit) => format!("the time looks like {unit} since 1970; set that precision"),
                None => format!("{error}; correct the clock, or omit the time"),
            });
        }
        let line = self.stored_line(&point);
        if line.len() > PAYLOAD_BYTES_MAX {
            return Err(FormatError::TooLong { actual: line.len() }.to_string());
        }
        Ok(point)
    }

    fn stored_line(&self, point: &Point<'_>) -> String {
        if self.merges { weft_series::marked_line(point) } else { point.to_line() }
    }

    fn decode(
        &self,
        point: &Point<'_>,
        delivery: Delivery,
        equal_before: u32,
    ) -> Result<Option<Submission>, Refusal> {
        self.ingest.decode(Upload {
            device: self.device.clone(),
            token: self.token.as_bytes(),
            topic: &point.measurement,
            payload: self.stored_line(point).as_bytes(),
            declared: Declared::Type(ContentType::TEXT),
            delivery,
            kind: UploadKind::Point { time: point.time(), equal_before, is_bulk: self.is_bulk },
        })
    }

    /// Counts an invalid point.
    fn refuse(&self, cause: String) -> Refusal {
        let refusal = FormatError::Points(cause).into();
        self.ingest.refused(&refusal);
        refusal
    }
}
