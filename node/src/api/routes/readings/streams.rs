//! List of streams, each with its newest reading, its rate and its issuers.

use axum::{Extension, Json, extract::State};
use serde::Deserialize;
use weft_api::{StreamPage, StreamPattern, StreamSummary, omits_journal};
use weft_core::time::Time;
use weft_routes::{audiences::READINGS, routes};
use weft_storage::time_index::{Row, RowOrder};

use super::{
    indexed::{IndexedStore, IssuerList},
    sensor::{Sensor, SensorSeries},
};
use crate::api::{
    context::SharedApi,
    http::{
        params::{LIMIT_MAX, Paging, Params, stream_name},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::{
        reader::Reader,
        resolution::{Issuers, NameRequest},
    },
};

/// Number of newest readings from which the rate is calculated.
const RATE_SAMPLE: usize = 64;

/// Maximum number of readings that are counted for a grant token that opens a part of a stream.
const COUNTED_MAX: usize = 10_000;

pub(super) fn routes() -> Routes {
    routes! {
        tag "query";

        /// Lists the streams that have final readings at this node. The default of `limit` is 1,000
        /// here.
        get "/v1/streams" => streams, Rule::streams(&READINGS), (
            params(StreamsParams, Paging),
            responses((status = 200, body = StreamPage), (status = 400, body = Problem)),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct StreamsParams {
    /// Stream name in which `*` stands for any characters, such as `hall/*`; also after `OWNER/`.
    /// Default: all streams.
    pattern: Option<String>,
    /// Address of an account, or a published name as `DEVICE` or `OWNER/DEVICE`: lists only its
    /// streams, with its figures.
    issuer: Option<String>,
    /// Address of an owner: lists only the streams of the devices that the owner has named.
    owner: Option<String>,
    /// Up to four addresses, separated by commas, whose devices and readings take precedence.
    caller: Option<String>,
}

async fn streams(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(StreamsParams { pattern, issuer, owner, caller }): Params<StreamsParams>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<StreamPage>> {
    let mut request = NameRequest::parse([&issuer, &owner, &caller], api.genesis.kind)?;
    if request.issuers == Issuers::All {
        return Err(Problem::parameter("a list has the figures of one sensor; omit issuer=all"));
    }
    let pattern = pattern.as_deref().map(|text| request.take_owner(text, api.genesis.kind));
    let pattern = pattern.transpose()?.map(str::parse::<StreamPattern>).transpose();
    let pattern = pattern.map_err(|error| Problem::parameter(format!("pattern: {error}")))?;
    if let Reader::Grant(grant) = &reader {
        request = grant.restrict(&request)?;
    }
    let (after, limit) = paging.read_text()?;
    let after = after.filter(|name| !name.is_empty()).map(stream_name).transpose()?;
    if after.is_none() {
        api.await_submissions(None).await?;
    }
    let page = api.read_indexed(move |store| {
        let prefix = pattern.as_ref().map_or("", StreamPattern::prefix);
        let after = after.as_ref().map_or("", |name| name.as_str());
        let mut streams = Vec::new();
        let mut next = after.to_owned();
        let mut more = false;
        for name in store.index.streams(prefix, after) {
            let name = name?;
            if reader.require_query(&name).is_err()
                || omits_journal(prefix, &name)
                || !pattern.as_ref().is_none_or(|pattern| pattern.matches(&name))
            {
                continue;
            }
            more = streams.len() == limit.unwrap_or(LIMIT_MAX) || store.is_page_full();
            if more {
                break;
            }
            if let Reader::Grant(grant) = &reader {
                // The cursor must not show the name of another sensor.
                let Some(summary) = summarize_granted(store, &name, &request, grant.since)? else {
                    continue;
                };
                streams.push(summary);
            } else {
                streams.extend(summarize(store, &name, &request)?);
            }
            next = name;
        }
        Ok(StreamPage { streams, next, more, pruned_before: store.pruned_before() })
    });
    Ok(Json(page.await?))
}

/// `None` if the requested owner or issuer has no readings there, or if the node has pruned all.
fn summarize(
    store: &mut IndexedStore<'_>,
    name: &str,
    request: &NameRequest,
) -> ApiResult<Option<StreamSummary>> {
    let Some(sensor) = store.find_sensor(name, request)? else { return Ok(None) };
    let rows = store.rows(&sensor.series, &(RowOrder::default()..RowOrder::END), true);
    let rows: Vec<Row> = rows.take(RATE_SAMPLE).collect::<Result<_, _>>()?;
    let is_requested = request.names_device() || request.issuer().is_some();
    if rows.is_empty() && (is_requested || sensor.other_issuers == 0) {
        return Ok(None);
    }
    let issuers = store.issuers(name)?;
    let readings = sensor.series.iter().map(|one| one.series.rows).sum();
    describe(store, name, &sensor, &rows, readings, issuers).map(Some)
}

/// The figures of the readings that were taken and committed after `since`; `None` without any.
fn summarize_granted(
    store: &mut IndexedStore<'_>,
    name: &str,
    request: &NameRequest,
    since: Time,
) -> ApiResult<Option<StreamSummary>> {
    let mut sensor = store.sensor(name, request)?;
    if sensor.series.is_empty() {
        return Ok(None);
    }
    sensor.other_issuers = 0;
    let first = store.first_commit_after(since)?;
    let is_earlier = |row: &Row| row.order.position.commit() < first;
    let rows = store.rows(&sensor.series, &(RowOrder::at(since)..RowOrder::END), true);
    let mut rows = rows.filter(|row| !row.as_ref().is_ok_and(is_earlier)).take(COUNTED_MAX);
    let newest: Vec<Row> = rows.by_ref().take(RATE_SAMPLE).collect::<Result<_, _>>()?;
    if newest.is_empty() {
        return Ok(None);
    }
    let is_whole = |one: &SensorSeries| one.end.is_none() && one.series.first >= since;
    let readings = if sensor.series.iter().all(is_whole) {
        sensor.series.iter().map(|one| one.series.rows).sum()
    } else {
        (newest.len() + rows.count()) as u64
    };
    let issuers = IssuerList::counted(sensor.series.len() as u64);
    describe(store, name, &sensor, &newest, readings, issuers).map(Some)
}

/// `rows` are the newest ones of `sensor`, in descending order.
fn describe(
    store: &mut IndexedStore<'_>,
    name: &str,
    sensor: &Sensor,
    rows: &[Row],
    readings: u64,
    issuers: IssuerList,
) -> ApiResult<StreamSummary> {
    let ends = rows.first().zip(rows.last());
    let span_ms = ends.map_or(0, |(new, old)| new.order.time.since(old.order.time).as_millis());
    let issuer = sensor.issuer().map(|issuer| issuer.text(store.kind)).unwrap_or_default();
    let mut summary = StreamSummary::new(name.to_owned(), issuer, sensor.resolution(store));
    summary.readings = readings;
    summary.per_minute = (span_ms > 0).then(|| (rows.len() - 1) as f64 * 60_000.0 / span_ms as f64);
    summary.last = rows.first().map(|newest| store.reading(newest)).transpose()?.flatten();
    summary.issuers = issuers.issuers;
    summary.issuer_count = issuers.issuer_count;
    Ok(summary)
}
