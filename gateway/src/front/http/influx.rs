//! Write API of InfluxDB 1, 2 and 3: each point becomes a reading of `DEVICE/MEASUREMENT`.
//!
//! Invariant: 204 is sent after all points are stored durably. Clients drop a request after 400,
//! so an invalid point does not keep the other points from being stored. Clients repeat a request
//! after 503, and from version 2 on after 429, so a point with a time is stored once.
//!
//! Organisation, bucket and database have no effect, but each retention policy has streams of its
//! own. The points of a device with `merge_points` get a mark, by which queries merge their
//! versions. [`crate::repeats`] finds the stored points, and [delivery keys](super::point_versions)
//! stand in for a node that is not asked.

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    body::Body,
    extract::{RawQuery, State},
    handler::Handler as _,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
};
use serde::Serialize;
use tokio::{
    task::{spawn_blocking, yield_now},
    time::timeout,
};
use weft_core::{time::Time, tx::ContentType};
use weft_formats::{
    check::{TimeUnit, check_time},
    form,
    line_protocol::{self, LineError, Point, Precision, PrecisionError},
};
use weft_registry::DeviceName;
use weft_routes::{
    audiences::{DEVICE_TRAFFIC, HEALTH},
    routes,
};
use weft_series::repeats::Version;

use super::{
    Http, Routes,
    encoding::{mishap_of, read_unpacked},
    health_problem,
    login::{self, Authorization},
    point_versions::PointVersions,
    problem, problem_text,
    request_slots::RequestSlots,
};
use crate::{
    decode::{Declared, FormatError, SizeLimit, check_length},
    device::{Mishap, TimeFault},
    hosted::plain::Transport,
    ingest::{BULK_READINGS, Ingest, Pending, Submission, secrets::mask_text},
    queue::next_policy,
    repeats::{NewPoints, Repeats},
    upload::{Defect, Delivery, Outlook, PointVersion, Refusal, Upload, UploadKind},
};

/// Maximum length of a request, as sent and unpacked, in bytes. Telegraf splits a longer one.
const REQUEST_BYTES_MAX: usize = 16 << 20;
const _: () = assert!(REQUEST_BYTES_MAX as u64 <= PointVersion::LINES_MAX);

/// Longest wait for a request slot. The request then gets 503.
const BUSY_TIME: Duration = Duration::from_secs(5);

/// Points that wait for the disk together. Other senders are served between two groups.
const GROUP_POINTS: usize = 1_024;

/// Lines of a request that are compared with each other. Equal points that lie further apart count
/// once.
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

/// Health in the format of InfluxDB.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct InfluxHealth {
    name: &'static str,
    /// `pass` or `fail`.
    status: &'static str,
    /// The cause of a failure.
    message: String,
    /// Always empty.
    checks: Vec<String>,
    version: &'static str,
}

pub(super) fn routes() -> Routes {
    let write_v1 = write.layer(Extension(Api::V1));
    let write_v2 = write.layer(Extension(Api::V2));
    let write_v3 = write.layer(Extension(Api::V3));
    routes! {
        tag "influxdb";

        /// Stores points in line protocol, as InfluxDB 1 does.
        ///
        /// Each point is a reading of `DEVICE/MEASUREMENT`. An invalid point gets 400, and the
        /// others are stored. The token can also be the password of Basic, or the parameter `p`.
        post "/write" => write_v1, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("precision" = Option<String>, Query, description = "Unit of times; default `ns`"),
                ("rp" = Option<String>, Query, description = "Retention policy"),
            ),
            request_body(content = String, content_type = "text/plain"),
            responses((status = 204, description = "All points are stored durably")),
        );

        /// As `/write`, for clients of InfluxDB 2.
        post "/api/v2/write" => write_v2, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("precision" = Option<String>, Query, description = "Unit of times; default `ns`"),
                ("bucket" = Option<String>, Query, description = "`NAME/POLICY` selects a policy"),
            ),
            request_body(content = String, content_type = "text/plain"),
            responses((status = 204, description = "All points are stored durably")),
        );

        /// As `/write`, for clients of InfluxDB 3.
        post "/api/v3/write_lp" => write_v3, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("precision" = Option<String>, Query, description = "Default: by the digits"),
                ("db" = Option<String>, Query, description = "`NAME/POLICY` selects a policy"),
                ("accept_partial" = Option<bool>, Query, description = "`false`: all or no points"),
            ),
            request_body(content = String, content_type = "text/plain"),
            responses((status = 204, description = "All points are stored durably")),
        );

        /// Tells a client of InfluxDB that the gateway runs.
        get "/ping" => ping, &HEALTH, (responses((status = 204)));

        /// Returns the verdict of `/healthz` in the format of InfluxDB.
        get "/health" => health, &HEALTH, (
            responses((status = 200, body = InfluxHealth), (status = 503, body = InfluxHealth)),
        );
    }
}

