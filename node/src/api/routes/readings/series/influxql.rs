//! InfluxQL: the routes by which Grafana and other clients of InfluxDB 1 read series.

use axum::{
    Extension,
    body::{Body, to_bytes},
    extract::{RawQuery, State},
    http::{HeaderMap, StatusCode, header::ACCEPT},
    response::{IntoResponse, Response},
};
use weft_influxql::{Answer, REQUEST_BYTES_MAX, Request};
use weft_routes::{
    audiences::{HEALTH, QUERIES},
    routes,
};

use crate::api::{
    context::{Api, SharedApi},
    http::{
        influx,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::{reader::Reader, resolution::NameRequest},
};

/// A form encodes a byte in at most three, and has further parameters.
const BODY_BYTES_MAX: usize = 4 * REQUEST_BYTES_MAX;

pub(super) fn routes() -> Routes {
    routes! {
        tag "query";

        /// Answers the connection test of InfluxDB clients.
        get "/ping" => ping, Rule::public(&HEALTH), (
            responses((status = 204, description = "The node runs")),
        );

        /// Runs statements of InfluxQL, in which a measurement is a stream. Results and errors have
        /// the form of InfluxDB 1. A reader token can also be the password of Basic authentication,
        /// or `p`.
        get "/query" => query, Rule::streams(&QUERIES), (
            params(
                ("q" = String, Query, description = "Statements, separated by semicolons"),
                (
                    "db" = Option<String>,
                    Query,
                    description = "An address acts as `caller` of `/v1/readings`. The name of \
                        a device adds its streams under their measurements.",
                ),
                (
                    "epoch" = Option<String>,
                    Query,
                    description = "Unit of times. Default: RFC 3339.",
                ),
                ("params" = Option<String>, Query, description = "JSON object with each `$name`"),
            ),
            responses(
                (status = 200, body = Object),
                (status = 400, body = Object),
                (status = 401, body = Object),
                (status = 403, body = Object),
                (status = 503, body = Object),
            ),
        );

        /// As `GET /query`, with the parameters in a form.
        post "/query" => query_by_form, Rule::streams(&QUERIES), (
            request_body(content = String, content_type = "application/x-www-form-urlencoded"),
            responses(
                (status = 200, body = Object),
                (status = 400, body = Object),
                (status = 401, body = Object),
                (status = 403, body = Object),
                (status = 503, body = Object),
            ),
        );
    }
}

async fn ping() -> impl IntoResponse {
    (StatusCode::NO_CONTENT, [influx::VERSION])
}

async fn query(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let answer = api.answer_influxql(&reader, &query.unwrap_or_default(), &headers, body).await;
    answer.map_or_else(|problem| influx::refusal(&problem), influx::response)
}

async fn query_by_form(
    api: State<SharedApi>,
    reader: Extension<Reader>,
    parameters: RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Response {
    query(api, reader, parameters, headers, body).await
}

impl Api {
    async fn answer_influxql(
        &self,
        reader: &Reader,
        query: &str,
        headers: &HeaderMap,
        body: Body,
    ) -> ApiResult<Answer> {
        let form = to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
            let limit = REQUEST_BYTES_MAX >> 10;
            Problem::parameter(format!("the form is cut or too long; send at most {limit} KiB"))
        })?;
        let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
        let request = Request::from_forms(query, &form).with_accept(accept);
        let caller = Some(request.db.clone()).filter(|db| resembles_address(db));
        let names = NameRequest::parse([&None, &None, &caller], self.genesis.kind)?;
        let now = self.wall.now().as_millis();
        self.read_series(reader, names, move |source| {
            Ok(weft_influxql::answer(&request, now, source))
        })
        .await
    }
}

/// A mistyped address must get an error, and not the readings of another sensor.
fn resembles_address(db: &str) -> bool {
    let db = db.to_ascii_lowercase();
    db.len() > 32 && db.trim_start_matches('t').starts_with("weft1")
}
