//! HTTP front end: readings at `/up/{device}/{stream}`, receipts, metrics, and MQTT over WebSocket.
//!
//! Requests contain the token as `Authorization: Bearer TOKEN` or as password of Basic. A request
//! with an `Idempotency-Key` is stored once, however often it is sent. Refusals are problem details
//! (RFC 9457) with cause and next step.
//!
//! [`readings`] also serves senders that can set only a URL, and [`influx`] clients of InfluxDB.
//! [`epcis`] has the routes for supply-chain events, and [`admin`] those of the operator.
//! [`commands`] takes commands from senders, and hands them to devices.
//! [`payments`] relays proofs to devices, and [`queries`] serves private streams to their readers.
//!
//! Each module declares its routes. The router, a site's table of access and the OpenAPI document
//! follow from those declarations.
//!
//! Invariant: 201 is sent after the message is stored durably.
//!
//! Cross-origin resource sharing (CORS) admits the origins of `http.cors_origins`.
//!
//! A listed page needs the same tokens as each other client. The management routes refuse pages.

mod admin;
mod commands;
mod control;
#[cfg(test)]
mod document;
mod encoding;
mod epcis;
mod handshake;
mod influx;
mod login;
mod payments;
mod point_versions;
mod queries;
mod readings;
mod request_slots;
mod scrape;
mod unread_body;
mod websocket;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_request_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures_util::StreamExt as _;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Mutex as AsyncMutex, watch};
use tokio::time::{sleep, timeout};
use weft_registry::{DeviceName, OperatorToken};
use weft_routes::audiences::{DEVICE_TRAFFIC, HEALTH};
use weft_routes::{Audience, Route, routes};
use weft_tls::cors::{Origin, Policy};
use weft_tls::{
    Accepted, Client, ConnectionHandler, ConnectionSlots, file_shortage, only_probes,
    wait_until_set,
};

use super::mqtt::Mqtt;
use crate::account::{AccountProblem, GatewayAccount};
use crate::admission::login::LoginService;
use crate::clock::Clock;
use crate::control::Control;
use crate::decode::FormatError;
use crate::epcis::Epcis;
use crate::final_wait::FinalWait;
use crate::hosted::{Front, plain::Transport};
use crate::ingest::Ingest;
use crate::management::Management;
use crate::metrics::Metrics;
use crate::queue::{Backlog, CurrentStore};
use crate::repeats::StoredPoints;
use crate::upload::Refusal;

pub(crate) use self::payments::PaymentProofs;

/// Timeout for the first request header of a connection.
const FIRST_HEAD_TIME: Duration = Duration::from_secs(10);

/// Timeout for further request headers, after which an idle connection is closed.
const HEAD_TIME: Duration = Duration::from_secs(60);

/// Timeout for the body of a request.
const BODY_TIME: Duration = Duration::from_secs(30);

/// Retry delay for clients while a limit of connections is reached.
const FULL_PAUSE: Duration = Duration::from_secs(10);

/// Maximum length of a request header, in bytes.
const HEAD_BYTES: usize = 16 * 1024;

/// The wildcard does not cover `authorization`.
const POLICY: Policy = Policy {
    methods: "GET, POST, PUT, PATCH, DELETE",
    headers: "authorization, content-type, idempotency-key, *",
};

/// Written by `cargo xtask reference` from the declarations of the routes.
const OPENAPI: &str = include_str!("http/openapi.json");

/// Routes with the principals to which a site opens them.
type Routes = Vec<Route<Arc<Http>, &'static Audience>>;

