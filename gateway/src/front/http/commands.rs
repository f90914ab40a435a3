//! Commands over HTTP: senders sign a request or show a token, and devices poll.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    body::Body,
    extract::{Path, RawQuery, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header::CACHE_CONTROL},
    middleware::map_response,
    response::{IntoResponse as _, Response},
};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use weft_api::{commands::CommandReport, time_text::parse_span};
use weft_formats::form;
use weft_routes::{
    audiences::{DEVICE_TRAFFIC, GRANTED_COMMANDS, LEDGER_OBJECTS},
    routes,
};
use weft_tls::{Accepted, wait_until_set};

use super::{
    Http, Routes,
    login::{Authorization, authorization, header_token, split_query},
    problem, problem_json, problem_response, problem_text, read_body,
};
use crate::{
    commands::{CommandAnswer, CommandCode, CommandRefusal},
    front::command_text,
    hosted::plain::Transport,
};

/// Maximum length of a request, in bytes: the longest key and signature fit.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

/// Longest time for which a device waits for a command in one request.
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) fn routes() -> Routes {
    routes! {
        tag "commands";

        /// Returns a challenge, which makes one signed request valid.
        get "/commands" => challenge, &GRANTED_COMMANDS, (
            responses((status = 200, body = weft_api::commands::Challenge)),
        );

        /// Serves a signed request, as docs/spec/commands.md describes it.
        post "/commands" => signed, &GRANTED_COMMANDS, (
            request_body(content = Vec<u8>, content_type = "application/octet-stream"),
            responses((
                status = 200, content_type = "application/json",
                description = "By the query: a report, the commands, a page of the log, or a token",
            )),
        );

        /// Lists the commands that the tenants of a device may send.
        get "/commands/{address}" => for_tenants, &LEDGER_OBJECTS, (
            responses((status = 200, body = Vec<String>)),
        );

        /// Sends a command, and waits for its result.
        ///
        /// The body is empty, the value, or JSON with `value`, `id` and `expires`. A command that
        /// has not arrived gets a problem with the members of its report; 424 if it was allowed.
        post "/commands/{device}/{*name}" => send, &GRANTED_COMMANDS, (
            security(("command_token" = [])),
            params(("Idempotency-Key" = Option<String>, Header, nullable = false,
                description = "The id of the command. A repeat returns the first result")),
            request_body(content((Object = "application/json"), (String = "text/plain"))),
            responses((status = 200, body = CommandReport)),
        );

        /// Takes the oldest command that waits for the device.
        delete "/dn/{device}/command" => take, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(("wait" = Option<String>, Query, description = "Up to a minute, such as `30s`")),
            responses(
                (status = 200, description = "The payload; `Weft-Command` has the name"),
                (status = 204, description = "No command waits"),
            ),
        );
    }
}

pub(super) fn router() -> Router<Arc<Http>> {
    weft_routes::router(routes()).layer(map_response(async |mut response: Response| {
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }))
}

async fn challenge(State(http): State<Arc<Http>>) -> Response {
    Json(http.control.commands.challenge()).into_response()
}

