//! State of the node that all handlers share, and the reads that several of them need.

pub(crate) mod expiries;
mod keys;
pub(super) mod ledger_state;
pub(super) mod retention;

use std::any::Any;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use serde::Deserialize;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Semaphore, broadcast, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;
use weft_api::{Currency, TxStatus};
use weft_core::address::Address;
use weft_core::digest::{BodyId, NodeId, TxId};
use weft_core::genesis::Genesis;
use weft_core::machine::{By, Input, Status, SubmitRefusal};
use weft_core::time::Span;
use weft_core::units::CommitIndex;
use weft_net::Net;
use weft_storage::{Store, read_for_client};

use crate::api::http::problem::{ApiResult, Problem};
use crate::api::services::authenticator::Authenticator;
use crate::api::services::authenticity::ListFilter;
use crate::api::services::body_locks::BodyLocks;
use crate::api::services::final_bodies::FinalBodies;
use crate::api::services::market::MarketServices;
use crate::api::services::market_token::MarketToken;
use crate::api::services::operator::OperatorAuth;
use crate::api::services::private_series::PrivateSeries;
use crate::api::services::proof_of_work::WorkPool;
use crate::api::services::quota::Quota;
use crate::api::services::visitors::VisitorBudget;
use crate::api::views::tx_status::{AsOf, lacks_compute_budget};
use crate::buyer::Buyer;
use crate::clock::{Clock, WallClock};
use crate::ops::config::{ApiConfig, HistoryUrl, MachineConfig};
use crate::ops::health::{COMMIT_PAUSE_MAX, SITE_COMMIT_PAUSE_MAX, StopCause};
use crate::ops::metrics::Metrics;
use crate::ops::retention::DiskMonitor;
use crate::pipeline::activity::MachineActivity;
use crate::pipeline::checks::Checks;
use crate::pipeline::feed::{Feed, Finality};
use crate::pipeline::indexer::IndexHandle;
use crate::pipeline::queue::Queue;
use crate::pipeline::split_link::SplitLink;
use crate::pipeline::submit::Submitter;
use crate::recent::Recent;
use crate::stop::StopSignal;

/// State of the node that the handlers read.
pub(crate) struct Api {
    pub(crate) own: NodeId,
    pub(crate) genesis: Genesis,
    /// The protocol to which the validators upgrade epoch 0.
    pub(crate) start_protocol: u16,
    pub(crate) config: ApiConfig,
    /// The setting `api.open_offers`.
    pub(crate) opens_offers: bool,
    pub(crate) currency: Currency,
    pub(crate) machine: MachineConfig,
    pub(crate) index: IndexHandle,
    pub(crate) checks: Arc<Checks>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) net: Arc<Net>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) status: watch::Receiver<Arc<Status>>,
    pub(crate) submitter: Submitter,
    pub(crate) split: SplitLink,
    pub(crate) queue: Arc<Queue<Input>>,
    pub(crate) activity: Arc<MachineActivity>,
    pub(crate) disk: Arc<DiskMonitor>,
    /// Measures durations.
    pub(crate) clock: Clock,
    /// Gives the times in answers, and decides about expiries.
    pub(crate) wall: Arc<WallClock>,
    pub(crate) expiries: expiries::Expiries,
    pub(crate) started: Instant,
    /// Synced transactions that the store had lost when it was opened.
    pub(crate) lost: u64,
    pub(crate) authenticator: Authenticator,
    pub(crate) operator: OperatorAuth,
    pub(crate) quota: Quota,
    pub(crate) visitor_budget: VisitorBudget,
    pub(crate) work_pool: WorkPool,
    pub(crate) body_locks: BodyLocks,
    pub(crate) lists: Arc<ListFilter>,
    pub(crate) final_bodies: Arc<FinalBodies>,
    /// Transactions that registered accounts through this API.
    pub(crate) registrations: Recent<Address, TxId>,
    /// Requests that wait for the admission of one transaction. Each occupies a connection.
    pub(crate) posts: Semaphore,
    pub(crate) subscribers: Arc<Semaphore>,
    /// Turns of the queries for series.
    pub(crate) series_queries: Arc<Semaphore>,
    pub(crate) private_series: Arc<PrivateSeries>,
    /// Empty unless the node is part of a site.
    pub(crate) site_owner: Arc<OnceLock<Address>>,
    /// Permits of the downloads that may read far ahead.
    pub(crate) wide_downloads: Arc<Semaphore>,
    pub(crate) history_reads: Arc<Semaphore>,
    /// Tables that contain pruned data.
    pub(crate) history: Option<HistoryUrl>,
    pub(crate) buyer: Option<Arc<dyn Buyer>>,
    /// The token of the applications for which the node buys; `None` without a paying account.
    pub(crate) market_token: Option<MarketToken>,
    /// The setting `market.exposed`.
    pub(crate) exposes_purchases: bool,
    pub(crate) market: Arc<MarketServices>,
    /// Set when the node accepts no more requests.
    pub(crate) stopping: StopSignal,
    /// Cause of the end of the node, once it has stopped.
    pub(crate) cause: watch::Receiver<Option<StopCause>>,
}

