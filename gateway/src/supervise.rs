//! Queue supervisor: runs writer and sender, and reopens the queue after a disk failure.
//!
//! ```text
//! open -> writer and sender -> a write fails -> both end -> wait for space -> open
//! ```
//!
//! Invariant: each opening of the queue has its own writer, sender and bodies in flight. After a
//! failed write, the content of the disk is unknown until it is read again, so no state in memory
//! is reused.

use std::{
    sync::{Arc, Weak},
    thread::sleep,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    runtime::Handle,
    sync::{Notify, mpsc, watch},
};
use weft_api::{Attach, NodeClient};
use weft_core::time::Backoff;
use weft_tls::wait_until_set;

use crate::{
    account::GatewayAccount,
    agreements::{Deriver, ReportedStreams},
    clock::Clock,
    config::BundleMode,
    hosted::StreamCounter,
    ingest::Ingest,
    metrics::Metrics,
    private::ChunkStore,
    queue::{
        Backlog, ConfirmedAcks, CurrentStore, Incoming, Limits, Packing, Store, StoreError, Writer,
    },
    receipt::Downlink,
    send::Sender,
    tick::CheckSchedule,
    upload::Refusal,
};

/// Polling interval while the queue is closed.
const LOOK_PERIOD: Duration = Duration::from_millis(250);

/// Delay between attempts to reopen the queue. It doubles each time, and resets once the queue
/// stayed open for the maximum. Free space on a full disk ends it early.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Maximum time for closing a failed queue, after which only a restart helps.
const END_TIME: Duration = Duration::from_secs(30);

/// State of writer and sender that is kept when the queue is reopened.
pub(crate) struct QueueSupervisor {
    pub(crate) current: Arc<CurrentStore>,
    pub(crate) chunks: Arc<ChunkStore>,
    pub(crate) reported: Arc<ReportedStreams>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) limits: Limits,
    /// Notified when a new message waits.
    pub(crate) wakeup: Arc<Notify>,
    /// Weak, because the writer ends when the last listener has dropped the ingest.
    pub(crate) ingest: Weak<Ingest>,
    /// Acknowledgements that MQTT clients have received.
    pub(crate) confirmed_acks: Arc<ConfirmedAcks>,
    pub(crate) downlink: Arc<dyn Downlink>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) node: NodeClient,
    pub(crate) key: Arc<GatewayAccount>,
    pub(crate) attach: Attach,
    pub(crate) bundle: BundleMode,
    pub(crate) counter: Option<Arc<dyn StreamCounter>>,
    pub(crate) is_node_behind: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    pub(crate) clock: Clock,
    /// Set at shutdown.
    pub(crate) stop: watch::Receiver<bool>,
    /// Set to the cause when only a restart helps.
    pub(crate) stuck: watch::Sender<Option<String>>,
}

impl QueueSupervisor {
    /// Runs until all listeners have closed. All messages that they submitted are then stored.
    pub(crate) fn run(self, mut incoming: mpsc::Receiver<Incoming>, runtime: &Handle) {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        while let Ok(store) = self.current.store() {
            let opened = Instant::now();
            let Some(sender) = self.sender(store.clone()) else { return };
            let pacer = sender.ingest.pacer.clone();
            let problems = sender.ingest.problems.clone();
            let mut stop = self.stop.clone();
            let sender = runtime.spawn(async move {
                tokio::select! {
                    () = sender.run() => {}
                    () = wait_until_set(&mut stop) => {}
                }
            });
            let failure = match self.writer(store.clone()) {
                Ok(writer) => {
                    incoming =
                        writer.run(incoming, &self.current.arrivals, &pacer, &problems, runtime);
                    store.failure()
                }
                Err(error) => Some(error),
            };
            let is_end = failure.is_none();
            if let Some(failure) = failure {
                self.backlog().set_disk_allowance(0);
                let cause = self.current.close(failure);
                tracing::error!(
                    cause,
                    "queue closed after a failed write; messages are refused until it reopens"
                );
                sender.abort();
            } else {
                self.current.close(StoreError::Stopped);
            }
            let _ = runtime.block_on(sender);
            if !released(&store) {
                self.stuck
                    .send_replace(Some("timeout: the failed queue does not close".to_owned()));
                return;
            }
            drop(store);
            if is_end {
                return;
            }
            if opened.elapsed() > PAUSE_MAX {
                backoff.reset();
            }
            self.reopen(&mut incoming, &mut backoff);
        }
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }

    fn writer(&self, store: Arc<Store>) -> Result<Writer, StoreError> {
        let backlog = self.backlog.clone();
        let wakeup = self.wakeup.clone();
        let confirmed_acks = self.confirmed_acks.clone();
        Writer::new(
            store,
            backlog,
            wakeup,
            self.downlink.clone(),
            self.clock.clone(),
            confirmed_acks,
            Deriver::new(self.reported.clone()),
        )
    }

