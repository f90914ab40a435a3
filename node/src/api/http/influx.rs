//! The forms of InfluxDB 1, which its clients expect of tokens, answers and errors.

use axum::{
    extract::Request,
    http::{
        StatusCode,
        header::{AUTHORIZATION, CONTENT_TYPE},
    },
    response::{IntoResponse as _, Response},
};
use weft_influxql::{Answer, OTHER_LANGUAGE, OTHER_LANGUAGE_PATHS};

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

/// The answer for a path of InfluxDB that a node lacks.
pub(crate) fn misdirected(path: &str) -> Option<Response> {
    let detail = match path {
        "/write" | "/api/v2/write" | "/api/v3/write_lp" => {
            "a node takes no points; write to the HTTP port of a gateway or a site, by default \
             4880, with the token of a device"
        }
        _ if OTHER_LANGUAGE_PATHS.contains(&path) => OTHER_LANGUAGE,
        _ => return None,
    };
    Some(([VERSION, ("x-influxdb-error", detail)], Problem::not_found(detail)).into_response())
}
