//! Throughput and commit latency of the last minute, for `/v1/status` and the explorer.
//!
//! Operators without a metrics server need rates and percentiles from the node itself. Each second
//! has a slot with counters and a histogram; slots are reused in a ring.
//!
//! Invariant: memory is fixed at about 400 KiB, whatever the load.

mod history;

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use hdrhistogram::Histogram;
use serde::Serialize;
use weft_core::time::Time;

use self::history::SampleHistory;
pub(crate) use self::history::ThroughputSample;
use crate::lock::lock;

/// Window of the latency percentiles, in seconds.
const TIMES_SECONDS: usize = 60;
/// Window of the rates, in seconds.
const RATES_SECONDS: u64 = 10;
/// Slots: all complete seconds of the window and the current one.
const SLOTS: usize = TIMES_SECONDS + 1;
/// Highest latency that is recorded, in milliseconds; higher ones count as this.
const TIME_MAX_MS: u64 = 120_000;

/// Counters of the last minute, and samples of the last hour.
#[derive(Debug)]
pub(crate) struct Throughput {
    born: Instant,
    slots: Mutex<Vec<Slot>>,
    history: Mutex<SampleHistory>,
}

/// Counters of one second.
#[derive(Debug)]
struct Slot {
    /// Seconds since the start of the node.
    second: u64,
    attached: u64,
    ordered: u64,
    times: Histogram<u32>,
}

/// Throughput and commit latency.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = PaceShown))]
pub(crate) struct ThroughputView {
    /// Transactions attached per second, over the last 10 complete seconds.
    attached_per_second: f64,
    /// Transactions ordered by commits per second, over the last 10 complete seconds.
    ordered_per_second: f64,
    /// Median commit latency of the last minute, in ms: from the attachment at this node to the
    /// commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    final_p50_ms: Option<u64>,
    /// 99th percentile of the commit latency in the last minute, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    final_p99_ms: Option<u64>,
    /// Transactions behind the two percentiles.
    final_count: u64,
}

fn times() -> Histogram<u32> {
    Histogram::new_with_bounds(1, TIME_MAX_MS, 2).expect("bounds of which the library approves")
}

fn percentile(times: &Histogram<u32>, quantile: f64) -> Option<u64> {
    (!times.is_empty()).then(|| times.value_at_quantile(quantile))
}

/// Whole milliseconds of a span.
pub(crate) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

impl Throughput {
    pub(crate) fn new(now: Instant) -> Self {
        let slot = |_| Slot { second: 0, attached: 0, ordered: 0, times: times() };
        Self {
            born: now,
            slots: Mutex::new((0..SLOTS).map(slot).collect()),
            history: Mutex::new(SampleHistory::new()),
        }
    }

    /// Records an attached transaction.
    pub(crate) fn attached(&self, now: Instant) {
        self.with_slot(now, |slot| slot.attached += 1);
        lock(&self.history).advance(self.uptime(now)).attached += 1;
    }

    /// Records a commit of `count` transactions, and the latencies of those attached here.
    pub(crate) fn ordered(&self, now: Instant, count: u64, took: impl Iterator<Item = Duration>) {
        let mut history = lock(&self.history);
        let interval = history.advance(self.uptime(now));
        interval.ordered += count;
        self.with_slot(now, |slot| {
            slot.ordered += count;
            for took_ms in took.map(millis) {
                slot.times.saturating_record(took_ms);
                interval.times.saturating_record(took_ms);
            }
        });
    }

    /// Returns the samples of the last hour. `time` is the clock of the node at `now`.
    pub(crate) fn history(&self, now: Instant, time: Time) -> Vec<ThroughputSample> {
        lock(&self.history).samples(self.uptime(now), time)
    }

    pub(crate) fn view(&self, now: Instant) -> ThroughputView {
        let second = self.second(now);
        let slots = lock(&self.slots);
        // The current second is incomplete and would lower the rate.
        let span = second.min(RATES_SECONDS);
        let whole = |slot: &&Slot| slot.second < second && slot.second + span >= second;
        let whole: Vec<&Slot> = slots.iter().filter(whole).collect();
        let rate = |count: u64| {
            if span == 0 { 0.0 } else { (count as f64 / span as f64 * 10.0).round() / 10.0 }
        };
        let mut all = times();
        let recent = slots.iter().filter(|slot| slot.second + TIMES_SECONDS as u64 >= second);
        for slot in recent {
            all.add(&slot.times).expect("both have the same bounds");
        }
        ThroughputView {
            attached_per_second: rate(whole.iter().map(|slot| slot.attached).sum()),
            ordered_per_second: rate(whole.iter().map(|slot| slot.ordered).sum()),
            final_p50_ms: percentile(&all, 0.5),
            final_p99_ms: percentile(&all, 0.99),
            final_count: all.len(),
        }
    }

    fn with_slot(&self, now: Instant, change: impl FnOnce(&mut Slot)) {
        let second = self.second(now);
        let mut slots = lock(&self.slots);
        let at = usize::try_from(second % SLOTS as u64).unwrap_or(0);
        let Some(slot) = slots.get_mut(at) else { return };
        if slot.second != second {
            slot.second = second;
            slot.attached = 0;
            slot.ordered = 0;
            slot.times.reset();
        }
        change(slot);
    }

    fn second(&self, now: Instant) -> u64 {
        self.uptime(now).as_secs()
    }

    fn uptime(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.born)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn rates_cover_complete_seconds_and_latencies_a_minute() {
        let born = Instant::now();
        let throughput = Throughput::new(born);
        assert_eq!(
            (throughput.view(born).attached_per_second, throughput.view(born).final_p50_ms),
            (0.0, None)
        );
        // 20 per second, with latencies of 1 to 20 ms.
        for second in 0..30 {
            let now = born + SECOND * second;
            (0..20).for_each(|_| throughput.attached(now));
            throughput.ordered(now, 20, (1..=20).map(Duration::from_millis));
        }
        let view = throughput.view(born + SECOND * 30);
        assert_eq!((view.attached_per_second, view.ordered_per_second), (20.0, 20.0));
        assert_eq!((view.final_p50_ms, view.final_p99_ms), (Some(10), Some(20)));
        assert_eq!(view.final_count, 600);
        // In the middle of the third second, two are complete.
        let early = Throughput::new(born);
        (0..3).for_each(|second| early.attached(born + SECOND * second));
        assert_eq!(early.view(born + SECOND * 5 / 2).attached_per_second, 1.0);
    }

    #[test]
    fn old_values_expire_without_new_ones() {
        let born = Instant::now();
        let throughput = Throughput::new(born);
        throughput.attached(born);
        throughput.ordered(born, 1, [Duration::from_secs(9_999)].into_iter());
        let (soon, later) = (throughput.view(born + SECOND), throughput.view(born + SECOND * 11));
        assert_eq!((soon.attached_per_second, later.attached_per_second), (1.0, 0.0));
        assert!(later.final_p50_ms.is_some_and(|ms| ms >= TIME_MAX_MS * 99 / 100));
        assert_eq!(throughput.view(born + SECOND * 61).final_p50_ms, None);
        // The slot is reused.
        throughput.attached(born + SECOND * 61);
        assert_eq!(throughput.view(born + SECOND * 62).attached_per_second, 0.1);
    }
}