    /// Creates the sender for one opening of the queue; `None` at shutdown.
    fn sender(&self, store: Arc<Store>) -> Option<Sender> {
        Some(Sender {
            uses_bundles: match self.bundle {
                BundleMode::Auto => store.bundles_by_default,
                BundleMode::On => true,
                BundleMode::Off => false,
            },
            store,
            chunks: self.chunks.clone(),
            reported: self.reported.clone(),
            backlog: self.backlog.clone(),
            wakeup: self.wakeup.clone(),
            ingest: self.ingest.upgrade()?,
            downlink: self.downlink.clone(),
            metrics: self.metrics.clone(),
            node: self.node.clone(),
            key: self.key.clone(),
            attach: self.attach,
            counter: self.counter.clone(),
            is_node_behind: self.is_node_behind.clone(),
            clock: self.clock.clone(),
            stuck: self.stuck.clone(),
            wrong_clocks: Mutex::default(),
        })
    }

    /// Reopens the queue, and refuses messages meanwhile. Returns early at shutdown.
    fn reopen(&self, incoming: &mut mpsc::Receiver<Incoming>, backoff: &mut Backoff) {
        while !incoming.is_closed() {
            let is_short = || self.current.shortage(0).is_some();
            let start = Instant::now();
            let was_short = is_short();
            let pause = backoff.next_pause();
            while start.elapsed() < pause && (!was_short || is_short()) {
                refuse(incoming);
                sleep(LOOK_PERIOD);
            }
            let opened = self.current.reopen().and_then(|store| self.load(&store));
            match opened {
                Ok(()) => return tracing::info!("queue reopened"),
                Err(error) => {
                    let cause = self.current.close(error);
                    tracing::warn!(cause, "cannot reopen the queue yet");
                }
            }
        }
    }

    /// Loads the waiting messages of `store` into the backlog.
    pub(crate) fn load(&self, store: &Store) -> Result<(), StoreError> {
        let mut backlog = Backlog::new(self.limits);
        let ingest = self.ingest.upgrade();
        let now = self.clock.now();
        for entry in store.waiting()? {
            let entry = entry?;
            let packing = ingest.as_ref().map(|it| it.packing(&entry.device, &entry.content));
            backlog.add(&entry, packing.unwrap_or(Packing::Single));
        }
        backlog.end_loading(now);
        backlog.corrections = store.corrections()?;
        // From now on, clock steps are detected.
        backlog.follow_clock(&self.clock);
        backlog.set_disk_allowance(self.current.allowance(backlog.stats().bytes));
        *self.backlog() = backlog;
        Ok(())
    }
}

/// Refuses all messages that wait for the writer.
fn refuse(incoming: &mut mpsc::Receiver<Incoming>) {
    while let Ok(message) = incoming.try_recv() {
        let _ = message.answer.send(Err(Refusal::Storage));
    }
}

/// Waits until the store has no other users. A write of the stopped sender may still be running.
fn released(store: &Arc<Store>) -> bool {
    let start = Instant::now();
    while Arc::strong_count(store) > 1 {
        if start.elapsed() > END_TIME {
            return false;
        }
        sleep(Duration::from_millis(5));
    }
    true
}

/// Monitors disk and clock. Refuses messages while the disk lacks space, detects failed background
/// writes and clock steps, and sets `stuck` if a failed queue stays in use.
pub(crate) async fn monitor_disk_and_clock(
    mut schedule: CheckSchedule,
    current: Arc<CurrentStore>,
    backlog: Arc<Mutex<Backlog>>,
    clock: Clock,
    stuck: watch::Sender<Option<String>>,
) {
    let mut was_short = false;
    let mut failed_at = None;
    loop {
        schedule.next(was_short || failed_at.is_some()).await;
        let seen = current.clone();
        let queued = backlog.lock().stats().bytes;
        let look = move || {
            let store = seen.store().ok();
            store.iter().for_each(|store| store.check());
            let failure = store.as_ref().and_then(|store| store.failure());
            (store.map_or(0, |_| seen.allowance(queued)), seen.shortage(queued), failure)
        };
        let Ok((allowance, shortage, failure)) = tokio::task::spawn_blocking(look).await else {
            continue;
        };

        {
            let mut backlog = backlog.lock();
            backlog.set_disk_allowance(allowance);
            backlog.follow_clock(&clock);
        }
        match shortage {
            Some(room) if !was_short => tracing::warn!("messages are refused: {room}"),
            None if was_short => tracing::info!("disk space is sufficient again"),
            _ => {}
        }
        was_short = shortage.is_some();
        let Some(failure) = failure else {
            failed_at = None;
            continue;
        };
        if failed_at.get_or_insert_with(Instant::now).elapsed() > END_TIME {
            stuck.send_replace(Some(failure.to_string()));
        }
    }
}