pub(super) fn router() -> Router<Arc<Http>> {
    weft_routes::router(routes()).layer(Extension(Arc::new(RequestSlots::new())))
}

async fn ping() -> Response {
    (StatusCode::NO_CONTENT, [("x-influxdb-version", VERSION)]).into_response()
}

async fn health(State(http): State<Arc<Http>>) -> Response {
    let (code, status, message) = match health_problem(&http) {
        None => (StatusCode::OK, "pass", "ready for writes".to_owned()),
        Some(cause) => (StatusCode::SERVICE_UNAVAILABLE, "fail", cause),
    };
    let health =
        InfluxHealth { name: "weft", status, message, checks: Vec::new(), version: VERSION };
    (code, Json(health)).into_response()
}

async fn write(
    State(http): State<Arc<Http>>,
    Extension(api): Extension<Api>,
    Extension(slots): Extension<Arc<RequestSlots>>,
    RawQuery(query): RawQuery,
    transport: Transport,
    headers: HeaderMap,
    body: Body,
) -> Response {
    // A client that gives up repeats its request, which must then find the points of this one.
    let task = tokio::spawn(async move {
        let query = query.unwrap_or_default();
        write_points(&http, api, &slots, transport, &query, &headers, body).await.into_response()
    });
    task.await.unwrap_or_else(|_| problem(&Refusal::Storage))
}

