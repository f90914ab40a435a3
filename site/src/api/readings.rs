//! Private readings of the site's own devices, from their acknowledgement on.
//!
//! Invariant: these routes need no ledger, so the owner reads during a standstill.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    body::Body,
    extract::{Query, State, rejection::QueryRejection},
    response::{IntoResponse as _, Response},
};
use futures_util::{Stream, StreamExt as _, TryFutureExt as _, future::try_join, stream};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use weft_api::{
    SeriesParams, StreamFilter, StreamOrigin, content::signed::Route, machine_time,
    series::Selector,
};
use weft_gateway::{
    live::{LiveError, LiveQuery},
    local::{LocalFollower, LocalMessage},
};
use weft_registry::DeviceName;
use weft_routes::routes;
use weft_sdk::{Error, ErrorKind, SeriesPage};
use weft_site_api::{
    api::{
        FeedLine, LiveStream, ReadingsPage, ReadingsRequest, SignedMessage, SiteProblem,
        SiteReading,
    },
    rows::{RowsHead, RowsLine, RowsRequest, order_by_ledger},
};

use super::{Answer, JsonBody, Refusal, Routes};
use crate::{
    access::audiences::VIEWING,
    journal::Effect,
    readings::{self, RowQuery, Rows, Scope, StreamSearch, failure},
    site::{Site, stalled_since},
};

/// Maximum readings of an answer: a month of one reading every 30 s.
const READINGS_MAX: usize = 100_000;

/// Longest silence of a feed.
const BEAT: Duration = Duration::from_secs(10);

/// Longest wait for the proofs of a flush.
const FLUSH_TIME: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct FeedParams {
    stream: String,
    after: Option<u64>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "readings";

        /// Reads up to 100,000 private readings, from their acknowledgement on.
        post "/site/v1/readings/search" => search, (VIEWING, Effect::None), (
            operation_id = "searchReadings", request_body = ReadingsRequest,
            responses((status = 200, body = ReadingsPage)),
        );

        /// Reads the streams that have private readings by time, in a range of any size.
        ///
        /// One JSON object per line. Only an answer with the line `end` is complete.
        post "/site/v1/readings/rows" => rows, (VIEWING, Effect::None), (
            operation_id = "readRows", request_body = RowsRequest,
            responses((status = 200, body = RowsLine, content_type = "application/x-ndjson")),
        );

        /// Returns private readings, with the parameters and the answer of `/v1/series`.
        get "/site/v1/series" => series, (VIEWING, Effect::None), (
            operation_id = "privateSeries", params(SeriesParams),
            responses((status = 200, body = SeriesPage)),
        );

        /// Follows the private readings of a stream or a pattern.
        ///
        /// One JSON object per line, and at least one line in 10 s.
        get "/site/v1/readings/feed" => feed, (VIEWING, Effect::None), (
            operation_id = "followReadings", params(FeedParams),
            responses((status = 200, body = FeedLine, content_type = "application/x-ndjson")),
        );

        /// Ends the proof interval and all batches, and waits until their readings are final.
        post "/site/v1/flush" => flush, (VIEWING, Effect::None), (
            operation_id = "flush", responses((status = 200, body = ())),
        );
    }
}

/// Only private readings, in one document.
async fn search(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ReadingsRequest>,
) -> Answer<ReadingsPage> {
    let filter = parse_filter(&request.stream)?;
    let devices = readings::devices(&site, &filter).await?;
    let selection = selection_of(request);
    let stalled_since = stalled_since(&site.node);
    let mut page = ReadingsPage { stalled_since, ..ReadingsPage::default() };
    for stream in StreamSearch::new(&filter, &devices, Scope::Local).run(&site).await? {
        let Some(own) = stream.local.as_ref().filter(|local| local.shared().is_none()) else {
            continue;
        };
        let query = LiveQuery { rows_max: READINGS_MAX - page.readings.len(), ..selection.clone() };
        let found = readings::local(&site)?.read(own, query).await.map_err(failure)?;
        page.readings.extend(found.rows.into_iter().map(|row| SiteReading {
            decoded: row.decoded,
            stream: stream.name.clone(),
            proved: row.is_proved,
        }));
        let erased = found.erased.iter().map(|span| (span.start, span.end)).collect();
        page.streams.push(LiveStream {
            has_public: stream.has_public(),
            name: stream.name,
            erased,
        });
    }
    Ok(Json(page))
}

/// All readings of the streams that have private or shared ones, in lines.
async fn rows(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<RowsRequest>,
) -> Result<Response, Refusal> {
    let RowsRequest { selection, proved_only, positions } = request;
    let filter = parse_filter(&selection.stream)?;
    let mut devices = readings::devices(&site, &filter).await?;
    let streams = StreamSearch::new(&filter, &devices, Scope::Local).run(&site).await?;
    let selection = LiveQuery { proved_only, ..selection_of(selection) };
    let rows =
        Rows::open(&site, streams, RowQuery { with_positions: positions, ..selection.into() })
            .await?;
    devices.retain(|device| device.claim.is_some() && device.has_private_readings());
    let head = RowsLine::Head(RowsHead {
        streams: rows.streams.clone(),
        devices: devices.iter().map(|device| device.name.to_string()).collect(),
        stalled_since: stalled_since(&site.node),
        away: site.received.away_owners(rows.streams.iter().map(|it| it.name.as_str())),
    });
    let later = stream::unfold(Some(rows), move |rows| async move {
        let mut rows = rows?;
        Some(match rows.next_page().await {
            Ok(Some(mut page)) => {
                if proved_only && positions {
                    order_by_ledger(&mut page);
                }
                (RowsLine::Rows(page), Some(rows))
            }
            Ok(None) => (RowsLine::End { pruned_before: rows.pruned_before }, None),
            Err(error) => (RowsLine::Error(SiteProblem::from(&error)), None),
        })
    });
    Ok(respond_in_lines(stream::iter([head]).chain(later)))
}

