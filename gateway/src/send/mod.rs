//! Sender: delivers queued messages to the node and follows them until they are final.
//!
//! ```text
//! backlog: next batch -> seal + move to in flight (one sync) -> node -> follow -> done
//! ```
//!
//! Invariant: a body is stored durably before a node receives it, and until its outcome is final.
//! After a crash, the same bytes are sent again, which nodes recognise. The messages of a body
//! that took no effect are sealed again, once no attachment of that body can take effect.
//!
//! A body has the time that the device stated. Without one, it has the time of arrival at the
//! gateway, corrected to the network's time. This also applies to impossible times, which lie in
//! the future or before any clock was set. A public payload keeps the time of the device, so that
//! readers see both. In a sealed one, the gateway replaces the times that nodes would replace.
//!
//! Left out on purpose: a timeout. The sender waits for a node for hours; the metrics show the
//! backlog.

mod outcomes;
mod pipeline;
mod restore;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use weft_api::{
    Attach, ClientError, ClockComparison, NewReading, NodeClient, Obstacle, Poster, Retry, Tips,
};
use weft_core::time::{Backoff, Time};
use weft_core::tx::ContentType;
use weft_core::units::Sequence;
use weft_sealed::access::FleetReading;

use crate::account::{AccountProblem, GatewayAccount};
use crate::agreements::ReportedStreams;
use crate::clock::{Arrival, Clock};
use crate::decode::replace_wrong_times;
use crate::hosted::StreamCounter;
use crate::ingest::Ingest;
use crate::metrics::Metrics;
use crate::private::ChunkStore;
use crate::queue::{Backlog, Content, Entry, NetworkBinding, Store, StoreError};
use crate::receipt::Downlink;
use crate::tick::next_tick;
use crate::upload::MessageId;
use pipeline::DeliveryPipeline;
use weft_registry::DeviceName;

/// Stream of the gateway's first own reading, which registers its account.
const OWN_STREAM: &str = "weft-gateway";

/// Polling interval for messages that become due without a notification.
const BEAT: Duration = Duration::from_millis(100);

/// Longest pause of the sender. Timers do not count the time in which a machine is suspended.
const REST_MAX: Duration = Duration::from_secs(5);

/// Longest wait at the start for the agreements that began while the gateway was stopped.
const REPORTS_PATIENCE: Duration = Duration::from_secs(3);

const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Interval of clock comparisons with the network.
const COMPARE_PERIOD: Duration = Duration::from_secs(60);
/// The same after a step, and while the clock is wrong: then the network's time can step too.
const CLOSE_COMPARE_PERIOD: Duration = Duration::from_secs(1);

/// State of a sender.
pub(crate) struct Sender {
    pub(crate) store: Arc<Store>,
    pub(crate) chunks: Arc<ChunkStore>,
    pub(crate) reported: Arc<ReportedStreams>,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) wakeup: Arc<Notify>,
    pub(crate) ingest: Arc<Ingest>,
    pub(crate) downlink: Arc<dyn Downlink>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) node: NodeClient,
    pub(crate) key: Arc<GatewayAccount>,
    pub(crate) attach: Attach,
    /// Whether readings share bundles, once the network has them.
    pub(crate) uses_bundles: bool,
    pub(crate) counter: Option<Arc<dyn StreamCounter>>,
    pub(crate) is_node_behind: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    pub(crate) clock: Clock,
    /// Set to the cause when the gateway must stop.
    pub(crate) stuck: watch::Sender<Option<String>>,
    /// Devices that were already reported for a wrong clock.
    pub(crate) wrong_clocks: Mutex<BTreeSet<DeviceName>>,
}

impl Sender {
    /// Sends messages until the future is dropped.
    pub(crate) async fn run(self) {
        let reported = self.reported.clone();
        let pipeline = Arc::new(self.open().await);
        let mut tasks = JoinSet::new();
        tasks.spawn(pipeline.outcomes().follow(pipeline.node()).boxed());
        tasks.spawn(pipeline.clone().watch_network().boxed());
        if let Err(error) = pipeline.resume(&mut tasks).await {
            tracing::error!(%error, "cannot read the bodies in flight; nothing is sent");
            return std::future::pending().await;
        }
        // A whole reading is reported only if its agreement is known when it is sealed.
        let _ = timeout(REPORTS_PATIENCE, reported.await_derived(0)).await;
        // Before the first batch, so that a backlog leaves in bundles.
        let has_protocol = pipeline.follow_protocol().await;
        tasks.spawn(pipeline.clone().await_protocol(has_protocol).boxed());
        tasks.spawn(pipeline.clone().release_held().boxed());
        tasks.spawn(pipeline.clone().resume_refused().boxed());
        let mut pause = BEAT;
        loop {
            tokio::select! {
                () = pipeline.wakeup().notified() => {}
                Some(_) = tasks.join_next() => {}
                () = sleep(pause) => {}
            }
            pipeline.start(&mut tasks);
            pause = pipeline.rest_time().clamp(BEAT, REST_MAX);
        }
    }

