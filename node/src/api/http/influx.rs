//! The forms of InfluxDB 1, which its clients expect of tokens, answers and errors.

use axum::{
    extract::Request,
    http::{
        StatusCode,
        header::{AUTHORIZATION, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
};
use weft_influxql::Answer;

use super::problem::Problem;

/// The header by which clients recognise a server.
pub(crate) const VERSION: (&str, &str) =
    ("x-influxdb-version", concat!("weft-", env!("CARGO_PKG_VERSION")));

/// Whether a request has these forms. Other routes leave Basic authentication to a reverse proxy.
pub(crate) fn is_query(request: &Request) -> bool {
    request.uri().path() == "/query"
}

pub(crate) fn token(request: &Request) -> Option<String> {
    let authorization = request.headers().get(AUTHORIZATION).and_then(|it| it.to_str().ok());
    weft_influxql::token(authorization, request.uri().query().unwrap_or_default())
}

pub(crate) fn response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [VERSION], [(CONTENT_TYPE, answer.content_type)], answer.body).into_response()
}

pub(crate) fn refusal(problem: &Problem) -> Response {
    response(Answer::error(problem.http_status().as_u16(), &problem.to_string()))
}
