//! Arrival process of an issuer: the times at which its bodies are due, at an exact mean rate.
//!
//! Invariant: due times add up in nanoseconds, and do not depend on when the bodies leave. So
//! neither the whole milliseconds of the world nor a late body change the rate.

use weft_core::time::{Span, Time};

use crate::kernel::random::Dice;

const NS_PER_MS: u64 = 1_000_000;

/// Distribution of the due times.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Arrivals {
    /// A Poisson process.
    Poisson,
    /// One body at a random time within each interval.
    Slotted,
}

/// Mean time between two bodies, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct Interval(u64);

impl Interval {
    pub(crate) fn of(span: Span) -> Self {
        Self(span.as_millis().max(1).saturating_mul(NS_PER_MS))
    }

    /// The interval of `rate` bodies per second, at most three years.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped")]
    pub fn at_rate(rate: f64) -> Self {
        Self((1e9 / rate).round().clamp(1.0, 1e17) as u64)
    }
}

/// The due times of one issuer.
#[derive(Debug)]
pub(crate) struct Schedule {
    arrivals: Arrivals,
    interval: Interval,
    start: Time,
    until: Time,
    /// Time from the start to the next body, in nanoseconds.
    due_ns: u64,
    /// Times at which bodies were created.
    taken: Vec<Time>,
}

impl Schedule {
    /// Bodies are due from `start` on, and none is created from `until` on.
    pub(crate) fn new(
        arrivals: Arrivals,
        interval: Interval,
        [start, until]: [Time; 2],
        dice: &mut Dice,
    ) -> Self {
        let mut schedule = Self { arrivals, interval, start, until, due_ns: 0, taken: Vec::new() };
        schedule.advance(dice);
        schedule
    }

    /// End of the load.
    pub(crate) const fn until(&self) -> Time {
        self.until
    }

    /// Creates no body from `until` on.
    pub(crate) fn end(&mut self, until: Time) {
        self.until = self.until.min(until);
    }

    /// The time of the next body, but not before `now`. `None` if the load has ended by then.
    pub(crate) fn next(&self, now: Time) -> Option<Time> {
        let due = self.start + Span::from_millis(self.due_ns / NS_PER_MS);
        Some(due.max(now)).filter(|next| *next < self.until)
    }

    /// Counts a body if one is due at `now`. Returns whether one was due.
    pub(crate) fn take(&mut self, now: Time, dice: &mut Dice) -> bool {
        let is_due = self.next(now) == Some(now);
        if is_due {
            self.taken.push(now);
            self.advance(dice);
        }
        is_due
    }

    /// Number of bodies that were created in `from..to`.
    pub(crate) fn taken_within(&self, [from, to]: [Time; 2]) -> usize {
        self.taken.iter().filter(|at| (from..to).contains(at)).count()
    }

    fn advance(&mut self, dice: &mut Dice) {
        let Interval(ns) = self.interval;
        self.due_ns = match self.arrivals {
            Arrivals::Poisson => self.due_ns.saturating_add(dice.exponential(ns)),
            Arrivals::Slotted => {
                (self.taken.len() as u64).saturating_mul(ns).saturating_add(dice.below(ns))
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel::random::Seed;

    /// Bodies of all issuers in the second half of the time that 20,000 bodies should take.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "above 0")]
    fn count(arrivals: Arrivals, rate: f64, issuers: u32) -> usize {
        let [half, until] = [1e7, 2e7].map(|ms| Time::from_millis((ms / rate).round() as u64));
        let interval = Interval::at_rate(rate / f64::from(issuers));
        let of_issuer = |issuer: u32| {
            let mut dice = Seed::new(1).dice("test", issuer.into());
            let mut schedule = Schedule::new(arrivals, interval, [Time::ZERO, until], &mut dice);
            let mut now = Time::ZERO;
            while let Some(next) = schedule.next(now) {
                now = next;
                assert!(schedule.take(now, &mut dice));
            }
            schedule.taken_within([half, until])
        };
        (0..issuers).map(of_issuer).sum()
    }

    #[test]
    fn each_rate_is_offered_by_any_number_of_issuers() {
        for arrivals in [Arrivals::Poisson, Arrivals::Slotted] {
            for rate in [0.001, 0.7, 40.0, 833.0, 1_500.0, 6_000.0, 16_000.0, 1e6] {
                for issuers in [1, 3, 8, 400, 10_000] {
                    let count = count(arrivals, rate, issuers);
                    // Four standard deviations of a Poisson count.
                    assert!(count.abs_diff(10_000) < 400, "{arrivals:?} {rate} {issuers}: {count}");
                }
            }
        }
    }
}