/// As `/v1/series`, without public readings. The open node of a demo has only those.
async fn series(
    State(site): State<Arc<Site>>,
    params: Result<Query<SeriesParams>, QueryRejection>,
) -> Answer<SeriesPage> {
    let Query(params) = params.map_err(Error::usage)?;
    let filter = parse_filter(&params.stream)?;
    let query = params.query(machine_time(), &[]).map_err(Error::usage)?;
    let page = readings::local(&site)?.series_page(&filter, params.after.as_deref(), query).await;
    Ok(Json(page.map_err(|error| match error.is_temporary {
        true => Error::new(ErrorKind::Unreachable, error.detail),
        false => Error::usage(error.detail),
    })?))
}

async fn feed(
    State(site): State<Arc<Site>>,
    params: Result<Query<FeedParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(FeedParams { stream, after }) = params.map_err(Error::usage)?;
    let filter = parse_filter(&stream)?;
    let wants = move |name: &str| filter.matches(name);
    let follower = readings::local(&site)?.follow(StreamOrigin::Own, after, wants).await;
    let follower = follower.map_err(failure)?;
    let first = line(&follower, Vec::new());
    let kind = site.plan.kind;
    let later = stream::unfold(follower, move |mut follower| async move {
        let mut readings = Vec::new();
        let mut signed = None;
        if let Ok(next) = timeout(BEAT, next_message(&mut follower)).await {
            // The client connects again, and then gets the error.
            let next = next.ok()?;
            let stream = next.stream();
            let proved = next.is_proved();
            let convert = |decoded| SiteReading { decoded, stream: stream.to_owned(), proved };
            readings.extend(next.decode().into_iter().map(convert));
            signed = follower.copy_of(&next).map(|copy| SignedMessage {
                issuer: copy.issuer.text(kind),
                sequence: copy.sequence,
                changed: copy.route == Route::Changed,
            });
        }
        Some((FeedLine { signed, ..line(&follower, readings) }, follower))
    });
    Ok(respond_in_lines(stream::iter([first]).chain(later)))
}

async fn flush(State(site): State<Arc<Site>>) -> Answer<()> {
    Ok(Json(prove_all(&site, None).await?))
}

/// Ends the proof interval, and waits until its readings are final.
pub(crate) async fn prove_waiting(site: &Site) -> Result<(), Error> {
    await_flush(site, site.parts()?.queue.flush()).await
}

/// As [`prove_waiting`], and ends the public batches of `device`, or of all devices.
pub(crate) async fn prove_all(site: &Site, device: Option<DeviceName>) -> Result<(), Error> {
    let queue = &site.parts()?.queue;
    await_flush(site, try_join(queue.flush(), queue.flush_public(device)).map_ok(drop)).await
}

async fn await_flush(
    site: &Site,
    flush: impl Future<Output = Result<(), String>>,
) -> Result<(), Error> {
    let is_stalled = stalled_since(&site.node).is_some();
    let limit = if is_stalled { Duration::ZERO } else { FLUSH_TIME };
    match timeout(limit, flush).await {
        Ok(flushed) => flushed.map_err(Error::failed),
        Err(_) => {
            let cause = "the ledger does not prove the newest readings now, so they are left out";
            Err(Error::new(ErrorKind::Refused, cause)
                .with_code("stalled")
                .next("see `weft doctor`"))
        }
    }
}

async fn next_message(follower: &mut LocalFollower) -> Result<LocalMessage, LiveError> {
    loop {
        if let Some(message) = follower.next().await? {
            return Ok(message);
        }
    }
}

fn line(follower: &LocalFollower, readings: Vec<SiteReading>) -> FeedLine {
    FeedLine { position: follower.position().to_string(), readings, signed: None }
}

fn respond_in_lines(lines: impl Stream<Item: Serialize> + Send + 'static) -> Response {
    let lines = lines.map(|line| serde_json::to_string(&line).map(|text| text + "\n"));
    // By default, nginx would delay the lines until its buffer is full.
    let headers = [("content-type", "application/x-ndjson"), ("x-accel-buffering", "no")];
    (headers, Body::from_stream(lines)).into_response()
}

fn selection_of(request: ReadingsRequest) -> LiveQuery {
    let ReadingsRequest { since, until, last, per_series, tags, fields, .. } = request;
    let tags = tags.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let selector = Selector::new(tags, fields);
    LiveQuery { since, until, last, per_series, selector, ..LiveQuery::default() }
}

pub(crate) fn parse_filter(text: &str) -> Result<StreamFilter, Error> {
    text.parse().map_err(|error| Error::usage(format!("invalid stream {text:?}: {error}")))
}
