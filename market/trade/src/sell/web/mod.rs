//! Sessions over HTTP: a second transport for the frames of a seller, with the headers of x402.
//!
//! A session is a chain of requests. Each one carries the buyer's frames, and its answer has those
//! of the seller. docs/spec/market.md has the routes.

mod challenge;
mod sessions;
mod x402;

use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Path, Query, Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    middleware::{Next, from_fn},
    response::{IntoResponse as _, Response},
    routing::get,
};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};
use weft_core::{codec::Decode as _, time::Time};
use weft_market::{
    frame::{Ask, Inquiry, InquiryAnswer, PeriodRequest, Splitter, Supply, ToSeller},
    hello::{http_exporter, request_commitment},
};
use weft_tls::{
    Client, ConnectionHandler, ConnectionLimits, ConnectionSlots, ServedCertificate,
    cors::{Origin, Policy},
    listen, serve_http,
};

use self::{
    challenge::Challenges,
    sessions::{IDLE_TIME, Sessions},
    x402::{Hex, Payment, Requirements},
};
use super::sockets::Offers;
use crate::sell::{SellerPort, SellerSession};

/// Longest wait of a request for a frame: below the buyer's timeout for a key.
const PATIENCE: Duration = Duration::from_secs(8);

/// Longest wait of a first request for the welcome: below the buyer's timeout for it.
const WELCOME_PATIENCE: Duration = Duration::from_secs(18);

/// Maximum number of TCP connections. Further buyers wait.
const CONNECTIONS_MAX: usize = 4_096;

/// Maximum number of TCP connections of one address, which can be that of a reverse proxy.
const CLIENT_CONNECTIONS_MAX: usize = 2_048;

/// Maximum size of a body in bytes, which a hello fits into, and the time for its arrival.
const BODY_BYTES_MAX: usize = 12 << 10;
const BODY_TIME: Duration = Duration::from_secs(20);

/// Maximum number of frames in a request.
const FRAMES_MAX: usize = 32;

/// A payment needs a signature, and no cookie, so pages of each origin may buy.
const CORS: Policy = Policy { methods: "GET, POST", headers: "content-type, payment-signature" };

struct WebSeller {
    offers: Arc<Offers>,
    challenges: Mutex<Challenges>,
    sessions: Sessions,
}

struct Handler(Router);

/// The routes that a site adds to the port of its seller.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct BuyerRoutes(pub Router);

/// Status, code and detail of a problem document.
struct Problem(StatusCode, &'static str, &'static str);

const NO_OFFER: Problem =
    Problem(StatusCode::NOT_FOUND, "not_found", "this seller does not serve the offer at present");
const BUSY: Problem =
    Problem(StatusCode::SERVICE_UNAVAILABLE, "busy", "the seller is busy; retry later");
const MALFORMED: Problem =
    Problem(StatusCode::BAD_REQUEST, "malformed", "the request has no valid frames of a buyer");

/// Serves the buyers of `offers` until `stop` is set or dropped. `secret` must be new and random.
pub(super) async fn serve(
    listener: TcpListener,
    certificate: Option<ServedCertificate>,
    offers: Arc<Offers>,
    shop: Option<BuyerRoutes>,
    secret: [u8; 32],
    stop: watch::Receiver<bool>,
) {
    let challenges = Mutex::new(Challenges::new(secret));
    let seller = Arc::new(WebSeller { offers, challenges, sessions: Sessions::default() });
    tokio::spawn(end_idle_sessions(Arc::downgrade(&seller)));
    let mut router = Router::new()
        .route("/v1/offers/{id}/sample", get(sample))
        .route("/v1/offers/{id}/period", get(period))
        .route("/v1/offers/{id}/proofs/{chunk}", get(proof))
        .route("/v1/offers/{id}/chunks", get(chunks).post(chunks))
        .layer(from_fn(add_headers))
        .with_state(seller);
    if let Some(BuyerRoutes(shop)) = shop {
        router = router.fallback_service(shop);
    }
    let slots = ConnectionSlots::new(CONNECTIONS_MAX);
    let limits = ConnectionLimits::new(slots, CLIENT_CONNECTIONS_MAX, Duration::from_secs(1));
    let tls = certificate.map(|certificate| certificate.acceptor(&[b"http/1.1"]));
    listen(listener, tls, Arc::new(Handler(router)), limits, stop).await;
}

