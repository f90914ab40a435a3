//! Follower: the thread by which one index follows the commits and the pruning of a store.

use std::{
    error::Error,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    time::{Duration, Instant},
};

use tokio::{runtime::Handle, sync::watch};
use weft_core::{
    machine::{Archive, Status},
    time::{Span, Time},
    units::CommitIndex,
};
use weft_formats::CLOCK_AHEAD_MAX;
use weft_storage::{
    Store, read_for_client,
    time_index::{IndexError, LedgerPosition, Progress, RowOrder},
};

use super::scan::{Scanned, confirmation_time};
use crate::{node::StartError, supervise};

/// Pause after a sweep, as a multiple of its work: sweeps take at most 5 % of a core.
const SWEEP_PAUSE_FACTOR: u32 = 19;

/// Pause between two lines of the log about an index that is being built.
const REPORT_PAUSE: Duration = Duration::from_secs(30);

/// An index that is derived from commits.
pub(super) trait Indexer: Send + 'static {
    /// State of one pass that removes pruned rows.
    type Sweep: Send;

    /// Name of the thread.
    const NAME: &'static str;

    /// Pause of an index that is up to date. One write then covers several commits.
    const PAUSE: Duration;

    /// Shortest time between the starts of two sweeps.
    const SWEEP_PAUSE: Duration;

    fn progress(&self) -> Result<Option<Progress>, IndexError>;

    /// Runs before each step. `next` is the first position that is not indexed.
    fn prepare(&mut self, _: &dyn Store, _: &Status, _: LedgerPosition) -> IndexResult<()> {
        Ok(())
    }

    /// Indexes a limited part of the ledger. `None` if the store pruned that part meanwhile.
    fn extend(
        &mut self,
        store: &dyn Store,
        next: LedgerPosition,
        last: CommitIndex,
    ) -> IndexResult<Option<Scanned>>;

    /// The rows of the commits below `lowest` have times before `horizon`.
    fn begin_sweep(lowest: CommitIndex, horizon: Time) -> Self::Sweep;

    /// Does one limited step. `None` at the end of the pass.
    fn sweep(&mut self, sweep: Self::Sweep) -> Result<Option<Self::Sweep>, IndexError>;
}

pub(super) type IndexResult<T> = Result<T, Box<dyn Error>>;

/// Progress of a thread, or the cause of its failure.
type IndexState = Result<Coverage, String>;

/// Part of the ledger that an index covers.
#[derive(Clone, Copy, Default)]
pub(crate) struct Coverage {
    /// The last commit that is indexed completely.
    pub(crate) indexed: CommitIndex,
    /// The last commit that is indexed, or waits for a confirmation time.
    pub(crate) examined: CommitIndex,
}

/// The thread of an index, as queries use it.
#[derive(Clone)]
pub(crate) struct Follower {
    state: watch::Receiver<IndexState>,
    wake: SyncSender<()>,
}

impl Follower {
    pub(super) fn start<I: Indexer>(
        indexer: I,
        store: Arc<dyn Store>,
        status: watch::Receiver<Arc<Status>>,
    ) -> Result<(Self, supervise::Ended), StartError> {
        let (wake, woken) = sync_channel(1);
        let (reported, state) = watch::channel(Ok(Coverage::default()));
        let sweeps = SweepSchedule { open: None, lowest: CommitIndex(1), due: Instant::now() };
        let mut thread =
            Thread { indexer, store, status, reported, sweeps, runtime: Handle::current() };
        let ended = supervise::spawn(I::NAME, thread.store.clone(), move || {
            if let Err(error) = thread.run(&woken) {
                let index = I::NAME;
                tracing::error!(%error, index, "indexing stopped; its queries need a restart");
                thread.reported.send_modify(|state| *state = Err(error.to_string()));
            }
            Ok(())
        })?;
        Ok((Self { state, wake }, ended))
    }

    pub(crate) fn state(&self) -> IndexState {
        self.state.borrow().clone()
    }

    /// Completes with the cause of a failure, and never after an orderly end.
    pub(crate) async fn failed(mut self) -> String {
        let failed = self.state.wait_for(Result::is_err).await.map(|state| state.clone());
        match failed {
            Ok(Err(cause)) => cause,
            Ok(Ok(_)) | Err(_) => std::future::pending().await,
        }
    }

