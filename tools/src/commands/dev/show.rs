//! Output of a running `weft dev`: a line per final reading, and a summary.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use serde_json::json;
use weft_api::{Committed, Reading};
use weft_core::tx::ContentType;
use weft_text::format::clock;

use crate::{failure::Failure, output::Output, print::describe::summary, time::now_ms};

/// Maximum number of latencies for the summary: some hours of a long run.
const DELAYS_MAX: usize = 65_536;

/// Maximum time for which a reading waits for its commit before it is printed.
pub(super) const FINAL_TIME: Duration = Duration::from_secs(3);

/// Whether a reading is an encrypted batch of a paid stream.
pub(super) fn is_sealed(reading: &Reading) -> bool {
    ContentType(reading.content.content_type) == ContentType::SEALED_BATCH
}

/// Counts and latencies of readings that arrived and became final.
pub(super) struct Arrivals {
    sensor: String,
    is_quiet: bool,
    output: Output,
    sent: u64,
    arrived: u64,
    is_final: u64,
    delays: VecDeque<u64>,
    finals: VecDeque<u64>,
    /// Readings that are not printed yet, in order of arrival.
    waiting: VecDeque<Waiting>,
}

struct Waiting {
    reading: Box<Reading>,
    since: Instant,
    /// Time of arrival, in ms since 1970.
    arrived: u64,
}

impl Arrivals {
    /// Counts the readings of `sensor`, and prints those of all issuers unless `is_quiet` is set.
    pub(super) const fn new(sensor: String, is_quiet: bool, output: Output) -> Self {
        Self {
            sensor,
            is_quiet,
            output,
            sent: 0,
            arrived: 0,
            is_final: 0,
            delays: VecDeque::new(),
            finals: VecDeque::new(),
            waiting: VecDeque::new(),
        }
    }

    /// Counts a reading that the node acknowledged.
    pub(super) const fn sent(&mut self) {
        self.sent += 1;
    }

    /// Whether all acknowledged readings arrived and are printed.
    pub(super) fn is_complete(&self) -> bool {
        self.arrived >= self.sent && self.waiting.is_empty()
    }

    /// Records the arrival of a reading.
    pub(super) fn arrived(&mut self, reading: Box<Reading>) {
        let arrived = now_ms();
        if reading.issuer == self.sensor {
            self.arrived += 1;
            keep(&mut self.delays, delay(&reading, arrived));
        }
        self.waiting.push_back(Waiting { reading, since: Instant::now(), arrived });
    }

    /// Records the commit of a transaction.
    pub(super) fn committed(&mut self, committed: &Committed) -> Result<(), Failure> {
        let found = self.waiting.iter().position(|waiting| waiting.reading.body == committed.body);
        let Some(waiting) = found.and_then(|at| self.waiting.remove(at)) else { return Ok(()) };
        let took = delay(&waiting.reading, now_ms());
        if waiting.reading.issuer == self.sensor {
            self.is_final += 1;
            keep(&mut self.finals, took);
        }
        self.show(&waiting, took, Some(committed))
    }

    /// Prints readings that waited for their commit longer than [`FINAL_TIME`].
    pub(super) fn overdue(&mut self) -> Result<(), Failure> {
        while let Some(first) = self.waiting.front()
            && first.since.elapsed() >= FINAL_TIME
            && let Some(waiting) = self.waiting.pop_front()
        {
            self.show(&waiting, None, None)?;
        }
        Ok(())
    }

    fn show(
        &self,
        waiting: &Waiting,
        took: Option<u64>,
        committed: Option<&Committed>,
    ) -> Result<(), Failure> {
        if self.is_quiet {
            return Ok(());
        }
        let Waiting { reading, arrived, .. } = waiting;
        let value = json!({ "event": "reading", "sent": reading.time, "arrived": arrived,
            "delay_ms": delay(reading, *arrived), "final_ms": took,
            "commit": committed.map(|committed| committed.commit),
            "outcome": committed.map(|committed| &committed.outcome.code), "reading": reading });
        self.output.show(&value, || line(reading, *arrived, took))
    }

    pub(super) fn summary(&self) -> Result<(), Failure> {
        let [p50, p99] = quantiles(&self.delays);
        let [final_p50, final_p99] = quantiles(&self.finals);
        let Self { sent, arrived, is_final, .. } = self;
        let value = json!({ "event": "summary", "sent": sent, "arrived": arrived,
            "final": is_final, "p50_ms": p50, "p99_ms": p99, "final_p50_ms": final_p50,
            "final_p99_ms": final_p99 });
        let shown = |delay: Option<u64>| delay.map_or("-".to_owned(), |ms| format!("{ms} ms"));
        let [p50, p99, final_p50, final_p99] = [p50, p99, final_p50, final_p99].map(shown);
        self.output.show(&value, || {
            format!(
                "\nstopped: {sent} readings sent, {arrived} arrived, delay p50 {p50}, p99 {p99}; \
                 {is_final} final, p50 {final_p50}, p99 {final_p99}"
            )
        })
    }
}

/// Time from the issuer's timestamp until `until`, if the reading has a timestamp.
fn delay(reading: &Reading, until: u64) -> Option<u64> {
    (reading.time > 0).then(|| until.saturating_sub(reading.time))
}

fn keep(delays: &mut VecDeque<u64>, delay: Option<u64>) {
    if delays.len() >= DELAYS_MAX {
        delays.pop_front();
    }
    delays.extend(delay);
}

fn quantiles(delays: &VecDeque<u64>) -> [Option<u64>; 2] {
    let mut sorted: Vec<_> = delays.iter().copied().collect();
    sorted.sort_unstable();
    [50, 99].map(|percent| quantile(&sorted, percent))
}

fn line(reading: &Reading, arrived: u64, took: Option<u64>) -> String {
    let delay = delay(reading, arrived);
    let sent = if reading.time > 0 { clock(reading.time) } else { "--:--:--.---".to_owned() };
    let delay = delay.map_or_else(String::new, |ms| format!("{ms} ms"));
    let took = took.map_or_else(|| "not yet".to_owned(), |ms| format!("{ms} ms"));
    let content = &reading.content;
    let stream = &content.stream;
    let sequence = reading.sequence;
    let arrived = clock(arrived);
    let text = summary(content, reading.time);
    format!(
        "sent {sent}  arrived {arrived}  {delay:>7}  final {took:>7}  {stream} #{sequence}  {text}"
    )
}

/// The nearest-rank percentile: the smallest value that at least `percent` of `sorted` do not
/// exceed.
fn quantile(sorted: &[u64], percent: usize) -> Option<u64> {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_recorded_values() {
        assert_eq!(quantile(&[], 50), None);
        assert_eq!((quantile(&[7], 50), quantile(&[7], 99)), (Some(7), Some(7)));
        let hundred: Vec<u64> = (1..=100).collect();
        assert_eq!((quantile(&hundred, 50), quantile(&hundred, 99)), (Some(50), Some(99)));
        assert_eq!(quantile(&[1, 2, 3, 4, 1_000], 99), Some(1_000));
    }
}