/// State shared by all routes.
pub(crate) struct Http {
    pub(crate) account: Arc<GatewayAccount>,
    pub(crate) receipts: FinalWait,
    pub(crate) payments: PaymentProofs,
    pub(crate) ingest: Arc<Ingest>,
    pub(crate) points: StoredPoints,
    /// Whether the points of a device without that setting merge.
    pub(crate) merges_points: bool,
    pub(crate) control: Arc<Control>,
    pub(crate) operator: OperatorToken,
    pub(crate) management: Arc<Management>,
    pub(crate) logins: Arc<LoginService>,
    pub(crate) epcis: Arc<Epcis>,
    pub(crate) current: Arc<CurrentStore>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) metrics: Arc<Metrics>,
    /// Held while metrics are collected.
    pub(crate) scraping: Arc<AsyncMutex<()>>,
    pub(crate) mqtt: Arc<Mqtt>,
    /// Connection slots that MQTT over WebSocket shares with MQTT over TCP.
    pub(crate) mqtt_slots: ConnectionSlots,
    pub(crate) clock: Clock,
    pub(crate) certificate: Option<weft_tls::ServedCertificate>,
    pub(crate) stop: watch::Receiver<bool>,
}

/// Problem details (RFC 9457). Some refusals have further members.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Problem<'a> {
    #[serde(rename = "type")]
    kind: String,
    title: String,
    status: u16,
    code: &'a str,
    detail: &'a str,
    /// The detail, where clients of InfluxDB 2 look for it.
    #[cfg_attr(test, schema(required = false))]
    message: &'a str,
    /// The detail, where clients of InfluxDB 1 look for it.
    #[cfg_attr(test, schema(required = false))]
    error: &'a str,
}

/// Connection handler for HTTP.
pub(crate) struct HttpHandler(Router);

impl HttpHandler {
    pub(crate) fn new(http: Http) -> Self {
        let http = Arc::new(http);
        let router = weft_routes::router(plain_routes())
            .merge(commands::router())
            .merge(influx::router())
            .merge(queries::router(&http))
            .merge(admin::router(&http))
            .nest(epcis::ROOT, epcis::router())
            // Without an audience, because at a site this path is the node's.
            .route("/openapi.json", get(async || ([(CONTENT_TYPE, "application/json")], OPENAPI)))
            .method_not_allowed_fallback(method_not_allowed)
            .fallback(not_found)
            .layer(from_fn(unread_body::discard_after_refusal))
            .with_state(http);
        Self(router)
    }

    /// Lets the front of a site see each request first.
    pub(crate) fn behind(self, front: Option<&Front>, ingest: &Arc<Ingest>) -> Self {
        let Some(front) = front else { return self };
        Self(front(self.0).layer(map_request_with_state(ingest.clone(), queries::mark_writer)))
    }

    /// Lets pages of `origins` call all routes.
    pub(crate) fn allow_origins(self, origins: &[Origin]) -> Self {
        if origins.is_empty() {
            return self;
        }
        Self(self.0.layer(from_fn_with_state(Arc::from(origins), apply)))
    }
}

impl ConnectionHandler for HttpHandler {
    async fn handle_connection<Io>(&self, io: Io, client: Client, stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        self.handle_accepted(io, client.into(), stop).await;
    }

    async fn handle_accepted<Io>(&self, io: Io, accepted: Accepted, mut stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let router = TowerToHyperService::new(self.0.clone());
        let has_head = Arc::new(AtomicBool::new(false));
        let head_seen = has_head.clone();
        let service = service_fn(move |mut request: hyper::Request<_>| {
            request.extensions_mut().insert(accepted.clone());
            head_seen.store(true, Ordering::Relaxed);
            router.call(request)
        });
        let silence = async {
            sleep(FIRST_HEAD_TIME).await;
            if has_head.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        };
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME).max_buf_size(HEAD_BYTES);
        let connection = http.serve_connection(TokioIo::new(io), service).with_upgrades();
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = silence => return,
            () = wait_until_set(&mut stop) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "connection failed");
        }
    }

    fn for_probes(&self) -> Option<Self> {
        Some(Self(only_probes(self.0.clone(), no_connection)))
    }
}