    /// Waits until the coverage `is_enough`, or for `patience`. Returns the state at that time.
    pub(crate) async fn wait_for(
        &self,
        is_enough: impl Fn(&Coverage) -> bool,
        patience: Duration,
    ) -> IndexState {
        let is_decided = |state: &IndexState| state.as_ref().map_or(true, &is_enough);
        let mut state = self.state.clone();
        if !is_decided(&state.borrow()) {
            // A full channel wakes the thread as well.
            let _ = self.wake.try_send(());
            if let Ok(Err(_)) = tokio::time::timeout(patience, state.wait_for(is_decided)).await {
                return Err("indexing stopped".to_owned());
            }
        }
        self.state()
    }
}

struct Thread<I: Indexer> {
    indexer: I,
    store: Arc<dyn Store>,
    status: watch::Receiver<Arc<Status>>,
    reported: watch::Sender<IndexState>,
    sweeps: SweepSchedule<I::Sweep>,
    runtime: Handle,
}

struct SweepSchedule<S> {
    open: Option<S>,
    /// Lowest stored commit at the start of the last sweep.
    lowest: CommitIndex,
    /// Earliest start of the next sweep.
    due: Instant,
}

impl<I: Indexer> Thread<I> {
    fn run(&mut self, woken: &Receiver<()>) -> IndexResult<()> {
        let mut next = self.indexer.progress()?.map(|progress| progress.next).unwrap_or_default();
        let mut quiet_since = Instant::now();
        while self.status.has_changed().is_ok() {
            let status = self.status.borrow().clone();
            let last = status.anchor.index;
            self.indexer.prepare(&*self.store, &status, next)?;
            next = next.max(LedgerPosition::new(status.lowest, 0));
            // The commits of the store can have a gap during a state sync.
            let has_work = |next: LedgerPosition| status.sync.is_none() && next.commit() <= last;
            let mut is_deferred = false;
            if has_work(next)
                && let Some(scanned) = self.indexer.extend(&*self.store, next, last)?
            {
                next = scanned.progress.next;
                is_deferred = scanned.is_deferred;
            }
            let indexed = CommitIndex(next.commit().0.saturating_sub(1));
            let examined = if is_deferred { last } else { indexed };
            self.reported.send_modify(|state| *state = Ok(Coverage { indexed, examined }));
            self.sweep(status.lowest)?;
            let is_behind = has_work(next) && !is_deferred;
            if !is_behind || quiet_since.elapsed() >= REPORT_PAUSE {
                quiet_since = Instant::now();
                if is_behind {
                    tracing::info!(index = I::NAME, %indexed, %last, "building an index");
                }
            }
            if is_behind || self.sweeps.open.is_some() {
                continue;
            }
            if woken.recv_timeout(I::PAUSE) == Err(RecvTimeoutError::Disconnected) {
                break;
            }
            self.await_news(&status);
        }
        Ok(())
    }

    /// Blocks until the ledger differs from that of `seen`, or the machine has ended.
    fn await_news(&mut self, seen: &Status) {
        let extent = |status: &Status| (status.lowest, status.anchor.index, status.sync.is_some());
        let news = self.status.wait_for(|status| extent(status) != extent(seen));
        let _ = self.runtime.block_on(news);
    }

    /// Does one step of a sweep, if the store has pruned further commits.
    fn sweep(&mut self, lowest: CommitIndex) -> IndexResult<()> {
        let sweeps = &mut self.sweeps;
        let began = Instant::now();
        if sweeps.open.is_none() && lowest > sweeps.lowest && began >= sweeps.due {
            let confirmed = read_for_client(&*self.store, |store| {
                confirmation_time(store, &Archive::new(store).record(lowest)?)
            })?;
            // A pruned reading can be dated after its commit, so the sweep must reach that far.
            let after = |time| time + CLOCK_AHEAD_MAX + Span::from_millis(1);
            let open = Some(I::begin_sweep(lowest, confirmed.map_or(RowOrder::END.time, after)));
            *sweeps = SweepSchedule { open, lowest, due: began + I::SWEEP_PAUSE };
        }
        if let Some(sweep) = sweeps.open.take() {
            sweeps.open = self.indexer.sweep(sweep)?;
            sweeps.due += began.elapsed() * (1 + SWEEP_PAUSE_FACTOR);
        }
        Ok(())
    }
}
