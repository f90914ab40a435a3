//! Private readings of the site's own devices, from their acknowledgement on.
//!
//! Invariant: these routes need no ledger, so the owner reads during a standstill.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    Json,
    body::Body,
    extract::{Query, State, rejection::QueryRejection},
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use futures_util::{StreamExt as _, stream};
use serde::Deserialize;
use tokio::{task::spawn_blocking, time::timeout};
use weft_client::host::{SeriesParams, StreamFilter, machine_time, series::Selector};
use weft_gateway::live::{LiveError, LiveFollower, LiveQuery};
use weft_registry::DeviceFiles;
use weft_sdk::{
    Error, ErrorKind, SeriesPage,
    site::api::{FeedLine, LiveStream, ReadingsPage, ReadingsRequest, SiteReading},
};

use super::{Answer, JsonBody, Refusal};
use crate::site::{Site, stalled_since};

/// Maximum readings of an answer: a month of one reading every 30 s.
pub(super) const READINGS_MAX: usize = 100_000;

/// Longest silence of a feed.
const BEAT: Duration = Duration::from_secs(10);

/// Longest wait for the proofs of a flush.
const FLUSH_TIME: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FeedParams {
    stream: String,
    after: Option<u64>,
}

pub(super) async fn search(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ReadingsRequest>,
) -> Answer<ReadingsPage> {
    let live = &site.parts()?.live;
    let filter = parse_filter(&request.stream)?;
    let mut names = live.streams(filter.covering().prefix()).await.map_err(failure)?;
    names.retain(|name| filter.matches(name));
    let stalled_since = stalled_since(&site.node);
    let mut page = ReadingsPage { stalled_since, ..ReadingsPage::default() };
    if names.is_empty() {
        return Ok(Json(page));
    }

    let registry = site.plan.registry.clone();
    let files = spawn_blocking(move || DeviceFiles::load(&registry)).await;
    let files = files.map_err(Error::failed)??;
    let tags = request.tags.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let selector = Selector::new(tags, request.fields);
    for name in names {
        let query = LiveQuery {
            since: request.since,
            until: request.until,
            last: request.last,
            per_series: request.per_series,
            selector: selector.clone(),
            rows_max: READINGS_MAX - page.readings.len(),
        };
        let found = live.read(&name, query).await.map_err(failure)?;
        page.readings.extend(found.rows.into_iter().map(|row| SiteReading {
            decoded: row.decoded,
            stream: name.clone(),
            proved: row.is_proved,
        }));
        let device = name.split('/').next().and_then(|device| device.parse().ok());
        let record = device.and_then(|device| files.record(&device));
        let has_public = record.is_none_or(|record| !record.private || record.was_public);
        let erased = found.erased.iter().map(|span| (span.start, span.end)).collect();
        page.streams.push(LiveStream { name, has_public, erased });
    }
    Ok(Json(page))
}

/// As `/v1/series`, for private streams only. The open node of a demo does not have them.
pub(super) async fn series(
    State(site): State<Arc<Site>>,
    params: Result<Query<SeriesParams>, QueryRejection>,
) -> Answer<SeriesPage> {
    let Query(params) = params.map_err(Error::usage)?;
    let filter = parse_filter(&params.stream)?;
    let query = params.query(machine_time(), &[]).map_err(Error::usage)?;
    let page = site.parts()?.live.series_page(filter, params.after, query).await;
    Ok(Json(page.map_err(|error| match error.is_temporary {
        true => Error::new(ErrorKind::Unreachable, error.detail),
        false => Error::usage(error.detail),
    })?))
}

pub(super) async fn feed(
    State(site): State<Arc<Site>>,
    params: Result<Query<FeedParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(FeedParams { stream, after }) = params.map_err(Error::usage)?;
    let filter = parse_filter(&stream)?;
    let wants = Arc::new(move |name: &str| filter.matches(name));
    let follower = site.parts()?.live.follow(after, wants).await.map_err(failure)?;
    let first = line(&follower, Vec::new());
    let later = stream::unfold(follower, |mut follower| async move {
        let mut readings = Vec::new();
        if let Ok(next) = timeout(BEAT, follower.next()).await {
            // The client connects again, and then gets the error.
            let next = next.ok()?;
            let stream = next.stream.as_str();
            let proved = next.is_proved;
            let convert = |decoded| SiteReading { decoded, stream: stream.to_owned(), proved };
            readings.extend(next.decode().into_iter().map(convert));
        }
        Some((line(&follower, readings), follower))
    });
    let body = Body::from_stream(stream::iter([first]).chain(later).map(Ok::<_, Infallible>));
    // By default, nginx would delay the lines until its buffer is full.
    let unbuffered = [("x-accel-buffering", "no")];
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], unbuffered, body).into_response())
}

pub(super) async fn flush(State(site): State<Arc<Site>>) -> Answer<()> {
    Ok(Json(prove_waiting(&site).await?))
}

/// Ends the proof interval, and waits until its readings are final.
pub(crate) async fn prove_waiting(site: &Site) -> Result<(), Error> {
    let is_stalled = stalled_since(&site.node).is_some();
    let limit = if is_stalled { Duration::ZERO } else { FLUSH_TIME };
    match timeout(limit, site.parts()?.queue.flush()).await {
        Ok(flushed) => flushed.map_err(Error::failed),
        Err(_) => {
            let cause = "the ledger does not prove the newest readings now, so they are left out";
            Err(Error::new(ErrorKind::Refused, cause)
                .with_code("stalled")
                .next("see `weft doctor`"))
        }
    }
}

fn line(follower: &LiveFollower, readings: Vec<SiteReading>) -> String {
    let line = FeedLine { position: follower.position().to_string(), readings };
    serde_json::to_string(&line).expect("a decoded reading is valid JSON") + "\n"
}

pub(crate) fn parse_filter(text: &str) -> Result<StreamFilter, Error> {
    text.parse().map_err(|error| Error::usage(format!("invalid stream {text:?}: {error}")))
}

pub(super) fn failure(error: LiveError) -> Error {
    let kind = if error.is_temporary() { ErrorKind::Unreachable } else { ErrorKind::Usage };
    Error::new(kind, error)
}