async fn write_points(
    http: &Http,
    api: Api,
    slots: &RequestSlots,
    transport: Transport,
    query: &str,
    headers: &HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let refused = |refusal| api.problem(&refusal);
    let ingest = &*http.ingest;
    let (device, token) = authenticate(ingest, headers, query, transport).map_err(refused)?;
    let invalid = |cause, detail: String| {
        ingest.problems.note(&device, Mishap::Refused(Defect::Invalid(cause)));
        problem_text(StatusCode::BAD_REQUEST, "format", &detail, None)
    };
    let precision = api.precision(query).map_err(|error| {
        invalid("its precision is unknown; correct that of the client", error.to_string())
    })?;
    let slot = timeout(BUSY_TIME, slots.acquire(&device)).await;
    let _slot = slot.map_err(|_| refused(Refusal::Full { retry_after: BUSY_TIME }))?;
    let body =
        read_unpacked(headers, body, REQUEST_BYTES_MAX, too_long).await.map_err(|answer| {
            if let Some(mishap) = mishap_of(&answer, REQUEST_BYTES_MAX) {
                ingest.problems.note(&device, mishap);
            } else if api == Api::V1 {
                // The body has not arrived, and the client must keep its points.
                let detail = "the request body did not arrive; retry";
                return problem_text(StatusCode::SERVICE_UNAVAILABLE, "timeout", detail, None);
            }
            answer
        })?;
    let text = str::from_utf8(&body).map_err(|error| {
        let detail = format!("{error}; send line protocol in UTF-8");
        invalid("it is not text in UTF-8; correct the encoding of the client", detail)
    })?;
    let now = Some(http.clock.date(http.clock.now())).filter(|now| *now != Time::ZERO);
    let merges = ingest.devices.input(&device).and_then(|input| input.merge_points);
    let merges = merges.unwrap_or(http.merges_points);
    let is_bulk = text.lines().nth(BULK_READINGS).is_some();
    let is_private = ingest.devices.is_private(device.as_str());
    let policy = api.policy(query);
    let mut request =
        WriteRequest { http, device, token, now, merges, is_private, is_bulk, precision, policy };
    request.keep_earlier_policy().await.map_err(refused)?;
    if api == Api::V3 && parameter(query, "accept_partial").is_some_and(|it| it == "false") {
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

    /// Returns the retention policy, which later versions append to the name of the database.
    fn policy(self, query: &str) -> String {
        let appended = |name| Some(parameter(query, name)?.split_once('/')?.1.to_owned());
        let policy = match self {
            Self::V1 => parameter(query, "rp"),
            Self::V2 => appended("bucket"),
            Self::V3 => appended("db"),
        };
        policy.unwrap_or_default()
    }

    /// Telegraf's output for version 1 drops its points after each status from 400 to 499.
    fn problem(self, refusal: &Refusal) -> Response {
        if self == Self::V1 && matches!(refusal.outlook(), Outlook::Temporary { .. }) {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            let detail = refusal.to_string();
            return problem_text(status, refusal.code(), &detail, refusal.retry_after());
        }
        problem(refusal)
    }
}

/// Finds the device by its token.
pub(super) fn authenticate(
    ingest: &Ingest,
    headers: &HeaderMap,
    query: &str,
    transport: Transport,
) -> Result<(DeviceName, String), Refusal> {
    let (name, token) = credentials(ingest, headers, query);
    Ok((ingest.authenticate(&name, token.as_bytes(), transport)?, token))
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
    http: &'a Http,
    device: DeviceName,
    token: String,
    /// `None` while the clock is not set.
    now: Option<Time>,
    merges: bool,
    is_private: bool,
    is_bulk: bool,
    precision: Option<Precision>,
    /// Empty for the default retention policy.
    policy: String,
}

/// The state of a request that is being stored.
#[derive(Default)]
struct Progress<'a> {
    /// `None` if the points do not merge.
    versions: Option<PointVersions<'a>>,
    lines: LineCounts<'a>,
    /// The points that wait for the disk.
    group: Vec<Pending>,
    dropped: usize,
    first_error: Option<(usize, FormatError)>,
}

/// A point or an invalid line, with its number in the request.
type Numbered<'a> = (usize, Result<Point<'a>, LineError>);

