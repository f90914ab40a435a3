//! HTTP API, version 1.
//!
//! Queries read snapshots of the store and the published status; no query reaches the machine.
//! Every error is a problem document (RFC 9457) with a cause and a next step.
//!
//! Each route needs a class in [`access`], which decides on the reader token that the route needs.

pub(crate) mod access;
mod agreements;
mod authenticity;
pub(crate) mod body_locks;
mod cors;
mod dag;
mod devices;
#[cfg(test)]
mod document;
pub(crate) mod events;
mod evidence;
mod explorer;
pub(crate) mod first_upgrade;
mod genesis;
mod history;
pub(crate) mod history_feed;
mod keys;
mod ledger;
mod ledger_state;
mod live;
mod market;
pub(crate) mod network;
pub(crate) mod params;
mod probes;
pub(crate) mod problem;
pub(crate) mod proof_of_work;
mod proofs;
pub(crate) mod pruned;
pub(crate) mod purchases;
mod query;
pub(crate) mod quota;
mod readings;
pub(crate) mod reattach;
mod resume;
mod retention;
mod routing;
pub(crate) mod serve;
mod state;
mod status_history;
mod submit;
mod tx_status;
mod views;
mod wait;

use std::{
    any::Any,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::{MatchedPath, Request, State},
    http::{
        HeaderName, HeaderValue, StatusCode,
        header::{CONTENT_TYPE, LINK},
    },
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::get,
};
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
    time::timeout,
};
use weft_core::{
    address::Address,
    digest::{NodeId, TxId},
    genesis::Genesis,
    machine::{Input, Status},
};
use weft_net::Net;
use weft_storage::{Store, read_for_client};

use self::problem::{ApiResult, Problem, PrunedData};
use crate::{
    api::{body_locks::BodyLocks, proof_of_work::WorkPool, purchases::Purchases, quota::Quota},
    clock::Clock,
    ops::{
        config::{ApiConfig, HistoryUrl, MachineConfig},
        health::StopCause,
        metrics::Metrics,
        retention::DiskMonitor,
    },
    pipeline::{
        checks::Checks, feed::Feed, indexer::IndexHandle, queue::Queue, run::MachineActivity,
        submit::Submitter,
    },
    recent::Recent,
    stop::StopSignal,
};

/// State of the node that the handlers read.
pub(crate) struct Api {
    pub(crate) own: NodeId,
    pub(crate) genesis: Genesis,
    /// The protocol to which the validators upgrade epoch 0.
    pub(crate) start_protocol: u16,
    pub(crate) config: ApiConfig,
    pub(crate) machine: MachineConfig,
    pub(crate) index: IndexHandle,
    pub(crate) checks: Arc<Checks>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) net: Arc<Net>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) status: watch::Receiver<Arc<Status>>,
    pub(crate) submitter: Submitter,
    pub(crate) queue: Arc<Queue<Input>>,
    pub(crate) activity: Arc<MachineActivity>,
    pub(crate) disk: Arc<DiskMonitor>,
    pub(crate) clock: Clock,
    pub(crate) started: Instant,
    /// Synced transactions that the store had lost when it was opened.
    pub(crate) lost: u64,
    pub(crate) authenticator: access::Authenticator,
    pub(crate) operator: network::recovery::OperatorAuth,
    pub(crate) quota: Quota,
    pub(crate) work_pool: WorkPool,
    pub(crate) body_locks: BodyLocks,
    pub(crate) lists: Arc<authenticity::ListFilter>,
    /// Transactions that registered accounts through this API.
    pub(crate) registrations: Recent<Address, TxId>,
    pub(crate) subscribers: Arc<Semaphore>,
    pub(crate) history_reads: Arc<Semaphore>,
    /// Tables that contain pruned data.
    pub(crate) history: Option<HistoryUrl>,
    /// Purchases of streams for local applications.
    pub(crate) purchases: Arc<Purchases>,
    /// Set when the node accepts no more requests.
    pub(crate) stopping: StopSignal,
    /// Cause of the end of the node, once it has stopped.
    pub(crate) cause: watch::Receiver<Option<StopCause>>,
}

