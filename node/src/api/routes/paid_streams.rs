//! Paid streams for local applications: readings that the node buys, or a 402 response.
//!
//! The 402 response follows x402 version 2 with the scheme `batch-settlement`. The entry in
//! `accepts` contains the price, the payee and, in `extra`, the data that opens a channel. It is
//! sent in the body, as members of a problem document (RFC 9457 section 3.2), and in base64 in the
//! header `PAYMENT-REQUIRED`.
//!
//! Left out on purpose: payments to this route. Channels are opened on the ledger, and payments go
//! to the seller.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::State,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{
        IntoResponse, Response, Sse,
        sse::{Event, KeepAlive},
    },
};
use data_encoding::BASE64;
use futures_util::{Stream, stream};
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, broadcast};
use weft_core::{
    digest::{BodyId, NodeId},
    machine::Archive,
    market::{details::OfferDetails, objects::Listing, terms::GRACE_MIN},
};
use weft_routes::{audiences::NODE_OPERATION, routes};
use weft_tls::Client;

use super::Routes;
use crate::{
    api::{
        context::SharedApi,
        http::{
            params::Segment,
            problem::{ApiResult, Problem},
        },
        middleware::classes::Rule,
    },
    buyer::{LiveReading, PurchaseError, PurchaseEvent},
};

/// Interval of comments that keep an idle connection open.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Time limit of x402 for opening a channel. The opening is final within seconds.
const PAYMENT_TIME: Duration = Duration::from_secs(60);

/// Header of x402 with the payment requirements in base64.
const PAYMENT_REQUIRED: HeaderName = HeaderName::from_static("payment-required");

pub(super) fn routes() -> Routes {
    routes! {
        tag "market";

        /// Streams the readings of an offer as server-sent events of kind `reading`. The node pays
        /// with the account in `market.key_file`, and all applications share one purchase. Requests
        /// need the bearer token in the file `market.token` of the data directory. Further kinds:
        /// `note` if the seller is offline or chunks are missing, `ended` with the cause before the
        /// end, and `lagged` before a slow client is disconnected. Without a token or a paying
        /// account, the response is 402 with the data that opens a channel.
        get "/v1/market/streams/{id}/live" => live, Rule::paid(&NODE_OPERATION), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = LiveReading, content_type = "text/event-stream"),
                (status = 400, body = Problem),
                (status = 402, body = PaymentRequired),
                (status = 404, body = Problem),
                (status = 503, body = Problem),
            ),
        );
    }
}

/// Payment requirements: a problem document with the members of x402 version 2.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct PaymentRequired {
    /// `/problems/payment_required`.
    #[serde(rename = "type")]
    kind: &'static str,
    /// The code in words.
    title: &'static str,
    /// 402.
    status: u16,
    /// Cause and next step, for people.
    detail: String,
    /// `payment_required`.
    code: &'static str,
    /// 2.
    #[serde(rename = "x402Version")]
    version: u8,
    /// The cause, in the member that x402 defines.
    error: String,
    /// The requested stream.
    resource: Resource,
    /// The ways to pay: always one.
    accepts: [Requirement; 1],
}

/// Requested stream.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct Resource {
    /// Path of the stream.
    url: String,
    /// Title of the offer.
    description: String,
    /// `text/event-stream`.
    mime_type: &'static str,
}

/// Way to pay.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct Requirement {
    /// `batch-settlement`: a deposit from which proven payments are settled in one transaction.
    scheme: &'static str,
    /// `weft:` and the network number.
    network: String,
    /// Price per tick in base units.
    amount: String,
    /// `base`: the base unit of the network.
    asset: &'static str,
    /// Address of the payee.
    pay_to: String,
    /// Time limit for opening the channel, in seconds.
    max_timeout_seconds: u64,
    /// Data to open a channel and to connect to the seller.
    extra: Extra,
}

/// Data to open a channel and to connect to the seller.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct Extra {
    /// Offer id.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    offer: BodyId,
    /// Unit of a tick.
    unit: &'static str,
    /// Minimum deposit: the minimum account balance, and at least one tick.
    min_deposit: String,
    /// Minimum grace period of a channel, in milliseconds.
    min_grace_ms: u64,
    /// Session protocol: its ALPN over QUIC.
    protocol: &'static str,
    /// Node id that the seller proves.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    endpoint: NodeId,
    /// Addresses of the seller, best first.
    addresses: Vec<String>,
    /// Command that opens the channel and buys the stream.
    command: String,
}

