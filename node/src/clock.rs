//! Clock of the machine: milliseconds since the Unix epoch, never decreasing.
//!
//! The system clock is read once at the start; then the monotonic clock counts. A step of the
//! system clock therefore neither delays timers nor fires them all at once. This clock only
//! measures durations: each time that leaves the node comes from [`WallClock`].

mod doubt;
mod step_rule;
mod wall;

use std::time::Instant;

use weft_api::{machine_time, machine_uptime};
use weft_core::time::{Span, Time};

pub use self::doubt::{ClockDoubt, is_clock_synchronised};
use self::step_rule::Sample;
pub(crate) use self::wall::{ClockState, WallClock};

/// A clock that never goes back.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Instant,
    at: Time,
    /// Whether the system clock is ignored.
    is_simulated: bool,
}

impl Clock {
    /// Starts at the system time. A system time before 1970 counts as the epoch.
    pub fn start() -> Self {
        Self { is_simulated: false, ..Self::start_at(machine_time()) }
    }

    /// Starts at `at`, whatever the system time. Tests use it to simulate days.
    pub fn start_at(at: Time) -> Self {
        Self { started: Instant::now(), at, is_simulated: true }
    }

    /// The current time.
    pub fn now(&self) -> Time {
        let elapsed = self.started.elapsed().as_millis();
        self.at + Span::from_millis(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Whether the system reports a synchronised clock.
    fn is_synchronised(&self) -> bool {
        !self.is_simulated && is_clock_synchronised()
    }

    /// Reads the system clock and the uptime at one instant.
    fn sample(&self) -> Sample {
        if self.is_simulated {
            let now = self.now();
            return Sample { system: now, uptime: now.since(self.at) };
        }
        loop {
            let before = machine_uptime();
            let system = machine_time();
            let uptime = machine_uptime();
            // A pause of the thread between the readings would look like a step.
            if uptime.as_millis().abs_diff(before.as_millis()) < 100 {
                return Sample { system, uptime };
            }
        }
    }
}
