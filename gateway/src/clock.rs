//! Gateway clock: tracks clock steps and the offset from the network's time.
//!
//! Message ages and quotas use the clock of this machine. Readings are dated with the network's
//! time if that clock is wrong. It may start in 1970 and be set after the first readings arrived.
//!
//! A clock step, such as the first response of NTP, corrects earlier timestamps and the offset.
//!
//! Invariant: a reading is never dated by a clock that is known to be wrong. If the correct time
//! cannot be derived, the reading has time 0, which the protocol defines as "no clock".

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use weft_client::host::{CLOCK_DIFFERENCE_MAX, clock_problem, machine_time};
use weft_core::time::Time;

use crate::lock::lock;

/// 2001-01-01. Clocks that were never set start in 1970, 1980 or 2000.
const SET_SINCE: Time = Time::from_millis(978_307_200_000);

/// Clock of a gateway. All clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Clock(Arc<State>);

#[derive(Debug, Default)]
struct State {
    /// Simulated advance, in milliseconds.
    ahead_ms: AtomicU64,
    /// Offset of the network's time from this clock, in milliseconds, once measured.
    offset_ms: Mutex<Option<i64>>,
    /// Monotonic and system time of the last check for a clock step.
    seen: Mutex<Option<(Instant, Time)>>,
}

impl Clock {
    /// Returns the system time; 0 before 1970.
    pub(crate) fn now(&self) -> Time {
        let ahead = self.0.ahead_ms.load(Ordering::Relaxed);
        Time::from_millis(machine_time().as_millis().saturating_add(ahead))
    }

    /// Advances the clock, for tests and simulated outages.
    pub fn advance(&self, ms: u64) {
        self.0.ahead_ms.fetch_add(ms, Ordering::Relaxed);
    }

    fn offset(&self) -> MutexGuard<'_, Option<i64>> {
        lock(&self.0.offset_ms)
    }

    /// Sets the offset of the network's time, in milliseconds.
    pub(crate) fn set_offset(&self, offset_ms: i64) {
        *self.offset() = Some(offset_ms);
    }

    /// Returns the offset of the network's time, in milliseconds. 0 if the offset is unknown, or
    /// too small to count as wrong.
    pub(crate) fn offset_ms(&self) -> i64 {
        let is_wrong =
            |offset: &i64| u128::from(offset.unsigned_abs()) > CLOCK_DIFFERENCE_MAX.as_millis();
        self.offset().filter(is_wrong).unwrap_or(0)
    }

    /// Describes a wrong clock; `None` if the clock is right.
    pub(crate) fn problem(&self) -> Option<String> {
        clock_problem(self.offset_ms())
    }

    /// Returns the base for relative times in payloads. Never before 2001, because a pack with
    /// earlier times is invalid.
    pub(crate) fn payload_time(&self) -> Time {
        self.date(self.now()).max(SET_SINCE)
    }

    /// Converts an instant of this clock to the network's time; [`Time::ZERO`] if the clock was not
    /// set.
    pub(crate) fn date(&self, instant: Time) -> Time {
        let dated = Time::from_millis(instant.as_millis().saturating_add_signed(self.offset_ms()));
        if dated < SET_SINCE { Time::ZERO } else { dated }
    }

    /// Whether a device that states `time` at an instant of this clock has a wrong clock. An old
    /// time is valid, because devices deliver stored readings.
    pub(crate) fn is_wrong(&self, time: Time, instant: Time) -> bool {
        let now = self.date(instant);
        let ahead = u128::from(time.since(now).as_millis());
        time < SET_SINCE || (now != Time::ZERO && ahead > CLOCK_DIFFERENCE_MAX.as_millis())
    }

    /// Detects a step of the system clock, and corrects the offset. Returns the step since the
    /// last call, in milliseconds.
    pub(crate) fn take_step(&self) -> Option<i64> {
        let step_ms = self.step();
        if step_ms != 0 {
            let mut offset = self.offset();
            *offset = offset.map(|offset| offset.saturating_sub(step_ms));
            tracing::info!(step_ms, "system clock was set");
        }
        (step_ms != 0).then_some(step_ms)
    }

    /// Returns the step of the system clock since the last call, in milliseconds. Small corrections
    /// do not count.
    fn step(&self) -> i64 {
        let (now, time) = (Instant::now(), machine_time());
        let mut seen = lock(&self.0.seen);
        let Some((then, before)) = seen.replace((now, time)) else { return 0 };
        let passed = i128::try_from((now - then).as_millis()).unwrap_or(i128::MAX);
        let shown = i128::from(time.as_millis()) - i128::from(before.as_millis());
        step(shown, passed)
    }
}

/// Returns the difference between shown and elapsed time.
fn step(shown_ms: i128, passed_ms: i128) -> i64 {
    let step = i64::try_from(shown_ms - passed_ms).unwrap_or(0);
    if step.unsigned_abs() < 1_000 { 0 } else { step }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_MS: i64 = 365 * 86_400_000;

    #[test]
    fn wrong_clocks_are_corrected_and_unset_clocks_return_zero() {
        let clock = Clock::default();
        let (then, boot) = (Time::from_millis(1_760_000_000_000), Time::from_millis(300_000));
        assert_eq!((clock.date(then), clock.date(boot)), (then, Time::ZERO));
        clock.set_offset(-9_000);
        assert_eq!(clock.date(then), then, "a small difference is ignored");
        clock.set_offset(56 * YEAR_MS);
        assert_eq!(clock.date(boot).as_millis(), 300_000 + 56 * YEAR_MS.unsigned_abs());
        clock.set_offset(0);
        assert_eq!(clock.date(boot), Time::ZERO);
    }

    #[test]
    fn impossible_times_of_devices_are_detected() {
        let (clock, now) = (Clock::default(), Time::from_millis(1_760_000_000_000));
        let at = |seconds: i64| {
            Time::from_millis(now.as_millis().saturating_add_signed(1_000 * seconds))
        };
        for (seconds, is_wrong) in [(0, false), (9, false), (11, true), (-400 * 86_400, false)] {
            assert_eq!(clock.is_wrong(at(seconds), now), is_wrong, "{seconds} s");
        }
        assert!(clock.is_wrong(Time::from_millis(946_684_800_000), now), "2000-01-01");
        let boot = Time::from_millis(5_000);
        assert!(!clock.is_wrong(now, boot), "the gateway cannot tell before it has the time");
    }

    #[test]
    fn clock_steps_are_detected_and_small_corrections_ignored() {
        assert_eq!(step(60_020, 60_000), 0);
        assert_eq!(step(1_760_000_060_000, 60_000), 1_760_000_000_000);
        assert_eq!(step(-3_599_000, 1_000), -3_600_000);
        let clock = Clock::default();
        assert_eq!((clock.step(), clock.step()), (0, 0));
    }
}
