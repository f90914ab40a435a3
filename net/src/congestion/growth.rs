//! Growth of the round trip, which tells a loss at a full queue from a random loss.
//!
//! The reference is the lowest smoothed round trip since the last reduction of the window. So a
//! longer route costs one reduction, and then counts as normal.

use std::time::Duration;

/// Growth that counts on a path without jitter.
const GROWTH_MIN: Duration = Duration::from_millis(2);

/// Weight of a new sample in the smoothed round trip (RFC 9002, section 5.3), as a divisor.
const RTT_SMOOTHING: u32 = 8;

/// The same for the jitter.
const JITTER_SMOOTHING: u32 = 32;

#[derive(Clone, Debug, Default)]
pub(super) struct RttGrowth {
    smoothed: Duration,
    lowest: Option<Duration>,
    /// Mean deviation of the samples from the smoothed round trip.
    jitter: Duration,
}

impl RttGrowth {
    /// The smoothed round trip.
    pub(super) const fn rtt(&self) -> Duration {
        self.smoothed
    }

    /// Records quinn's smoothed round trip, once per ACK frame.
    pub(super) fn record(&mut self, smoothed: Duration) {
        let previous = std::mem::replace(&mut self.smoothed, smoothed);
        // The first value is quinn's initial guess.
        if previous.is_zero() {
            return;
        }
        if self.lowest.is_some() {
            let deviation = smoothed.abs_diff(previous) * RTT_SMOOTHING;
            self.jitter = (self.jitter * (JITTER_SMOOTHING - 1) + deviation) / JITTER_SMOOTHING;
        }
        self.lowest = Some(self.lowest.map_or(smoothed, |lowest| lowest.min(smoothed)));
    }

    /// Whether the round trip has grown by more than jitter explains.
    pub(super) fn has_grown(&self) -> bool {
        let margin = GROWTH_MIN + self.jitter * 3 / 2;
        self.lowest.is_some_and(|lowest| self.smoothed > lowest + margin)
    }

    /// Takes the current round trip as the reference.
    pub(super) const fn reset(&mut self) {
        self.lowest = Some(self.smoothed);
    }
}
