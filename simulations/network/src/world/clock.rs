//! Clock of a node: skew, drift, steps and pauses; and timers that fire late or early.
//!
//! The world has one time, from which each node's time is derived. Like `weft-node`, a node reads
//! the system clock once at its start and then counts with a monotonic clock. So a step of the
//! system clock takes effect at the next start, and time never goes back while a node runs.
//!
//! Invariant: `Clock::when` returns the first world time at which `Clock::at` has reached a
//! deadline.
//!
//! Left out on purpose: clock synchronization between nodes, on which no protocol rule may depend.

use weft_core::time::{Span, Time};

use crate::kernel::random::Dice;

/// Clock errors of a world.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    /// Maximum initial offset of a clock, ahead or behind.
    pub skew: Span,
    /// Maximum drift, in parts per million, fast or slow.
    pub drift_ppm: u64,
    /// Maximum delay of a timer.
    pub late: Span,
    /// A tenth of the timers fires early, by up to this.
    pub early: Span,
}

/// Clock of one node.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// Offset of the system clock to the world, in milliseconds.
    ahead_ms: i64,
    /// Drift, in parts per million; positive if fast.
    ppm: i64,
    /// Start of the node or end of the last pause: in world time and in node time.
    since: (Time, Time),
    frozen: bool,
}

/// One million.
const WHOLE: i64 = 1_000_000;

impl Clock {
    /// A clock with random errors within `clocks`.
    pub(crate) fn new(clocks: &Clocks, dice: &mut Dice) -> Self {
        let mut offset = |limit: u64| {
            let limit = i64::try_from(limit).unwrap_or(i64::MAX / 2).min(i64::MAX / 2);
            let drawn = dice.below(2 * limit.unsigned_abs() + 1);
            i64::try_from(drawn).unwrap_or(0) - limit
        };
        let ahead_ms = offset(clocks.skew.as_millis());
        let ppm = offset(clocks.drift_ppm);
        let ppm = ppm.clamp(-WHOLE / 2, WHOLE);
        Self { ahead_ms, ppm, since: (Time::ZERO, Time::ZERO), frozen: false }
    }

    /// Reads the system clock at the start of a node.
    pub(crate) fn start(&mut self, now: Time) {
        self.since = (now, shifted(now, self.ahead_ms));
    }

    /// The node time at the world time `now`.
    pub(crate) fn at(&self, now: Time) -> Time {
        let (world, node) = self.since;
        if self.frozen {
            return node;
        }
        let elapsed = u128::from(now.since(world).as_millis()) * self.rate() / WHOLE as u128;
        node + Span::from_millis(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// The world time at which the node time reaches `deadline`; `None` while the clock is frozen.
    pub(crate) fn when(&self, deadline: Time) -> Option<Time> {
        let (world, node) = self.since;
        if self.frozen {
            return None;
        }
        let elapsed = u128::from(deadline.since(node).as_millis()) * WHOLE as u128;
        let elapsed = elapsed.div_ceil(self.rate());
        Some(world + Span::from_millis(u64::try_from(elapsed).unwrap_or(u64::MAX)))
    }

    /// Steps the system clock by `by_ms`. Takes effect at the next start.
    pub(crate) fn step(&mut self, by_ms: i64) {
        self.ahead_ms = self.ahead_ms.saturating_add(by_ms);
    }

    /// Stops the clock, or continues it from where it stopped.
    pub(crate) fn freeze(&mut self, now: Time, frozen: bool) {
        self.since = (now, self.at(now));
        self.frozen = frozen;
    }

    pub(crate) const fn is_frozen(&self) -> bool {
        self.frozen
    }

    fn rate(&self) -> u128 {
        u128::from((WHOLE + self.ppm).unsigned_abs())
    }
}

/// `time` plus `by_ms`, at least 1 ms, because zero means "no clock" in places.
fn shifted(time: Time, by_ms: i64) -> Time {
    Time::from_millis(time.as_millis().saturating_add_signed(by_ms).max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    fn clock(ahead_ms: i64, ppm: i64) -> Clock {
        let mut clock = Clock { ahead_ms, ppm, since: (ms(0), ms(0)), frozen: false };
        clock.start(ms(1_000_000));
        clock
    }

    #[test]
    fn when_returns_the_first_time_of_a_deadline() {
        for ppm in [-400_000, -77, 0, 13, 500, 300_000] {
            let clock = clock(-3_000, ppm);
            assert_eq!(clock.at(ms(1_000_000)), ms(997_000));
            for deadline in (997_001..998_000).chain([5_000_000]).map(ms) {
                let when = clock.when(deadline).unwrap();
                assert!(clock.at(when) >= deadline, "{ppm}: {when:?}");
                let before = clock.at(when.before(Span::from_millis(1)));
                assert!(before < deadline, "{ppm}: {before:?}");
            }
        }
    }

    #[test]
    fn clock_step_takes_effect_at_the_next_start() {
        let mut clock = clock(0, 0);
        clock.step(-20_000);
        assert_eq!(clock.at(ms(1_000_100)), ms(1_000_100));
        clock.start(ms(1_000_200));
        assert_eq!(clock.at(ms(1_000_300)), ms(980_300));
    }

    #[test]
    fn frozen_clock_continues_from_where_it_stopped() {
        let mut clock = clock(0, 0);
        clock.freeze(ms(1_000_100), true);
        assert_eq!(clock.at(ms(1_005_000)), ms(1_000_100));
        assert_eq!(clock.when(ms(1_000_101)), None);
        clock.freeze(ms(1_005_000), false);
        assert_eq!(clock.at(ms(1_005_001)), ms(1_000_101));
        assert_eq!(clock.when(ms(1_000_200)), Some(ms(1_005_100)));
    }
}
