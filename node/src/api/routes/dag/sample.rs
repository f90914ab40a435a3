//! Sampling of vertices: evenly over time, with a preference for connected ones.
//!
//! A token bucket holds the vertices of one second. While it is more than half full, every vertex
//! is taken, so a slow network is shown completely. Below that, only vertices with a parent in the
//! sample are taken, since a drawing without edges is useless.
//!
//! Invariant: at most `rate` vertices per second, plus one second's worth.

use weft_core::time::{Span, Time};

/// Tokens per vertex, to count fractions of vertices with integers.
const VERTEX: u64 = 1_000;

/// Limits the number of vertices per second.
#[derive(Debug)]
pub(super) struct Sample {
    per_second: u64,
    tokens: u64,
    at: Time,
}

impl Sample {
    /// Creates a sampler with a full bucket.
    pub(super) fn new(rate: u32, now: Time) -> Self {
        let per_second = u64::from(rate);
        Self { per_second, tokens: per_second * VERTEX, at: now }
    }

    /// Returns whether to take a new vertex; `is_linked`: one of its parents is in the sample.
    pub(super) fn takes(&mut self, now: Time, is_linked: bool) -> bool {
        let full = self.per_second * VERTEX;
        // 1,000 tokens per vertex and 1,000 milliseconds per second cancel out.
        let gained = now.since(self.at).as_millis().saturating_mul(self.per_second);
        self.tokens = self.tokens.saturating_add(gained).min(full);
        // After a clock was set back, the stream must not wait for the earlier time.
        self.at = if self.at.since(now) > Span::from_secs(1) { now } else { self.at.max(now) };
        let needed = if is_linked { VERTEX } else { VERTEX.max(full / 2) };
        let takes = self.tokens >= needed;
        if takes {
            self.tokens -= VERTEX;
        }
        takes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `count` vertices per second are taken in ten seconds; every `link`-th
    /// has a parent in the sample.
    fn taken(rate: u32, count: u64, link: u64) -> u64 {
        let mut sample = Sample::new(rate, Time::ZERO);
        let each = (0..10 * count).map(|n| (n, Time::from_millis(n * 1_000 / count)));
        each.filter(|(n, now)| sample.takes(*now, n % link == 0)).count() as u64
    }

    #[test]
    fn a_slow_network_is_shown_whole_and_a_fast_one_at_the_rate() {
        assert_eq!(taken(60, 20, 2), 200);
        let fast = taken(60, 1_000, 3);
        assert!((600..=661).contains(&fast), "{fast}");
        // Few vertices are connected, so others fill the rest.
        let loose = taken(60, 1_000, 1_000);
        assert!((590..=661).contains(&loose), "{loose}");
    }

    #[test]
    fn a_burst_passes_and_links_come_first() {
        let mut sample = Sample::new(10, Time::ZERO);
        let burst = (0..10).filter(|_| sample.takes(Time::ZERO, false)).count();
        assert_eq!(burst, 6, "until the bucket is half empty");
        let linked = (0..10).filter(|_| sample.takes(Time::ZERO, true)).count();
        assert_eq!(linked, 4, "until the bucket is empty");
        assert!(sample.takes(Time::from_millis(100), true));
        assert!(
            !sample.takes(Time::from_millis(50), true),
            "a clock that goes back adds no tokens"
        );
    }

    #[test]
    fn one_a_second_works_too() {
        assert!((10..=11).contains(&taken(1, 100, 10)));
    }
}
