//! State of the node that all handlers share, and the reads that several of them need.

pub(crate) mod expiries;
mod keys;
pub(super) mod ledger_state;
pub(super) mod retention;
pub(super) mod wait;

use std::{
    any::Any,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use axum::http::StatusCode;
use tokio::{
    sync::{Semaphore, watch},
    task::spawn_blocking,
};
use weft_client::host::Currency;
use weft_core::{
    address::Address,
    digest::{NodeId, TxId},
    genesis::Genesis,
    machine::{By, Input, Status, SubmitRefusal},
    time::Span,
    units::CommitIndex,
};
use weft_net::Net;
use weft_storage::{Store, read_for_client};

use crate::{
    api::{
        http::problem::{ApiResult, Problem},
        services::{
            authenticator::Authenticator, authenticity::ListFilter, body_locks::BodyLocks,
            final_bodies::FinalBodies, market::MarketServices, operator::OperatorAuth,
            private_series::PrivateSeries, proof_of_work::WorkPool, purchases::Purchases,
            quota::Quota, visitors::VisitorBudget,
        },
        views::tx_status::AsOf,
    },
    clock::{Clock, WallClock},
    ops::{
        config::{ApiConfig, HistoryUrl, MachineConfig},
        health::{COMMIT_PAUSE_MAX, SITE_COMMIT_PAUSE_MAX, StopCause},
        metrics::Metrics,
        retention::DiskMonitor,
    },
    pipeline::{
        activity::MachineActivity, checks::Checks, feed::Feed, indexer::IndexHandle, queue::Queue,
        split_link::SplitLink, submit::Submitter,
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
    /// Purchases of streams for local applications.
    pub(crate) purchases: Arc<Purchases>,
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
        Address::parse(text, self.genesis.kind)
            .map_err(|error| Problem::parameter(error.to_string()))
    }

    /// Reads the store on a blocking thread. A failed read ends this request alone.
    pub(crate) async fn read<T: Send + 'static>(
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
