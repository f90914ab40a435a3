//! Queries of private streams: `/query` of InfluxDB 1 and `/v1/series`, with a query token.
//!
//! Invariant: only a query token reads, or a [`HostedReader`]. The token of a device or of the
//! operator opens no reading and no name of a stream.

use std::{fmt::Display, sync::Arc};

use axum::{
    Extension, Json, Router,
    body::Body,
    extract::{self, Query, RawQuery, State, rejection::QueryRejection},
    http::{
        HeaderMap, HeaderName, StatusCode,
        header::{ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
    routing::any,
};
use weft_api::{SeriesParams, StreamFilter};
use weft_influxql::{Answer, OTHER_LANGUAGE, OTHER_LANGUAGE_PATHS, REQUEST_BYTES_MAX, Request};
use weft_routes::{
    Route,
    audiences::{HEALTH, QUERIES},
    routes,
};

use super::{
    Http, Routes,
    influx::{authenticate, find_writer},
    problem_text, read_body,
};
use crate::{
    hosted::{HostedReader, access::WriterQuery, plain::Transport},
    ingest::Ingest,
    private::{PrivateSeries, QueryError},
};

pub(super) fn routes() -> Routes {
    let mut routes: Routes = routes! {
        tag "queries";

        /// Runs statements of InfluxQL over private streams. Results and errors have the form of
        /// InfluxDB 1. A device token allows only `SHOW DATABASES` and `CREATE DATABASE`.
        get "/query" => query, &QUERIES, (
            security(("query_token" = []), ("device_token" = [])),
            params(
                ("q" = String, Query, description = "Statements, separated by semicolons"),
                ("epoch" = Option<String>, Query, description = "Unit of times; default RFC 3339"),
                ("params" = Option<String>, Query, description = "JSON object with each `$name`"),
            ),
            responses(
                (status = 200, description = "The results, as JSON or as `Accept` asks"),
                (status = "4XX", body = Object),
                (status = "5XX", body = Object),
            ),
        );

        /// As `GET /query`, with the parameters in a form.
        post "/query" => query, &QUERIES, (
            security(("query_token" = []), ("device_token" = [])),
            request_body(content = String, content_type = "application/x-www-form-urlencoded"),
            responses(
                (status = 200, description = "The results, as JSON or as `Accept` asks"),
                (status = "4XX", body = Object),
                (status = "5XX", body = Object),
            ),
        );

        /// Summarises the numbers of each selected private series per interval.
        get "/v1/series" => series_page, &QUERIES, (
            security(("query_token" = [])),
            params(SeriesParams),
            responses((status = 200, body = weft_series::SeriesPage)),
        );
    };
    for path in OTHER_LANGUAGE_PATHS {
        // Each method gets the hint.
        let route = Route::new("post", path, other_language, &HEALTH);
        routes.push(Route { handler: any(other_language), ..route });
    }
    routes
}

pub(super) fn router(http: &Http) -> Router<Arc<Http>> {
    let chunks = http.management.chunks.clone();
    let devices = http.ingest.devices.clone();
    let series = PrivateSeries::new(chunks, devices, http.stop.clone());
    weft_routes::router(routes()).layer(Extension(Arc::new(series)))
}

async fn other_language() -> Response {
    problem_text(StatusCode::NOT_FOUND, "not_found", OTHER_LANGUAGE, None)
}

/// Marks a query that has the token of a device, for the front of a site.
pub(super) async fn mark_writer(
    State(ingest): State<Arc<Ingest>>,
    transport: Transport,
    mut request: extract::Request,
) -> extract::Request {
    let query = request.uri().query().unwrap_or_default();
    if request.uri().path() == "/query"
        && find_writer(&ingest, request.headers(), query).is_some()
        && authenticate(&ingest, request.headers(), query, transport).is_ok()
    {
        request.extensions_mut().insert(WriterQuery);
    }
    request
}

async fn query(
    State(http): State<Arc<Http>>,
    Extension(series): Extension<Arc<PrivateSeries>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    let refused =
        |error| influx_response(Answer::error(classify(&error).0.as_u16(), &error.to_string()));
    let query = query.unwrap_or_default();
    if let Some(device) = find_writer(&http.ingest, &headers, &query) {
        let request = read_request(&query, &headers, body).await?;
        return Ok(influx_response(weft_influxql::answer_writer(&request, device.as_str())));
    }
    let token = weft_influxql::token(header(&headers, &AUTHORIZATION), &query);
    let session = series.open(token).await.map_err(refused)?;
    let request = read_request(&query, &headers, body).await?;
    let now = http.clock.date(http.clock.now()).as_millis();
    let answer = series.read(session, move |source| weft_influxql::answer(&request, now, source));
    answer.await.map(influx_response).map_err(refused)
}

async fn read_request(query: &str, headers: &HeaderMap, body: Body) -> Result<Request, Response> {
    let body = read_body(headers, body, REQUEST_BYTES_MAX, too_long).await?;
    Ok(Request::from_forms(query, &body).with_accept(header(headers, &ACCEPT)))
}

async fn series_page(
    State(http): State<Arc<Http>>,
    Extension(series): Extension<Arc<PrivateSeries>>,
    reader: Option<Extension<HostedReader>>,
    params: Result<Query<SeriesParams>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let session = match reader {
        Some(Extension(reader)) => series.open_for(reader).await,
        None => series.open(weft_influxql::token(header(&headers, &AUTHORIZATION), "")).await,
    };
    let session = session.map_err(|error| problem(&error))?;
    let Query(params) = params.map_err(invalid)?;
    let filter = params.stream.parse::<StreamFilter>().map_err(invalid)?;
    let query = params.query(http.clock.date(http.clock.now()), &[]).map_err(invalid)?;
    let page = series.read(session, move |source| {
        let mut streams = source.matching(&filter)?;
        streams.retain(|name| Some(name) > params.after.as_ref());
        query.page(source, &streams)
    });
    let page = page.await.and_then(|page| page).map_err(|error| problem(&error))?;
    Ok(([(CACHE_CONTROL, "no-store")], Json(page)).into_response())
}

fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the status and the code of an error.
const fn classify(error: &QueryError) -> (StatusCode, &'static str) {
    match error {
        QueryError::Token => (StatusCode::UNAUTHORIZED, "unauthorized"),
        QueryError::Refused(_) | QueryError::NotOpened(_) => (StatusCode::FORBIDDEN, "forbidden"),
        QueryError::Timeout | QueryError::TooLarge(_) | QueryError::Series(_) => {
            (StatusCode::BAD_REQUEST, "parameter")
        }
        QueryError::Temporary(_)
        | QueryError::Queue(_)
        | QueryError::NoService
        | QueryError::Busy => (StatusCode::SERVICE_UNAVAILABLE, "busy"),
    }
}

fn problem(error: &QueryError) -> Response {
    let (status, code) = classify(error);
    problem_text(status, code, &error.to_string(), None)
}

fn invalid(cause: impl Display) -> Response {
    problem_text(StatusCode::BAD_REQUEST, "parameter", &cause.to_string(), None)
}

fn influx_response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::BAD_REQUEST);
    let headers = [(CONTENT_TYPE, answer.content_type), (CACHE_CONTROL, "no-store")];
    (status, headers, answer.body).into_response()
}

fn too_long(_: usize) -> Response {
    let detail = format!("request too long: the limit is {REQUEST_BYTES_MAX} bytes; split it");
    influx_response(Answer::error(413, &detail))
}