    /// Waits for the node, and reads the state of the gateway's account.
    async fn open(self) -> DeliveryPipeline {
        // The restore check would miss the bodies that the node has not fetched yet.
        while self.is_node_behind.as_ref().is_some_and(|is_behind| is_behind()) {
            sleep(BEAT).await;
        }
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            match self.try_open().await {
                Ok((poster, tips)) => return DeliveryPipeline::new(self, poster, &tips).await,
                // The problem is in the log already.
                Err(_) if self.key.problem().is_some() => {}
                Err(cause) => tracing::warn!(cause, "cannot use the node yet; messages are queued"),
            }
            if let Ok(Some(network)) = self.store.network()
                && let Some(cause) = network.mismatch(&self.node).await
            {
                self.stuck.send_replace(Some(cause));
            }
            sleep(backoff.next_pause()).await;
        }
    }

    async fn try_open(&self) -> Result<(Poster, Tips), String> {
        let text = |error: ClientError| error.to_string();
        let poster = Poster::open(self.node.clone(), self.key.clone(), self.attach).await;
        let poster = poster.map_err(text)?;
        // Long retries happen in `submit`.
        let poster = poster.with_retry(Retry { tries: 3, patience: Duration::from_secs(10) });
        let genesis = poster.genesis();
        let known = self.store.network().map_err(|error| error.to_string())?;
        if known.is_some_and(|known| known.genesis != genesis) {
            return Err(format!("the node at {} is of another network", self.node.url()));
        }
        // Before the first reading is dated. A sealed reading keeps its time, so a clock in doubt
        // must not date it.
        let mut is_in_doubt = self.clock.is_in_doubt();
        self.compare_clocks(true).await;
        while is_in_doubt && !self.clock.is_measured() {
            next_tick(CLOSE_COMPARE_PERIOD).await;
            is_in_doubt = self.clock.is_in_doubt();
            self.compare_clocks(false).await;
        }
        let tips = self.node.tips().await.map_err(text)?;
        let account = poster.address();
        let next = poster.next_sequence().await;
        self.check_account(&poster).await?;
        self.follow_restart(next).map_err(|error| error.to_string())?;
        self.check_restore(&account, next).await.map_err(|error| error.to_string())?;
        // The node decides, because the sequence of the queue may be that of a lost key.
        if next.registers() {
            // The poster attaches all further bodies above this one until it is ordered.
            let hello = format!(r#"{{"version":"{}"}}"#, env!("CARGO_PKG_VERSION"));
            let hello = NewReading::now(OWN_STREAM, ContentType::JSON, hello.into_bytes());
            poster.post(hello).await.map_err(|error| error.to_string())?;
        }
        poster.count_from(self.store.next_sequence()).await;
        let mut writes = self.store.write_batch();
        writes.set_network(NetworkBinding::new(genesis, self.node.url()));
        writes.commit(None).map_err(|error| error.to_string())?;
        Ok((poster, tips))
    }

    /// Whether `sequence` dates from before a restart of an account that continues at `next`.
    fn is_before_restart(&self, sequence: Sequence, next: Sequence) -> bool {
        weft_delivery::is_outdated(sequence, next, self.clock.date(self.clock.now()))
    }

    /// Continues the queue at `next` after a restart. Returns whether there was one. Blocks then.
    fn follow_restart(&self, next: Sequence) -> Result<bool, StoreError> {
        let before = self.store.next_sequence();
        if !self.is_before_restart(before, next) {
            return Ok(false);
        }
        let mut writes = self.store.write_batch();
        writes.restart_sequences(next);
        writes.commit(None)?;
        tracing::warn!(
            before = before.0,
            next = next.0,
            "a change of the key has lowered the account's sequences"
        );
        Ok(true)
    }

    /// Fails while the operator must choose an account, or the key cannot register its account.
    async fn check_account(&self, poster: &Poster) -> Result<(), String> {
        let text = |error: ClientError| error.to_string();
        let has_posted = !self.store.next_sequence().registers();
        let other = self.key.find_other_account(&self.node, poster.kind(), has_posted);
        let other = other.await.map_err(text)?;
        let obstacle = poster.obstacle().await.map_err(text)?.filter(Obstacle::is_key);
        let must_wait = other.is_some() || poster.next_sequence().await.registers();
        let problem = other.or(obstacle.map(AccountProblem::Obstacle));
        self.key.set_problem(problem.clone());
        match problem {
            Some(problem) if must_wait => return Err(problem.to_string()),
            Some(_) => {}
            None => self.key.record(poster.kind()),
        }
        Ok(())
    }

    /// Compares the clocks periodically, until the future is dropped.
    async fn watch_clocks(&self) {
        let mut reported = Instant::now();
        loop {
            next_tick(CLOSE_COMPARE_PERIOD).await;
            let is_due = reported.elapsed() >= COMPARE_PERIOD;
            if is_due {
                reported = Instant::now();
            }
            let is_unsure = self.clock.is_unverified() || self.clock.is_assumed();
            if is_due || is_unsure || self.clock.offset_ms() != 0 {
                self.compare_clocks(is_due).await;
                self.wakeup.notify_one();
            }
        }
    }

    /// Measures the offset of the network's time, and reports a clock that became wrong.
    async fn compare_clocks(&self, reports_node: bool) {
        loop {
            self.clock.begin_comparison();
            let compared = self.node.compare_clocks(|| self.clock.system_time()).await;
            let ClockComparison { offset_ms, is_witnessed, node_problem, .. } = compared
                .inspect_err(|error| tracing::debug!(%error, "cannot compare the clocks"))
                .unwrap_or_default();
            if let Some(problem) = node_problem.filter(|_| reports_node) {
                tracing::warn!("{problem}");
            }
            // Under the lock, so that no batch has times from before a step that the clock follows.
            let mut backlog = self.backlog.lock();
            if self.clock.end_comparison(offset_ms, is_witnessed) {
                backlog.follow_clock(&self.clock);
                break;
            }
        }
        let was_wrong = self.metrics.clock_offset(self.clock.offset_ms()) != 0;
        match self.clock.problem() {
            Some(problem) if !was_wrong => tracing::warn!(
                "{problem}: readings get the network's time; synchronise the clock with NTP"
            ),
            None if was_wrong => tracing::info!("the clock of this machine is correct again"),
            _ => {}
        }
    }

    /// Sets the time of each message; `taken` contains the times of arrival.
    fn date(&self, entries: &mut [Entry], taken: &[(MessageId, Time)]) {
        let backlog = self.backlog.lock();
        let start = backlog.start;
        let corrections = backlog.corrections.clone();
        drop(backlog);
        for entry in entries {
            let stamp = entry.received;
            let found = taken.binary_search_by_key(&entry.id, |(id, _)| *id).ok();
            if let Some((_, received)) = found.and_then(|at| taken.get(at)) {
                entry.received = *received;
            }
            let start = (entry.id.0 < self.store.first_new_id).then_some(start);
            let arrival = match corrections.time_of(entry.id, stamp) {
                Some(time) => Arrival::at(time),
                None => self.clock.arrival(stamp, entry.received, start),
            };
            let time = match &mut entry.content {
                Content::Reading { time, .. } => time,
                Content::Private { reading, .. } | Content::Fleet(FleetReading { reading, .. }) => {
                    replace_wrong_times(reading, arrival.payload_latest);
                    &mut reading.time
                }
                Content::Sealed(_) | Content::History { .. } => continue,
            };
            if *time != Time::ZERO && Clock::is_wrong(*time, arrival.latest) {
                self.report(&entry.device, *time);
                *time = Time::ZERO;
            }
            if *time == Time::ZERO {
                *time = arrival.time;
            }
        }
    }

    /// Counts a reading with an impossible time, and reports its device once.
    fn report(&self, device: &DeviceName, time: Time) {
        self.metrics.device_clock_wrong();
        let mut reported = self.wrong_clocks.lock();
        if reported.insert(device.clone()) {
            let time = time.as_millis();
            let message = "wrong device clock: the gateway dates the device's readings";
            tracing::warn!(%device, time, "{message}");
        }
    }
}
