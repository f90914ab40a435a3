//! Payments: `GET /payments/{device}` relays the proof of the next transfer to an account.
//!
//! A device needs no connection to a node, and no parser for its JSON. It verifies the proof, so it
//! does not trust the gateway. The gateway has no reader token: it forwards that of the request.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    extract::{Path, RawQuery, State},
    http::{
        HeaderMap, StatusCode,
        header::{CONTENT_RANGE, CONTENT_TYPE, RANGE},
    },
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use quick_cache::sync::Cache;
use weft_api::{ClientError, Cursor, NodeClient, codes};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
};
use weft_registry::parse_address;
use weft_routes::{audiences::DEVICE_TRAFFIC, routes};

use super::{Http, Routes, device, problem, problem_text};
use crate::hosted::plain::Transport;

const CURSOR: &str = "weft-cursor";
const READER_TOKEN: &str = "weft-reader-token";

/// Number of kept proofs, and the time for which one is kept.
const KEPT_MAX: usize = 256;
const KEPT_TIME: Duration = Duration::from_secs(120);

/// A proof, with the cursor after its transfer.
type Found = (Cursor, Bytes);

/// Source of proofs. A node proves a new commit with its newest certificate, so only a kept proof
/// has the same bytes for all pieces that a device requests.
pub(crate) struct PaymentProofs {
    node: NodeClient,
    /// By query and reader token.
    kept: Cache<(Query, Option<String>), (Instant, Found)>,
}

impl PaymentProofs {
    pub(crate) fn new(node: NodeClient) -> Self {
        Self { node, kept: Cache::new(KEPT_MAX) }
    }

    async fn next(&self, query: Query, token: Option<&str>) -> Result<Option<Found>, ClientError> {
        let key = (query, token.map(str::to_owned));
        if let Some((_, found)) = self.kept.get(&key).filter(|(at, _)| at.elapsed() < KEPT_TIME) {
            return Ok(Some(found));
        }
        let node = match token {
            Some(token) => self.node.clone().with_token(token),
            None => self.node.clone(),
        };
        let found = fetch(&node, query).await?;
        Ok(found.inspect(|found| self.kept.insert(key, (Instant::now(), found.clone()))))
    }
}

/// Parameters of a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Query {
    account: Address,
    after: u64,
    trust: u32,
}

impl Query {
    fn parse(query: &str) -> Option<Self> {
        let mut account = None;
        let mut after = 0;
        let mut trust = 0;
        for pair in query.split('&') {
            match pair.split_once('=')? {
                ("account", text) => account = Some(address(text)?),
                ("after", "") => {}
                ("after", text) => after = after.max(text.parse::<Cursor>().ok()?.0),
                ("from_commit", text) => {
                    after = after.max(Cursor::before_commit(text.parse().ok()?).0)
                }
                ("trust", text) => trust = text.parse().ok()?,
                _ => return None,
            }
        }
        Some(Self { account: account?, after, trust })
    }
}

fn address(text: &str) -> Option<Address> {
    let from_hex = || Address::from_bytes(&HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?).ok();
    parse_address(text).ok().or_else(from_hex)
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "payments";

        /// Relays the proof of the next transfer to an account. `Range` selects a piece of it.
        get "/payments/{device}" => next_payment, &DEVICE_TRAFFIC, (
            security(("device_token" = [])),
            params(
                ("account" = String, Query, description = "Address, as text or in hexadecimal"),
                ("after" = Option<String>, Query, description = "`Weft-Cursor` of the last proof"),
                ("from_commit" = Option<u64>, Query, description = "The first commit to search"),
                ("trust" = Option<u32>, Query, description = "The epoch that the device trusts"),
                ("Weft-Reader-Token" = Option<String>, Header, nullable = false,
                    description = "Forwarded to a node that requires reader tokens"),
            ),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 204, description = "No further transfer is certified"),
                (status = 206, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 416, description = "The range is outside of the proof"),
            ),
        );
    }
}

async fn next_payment(
    State(http): State<Arc<Http>>,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    transport: Transport,
    headers: HeaderMap,
) -> Result<Response, Response> {
    device(&http, &name, &headers, transport).map_err(|refusal| problem(&refusal))?;
    let Some(query) = Query::parse(&query.unwrap_or_default()) else {
        let detail = "invalid query: use account=ADDRESS, and optionally after=CURSOR, \
                      from_commit=INDEX and trust=EPOCH";
        return Err(problem_text(StatusCode::BAD_REQUEST, codes::PARAMETER, detail, None));
    };
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let found = http.payments.next(query, text(READER_TOKEN)).await;
    let Some((cursor, proof)) = found.map_err(|error| relay(&error))? else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    let head =
        [(CURSOR, &*cursor.to_string()), (CONTENT_TYPE.as_str(), "application/octet-stream")];
    let Some((first, last)) = text(RANGE.as_str()).and_then(parse_range) else {
        return Ok((head, proof).into_response());
    };
    let length = proof.len();
    let end = last.saturating_add(1).min(proof.len());
    Ok(match proof.get(first..end).filter(|piece| !piece.is_empty()) {
        Some(piece) => {
            let range = [(CONTENT_RANGE, format!("bytes {first}-{}/{length}", end - 1))];
            (StatusCode::PARTIAL_CONTENT, head, range, piece.to_vec()).into_response()
        }
        None => {
            let range = [(CONTENT_RANGE, format!("bytes */{length}"))];
            (StatusCode::RANGE_NOT_SATISFIABLE, range).into_response()
        }
    })
}

/// Returns the proof of the next transfer; `None` until it is certified.
async fn fetch(node: &NodeClient, query: Query) -> Result<Option<Found>, ClientError> {
    let account = query.account.text(node.kind().await?);
    let page = node.received(&account, Cursor(query.after), 1).await?;
    let Some(transfer) = page.items.first() else { return Ok(None) };
    match node.epoch_proof(transfer.done.id, query.trust).await {
        Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => Ok(None),
        proof => Ok(Some((page.next, proof?.to_bytes().into()))),
    }
}

/// Parses `bytes=FIRST-LAST` and `bytes=FIRST-`. Other ranges get the whole proof (RFC 9110, 14.2).
fn parse_range(range: &str) -> Option<(usize, usize)> {
    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
    Some((first.parse().ok()?, if last.is_empty() { usize::MAX } else { last.parse().ok()? }))
}

/// Passes the refusal of the node on. Status 401 would mean a wrong token of the device.
fn relay(error: &ClientError) -> Response {
    let (status, code, detail) = match error.problem() {
        Some(problem) if matches!(problem.status, 401 | 403) => {
            let detail = "the node shows payments only for a reader token for all content; send \
                          one in the header Weft-Reader-Token";
            (StatusCode::FORBIDDEN, codes::FORBIDDEN, detail.to_owned())
        }
        Some(problem) if !problem.is_transient() => {
            (StatusCode::CONFLICT, &*problem.code, error.to_string())
        }
        _ => (StatusCode::BAD_GATEWAY, "no_node", "the node does not answer; retry".to_owned()),
    };
    problem_text(status, code, &detail, None)
}
