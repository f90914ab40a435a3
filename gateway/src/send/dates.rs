//! Timestamps of readings, and comparison of the clocks behind them.
//!
//! A body has the time that the device stated. Without one, it has the time of arrival at the
//! gateway, corrected to the network's time. This also applies to impossible times, which lie in
//! the future or before any clock was set. A public payload keeps the time of the device, so that
//! readers see both. In a sealed one, the gateway replaces the times that nodes would replace.

use std::time::Duration;

use tokio::time::Instant;
use weft_client::host::ClockComparison;
use weft_core::time::Time;
use weft_sealed::access::FleetReading;

use super::Sender;
use crate::{
    clock::Clock,
    decode::replace_wrong_times,
    device::DeviceName,
    lock::lock,
    queue::{Content, Entry},
    tick::next_tick,
    upload::MessageId,
};

/// Interval of clock comparisons with the network.
const COMPARE_PERIOD: Duration = Duration::from_secs(60);
/// The same after a step, and while the clock is wrong: then the network's time can step too.
const CLOSE_COMPARE_PERIOD: Duration = Duration::from_secs(1);

impl Sender {
    /// Compares the clocks periodically, until the future is dropped.
    pub(super) async fn watch_clocks(&self) {
        let mut reported = Instant::now();
        loop {
            next_tick(CLOSE_COMPARE_PERIOD).await;
            let is_due = reported.elapsed() >= COMPARE_PERIOD;
            if is_due {
                reported = Instant::now();
            }
            if is_due || self.clock.is_unverified() || self.clock.offset_ms() != 0 {
                self.compare_clocks(is_due).await;
                self.wakeup.notify_one();
            }
        }
    }

    /// Measures the offset of the network's time, and reports a clock that became wrong.
    pub(super) async fn compare_clocks(&self, reports_node: bool) {
        loop {
            self.clock.begin_comparison();
            let compared = self.node.compare_clocks(|| self.clock.system_time()).await;
            let ClockComparison { offset_ms, node_problem, .. } = compared
                .inspect_err(|error| tracing::debug!(%error, "cannot compare the clocks"))
                .unwrap_or_default();
            if let Some(problem) = node_problem.filter(|_| reports_node) {
                tracing::warn!("{problem}");
            }
            // Under the lock, so that no batch has times from before a step that the clock follows.
            let mut backlog = lock(&self.backlog);
            if self.clock.end_comparison(offset_ms) {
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
    pub(super) fn date(&self, entries: &mut [Entry], taken: &[(MessageId, Time)]) {
        let loaded = lock(&self.backlog).loaded;
        for entry in entries {
            let stamp = entry.received;
            let found = taken.binary_search_by_key(&entry.id, |(id, _)| *id).ok();
            if let Some((_, received)) = found.and_then(|at| taken.get(at)) {
                entry.received = *received;
            }
            let latest = self.clock.date(entry.received);
            let is_of_earlier_clock = stamp > loaded && entry.id.0 < self.store.first_new_id;
            let arrival = if is_of_earlier_clock {
                Clock::date_earlier(stamp, loaded, latest)
            } else {
                latest
            };
            let time = match &mut entry.content {
                Content::Reading { time, .. } => time,
                Content::Private { reading, .. } | Content::Fleet(FleetReading { reading, .. }) => {
                    // A machine that starts with an old time must not rewrite what waits.
                    replace_wrong_times(reading, if is_of_earlier_clock { stamp } else { latest });
                    &mut reading.time
                }
                Content::Sealed(_) | Content::History { .. } => continue,
            };
            if *time != Time::ZERO && Clock::is_wrong(*time, latest) {
                self.report(&entry.device, *time);
                *time = Time::ZERO;
            }
            if *time == Time::ZERO {
                *time = arrival;
            }
        }
    }

    /// Counts a reading with an impossible time, and reports its device once.
    fn report(&self, device: &DeviceName, time: Time) {
        self.metrics.device_clock_wrong();
        let mut reported = lock(&self.wrong_clocks);
        if reported.insert(device.clone()) {
            let time = time.as_millis();
            let message = "wrong device clock: the gateway dates the device's readings";
            tracing::warn!(%device, time, "{message}");
        }
    }
}
