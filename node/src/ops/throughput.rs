//! Throughput and commit latency of the last minute and hour, for `/v1/status` and the explorer.
//!
//! Operators without a metrics server need rates and percentiles from the node itself. Each second
//! has a slot with counters and a histogram; slots are reused in a ring.
//!
//! Invariant: memory is fixed at about 400 KiB, whatever the load.
//!
//! For charts, the history has the last hour in intervals of 10 s.
//!
//! An interval is closed by the first access after its end, so no timer is needed.
//!
//! Invariant: the samples are consecutive; an idle interval has a sample with counts of 0.
//!
//! Left out on purpose: persistence. The history begins at the start of the node.

use std::collections::VecDeque;
use std::mem;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::Serialize;
use weft_api::status::ThroughputView;
use weft_core::time::Time;

/// Window of the latency percentiles, in seconds.
const TIMES_SECONDS: usize = 60;
/// Window of the rates, in seconds.
const RATES_SECONDS: u64 = 10;
/// Slots: all complete seconds of the window and the current one.
const SLOTS: usize = TIMES_SECONDS + 1;
/// Highest latency that is recorded, in milliseconds; higher ones count as this.
const TIME_MAX_MS: u64 = 120_000;

/// Length of a complete interval.
const INTERVAL_MS: u64 = 10_000;
/// Complete intervals that are kept: one hour. The oldest is evicted.
const INTERVALS_MAX: u64 = 360;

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
        self.history.lock().advance(self.uptime(now)).attached += 1;
    }

    /// Records a commit of `count` transactions, and the latencies of those attached here.
    pub(crate) fn ordered(&self, now: Instant, count: u64, took: impl Iterator<Item = Duration>) {
        let mut history = self.history.lock();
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
        self.history.lock().samples(self.uptime(now), time)
    }

    pub(crate) fn view(&self, now: Instant) -> ThroughputView {
        let second = self.second(now);
        let slots = self.slots.lock();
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
        let mut slots = self.slots.lock();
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

/// Counters of one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ThroughputSample {
    /// End of the interval, in ms since the Unix epoch.
    time: u64,
    /// Length of the interval, in ms: 10,000, and less for the newest interval.
    duration_ms: u64,
    /// Number of attached transactions.
    attached: u64,
    /// Number of transactions ordered by commits.
    ordered: u64,
    /// Median commit latency, in ms; missing if no latency was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    final_p50_ms: Option<u64>,
    /// 99th percentile of the commit latency, in ms; missing if no latency was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    final_p99_ms: Option<u64>,
}

/// Counters of the interval that has not ended.
#[derive(Debug)]
struct OpenInterval {
    /// Number of intervals between the start of the node and this one.
    index: u64,
    attached: u64,
    ordered: u64,
    times: Histogram<u32>,
}

/// Samples of the last hour.
#[derive(Debug)]
struct SampleHistory {
    /// Oldest first. Times count from the start of the node.
    closed: VecDeque<ThroughputSample>,
    open: OpenInterval,
}

impl SampleHistory {
    fn new() -> Self {
        Self { closed: VecDeque::new(), open: OpenInterval::new(0) }
    }

    /// Closes the intervals that ended before `uptime`, and returns the open one.
    fn advance(&mut self, uptime: Duration) -> &mut OpenInterval {
        let index = millis(uptime) / INTERVAL_MS;
        if index > self.open.index {
            let ended = mem::replace(&mut self.open, OpenInterval::new(index));
            let oldest = index.saturating_sub(INTERVALS_MAX);
            let idle = (ended.index + 1).max(oldest)..index;
            self.closed.push_back(ended.sample(INTERVAL_MS));
            self.closed.extend(idle.map(|index| idle_sample(index, INTERVAL_MS)));
            self.closed.retain(|sample| sample.time > oldest * INTERVAL_MS);
        }
        &mut self.open
    }

    /// Returns all samples, oldest first. `uptime` and `now` are the same instant.
    fn samples(&mut self, uptime: Duration, now: Time) -> Vec<ThroughputSample> {
        let started_ms = now.as_millis().saturating_sub(millis(uptime));
        let open = self.advance(uptime);
        let newest = open.sample(millis(uptime).saturating_sub(open.index * INTERVAL_MS));
        let all = self.closed.iter().copied().chain([newest]);
        all.map(|sample| ThroughputSample { time: started_ms + sample.time, ..sample }).collect()
    }
}

impl OpenInterval {
    fn new(index: u64) -> Self {
        Self { index, attached: 0, ordered: 0, times: times() }
    }

    fn sample(&self, duration_ms: u64) -> ThroughputSample {
        ThroughputSample {
            attached: self.attached,
            ordered: self.ordered,
            final_p50_ms: percentile(&self.times, 0.5),
            final_p99_ms: percentile(&self.times, 0.99),
            ..idle_sample(self.index, duration_ms)
        }
    }
}

fn idle_sample(index: u64, duration_ms: u64) -> ThroughputSample {
    let time = index * INTERVAL_MS + duration_ms;
    ThroughputSample { time, duration_ms, ..ThroughputSample::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    const STARTED_MS: u64 = 1_000_000;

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

    fn samples_at(history: &mut SampleHistory, second: u64) -> Vec<ThroughputSample> {
        history.samples(Duration::from_secs(second), Time::from_millis(STARTED_MS + second * 1_000))
    }

    #[test]
    fn samples_are_consecutive_and_idle_intervals_have_no_latency() {
        let mut history = SampleHistory::new();
        let first = history.advance(Duration::from_millis(9_999));
        first.ordered += 20;
        (1..=20).for_each(|ms| first.times.saturating_record(ms));
        history.advance(Duration::from_secs(20)).ordered += 1;
        let samples = samples_at(&mut history, 23);
        let counts = samples.iter().map(|s| (s.time - STARTED_MS, s.duration_ms, s.ordered));
        assert_eq!(
            counts.collect::<Vec<_>>(),
            [(10_000, 10_000, 20), (20_000, 10_000, 0), (23_000, 3_000, 1)]
        );
        assert_eq!((samples[0].final_p50_ms, samples[0].final_p99_ms), (Some(10), Some(20)));
        assert_eq!(samples[1].final_p50_ms, None);
    }

    #[test]
    fn one_hour_is_kept_under_load_and_after_an_idle_week() {
        let mut history = SampleHistory::new();
        (0..7_200).for_each(|second| history.advance(Duration::from_secs(second)).attached += 1);
        for (second, attached) in [(7_200, 3_600), (9_000, 1_800), (604_800, 0)] {
            let samples = samples_at(&mut history, second);
            assert_eq!(samples.len(), 361);
            assert_eq!(samples[0].time, STARTED_MS + (second - 3_590) * 1_000);
            assert_eq!(samples.iter().map(|sample| sample.attached).sum::<u64>(), attached);
        }
    }
}
