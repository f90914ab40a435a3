//! Live view of the DAG: a sampled stream of a few events per second, whatever the throughput.
//!
//! A drawing of a thousand vertices per second is unreadable and overloads the browser. Each client
//! therefore receives a sample at the rate that it requests, which prefers vertices with visible
//! parents, and the exact totals.
//!
//! Invariant: the size of an event is bounded by the requested rate, by the requested number of
//! stored transactions and by the vertices sent before. The stream cannot be resumed.

mod sample;
mod stored;
mod watcher;

use axum::{
    extract::State,
    response::{
        Sse,
        sse::{Event, KeepAlive},
    },
};
use futures_util::{Stream, stream};
use serde::{Deserialize, Serialize};
use weft_core::digest::TxId;
use weft_routes::{audiences::WHOLE_LEDGER, routes};

use self::watcher::Watcher;
use super::Routes;
use crate::api::{
    context::SharedApi,
    http::{
        params::Params,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
};

/// Maximum rate that a client can request, in vertices per second.
pub(crate) const RATE_MAX: u32 = 200;
/// Default rate in vertices per second.
const RATE_DEFAULT: u32 = 60;
/// Maximum number of stored transactions that a client can request.
const RECENT_MAX: usize = 200;

pub(super) fn routes() -> Routes {
    routes! {
        tag "events";

        /// Streams the growing DAG: four events per second of kind `beat`, each with a sample of
        /// the new transactions and exact totals. Starts with the present, or with `recent` stored
        /// transactions, and cannot be resumed.
        get "/v1/dag" => dag, Rule::content(&WHOLE_LEDGER), (
            params(DagParams),
            responses(
                (status = 200, body = Update, content_type = "text/event-stream"),
                (status = 400, body = Problem),
                (status = 503, body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct DagParams {
    /// Maximum number of vertices per second, 1 to 200. Default 60.
    rate: Option<String>,
    /// Number of newest stored transactions in the first event, 0 to 200. Default 0. The totals
    /// exclude them. Their `at` is the ledger time of their commit, or the present without one.
    recent: Option<String>,
}

/// Changes since the previous event.
#[derive(Debug, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Beat))]
struct Update {
    /// Clock of this node, in ms since the Unix epoch.
    at: u64,
    /// Number of attached transactions, sampled or not.
    attached: u64,
    /// Number of transactions ordered by commits, sampled or not.
    ordered: u64,
    /// Number of ordered transactions without effect.
    rejected: u64,
    /// Number of events that the client was too slow to receive; the totals exclude them.
    missed: u64,
    /// New vertices in the sample.
    vertices: Vec<Vertex>,
    /// Vertices that got their first child and are no longer tips.
    approved: Vec<u64>,
    /// Vertices that were ordered by a commit.
    settled: Vec<OrderedVertex>,
    /// Vertices that no leader can order any more.
    stale: Vec<u64>,
    /// Checkpoints that led to commits.
    checkpoints: Vec<CheckpointView>,
}

/// Transaction in the sample.
#[derive(Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Vertex {
    /// Number that other fields refer to: the position at this node.
    number: u64,
    /// Transaction id.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: TxId,
    /// Numbers of the parents in the sample.
    parents: Vec<u64>,
    /// Address of the issuer. Empty, with the kind `foreign`, if the signing key is not in force.
    issuer: String,
    /// Kind of the payload, as in `content.kind` of a transaction, such as `data` or `bundle`.
    kind: &'static str,
    /// Stream name, if the transaction is a reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<String>,
    /// Time of the attachment, in ms since the Unix epoch.
    at: u64,
}

/// Vertex that was ordered by a commit.
#[derive(Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Settled))]
struct OrderedVertex {
    /// Number of the vertex.
    number: u64,
    /// Outcome: `applied`, or the reason why the transaction has no effect.
    outcome: &'static str,
}

/// Checkpoint that led to a commit.
#[derive(Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = CheckpointShown))]
struct CheckpointView {
    /// Index of the commit.
    commit: u64,
    /// Round of the checkpoint.
    round: u64,
    /// Committee index of the leader.
    leader: u16,
    /// Time of the commit at this node, in ms since the Unix epoch.
    at: u64,
    /// Number of transactions ordered by the commit.
    ordered: u64,
}

async fn dag(
    State(api): State<SharedApi>,
    Params(query): Params<DagParams>,
) -> ApiResult<Sse<impl Stream<Item = Result<Event, !>> + Send>> {
    let rate = rate(query.rate.as_deref())?;
    let recent = recent(query.recent.as_deref())?;
    let slot = api.subscribers.clone().try_acquire_owned();
    let slot = slot.map_err(|_| Problem::busy("too many open event streams"))?;
    // Subscribes before it reads the store, so that no transaction is missed.
    let mut watcher = Watcher::new(api.clone(), rate, slot);
    if recent > 0 {
        let as_of = api.as_of();
        watcher.replay(&api.read(move |store| stored::newest(store, recent, as_of)).await?);
    }
    let beats = stream::unfold(watcher, |mut watcher| async move {
        let beat = watcher.next_beat().await?;
        // Encoding numbers and strings cannot fail.
        let event = Event::default().event("beat").json_data(beat).unwrap_or_default();
        Some((Ok(event), watcher))
    });
    Ok(Sse::new(beats).keep_alive(KeepAlive::new()))
}

fn rate(text: Option<&str>) -> ApiResult<u32> {
    let Some(text) = text else { return Ok(RATE_DEFAULT) };
    let rate = text.parse().ok().filter(|rate| (1..=RATE_MAX).contains(rate));
    rate.ok_or_else(|| Problem::parameter(format!("rate must be 1 to {RATE_MAX}")))
}

fn recent(text: Option<&str>) -> ApiResult<usize> {
    let Some(text) = text else { return Ok(0) };
    let count = text.parse().ok().filter(|count| *count <= RECENT_MAX);
    count.ok_or_else(|| {
        Problem::parameter(format!("recent must be 0 to {RECENT_MAX}, not {text:?}"))
    })
}