/// Returns each HTTP route of a gateway, with the principals to which a site opens it.
pub fn route_audiences() -> Vec<(Method, &'static str, &'static Audience)> {
    let mut audiences = Vec::new();
    for route in all_routes() {
        // A client of EPCIS expects an exception of that standard, also for an unknown path.
        let path = if route.path.starts_with(epcis::ROOT) { "/epcis/{*path}" } else { route.path };
        let audience = (route.method, path, route.access);
        if !audiences.contains(&audience) {
            audiences.push(audience);
        }
    }
    audiences
}

fn all_routes() -> Routes {
    let mut routes = plain_routes();
    routes.extend(commands::routes());
    routes.extend(influx::routes());
    routes.extend(queries::routes());
    routes.extend(admin::routes());
    routes.extend(epcis::routes());
    routes
}

/// The routes that have no layer of their own.
fn plain_routes() -> Routes {
    let mut routes: Routes = routes! {
        tag "status";

        /// Tells whether readings can be stored and all device files apply.
        get "/healthz" => health, &HEALTH, (
            responses(
                (status = 200, description = "`ok`, and a line for each warning", body = String),
                (status = 503, description = "The cause", body = String),
            ),
        );

        /// Returns the network's time, for a device without a clock.
        get "/time/{device}" => time, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            responses((status = 200, body = crate::clock::TimeAnswer)),
        );
    };
    routes.extend(scrape::routes());
    routes.extend(readings::routes());
    routes.extend(websocket::routes());
    routes.extend(control::routes());
    routes.extend(handshake::routes());
    routes.extend(payments::routes());
    routes
}

/// Refuses a request because a limit of connections is reached.
fn no_connection(cause: &str) -> Response {
    problem_text(StatusCode::SERVICE_UNAVAILABLE, "full", cause, Some(FULL_PAUSE))
}

/// Authenticates the device of the path by the headers.
fn device(
    http: &Http,
    name: &str,
    headers: &HeaderMap,
    transport: Transport,
) -> Result<DeviceName, Refusal> {
    http.ingest.authenticate(name, login::header_token(headers, name).as_bytes(), transport)
}

/// Reads a body of at most `limit` bytes within [`BODY_TIME`].
async fn read_body(
    headers: &HeaderMap,
    body: axum::body::Body,
    limit: usize,
    too_long: impl FnOnce(usize) -> Response,
) -> Result<Vec<u8>, Response> {
    let stated = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if let Some(actual) = stated.filter(|length| *length > limit) {
        return Err(too_long(actual));
    }
    let collect = async {
        let mut payload = Vec::new();
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            payload.extend_from_slice(&chunk?);
            if payload.len() > limit {
                break;
            }
        }
        Ok::<_, axum::Error>(payload)
    };
    match timeout(BODY_TIME, collect).await {
        Ok(Ok(payload)) if payload.len() > limit => Err(too_long(payload.len())),
        Ok(Ok(payload)) => Ok(payload),
        Ok(Err(error)) => {
            // The connection has broken, which is no fault of the content.
            let detail = format!("the request body did not arrive: {error}; retry");
            Err(problem_text(StatusCode::REQUEST_TIMEOUT, "timeout", &detail, None))
        }
        Err(_) => {
            let seconds = BODY_TIME.as_secs();
            let detail =
                format!("timeout: the request body did not arrive within {seconds} s; retry");
            Err(problem_text(StatusCode::REQUEST_TIMEOUT, "timeout", &detail, None))
        }
    }
}

async fn method_not_allowed() -> Response {
    let detail = "method not allowed: send readings with POST to /up/DEVICE/STREAM, and commands \
                  with POST; the header Allow has the methods of this path";
    problem_text(StatusCode::METHOD_NOT_ALLOWED, "method", detail, None)
}

async fn not_found() -> Response {
    let detail = "path not found; send readings with POST to /up/DEVICE/STREAM";
    problem_text(StatusCode::NOT_FOUND, "not_found", detail, None)
}

