//! Retention by disk space: deletes the oldest history above `disk_max`, or refuses new readings.
//!
//! `policy` computes the limit, `controller` decides when to prune and to compact, `target` how
//! much to prune, and `forecast` when the limit is reached. The machine does the pruning.
//! `share` limits unfunded issuers near the limit. A site follows its `level` of free space, and
//! `posters` tells it who fills the ledger.
//! Below the limit, and in an archive, the [`CompactionSchedule`] frees the space of deleted data.
//!
//! Invariant: lack of space never pauses consensus. Only submissions of readings are refused.
//!
//! Left out on purpose: the age limit, which the machine enforces alone.

mod controller;
mod forecast;
mod level;
mod policy;
pub(crate) mod posters;
pub(crate) mod share;
mod target;

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use weft_core::{address::Address, machine::Status, units::CommitIndex};
use weft_storage::{CompactionSchedule, Space, Store, read_for_client};

pub use self::level::DiskLevel;
use self::{
    controller::Controller,
    forecast::Forecast,
    policy::Policy,
    share::{ShareMonitor, UnfundedShare},
    target::StoredHistory,
};
use crate::{api::context::SharedApi, ops::config::Config};

/// Shortest pause between two measurements.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Pause as a multiple of the duration of a measurement, which visits every file of the store.
const PAUSE_FACTOR: u32 = 50;

/// Longest pause between two measurements.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Reaction of a node to its disk limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RetentionState {
    /// The node deletes nothing for lack of space.
    #[default]
    Keeping,
    /// The node has reached the limit and deletes its oldest readings.
    Pruning,
    /// The node cannot free space and refuses new readings.
    Refusing,
}

/// Result of the last measurement.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskUsage {
    pub(crate) policy: Policy,
    pub(crate) space: Space,
    pub(crate) state: RetentionState,
    pub(crate) bytes_per_reading: Option<u64>,
    pub(crate) seconds_until_full: Option<u64>,
    /// Request to the machine; zero if the node has enough space.
    pub(crate) prune_below: CommitIndex,
    /// Whether the readings of unfunded issuers are limited to their share.
    pub(crate) limits_unfunded: bool,
}

impl DiskUsage {
    /// Size that the store can reach before the node prunes or refuses readings, in bytes.
    pub(crate) fn capacity_bytes(&self) -> u64 {
        self.policy.capacity_bytes(&self.space)
    }

    /// Size above which new readings displace old ones, or are refused, in bytes.
    pub(crate) fn limit_bytes(&self) -> u64 {
        self.policy.limit_bytes(&self.space)
    }
}

/// Disk usage of a node, published for the API and the machine thread.
pub(crate) struct DiskMonitor {
    usage: Mutex<DiskUsage>,
    share: UnfundedShare,
    /// The account of the gateway, if this node is part of a site.
    pub(crate) site_gateway: OnceLock<Address>,
}

impl DiskMonitor {
    /// Measures once, so that a full node refuses readings from its first request on.
    pub(crate) fn new(config: &Config, store: &dyn Store) -> Self {
        let policy = Policy::of(config);
        let space = store.space().unwrap_or_default();
        let state = Controller::new(policy).state(&space);
        let usage = DiskUsage { policy, space, state, ..DiskUsage::default() };
        Self {
            usage: usage.into(),
            share: UnfundedShare::new(config),
            site_gateway: OnceLock::new(),
        }
    }

    pub(crate) const fn share(&self) -> &UnfundedShare {
        &self.share
    }

    pub(crate) fn usage(&self) -> DiskUsage {
        *self.usage.lock()
    }
}

/// Runs until the node stops. A running compaction completes first.
pub(crate) async fn run(api: SharedApi) {
    let mut stop = api.stopping.clone();
    let mut status = api.status.clone();
    let controller = Controller::new(api.disk.usage().policy);
    let (schedule, forecast, share) = Default::default();
    let mut task = RetentionTask { api, controller, schedule, forecast, share };
    loop {
        let pause;
        (pause, task) = match spawn_blocking(move || (task.step(), task)).await {
            Ok(done) => done,
            Err(error) => return tracing::error!(%error, "disk limit no longer enforced; restart"),
        };
        // A store without new transactions and commits keeps its size.
        let extent = |status: &Status| (status.next, status.anchor.index);
        let measured = extent(&status.borrow());
        let next_turn = async {
            sleep(pause).await;
            let grown = status.wait_for(|status| extent(status) != measured);
            let _ = timeout(PAUSE_MAX.saturating_sub(pause), grown).await;
        };
        tokio::select! {
            () = stop.wait() => return,
            () = next_turn => {}
        }
    }
}