async fn signed(
    State(http): State<Arc<Http>>,
    Extension(accepted): Extension<Accepted>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<CommandAnswer>, Response> {
    let bytes = read_body(&headers, body, REQUEST_BYTES_MAX, too_long).await?;
    let answer = http.control.commands.handle_request(&bytes, accepted.is_confidential).await;
    answer.map(Json).map_err(refused)
}

async fn for_tenants(
    State(http): State<Arc<Http>>,
    Path(address): Path<String>,
) -> Result<Json<Vec<String>>, Response> {
    http.control.commands.for_tenants(&address).map(Json).map_err(refused)
}

async fn send(
    State(http): State<Arc<Http>>,
    Extension(accepted): Extension<Accepted>,
    Path((device, name)): Path<(String, String)>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Response> {
    // A browser would add Basic credentials to the requests of any page.
    let token = match authorization(&headers) {
        Some(Authorization::Token(token)) => token,
        _ => "",
    };
    let commands = &http.control.commands;
    let sender =
        commands.open_token(token.as_bytes(), accepted.is_confidential).map_err(refused)?;
    if query.is_some_and(|query| !query.is_empty()) {
        let cause = "the URL has a query; send value, id and expires as JSON in the body";
        return Err(refused(CommandRefusal::Invalid(cause.to_owned())));
    }
    let body = read_body(&headers, body, REQUEST_BYTES_MAX, too_long).await?;
    let mut command = command_text::parse(&device, &name, &body).map_err(refused)?;
    let key = headers.get("idempotency-key").map(|key| String::from_utf8_lossy(key.as_bytes()));
    let key = key.map(|key| key.trim_matches('"').to_owned());
    if command.id.is_some() && key.is_some() && command.id != key {
        let cause = "the id of the body differs from the Idempotency-Key; send only one of them";
        return Err(refused(CommandRefusal::Invalid(cause.to_owned())));
    }
    command.id = command.id.or(key);
    Ok(report_response(&commands.accept(sender, command).await.report.await))
}

async fn take(
    State(http): State<Arc<Http>>,
    Extension(accepted): Extension<Accepted>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let mut changes = http.ingest.devices.changes();
    let mut stop = http.stop.clone();
    let (in_url, query) = split_query(&query.unwrap_or_default());
    let token = Some(header_token(&headers, &name)).filter(|it| !it.is_empty()).unwrap_or(in_url);
    let transport = Transport::of(&accepted);
    let authenticate = || http.ingest.authenticate(&name, token.as_bytes(), transport);
    let own = authenticate().map_err(|refusal| problem(&refusal))?;
    let listener = http.control.commands.listen(own, |_| true);
    let mut end = std::pin::pin!(sleep(parse_wait(&query).map_err(refused)?));
    let delivery = loop {
        tokio::select! {
            biased;
            _ = changes.changed() => drop(authenticate().map_err(|refusal| problem(&refusal))?),
            delivery = listener.next() => break delivery,
            () = &mut end => return Ok(StatusCode::NO_CONTENT.into_response()),
            () = wait_until_set(&mut stop) => return Ok(StatusCode::NO_CONTENT.into_response()),
        }
    };
    accepted.deadline.set(delivery.deadline());
    let left = delivery.deadline().saturating_duration_since(Instant::now()).as_millis();
    let mut response = delivery.message().payload.clone().into_response();
    let fields =
        [("weft-command", delivery.message().name.clone()), ("weft-expires-ms", left.to_string())];
    for (name, value) in fields {
        response
            .headers_mut()
            .extend(HeaderValue::try_from(value).map(|it| (HeaderName::from_static(name), it)));
    }
    delivery.mark_sent();
    Ok(response)
}

/// Reads `wait=30s`. A number counts seconds.
fn parse_wait(query: &str) -> Result<Duration, CommandRefusal> {
    let Some(field) = form::fields(query).find(|field| field.name == "wait") else {
        return Ok(Duration::ZERO);
    };
    let span = || parse_span(&field.value).map(|span| Duration::from_millis(span.as_millis()));
    let wait = field.value.parse().ok().map(Duration::from_secs).or_else(span);
    let invalid = || CommandRefusal::Invalid("invalid wait; write a span such as 30s".to_owned());
    wait.map(|wait| wait.min(WAIT_MAX)).ok_or_else(invalid)
}

/// A command that has not arrived gets a status of failure, because many senders read no body.
fn report_response(report: &CommandReport) -> Response {
    let Some(code) = &report.code else { return Json(report).into_response() };
    let known = CommandCode::parse(code);
    let status = known.map_or(StatusCode::FORBIDDEN, status);
    let mut problem = problem_json(status, code, report.detail.as_deref().unwrap_or_default());
    if let (Some(all), Ok(Value::Object(own))) =
        (problem.as_object_mut(), serde_json::to_value(report))
    {
        all.extend(own);
    }
    let retry_after = (known == Some(CommandCode::Limit)).then_some(Duration::ZERO);
    problem_response(status, &problem, retry_after)
}

const fn status(code: CommandCode) -> StatusCode {
    match code {
        CommandCode::Invalid => StatusCode::BAD_REQUEST,
        CommandCode::Login => StatusCode::UNAUTHORIZED,
        CommandCode::NoDevice | CommandCode::NoCommand => StatusCode::NOT_FOUND,
        CommandCode::Challenge | CommandCode::Redefined | CommandCode::UnknownId => {
            StatusCode::CONFLICT
        }
        CommandCode::IdReused => StatusCode::UNPROCESSABLE_ENTITY,
        CommandCode::Limit => StatusCode::TOO_MANY_REQUESTS,
        CommandCode::Storage => StatusCode::INTERNAL_SERVER_ERROR,
        CommandCode::Stale => StatusCode::SERVICE_UNAVAILABLE,
        // Proxies and clients repeat a request after 5xx, which could switch a relay twice.
        CommandCode::Expired
        | CommandCode::Interrupted
        | CommandCode::NoAcknowledgement
        | CommandCode::NoAnswer => StatusCode::FAILED_DEPENDENCY,
        CommandCode::Insecure
        | CommandCode::Sold
        | CommandCode::Disabled
        | CommandCode::BadKey
        | CommandCode::NoGrant
        | CommandCode::NotOwner
        | CommandCode::NotForTenants
        | CommandCode::Resent => StatusCode::FORBIDDEN,
    }
}

fn refused(refusal: CommandRefusal) -> Response {
    let code = refusal.code();
    let mut problem = problem_json(status(code), &code.to_string(), &refusal.detail());
    if let (Some(members), Some(next)) = (problem.as_object_mut(), refusal.next_step()) {
        members.insert("next".to_owned(), next.into());
    }
    problem_response(status(code), &problem, None)
}

fn too_long(bytes: usize) -> Response {
    let detail = format!("the request has {bytes} bytes; the limit is {REQUEST_BYTES_MAX}");
    problem_text(StatusCode::PAYLOAD_TOO_LARGE, "invalid", &detail, None)
}
