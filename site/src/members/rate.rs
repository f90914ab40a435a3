//! Rate limit for the exchanges between two sites, by the generic cell rate algorithm.

use std::time::Duration;

use tokio::time::Instant;

/// Permits `burst` events at once, and then one per `interval`.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    pub(super) burst: u32,
    pub(super) interval: Duration,
}

pub(super) struct Allowance {
    rate: Rate,
    /// The time at which the whole burst is available again.
    full_at: Option<Instant>,
}

impl Allowance {
    pub(super) const fn new(rate: Rate) -> Self {
        Self { rate, full_at: None }
    }

    /// Counts an event, unless it exceeds the rate. Returns whether the event is permitted.
    pub(super) fn spend(&mut self, now: Instant) -> bool {
        let full_at = self.full_at.map_or(now, |at| at.max(now)) + self.rate.interval;
        let is_permitted = full_at <= now + self.rate.interval * self.rate.burst;
        if is_permitted {
            self.full_at = Some(full_at);
        }
        is_permitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_gets_the_burst_and_then_the_rate() {
        let mut allowance = Allowance::new(Rate { burst: 5, interval: Duration::from_secs(10) });
        let start = Instant::now();
        let times = (0..1_000).map(|tenth| start + Duration::from_millis(100 * tenth));
        assert_eq!(times.filter(|now| allowance.spend(*now)).count(), 5 + 9);
        let later = start + Duration::from_secs(3_600);
        assert_eq!((0..100).filter(|_| allowance.spend(later)).count(), 5);
    }
}
