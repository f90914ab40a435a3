//! Throughput and commit latency of the last hour, in intervals of 10 s, for charts.
//!
//! An interval is closed by the first access after its end, so no timer is needed.
//!
//! Invariant: the samples are consecutive; an idle interval has a sample with counts of 0.
//!
//! Left out on purpose: persistence. The history begins at the start of the node.

use std::{collections::VecDeque, mem, time::Duration};

use hdrhistogram::Histogram;
use serde::Serialize;
use weft_core::time::Time;

use super::{millis, percentile, times};

/// Length of a complete interval.
const INTERVAL_MS: u64 = 10_000;
/// Complete intervals that are kept: one hour. The oldest is evicted.
const INTERVALS_MAX: u64 = 360;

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
pub(super) struct OpenInterval {
    /// Number of intervals between the start of the node and this one.
    index: u64,
    pub(super) attached: u64,
    pub(super) ordered: u64,
    pub(super) times: Histogram<u32>,
}

/// Samples of the last hour.
#[derive(Debug)]
pub(super) struct SampleHistory {
    /// Oldest first. Times count from the start of the node.
    closed: VecDeque<ThroughputSample>,
    open: OpenInterval,
}

impl SampleHistory {
    pub(super) fn new() -> Self {
        Self { closed: VecDeque::new(), open: OpenInterval::new(0) }
    }

    /// Closes the intervals that ended before `uptime`, and returns the open one.
    pub(super) fn advance(&mut self, uptime: Duration) -> &mut OpenInterval {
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
    pub(super) fn samples(&mut self, uptime: Duration, now: Time) -> Vec<ThroughputSample> {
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

    const STARTED_MS: u64 = 1_000_000;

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