async fn live(
    State(api): State<SharedApi>,
    Extension(client): Extension<Client>,
    Segment(id): Segment<BodyId>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let found = api.read(move |store| {
        let archive = Archive::new(store);
        Some((archive.listing(&id)?, archive.offer_details(&id).is_net))
    });
    let (listing, is_net) = found.await?.ok_or_else(|| {
        Problem::not_found(format!(
            "offer {id} is not listed; GET /v1/market/offers lists all offers"
        ))
    })?;
    let unit = if is_net { OfferDetails::NET_UNIT } else { listing.offer.unit.name() };
    let (Some(buyer), Some(token)) = (&api.buyer, &api.market_token) else {
        let cause =
            "this node does not buy streams: set market.key_file, or open a channel yourself";
        return Ok(required(&api, &listing, unit, cause));
    };
    if !token.is_in(&headers) {
        let cause = "this node buys only for requests with its token (Authorization: Bearer, from \
                     market.token in its data directory): add it, or open a channel yourself";
        return Ok(required(&api, &listing, unit, cause));
    }
    if !client.is_this_machine() && !api.exposes_purchases {
        let cause = "this node buys for local applications only: open a channel yourself";
        return Ok(required(&api, &listing, unit, cause));
    }
    let slot = api.subscribers.clone().try_acquire_owned();
    let slot = slot.map_err(|_| Problem::busy("too many open event streams"))?;
    match buyer.clone().subscribe(id).await {
        Ok(receiver) => Ok(events(receiver, slot).into_response()),
        Err(error @ PurchaseError::Channel(_)) => {
            Ok(required(&api, &listing, unit, &error.to_string()))
        }
        Err(error @ PurchaseError::Busy { .. }) => Err(Problem::busy(&error.to_string())),
        Err(PurchaseError::Key(cause)) => {
            let detail = format!("{cause}; ask the operator of this node");
            Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "buyer", detail))
        }
    }
}

fn events(
    receiver: broadcast::Receiver<PurchaseEvent>,
    slot: OwnedSemaphorePermit,
) -> Sse<impl Stream<Item = Result<Event, !>> + Send> {
    let state = Some((receiver, Arc::new(slot)));
    let events = stream::unfold(state, |state| async move {
        let (mut receiver, slot) = state?;
        let (event, goes_on) = match receiver.recv().await {
            Ok(PurchaseEvent::Reading(bought)) => (reading(&bought), true),
            Ok(PurchaseEvent::Note(note)) => (Event::default().event("note").data(&*note), true),
            Ok(PurchaseEvent::Ended(cause)) => {
                (Event::default().event("ended").data(&*cause), false)
            }
            Err(broadcast::error::RecvError::Lagged(missed)) => {
                let missed = format!("client too slow: {missed} readings lost; connect again");
                (Event::default().event("lagged").data(missed), false)
            }
            Err(broadcast::error::RecvError::Closed) => return None,
        };
        Some((Ok(event), goes_on.then_some((receiver, slot))))
    });
    Sse::new(events).keep_alive(KeepAlive::new().interval(HEARTBEAT).text("alive"))
}

fn reading(bought: &LiveReading) -> Event {
    let id = format!("{}.{}", bought.chunk, bought.place);
    let data = serde_json::to_string(bought).expect("texts and numbers are JSON");
    Event::default().event("reading").id(id).data(data)
}

fn required(api: &SharedApi, listing: &Listing, unit: &'static str, cause: &str) -> Response {
    let offer = &listing.offer;
    let id = listing.id;
    let price = offer.price;
    let command = format!("weft market buy {id} --max 1000");
    let requirement = Requirement {
        scheme: "batch-settlement",
        network: format!("weft:{}", api.genesis.network()),
        amount: price.to_string(),
        asset: "base",
        pay_to: listing.seller.text(api.genesis.kind),
        max_timeout_seconds: PAYMENT_TIME.as_secs(),
        extra: Extra {
            offer: id,
            unit,
            min_deposit: price
                .max(api.status.borrow().epoch.current.config.params.dust)
                .to_string(),
            min_grace_ms: GRACE_MIN.as_millis(),
            protocol: "weft-market/1",
            endpoint: offer.endpoint,
            addresses: offer.addresses.iter().map(ToString::to_string).collect(),
            command: command.clone(),
        },
    };
    let body = PaymentRequired {
        kind: "/problems/payment_required",
        title: "payment required",
        status: StatusCode::PAYMENT_REQUIRED.as_u16(),
        detail: format!("{cause}: `{command}`"),
        code: "payment_required",
        version: 2,
        error: cause.to_owned(),
        resource: Resource {
            url: format!("/v1/market/streams/{id}/live"),
            description: offer.title.as_str().to_owned(),
            mime_type: "text/event-stream",
        },
        accepts: [requirement],
    };
    let json = serde_json::to_vec(&body).expect("texts and numbers are JSON");
    let mut response = (StatusCode::PAYMENT_REQUIRED, json.clone()).into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    if let Ok(value) = HeaderValue::from_str(&BASE64.encode(&json)) {
        headers.insert(PAYMENT_REQUIRED, value);
    }
    response
}