/// Shared state of all handlers.
pub(crate) type SharedApi = Arc<Api>;

/// Longest wait for the rounds after a rest. Without a quorum, the answer shows the old commit.
const WAKE_TIME_MAX: Duration = Duration::from_secs(2);

type BoxedRead = Box<dyn FnOnce(&dyn Store) -> Box<dyn Any + Send> + Send>;

impl Api {
    /// Returns an error while a snapshot is being applied: parts of the ledger are from different
    /// commits.
    pub(super) fn whole_ledger(&self) -> ApiResult<()> {
        if self.status.borrow().sync.is_some_and(|sync| sync.by == By::Snapshot) {
            return Err(SubmitRefusal::Behind.into());
        }
        Ok(())
    }

    /// Fails at a node that has stopped at a second history. The status is that of a passing fault,
    /// so that a gateway keeps its readings, and a client turns to its next node.
    pub(super) fn require_one_history(&self) -> ApiResult<()> {
        let second = self.submitter.status.borrow().witness.second_history;
        let Some(history) = second.filter(|history| history.is_stopped) else { return Ok(()) };
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Err(Problem::new(status, "second_history", crate::ops::history::describe(&history)))
    }

    /// Keeps the node of a site at its usual rate for some seconds. Other nodes never rest.
    pub(crate) fn wake(&self) {
        if self.site_owner.get().is_some() {
            self.activity.request_wake();
            self.queue.wake_with(Input::Tick);
        }
    }

    /// Wakes the node, and waits until the time of its newest commit lags no more than usual.
    pub(crate) async fn await_current_time(&self) {
        self.wake();
        let mut submissions = self.submitter.status.clone();
        let is_current = submissions.wait_for(|status| !status.rest.is_time_old);
        let _ = tokio::time::timeout(WAKE_TIME_MAX, is_current).await;
    }

    /// Longest time between two commits of a working committee.
    pub(crate) fn commit_pause_max(&self) -> Span {
        if self.site_owner.get().is_some() { SITE_COMMIT_PAUSE_MAX } else { COMMIT_PAUSE_MAX }
    }

    /// The last commit of this node.
    pub(super) fn committed(&self) -> CommitIndex {
        self.status.borrow().anchor.index
    }

    /// The last certified commit of this node.
    pub(super) fn certified(&self) -> CommitIndex {
        self.status.borrow().certified
    }

    /// The last commit that this node pruned or never fetched; `None` for a complete history.
    pub(super) fn pruned_at(&self) -> Option<u64> {
        let last = self.status.borrow().lowest.0.saturating_sub(1);
        (last > 0).then_some(last)
    }

    /// The error for a missing resource. Names pruning as a possible cause.
    pub(super) fn absent(&self, what: &str) -> Problem {
        let Some(pruned) = self.pruned_at() else {
            return Problem::not_found(format!(
                "no {what} here; another node may have it, or it has not arrived yet"
            ));
        };
        let detail = format!(
            "no {what} here: pruned at commit {pruned}; if it is older, ask an archive node, else \
             it may not have arrived yet"
        );
        self.pruned_problem(StatusCode::NOT_FOUND, detail)
    }