/// Needs the device token, so that a device learns of a wrong one before it signs a message.
async fn time(
    State(http): State<Arc<Http>>,
    Path(name): Path<String>,
    transport: Transport,
    headers: HeaderMap,
) -> Response {
    if let Err(refusal) = device(&http, &name, &headers, transport) {
        return problem(&refusal);
    }
    match http.clock.time_answer() {
        Ok(json) => ([(CACHE_CONTROL, "no-store")], json_answer(json)).into_response(),
        Err(cause) => problem_text(StatusCode::SERVICE_UNAVAILABLE, "clock", cause, None),
    }
}

async fn health(State(http): State<Arc<Http>>) -> Response {
    match health_problem(&http) {
        // These are reported with status 200, because a restart would not help.
        None => {
            let account = http.account.problem().map(|it| it.to_string());
            let notes = [http.clock.problem(), file_shortage(), account];
            let lines = notes.into_iter().flatten().map(|problem| problem + "\n");
            format!("ok\n{}", String::from_iter(lines)).into_response()
        }
        Some(cause) => (StatusCode::SERVICE_UNAVAILABLE, format!("{cause}\n")).into_response(),
    }
}

fn health_problem(http: &Http) -> Option<String> {
    let key = http.account.problem().filter(AccountProblem::needs_operator);
    let problem = http.current.problem(&http.backlog).or_else(|| http.management.problem());
    problem.or_else(|| key.map(|it| it.to_string()))
}

fn json_answer(json: Vec<u8>) -> Response {
    ([(CONTENT_TYPE, "application/json")], json).into_response()
}

fn problem(refusal: &Refusal) -> Response {
    let status = match refusal {
        Refusal::Login | Refusal::Insecure => StatusCode::UNAUTHORIZED,
        Refusal::NotAllowed { .. } => StatusCode::FORBIDDEN,
        Refusal::Format(FormatError::TooLong { .. }) => StatusCode::PAYLOAD_TOO_LARGE,
        Refusal::Format(FormatError::KeyReused) => StatusCode::UNPROCESSABLE_ENTITY,
        Refusal::Format(_) => StatusCode::BAD_REQUEST,
        Refusal::Signed(_) => StatusCode::CONFLICT,
        Refusal::Quota { .. } => StatusCode::TOO_MANY_REQUESTS,
        Refusal::Full { .. } | Refusal::DiskFull | Refusal::Unclaimed(_) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        Refusal::Storage => StatusCode::INTERNAL_SERVER_ERROR,
        Refusal::Control(error) => control::status(error),
    };
    let mut problem = problem_json(status, refusal.code(), &refusal.to_string());
    if let Refusal::Signed(rejection) = refusal {
        rejection.add_to(&mut problem);
    }
    problem_response(status, &problem, refusal.retry_after())
}

fn problem_text(
    status: StatusCode,
    code: &str,
    detail: &str,
    retry_after: Option<Duration>,
) -> Response {
    problem_response(status, &problem_json(status, code, detail), retry_after)
}

fn problem_json(status: StatusCode, code: &str, detail: &str) -> Value {
    let problem = Problem {
        kind: format!("/problems/{code}"),
        title: code.replace('_', " "),
        status: status.as_u16(),
        code,
        detail,
        message: detail,
        error: detail,
    };
    serde_json::to_value(problem).expect("texts and a number are valid JSON")
}

fn problem_response(
    status: StatusCode,
    problem: &Value,
    retry_after: Option<Duration>,
) -> Response {
    let mut response = (status, json_answer(problem.to_string().into_bytes())).into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    if status == StatusCode::UNAUTHORIZED {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"weft gateway\""));
    }
    if let Some(wait) = retry_after {
        headers.insert(RETRY_AFTER, HeaderValue::from(wait.as_secs().max(1)));
    }
    response
}

async fn apply(State(origins): State<Arc<[Origin]>>, request: Request, next: Next) -> Response {
    POLICY.apply(&origins, request, next).await
}