/// Shared state of all handlers.
pub(crate) type SharedApi = Arc<Api>;

type BoxedRead = Box<dyn FnOnce(&dyn Store) -> Box<dyn Any + Send> + Send>;

impl Api {
    /// Reads the store on a blocking thread. A failed read ends this request alone.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Store) -> T + Send + 'static,
    ) -> ApiResult<T> {
        let answer = self.read_boxed(Box::new(|store| Box::new(read(store)))).await?;
        Ok(*answer.downcast().expect("the answer has the type that `read` returns"))
    }

    /// Not generic, because each type of task would get its own copy of tokio's task code.
    async fn read_boxed(&self, read: BoxedRead) -> ApiResult<Box<dyn Any + Send>> {
        let store = self.checks.store.clone();
        let done = spawn_blocking(move || read_for_client(&*store, read));
        let answer = done.await.map_err(|_| Problem::stopping())?;
        answer.map_err(|error| {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "store", error.to_string())
        })
    }
}

/// The OpenAPI document, which `cargo xtask reference` writes.
const OPENAPI: &str = include_str!("openapi.json");

/// Creates the router of the API and the explorer.
pub(crate) fn router(api: SharedApi) -> Router {
    let router = Router::new()
        .merge(routes())
        .route("/openapi.json", get(async || ([(CONTENT_TYPE, "application/json")], OPENAPI)))
        .merge(explorer::routes())
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(middleware::from_fn_with_state(api.clone(), access::authorize))
        .layer(middleware::from_fn_with_state(api.clone(), guard))
        .layer(middleware::from_fn_with_state(api.clone(), cors::allow_origins))
        .with_state(api);
    // A layer of the inner router would run after the route is selected.
    Router::new()
        .fallback_service(router)
        .layer(middleware::map_request(readings::encode_stream_name))
}

/// The routes of the OpenAPI document.
fn routes() -> routing::Routes {
    submit::routes()
        .merge(query::routes())
        .merge(readings::routes())
        .merge(ledger::routes())
        .merge(proofs::routes())
        .merge(network::routes())
        .merge(history::routes())
        .merge(history_feed::routes())
        .merge(keys::routes())
        .merge(market::routes())
        .merge(devices::routes())
        .merge(agreements::routes())
        .merge(live::routes())
        .merge(evidence::routes())
        .merge(access::routes())
        .merge(events::routes())
        .merge(dag::routes())
        .merge(genesis::routes())
        .merge(state::routes())
        .merge(probes::routes())
        .merge(status_history::routes())
}

/// Tells nginx to forward event streams without buffering.
const UNBUFFERED: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Counts each response and enforces the timeout. Event streams have responded long before it.
async fn guard(State(api): State<SharedApi>, request: Request, next: Next) -> Response {
    let matched = request.extensions().get::<MatchedPath>();
    let route = matched.map_or("unknown", MatchedPath::as_str).to_owned();
    let limit = Duration::from_millis(api.config.request_timeout_ms);
    let mut response = timeout(limit, next.run(request)).await.unwrap_or_else(|_| {
        let detail = "the request timed out; its effect may still take place";
        Problem::timeout(detail).into_response()
    });
    api.metrics.request(&route, response.status().as_u16());
    if is_event_stream(&response) {
        // By default, nginx would delay events until its buffer is full.
        response.headers_mut().insert(UNBUFFERED, HeaderValue::from_static("no"));
    }
    if let Some(url) = &api.history
        && response.extensions().get::<PrunedData>().is_some()
        && let Ok(link) = HeaderValue::try_from(format!("<{url}>; rel=\"archives\""))
    {
        response.headers_mut().insert(LINK, link);
    }
    response
}

fn is_event_stream(response: &Response) -> bool {
    response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream")
}

async fn unknown_path() -> Problem {
    Problem::not_found("unknown path; GET /openapi.json lists the API, / is the explorer")
}

async fn wrong_method() -> Problem {
    let detail = "method not allowed for this path; GET /openapi.json lists the methods";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method", detail)
}
