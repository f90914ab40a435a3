//! Indexer thread: follows the commits of the store and maintains the indexes of times and names.
//!
//! New commits, a store without an index and a state sync take the same path: the thread continues
//! at the progress of the index. Consensus never waits for this thread.
//!
//! Invariant: a query answers only from an index that contains every commit that the node had
//! before the query. The exception is the last two rounds, while a reading in those rounds needs
//! its confirmation time. After a failure, queries by time report the cause and the node continues.

mod names;
mod scan;

use std::{
    error::Error,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    time::{Duration, Instant},
};

use tokio::sync::watch;
use weft_core::{
    machine::{Archive, Status},
    time::Span,
    units::CommitIndex,
};
use weft_formats::CLOCK_AHEAD_MAX;
use weft_storage::{
    Store, read_for_client,
    time_index::{LedgerPosition, RowOrder, Sweep, TimeIndex},
};

pub(crate) use self::{names::NameIndex, scan::confirmation_time};
use crate::{node::StartError, supervise};

/// Pause of an index that is up to date. One write then covers several commits.
const PAUSE: Duration = Duration::from_millis(200);

/// Number of rows that one step of a sweep scans.
const SWEPT_AT_ONCE: usize = 4_096;

/// Pause after a sweep, as a multiple of its work: sweeps take at most 5 % of a core.
const SWEEP_PAUSE_FACTOR: u32 = 19;

/// Progress of the thread, or the cause of its failure.
type IndexState = Result<Coverage, String>;

/// Part of the ledger that the index covers.
#[derive(Clone, Copy, Default)]
pub(crate) struct Coverage {
    /// The last commit that is indexed completely.
    pub(crate) indexed: CommitIndex,
    /// The last commit that is indexed, or waits for a confirmation time.
    pub(crate) examined: CommitIndex,
}

/// The index as queries use it.
#[derive(Clone)]
pub(crate) struct IndexHandle {
    pub(crate) index: Arc<TimeIndex>,
    pub(crate) names: Arc<NameIndex>,
    state: watch::Receiver<IndexState>,
    wake: SyncSender<()>,
}

impl IndexHandle {
    /// Starts the thread, which ends after the machine has dropped the sender of `status`.
    pub(crate) fn start(
        index: Arc<TimeIndex>,
        store: Arc<dyn Store>,
        status: watch::Receiver<Arc<Status>>,
    ) -> Result<(Self, supervise::Ended), StartError> {
        let (wake, woken) = sync_channel(1);
        let (reported, state) = watch::channel(Ok(Coverage::default()));
        let sweeps = SweepSchedule { open: None, lowest: CommitIndex(1), due: Instant::now() };
        let names = Arc::<NameIndex>::default();
        let mut indexer =
            Indexer { index: index.clone(), names: names.clone(), store, status, reported, sweeps };
        let ended = supervise::spawn("index", indexer.store.clone(), move || {
            if let Err(error) = indexer.run(&woken) {
                tracing::error!(%error, "indexing stopped; queries by time fail until a restart");
                indexer.reported.send_modify(|state| *state = Err(error.to_string()));
            }
            Ok(())
        })?;
        Ok((Self { index, names, state, wake }, ended))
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
        state.borrow().clone()
    }
}

struct Indexer {
    index: Arc<TimeIndex>,
    names: Arc<NameIndex>,
    store: Arc<dyn Store>,
    status: watch::Receiver<Arc<Status>>,
    reported: watch::Sender<IndexState>,
    sweeps: SweepSchedule,
}

struct SweepSchedule {
    open: Option<Sweep>,
    /// Lowest stored commit at the start of the last sweep.
    lowest: CommitIndex,
    /// Earliest start of the next sweep.
    due: Instant,
}

impl Indexer {
    fn run(&mut self, woken: &Receiver<()>) -> Result<(), Box<dyn Error>> {
        let mut next = self.index.progress()?.map(|progress| progress.next).unwrap_or_default();
        let mut lacks_names = true;
        while self.status.has_changed().is_ok() {
            let status = self.status.borrow().clone();
            let last = status.anchor.index;
            // A snapshot brings Grants without their commits.
            lacks_names |=
                status.sync.is_some() || next.commit().max(CommitIndex(1)) < status.lowest;
            if lacks_names && status.sync.is_none() {
                read_for_client(&*self.store, |store| self.names.rebuild(store))?;
                lacks_names = false;
            }
            next = next.max(LedgerPosition::new(status.lowest, 0));
            // The commits of the store can have a gap during a state sync.
            let has_work = |next: LedgerPosition| status.sync.is_none() && next.commit() <= last;
            let mut is_deferred = false;
            if has_work(next) {
                let scanned = read_for_client(&*self.store, |store| scan::scan(store, next, last))?;
                if let Some(scanned) = scanned? {
                    read_for_client(&*self.store, |it| self.names.refresh(it, &scanned.grants))?;
                    if scanned.progress.next > next {
                        self.index.write(&scanned.batch, scanned.progress)?;
                    }
                    (next, is_deferred) = (scanned.progress.next, scanned.is_deferred);
                }
            }
            let indexed = CommitIndex(next.commit().0.saturating_sub(1));
            let examined = if is_deferred { last } else { indexed };
            self.reported.send_modify(|state| *state = Ok(Coverage { indexed, examined }));
            self.sweep(status.lowest)?;
            let is_idle = (is_deferred || !has_work(next)) && self.sweeps.open.is_none();
            if is_idle && woken.recv_timeout(PAUSE) == Err(RecvTimeoutError::Disconnected) {
                break;
            }
        }
        Ok(())
    }

    /// Does one step of a sweep, if the store has pruned further commits.
    fn sweep(&mut self, lowest: CommitIndex) -> Result<(), Box<dyn Error>> {
        let (sweeps, began) = (&mut self.sweeps, Instant::now());
        if sweeps.open.is_none() && lowest > sweeps.lowest && began >= sweeps.due {
            let confirmed = read_for_client(&*self.store, |store| {
                confirmation_time(store, &Archive::new(store).record(lowest)?)
            })?;
            let after = |time| time + CLOCK_AHEAD_MAX + Span::from_millis(1);
            let horizon = confirmed.map_or(RowOrder::END.time, after);
            *sweeps = SweepSchedule { open: Some(Sweep::new(lowest, horizon)), lowest, due: began };
        }
        if let Some(sweep) = sweeps.open.take() {
            sweeps.open = self.index.sweep(sweep, SWEPT_AT_ONCE)?;
            sweeps.due += began.elapsed() * (1 + SWEEP_PAUSE_FACTOR);
        }
        Ok(())
    }
}