impl WriteRequest<'_> {
    fn points<'t>(&self, text: &'t str) -> impl Iterator<Item = Numbered<'t>> + use<'t> {
        (1..).zip(line_protocol::parse(text, self.precision))
    }

    /// Replaces the policy by the default, if the device used it before policies had an effect.
    async fn keep_earlier_policy(&mut self) -> Result<(), Refusal> {
        let store = self.http.current.store().map_err(|_| Refusal::Storage)?;
        let earlier = store.earlier_policy(&self.device).map_err(|_| Refusal::Storage)?;
        let Some(earlier) = earlier else { return Ok(()) };
        let next = next_policy(&earlier, &self.policy).map(str::to_owned);
        if next.as_ref() == Some(&self.policy) {
            self.policy.clear();
        }
        if next != Some(earlier) {
            let device = self.device.clone();
            let task = spawn_blocking(move || store.set_earlier_policy(&device, next.as_deref()));
            task.await.ok().and_then(Result::ok).ok_or(Refusal::Storage)?;
        }
        Ok(())
    }

    /// Refuses `text` if one of its points is invalid.
    async fn check_all(&self, text: &str) -> Result<(), Refusal> {
        for (number, point) in self.points(text) {
            if let Err(cause) = self.check(point) {
                return Err(self.refuse(format!("nothing written, point {number}: {cause}")));
            }
            if number % GROUP_POINTS == 0 {
                yield_now().await;
            }
        }
        Ok(())
    }

    /// Notes the valid points of `text` that need a delivery key, if they merge.
    async fn versions(&self, text: &str) -> Option<PointVersions<'_>> {
        let mut versions = self.merges.then(|| PointVersions::new(&self.device, self.now))?;
        for (number, point) in self.points(text) {
            if !point.as_ref().is_ok_and(|point| self.is_compared(point))
                && let Ok(point) = self.check(point)
            {
                versions.add(&point);
            }
            if number % GROUP_POINTS == 0 {
                yield_now().await;
            }
        }
        Some(versions)
    }

    /// Whether the comparison with the stored points decides alone that a point is new.
    const fn is_compared(&self, point: &Point<'_>) -> bool {
        self.is_private && point.time_ns.is_some()
    }

    /// Stores the valid points of `text` in their order.
    async fn store(&self, text: &str) -> Result<(), Refusal> {
        let mut progress = Progress { versions: self.versions(text).await, ..Progress::default() };
        // Two passes, because a parsed point needs many times the memory of its line.
        let mut ahead = self.points(text);
        let mut points = self.points(text).peekable();
        while points.peek().is_some() {
            let repeats = self.find_repeats(ahead.by_ref().take(COMPARED_LINES_MAX)).await?;
            let part = points.by_ref().take(COMPARED_LINES_MAX);
            let submitted = self.submit(part, &repeats, &mut progress).await;
            let stored = self.wait_for(&mut progress.group).await;
            drop(repeats);
            submitted.and(stored)?;
        }
        let Progress { dropped, first_error: Some((number, error)), .. } = progress else {
            return Ok(());
        };
        // Telegraf recognises the first two words.
        let cause = format!("partial write: {dropped} dropped, first point {number}: {error}");
        Err(FormatError::Points(cause).into())
    }

    async fn find_repeats(
        &self,
        points: impl Iterator<Item = Numbered<'_>>,
    ) -> Result<Repeats, Refusal> {
        let mut new = NewPoints::new(self.is_private, self.now.unwrap_or(Time::ZERO));
        for (number, point) in points {
            if point.as_ref().is_ok_and(|point| new.takes(point))
                && let Ok(point) = self.check(point)
            {
                self.add_stored_form(number, &point, &mut new);
            }
            if number % GROUP_POINTS == 0 {
                yield_now().await;
            }
        }
        let found = self.http.points.find_repeats(&self.device, new).await;
        found.inspect_err(|refusal| self.http.ingest.refused(refusal))
    }

    fn add_stored_form(&self, number: usize, point: &Point<'_>, new: &mut NewPoints) {
        let topic = &point.measurement;
        let line = self.stored_line(point);
        let upload = self.upload(topic, &line, Delivery::Untracked, UploadKind::Answered);
        let Some((stream, stored)) = self.http.ingest.stored_point(&upload) else { return };
        // A masked secret or a series mark changes the line.
        let changed = str::from_utf8(&stored).ok().filter(|stored| *stored != line);
        let changed = changed.and_then(|line| line_protocol::parse(line, None).next()?.ok());
        let point = changed.as_ref().unwrap_or(point);
        if let Some(version) = Version::of_point(point, self.merges) {
            new.add(number, stream, point, version);
        }
    }

    /// Passes the points that are valid and new to the queue.
    async fn submit<'t>(
        &self,
        points: impl Iterator<Item = Numbered<'t>>,
        repeats: &Repeats,
        progress: &mut Progress<'t>,
    ) -> Result<(), Refusal> {
        for (number, point) in points {
            let point = self.check(point).map_err(|cause| self.refuse(cause));
            match point.and_then(|point| self.decode(point, repeats.contains(number), progress)) {
                Ok(Some(submission)) => {
                    progress.group.push(self.http.ingest.submit(submission).await?);
                }
                Ok(None) => {}
                Err(Refusal::Format(error)) => {
                    progress.dropped += 1;
                    progress.first_error.get_or_insert((number, error));
                }
                Err(refusal) => return Err(refusal),
            }
            if number % GROUP_POINTS == 0 {
                self.wait_for(&mut progress.group).await?;
                yield_now().await;
            }
        }
        Ok(())
    }

    async fn wait_for(&self, group: &mut Vec<Pending>) -> Result<(), Refusal> {
        let mut result = Ok(());
        for pending in group.drain(..) {
            result = result.and(self.http.ingest.accepted(pending).await.map(drop));
        }
        result
    }

    /// Returns a valid point, or the cause and the next step.
    fn check<'a>(&self, point: Result<Point<'a>, LineError>) -> Result<Point<'a>, String> {
        let now = self.now.unwrap_or(UNSET_CLOCK);
        let invalid = |topic: &str, error: FormatError| {
            let topic = mask_text(topic, self.token.as_bytes());
            self.http.ingest.problems.note_at(
                &self.device,
                &topic,
                Mishap::Refused(error.defect()),
            );
            error.to_string()
        };
        let point = point.map_err(|error| invalid("", FormatError::Points(error.to_string())))?;
        if let Some(Err(error)) = point.time().map(|time| check_time(time, now)) {
            let count = point.line.split_whitespace().next_back().and_then(|it| it.parse().ok());
            return Err(match count.and_then(|it| TimeUnit::detect(it, now)) {
                Some(unit) => {
                    let fault = TimeFault::Unreadable("set the precision of the client");
                    self.http.ingest.problems.note(&self.device, Mishap::TimeRefused(fault));
                    format!("the time looks like {unit} since 1970; set that precision")
                }
                None => {
                    let mishap = Mishap::TimeRefused(TimeFault::WrongClock);
                    self.http.ingest.problems.note(&self.device, mishap);
                    format!("{error}; correct the clock, or omit the time")
                }
            });
        }
        let limit = if self.is_private { SizeLimit::PRIVATE } else { SizeLimit::PUBLIC };
        check_length(self.stored_line(&point).as_bytes(), limit.payload)
            .map_err(|error| invalid(&point.measurement, error))?;
        Ok(point)
    }

    fn stored_line(&self, point: &Point<'_>) -> String {
        if self.merges { weft_series::marked_line(point) } else { point.to_line() }
    }

    /// Returns the message of a valid point; `None` for a repeat and for an ignored measurement.
    fn decode<'t>(
        &self,
        mut point: Point<'t>,
        is_repeat: bool,
        progress: &mut Progress<'t>,
    ) -> Result<Option<Submission>, Refusal> {
        // A repeat is counted too, so that the other lines keep their delivery keys in a retry.
        let (delivery, equal_before) = match &mut progress.versions {
            _ if self.is_compared(&point) => (Delivery::Untracked, None),
            Some(versions) => (versions.identify(&mut point), Some(0)),
            None => (Delivery::Untracked, Some(progress.lines.add(point.line))),
        };
        if is_repeat {
            self.http.metrics.repeated();
            return Ok(None);
        }
        let topic = &point.measurement;
        let kind = UploadKind::Point { time: point.time(), equal_before, is_bulk: self.is_bulk };
        self.http.ingest.decode(self.upload(topic, &self.stored_line(&point), delivery, kind))
    }

    fn upload<'u>(
        &'u self,
        topic: &'u str,
        line: &'u str,
        delivery: Delivery,
        kind: UploadKind,
    ) -> Upload<'u> {
        Upload {
            device: self.device.clone(),
            token: self.token.as_bytes(),
            topic,
            policy: &self.policy,
            payload: line.as_bytes(),
            declared: Declared::Type(ContentType::TEXT),
            delivery,
            kind,
        }
    }

    /// Counts an invalid point.
    fn refuse(&self, cause: String) -> Refusal {
        let refusal = FormatError::Points(cause).into();
        self.http.ingest.refused(&refusal);
        refusal
    }
}