    /// Progress of finality.
    pub(super) fn as_of(&self) -> AsOf {
        let status = self.status.borrow();
        AsOf { certified: status.certified, round: status.anchor.round }
    }

    /// Parses an address of this network.
    pub(super) fn address(&self, text: &str) -> ApiResult<Address> {
        Address::parse(text, self.genesis.kind).map_err(Problem::address)
    }

    /// Reads the store on a blocking thread. A failed read ends this request alone.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Store) -> T + Send + 'static,
    ) -> ApiResult<T> {
        let answer = self.read_boxed(Box::new(|store| Box::new(read(store)))).await?;
        Ok(*answer.downcast().expect("the answer has the type that `read` returns"))
    }

    /// Waits until a body has its outcome, needs another attachment, or the deadline passes.
    /// Returns its status.
    pub(crate) async fn await_outcome(
        &self,
        body: BodyId,
        finals: &mut FinalityWait,
    ) -> ApiResult<TxStatus> {
        loop {
            let as_of = self.as_of();
            let tx_status = self.read(move |store| {
                let attachments = store.attachments(&body);
                (!attachments.is_empty(), as_of.body_status(store, &attachments))
            });
            let (is_here, tx_status) = tx_status.await?;
            // The node attaches a body again that lacked compute budget.
            let needs_client = tx_status.needs_attachment() && !lacks_compute_budget(&tx_status);
            let done = !is_here || tx_status.is_settled() || needs_client;
            if done || finals.next(&body).await.is_none() {
                return Ok(tx_status);
            }
        }
    }

    /// Not generic, because each type of task would get its own copy of tokio's task code.
    async fn read_boxed(&self, read: BoxedRead) -> ApiResult<Box<dyn Any + Send>> {
        let store = self.checks.store.clone();
        let done = spawn_blocking(move || read_for_client(&*store, read));
        let answer = done.await.map_err(|_| Problem::stopping())?;
        answer.map_err(|error| {
            let detail = self.describe_failure(error.to_string());
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "store", detail)
        })
    }

    /// Corrects the next step in the `text` of a failure: after a full disk, a site needs nobody to
    /// start it again.
    pub(crate) fn describe_failure(&self, text: String) -> String {
        match text.strip_suffix(", and start again") {
            Some(text) if self.disk.usage().policy.is_site => {
                format!("{text}, and the site continues by itself")
            }
            _ => text,
        }
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(crate) struct WaitParams {
    /// `attached` (default): respond once the body is on disk. `committed`: respond once the body
    /// has an outcome, or without one after some 20 s.
    #[cfg_attr(test, param(inline))]
    pub(crate) wait: Option<Wait>,
}

/// The state to wait for.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Wait {
    /// Stored on disk at this node.
    Attached,
    /// Ordered by a commit, with an outcome.
    Committed,
}

/// A subscription to finality events, and the deadline of the wait.
pub(crate) struct FinalityWait {
    events: broadcast::Receiver<Finality>,
    until: Instant,
}

impl FinalityWait {
    /// Starts the wait if the client asked for an outcome.
    pub(crate) fn begin(api: &Api, wait: Option<Wait>) -> Option<Self> {
        let patience = Duration::from_millis(api.config.submit_timeout_ms);
        let wanted = wait == Some(Wait::Committed);
        wanted.then(|| Self { events: api.feed.finality(), until: Instant::now() + patience })
    }

    /// Waits for an event that may concern `body`. Returns `None` after the deadline.
    async fn next(&mut self, body: &BodyId) -> Option<()> {
        loop {
            let event = timeout_at(self.until.into(), self.events.recv()).await.ok()?;
            match event {
                Ok(Finality::Committed { leaves, .. }) => {
                    if leaves.iter().any(|leaf| leaf.body == *body) {
                        return Some(());
                    }
                }
                Ok(Finality::Stale(_)) | Err(RecvError::Lagged(_)) => return Some(()),
                Err(RecvError::Closed) => return None,
            }
        }
    }
}
