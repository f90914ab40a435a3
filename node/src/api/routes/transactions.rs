//! Queries of the store: tips, transactions and bodies.

use std::collections::BTreeSet;

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, HeaderValue, header},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use weft_api::{BodyPosition, LogLine, LogPage, TipsAnswer, TxDetails};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, TxId},
    machine::{Archive, LogEntry, SubmitRefusal},
    tx::Transaction,
    units::CommitIndex,
};
use weft_routes::{
    audiences::{PURCHASES, WHOLE_LEDGER},
    routes,
};
use weft_storage::Store;

use super::Routes;
use crate::api::context::{Api, FinalityWait, SharedApi, WaitParams};
use crate::api::http::params::{Cursor, Paging, Params, Segment, page};
use crate::api::http::problem::{ApiResult, Problem};
use crate::api::middleware::classes::Rule;
use crate::api::services::authenticity::{authenticate, stored_body};
use crate::api::services::members::{Located, locate_body, locate_transaction};
use crate::api::services::pruned::{is_body_pruned, is_transaction_pruned};
use crate::api::services::reader::Reader;
use crate::api::services::visitors::AtSite;
use crate::api::views::{describe_transaction, redact};

const OCTETS: &str = "application/octet-stream";

pub(super) fn routes() -> Routes {
    routes! {
        tag "query";

        /// Returns tips and network parameters for new transactions.
        get "/v1/tips" => tips, Rule::public(&PURCHASES), (
            responses((status = 200, body = TipsAnswer), (status = 503, body = Problem)),
        );

        /// Lists the transaction log of this node in ascending order.
        get "/v1/transactions" => log, Rule::content(&WHOLE_LEDGER), (
            params(Paging),
            responses((status = 200, body = LogPage), (status = 400, body = Problem)),
        );

        /// Returns a transaction as JSON or as bytes (`raw=1`, or `Accept:
        /// application/octet-stream`). The id of a member of a bundle gives that reading as JSON,
        /// and the bytes of the whole bundle.
        get "/v1/transactions/{id}" => transaction, Rule::redacted(&PURCHASES), (
            params(TransactionParams, ("id" = String, Path)),
            responses(
                (
                    status = 200,
                    content(
                        (TxDetails = "application/json"),
                        (Vec<u8> = "application/octet-stream"),
                    ),
                ),
                (status = 400, body = Problem),
                (status = 401, body = Problem),
                (status = 403, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Returns the first attachment of a body with the ids of all attachments and the status of
        /// the body. At a node with reader tokens, only a token for all content gets more than ids,
        /// expiry and status: otherwise `content.kind` is `withheld`, and the other fields are
        /// empty. The id of a member of a bundle gives that reading.
        get "/v1/bodies/{id}" => body, Rule::redacted(&PURCHASES), (
            params(WaitParams, ("id" = String, Path)),
            responses(
                (status = 200, body = TxDetails),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

async fn tips(
    State(api): State<SharedApi>,
    site: Option<Extension<AtSite>>,
) -> ApiResult<Json<TipsAnswer>> {
    let status = api.status.borrow().clone();
    if status.sync.is_some() {
        // The network would never order a transaction attached to outdated tips.
        return Err(SubmitRefusal::Behind.into());
    }
    let params = &status.epoch.anchor_config.params;
    let mut answer = TipsAnswer::new(status.tips.clone(), status.anchor, params, &api.genesis);
    answer.site = site.is_some();
    Ok(Json(answer))
}

async fn log(
    State(api): State<SharedApi>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<LogPage>> {
    let (after, limit) = paging.read()?;
    let entries = api.read(move |store| store.log(after.begin(), limit)).await?;
    let line = |entry: &LogEntry| {
        Some(LogLine { cursor: Cursor::of(entry.position).into(), id: entry.id, body: entry.body })
    };
    let (transactions, next) = page(&entries, after, |last| Cursor::of(last.position), line);
    Ok(Json(LogPage { transactions, next: next.into() }))
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct TransactionParams {
    /// Returns the bytes instead of JSON if set to 1.
    raw: Option<String>,
}

async fn transaction(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Segment(id): Segment<TxId>,
    Params(query): Params<TransactionParams>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let as_of = api.as_of();
    let found = api.read(move |store| {
        let Located { id, member } = locate_transaction(store, id)?;
        let entry = store.entry(&id)?;
        let bytes = store.transaction(&id)?;
        if is_transaction_pruned(store, &id) {
            return None;
        }
        Some((entry, bytes, member, as_of.tx_status(store, &id), is_authentic(store, &entry)))
    });
    let absent = || api.absent(&format!("transaction {id}"));
    let Some((entry, bytes, member, tx_status, authentic)) = found.await? else {
        return reader.require_all().and(Err(absent()));
    };
    let tx = Transaction::from_shared(&bytes).map_err(|_| unreadable())?;
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let raw = matches!(query.raw.as_deref(), Some("1" | "true"));
    if raw || accept.is_some_and(|accept| accept.contains(OCTETS)) {
        if let Err(refusal) = reader.require_all()
            && !api.is_open_to_buyers(&tx.body, None).await?
        {
            return Err(if tx_status.needs_attachment() { resubmit() } else { refusal });
        }
        let octets = [(header::CONTENT_TYPE, HeaderValue::from_static(OCTETS))];
        return Ok((octets, bytes).into_response());
    }
    let described =
        describe_transaction(&entry, &tx, member, api.genesis.kind, tx_status, authentic)
            .ok_or_else(unreadable)?;
    match reader.require_all() {
        Ok(()) => Ok(Json(described).into_response()),
        // A new account attaches to its registration until the registration is ordered.
        Err(_) if described.sequence == 0 => Ok(Json(redact(described)).into_response()),
        Err(refusal) => Err(refusal),
    }
}

/// Refuses the bytes of a body that needs another attachment. Gateways of all versions submit their
/// own copy after a 404.
fn resubmit() -> Problem {
    Problem::not_found("the body needs another attachment and is withheld; submit it again")
}

async fn body(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Segment(id): Segment<BodyId>,
    Params(WaitParams { wait }): Params<WaitParams>,
) -> ApiResult<Json<TxDetails>> {
    let absent = || api.absent(&format!("body {id}"));
    let located = api.read(move |store| locate_body(store, id));
    let Located { id, member } = located.await?.ok_or_else(absent)?;
    if let Some(mut finals) = FinalityWait::begin(&api, wait) {
        api.await_outcome(id, &mut finals).await?;
    }
    let as_of = api.as_of();
    let found = api.read(move |store| {
        let attachments = shown_attachments(store, &id)?;
        let first = attachments.first()?;
        let tx_status = as_of.body_status(store, &attachments);
        let entry = store.entry(first)?;
        let bytes = store.transaction(first)?;
        Some((entry, bytes, attachments, tx_status, is_authentic(store, &entry)))
    });
    let (entry, bytes, attachments, tx_status, authentic) = found.await?.ok_or_else(absent)?;
    let tx = Transaction::from_shared(&bytes).map_err(|_| unreadable())?;
    let described =
        describe_transaction(&entry, &tx, member, api.genesis.kind, tx_status, authentic)
            .ok_or_else(unreadable)?;
    let described = if reader.reads_all() { described } else { redact(described) };
    let attachments = attachments.iter().map(|id| id.member(member)).collect();
    Ok(Json(TxDetails { attachments, ..described }))
}

/// The attachments of a body; `None` if the node has pruned it.
fn shown_attachments(store: &dyn Store, id: &BodyId) -> Option<Vec<TxId>> {
    let attachments = store.attachments(id);
    let archive = Archive::new(store);
    if attachments.iter().all(|id| archive.is_below(id)) || is_body_pruned(store, id) {
        return None;
    }
    Some(attachments)
}

impl Api {
    /// The position of each body, as [`body`] and the route of its commit state it.
    pub(crate) async fn body_positions(
        &self,
        bodies: BTreeSet<BodyId>,
    ) -> ApiResult<Vec<BodyPosition>> {
        let as_of = self.as_of();
        let find = move |store: &dyn Store, body| {
            let Located { id, member } = locate_body(store, body)?;
            let attachments = shown_attachments(store, &id)?;
            let entry = store.entry(attachments.first()?)?;
            let status = as_of.body_status(store, &attachments);
            let record = status.commit.and_then(|it| Archive::new(store).record(CommitIndex(it)));
            Some(BodyPosition {
                id: entry.id.member(member),
                body,
                cursor: Cursor::of(entry.position).into(),
                sequence: stored_body(store, &entry)?.body.sequence.0,
                commit: status.commit.unwrap_or(0),
                leaf: status.leaf.unwrap_or(0),
                committed: record.map_or(0, |record| record.time.as_millis()),
            })
        };
        self.read(move |store| {
            let unknown = |body| BodyPosition { body, ..BodyPosition::UNKNOWN };
            bodies.into_iter().map(|id| find(store, id).unwrap_or_else(|| unknown(id))).collect()
        })
        .await
    }
}

fn is_authentic(store: &dyn Store, entry: &LogEntry) -> bool {
    stored_body(store, entry)
        .is_some_and(|sealed| authenticate(store, &entry.body, &sealed.body).is_some())
}

fn unreadable() -> Problem {
    let status = axum::http::StatusCode::INTERNAL_SERVER_ERROR;
    let detail = "the store contains an invalid transaction; check the disk and report this";
    Problem::new(status, "store", detail)
}