struct RetentionTask {
    api: SharedApi,
    controller: Controller,
    schedule: CompactionSchedule,
    forecast: Forecast,
    share: ShareMonitor,
}

impl RetentionTask {
    /// Measures, publishes the result, and compacts if that is due. Returns the next pause.
    fn step(&mut self) -> Duration {
        let store = self.api.checks.store.clone();
        let began = Instant::now();
        let Some(space) = store.space() else { return PAUSE_MAX };
        let pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        // The store reports a failed read itself.
        let Ok(usage) = read_for_client(&*store, |store| self.decide(space, store)) else {
            self.controller.handle_failure(self.api.clock.now());
            return PAUSE_MAX;
        };
        let limits_unfunded = self.limits_unfunded(&usage, pause, &*store);
        self.publish(DiskUsage { limits_unfunded, ..usage });
        if self.controller.is_compaction_due() {
            tracing::info!(used_bytes = space.used_bytes, "compacting the store");
            if let Err(error) = store.compact() {
                tracing::error!(%error, "compaction failed; check the disk and its free space");
                self.controller.handle_failure(self.api.clock.now());
            }
        } else if usage.prune_below == CommitIndex::ZERO {
            let is_at_limit = usage.policy.is_exceeded(&space);
            if let Err(error) = self.schedule.run(began, &*store, &space, is_at_limit) {
                tracing::error!(%error, "compaction failed; check the disk and its free space");
            }
        }
        pause
    }

    fn decide(&mut self, space: Space, store: &dyn Store) -> DiskUsage {
        let now = self.api.clock.now();
        let policy = self.api.disk.usage().policy;
        let status = self.api.status.borrow().clone();
        let history = StoredHistory::read(&status, store);
        let target = |bytes| history.target(bytes, space.used_bytes, history.log(store));
        self.controller.advance(now, &space, &history, target);
        self.forecast.record(now, space.used_bytes);
        DiskUsage {
            policy,
            space,
            state: self.controller.state(&space),
            bytes_per_reading: forecast::bytes_per_reading(&space, &history),
            seconds_until_full: self.forecast.seconds_until_full(now, &policy, &space, &history),
            prune_below: self.controller.prune_below(),
            limits_unfunded: false,
        }
    }

    /// Whether the share of unfunded issuers applies. The search takes at most `pause / 4`.
    fn limits_unfunded(&mut self, usage: &DiskUsage, pause: Duration, store: &dyn Store) -> bool {
        let share = self.api.disk.share();
        let deadline = Instant::now() + pause / 4;
        self.share.reload(share, self.api.genesis.kind);
        read_for_client(store, |store| self.share.applies(share, usage, store, deadline))
            .unwrap_or(false)
    }

    fn publish(&self, usage: DiskUsage) {
        let before = std::mem::replace(&mut *self.api.disk.usage.lock(), usage);
        let used_bytes = usage.space.used_bytes;
        if usage.state == RetentionState::Refusing && before.prune_below < usage.prune_below {
            let hint = "free disk space";
            tracing::warn!(used_bytes, hint, "the store keeps growing: deleting old readings");
        }
        if before.state == usage.state {
            return;
        }
        let limit_bytes = usage.capacity_bytes();
        let action = match usage.state {
            RetentionState::Keeping => return tracing::info!(limit_bytes, "disk space available"),
            RetentionState::Pruning => "deleting the oldest readings",
            RetentionState::Refusing if usage.policy.is_site => "refusing public posts",
            RetentionState::Refusing => "refusing new readings",
        };
        let is_chosen = usage.policy.disk_max_bytes == Some(limit_bytes);
        let hint = if is_chosen { "raise node.disk_max to keep more" } else { "free disk space" };
        tracing::warn!(used_bytes, limit_bytes, hint, "disk limit reached: {action}");
    }
}