async fn add_headers(request: Request, next: Next) -> Response {
    let all = Origin::try_from("*".to_owned()).expect("a valid origin");
    let mut response = CORS.apply(&[all], request, next).await;
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Answers with the frames of the free sample, and the quote.
async fn sample(
    State(seller): State<Arc<WebSeller>>,
    Path(id): Path<String>,
) -> Result<Vec<u8>, Problem> {
    let port = seller.port(&id)?;
    // No hello can follow, so the exporter has no use.
    let mut session = port.open([0; 32]).await.map_err(|_| NO_OFFER)?;
    let ask = ToSeller::Ask(Ask { offer: port.offer(), sample: true });
    Ok(session.exchange(vec![ask], PATIENCE).await.0)
}

/// Times in ms since the Unix epoch, and sequences of chunks. Each end is exclusive.
#[derive(Deserialize)]
struct PeriodParams {
    since: Option<u64>,
    until: Option<u64>,
    first: Option<u64>,
    end: Option<u64>,
    /// Whether the times are those of the measurements, and not those of the messages.
    #[serde(default)]
    measured: bool,
}

async fn period(
    State(seller): State<Arc<WebSeller>>,
    Path(id): Path<String>,
    Query(PeriodParams { since, until, first, end, measured }): Query<PeriodParams>,
) -> Result<Response, Problem> {
    let port = seller.port(&id)?;
    let mut request = PeriodRequest::all(port.offer());
    request.times =
        Time::from_millis(since.unwrap_or(0))..Time::from_millis(until.unwrap_or(u64::MAX));
    request.chunks = first.unwrap_or(0)..end.unwrap_or(u64::MAX);
    // First, so that the quote of a finished file has all of its chunks.
    let supply = match port.answer(Inquiry::Supply(port.offer())).await {
        Some(InquiryAnswer::Supply(Supply::Live)) => "live",
        Some(InquiryAnswer::Supply(Supply::Loading)) => "loading",
        Some(InquiryAnswer::Supply(Supply::Finished)) => "finished",
        _ => return Err(NO_OFFER),
    };
    let quote =
        if measured { port.quote_measured(request).await } else { port.quote(request).await };
    let quote = quote.map_err(|_| NO_OFFER)?;
    let answer = json!({
        "first": quote.chunks.start, "end": quote.chunks.end, "readings": quote.readings,
        "ticks": quote.ticks, "earliest": quote.first.as_millis(), "latest": quote.last.as_millis(),
        "supply": supply,
    });
    Ok(Json(answer).into_response())
}

/// Answers with the kept proof of a chunk's batch, or else with the next chunk that can have one.
async fn proof(
    State(seller): State<Arc<WebSeller>>,
    Path((id, chunk)): Path<(String, u64)>,
) -> Result<Response, Problem> {
    let port = seller.port(&id)?;
    let answer = match port.answer(Inquiry::Proof { offer: port.offer(), chunk }).await {
        Some(InquiryAnswer::Proof(proof)) => json!({ "proof": HEXLOWER.encode(&proof) }),
        Some(InquiryAnswer::NoProof { next: u64::MAX }) => json!({}),
        Some(InquiryAnswer::NoProof { next }) => json!({ "next": next }),
        _ => return Err(BUSY),
    };
    Ok(Json(answer).into_response())
}

async fn chunks(
    State(seller): State<Arc<WebSeller>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let port = seller.port(&id)?;
    let body = timeout(BODY_TIME, to_bytes(body, BODY_BYTES_MAX)).await;
    let body = body.ok().and_then(Result::ok).ok_or(MALFORMED)?;
    let payment = match Payment::read(&headers) {
        Ok(payment) => payment,
        Err(cause) => return Ok(seller.requirements(&port, &cause)?.respond(&[])),
    };
    let frames = split([&body[..], &payment.frames.0].concat().into()).ok_or(MALFORMED)?;
    let Some(mut session) = seller.take_session(&port, &payment).await? else {
        let cause = "the challenge or the session is used or has expired";
        return Ok(seller.requirements(&port, cause)?.respond(&[]));
    };
    let slot = seller.sessions.reserve(payment.next.0).ok_or(MALFORMED)?;
    let has_hello = frames.iter().any(|frame| matches!(frame, ToSeller::Hello(_)));
    let patience = match (session.is_welcomed(), has_hello) {
        (false, true) => WELCOME_PATIENCE,
        _ => PATIENCE,
    };
    let before = session.stored_payment();
    let (bytes, is_open) = session.exchange(frames, patience).await;
    let stored = session.stored_payment();
    let is_open = is_open && slot.keep(port.offer(), session);
    let has_paid = before.is_some() && stored != before;
    let (network, _) = seller.offers.network;
    if is_open || (payment.names_terms && has_paid) {
        return Ok(([x402::settlement(network, stored)], bytes).into_response());
    }
    let failure = [x402::settlement(network, None)];
    if !payment.names_terms {
        return Ok((failure, bytes).into_response());
    }
    let terms = seller.requirements(&port, "the session has ended")?;
    Ok((failure, terms.respond(&bytes)).into_response())
}

impl WebSeller {
    fn port(&self, id: &str) -> Result<SellerPort, Problem> {
        id.parse().ok().and_then(|id| self.offers.router.find(&id)).ok_or(NO_OFFER)
    }

    fn requirements(&self, port: &SellerPort, cause: &str) -> Result<Requirements, Problem> {
        let (listing, unit) = self.offers.terms(&port.offer()).ok_or(NO_OFFER)?;
        let challenge = self.challenges.lock().issue(Instant::now());
        let (network, kind) = self.offers.network;
        Ok(x402::required(network, kind, &listing, unit, &challenge, cause))
    }

    /// Opens the session of a fresh challenge, or takes the one that has committed to the secret.
    async fn take_session(
        &self,
        port: &SellerPort,
        payment: &Payment,
    ) -> Result<Option<SellerSession>, Problem> {
        let Some(Hex(challenge)) = &payment.challenge else {
            let commitment = payment.secret.as_ref().map(|Hex(secret)| request_commitment(secret));
            return Ok(commitment.and_then(|key| self.sessions.take(&key, port.offer())));
        };
        if !self.sessions.make_room() {
            return Err(BUSY);
        }
        if !self.challenges.lock().redeem(challenge, Instant::now()) {
            return Ok(None);
        }
        let exporter =
            http_exporter(&self.offers.endpoint, &port.offer(), challenge, &payment.next.0);
        port.open(exporter).await.map(Some).map_err(|_| NO_OFFER)
    }
}

fn split(mut bytes: Bytes) -> Option<Vec<ToSeller>> {
    let mut splitter = Splitter::new();
    let mut frames = Vec::new();
    while let Some(frame) = splitter.split(&mut bytes).ok()? {
        frames.push(ToSeller::from_bytes(&frame).ok()?);
    }
    (splitter.is_between_frames() && frames.len() <= FRAMES_MAX).then_some(frames)
}

async fn end_idle_sessions(seller: Weak<WebSeller>) {
    loop {
        sleep(IDLE_TIME / 5).await;
        let Some(seller) = seller.upgrade() else { return };
        seller.sessions.end_idle();
    }
}

impl ConnectionHandler for Handler {
    async fn handle_connection<Io>(&self, io: Io, client: Client, stop: watch::Receiver<bool>)
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        serve_http(self.0.clone(), io, client, stop).await;
    }
}

impl axum::response::IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Self(status, code, detail) = self;
        let body = json!({ "status": status.as_u16(), "code": code, "detail": detail });
        (status, Json(body)).into_response()
    }
}
