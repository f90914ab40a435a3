//! Write API of InfluxDB 1 and 2: each point becomes a reading of the stream `DEVICE/MEASUREMENT`.
//!
//! Invariant: 204 is sent after all points are stored durably. Clients drop a request after 400,
//! so an invalid point does not keep the other points from being stored. Clients repeat a request
//! after 429 and 503, so a point with a time is stored once.
//!
//! Left out on purpose: queries. Organisation, bucket and database have no effect.

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    body::Body,
    extract::{RawQuery, State},
    http::{HeaderMap, StatusCode},
    response::Response,
    routing::{get, post},
};
use tokio::{task::yield_now, time::timeout};
use weft_core::{time::Time, tx::ContentType};
use weft_formats::{
    check::{TimeUnit, check_time},
    form,
    line_protocol::{self, Point, Precision},
};

use super::{
    Http,
    encoding::read_unpacked,
    login::{self, Authorization},
    problem, problem_text,
    request_slots::RequestSlots,
};
use crate::{
    decode::{Declared, FormatError},
    device::DeviceName,
    ingest::{Ingest, Pending, Submission},
    upload::{Delivery, Refusal, Upload, UploadKind},
};

/// Maximum length of a request, as sent and unpacked, in bytes. Telegraf splits a longer one.
const REQUEST_BYTES_MAX: usize = 16 << 20;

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

pub(super) fn routes() -> Router<Arc<Http>> {
    let version = [("x-influxdb-version", concat!("weft-", env!("CARGO_PKG_VERSION")))];
    Router::new()
        .route("/api/v2/write", post(write))
        .route("/write", post(write))
        .route("/ping", get((StatusCode::NO_CONTENT, version)))
        .layer(Extension(Arc::new(RequestSlots::new())))
}

async fn write(
    State(http): State<Arc<Http>>,
    Extension(slots): Extension<Arc<RequestSlots>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, Response> {
    let refused = |refusal| problem(&refusal);
    let invalid = |detail: String| problem_text(StatusCode::BAD_REQUEST, "format", &detail, None);
    let (ingest, query) = (&*http.ingest, query.unwrap_or_default());
    let (device, token) = authenticate(ingest, &headers, &query).map_err(refused)?;
    let precision = parameter(&query, "precision").map(|text| text.parse::<Precision>());
    let precision = precision.transpose().map_err(|error| invalid(error.to_string()))?;
    let slot = timeout(BUSY_TIME, slots.acquire(&device)).await;
    let _slot = slot.map_err(|_| refused(Refusal::Full { retry_after: BUSY_TIME }))?;
    let body = read_unpacked(&headers, body, REQUEST_BYTES_MAX, too_long).await?;
    let text = str::from_utf8(&body)
        .map_err(|error| invalid(format!("{error}; send line protocol in UTF-8")))?;
    let now = Some(http.clock.date(http.clock.now())).filter(|now| *now != Time::ZERO);
    let (now, is_bulk) = (now.unwrap_or(UNSET_CLOCK), text.lines().nth(BULK_LINES).is_some());
    let request = WriteRequest { ingest, device, token, now, is_bulk };
    request.store(text, precision.unwrap_or(Precision::NANOSECONDS)).await.map_err(refused)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Finds the device by its token. Only the token of a login needs the device name as user.
fn authenticate(
    ingest: &Ingest,
    headers: &HeaderMap,
    query: &str,
) -> Result<(DeviceName, String), Refusal> {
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
    let name = owner.as_ref().map_or(user, DeviceName::as_str);
    Ok((ingest.authenticate(name, token.as_bytes())?, token.to_owned()))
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
    now: Time,
    is_bulk: bool,
}

impl WriteRequest<'_> {
    /// Stores the valid points of `text` in their order.
    async fn store(&self, text: &str, precision: Precision) -> Result<(), Refusal> {
        let (mut group, mut dropped, mut first_error) = (Vec::new(), 0, None);
        let mut lines = LineCounts::default();
        for (number, point) in (1..).zip(line_protocol::parse(text, Some(precision))) {
            let point = point.map_err(|error| self.refuse(error.to_string()));
            match point.and_then(|point| self.decode(&point, lines.add(point.line))) {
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

    fn decode(&self, point: &Point<'_>, equal_before: u32) -> Result<Option<Submission>, Refusal> {
        let time = point.time();
        if let Some(Err(error)) = time.map(|time| check_time(time, self.now)) {
            let count = point.line.split_whitespace().next_back().and_then(|it| it.parse().ok());
            return Err(self.refuse(match count.and_then(|it| TimeUnit::detect(it, self.now)) {
                Some(unit) => format!("the time looks like {unit} since 1970; set that precision"),
                None => format!("{error}; correct the clock, or omit the time"),
            }));
        }
        let line = point.to_line();

        self.ingest.decode(Upload {
            device: self.device.clone(),
            token: self.token.as_bytes(),
            topic: &point.measurement,
            payload: line.as_bytes(),
            declared: Declared::Type(ContentType::TEXT),
            delivery: Delivery::Untracked,
            kind: UploadKind::Point { time, equal_before, is_bulk: self.is_bulk },
        })
    }

    /// Counts an invalid point.
    fn refuse(&self, cause: String) -> Refusal {
        let refusal = FormatError::Points(cause).into();
        self.ingest.refused(&refusal);
        refusal
    }
}
