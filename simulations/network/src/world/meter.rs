//! Speed of a simulation: events per second, and the share of wall time spent in machines.
//!
//! No other module reads the host's clock. Invariant: these values do not influence a run or its
//! results.

use std::{fmt, time::Duration};

/// Wall time so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Meter {
    /// Time spent in machines.
    pub(crate) inside: Duration,
    /// Total time.
    pub(crate) wall: Duration,
    /// Number of events.
    pub(crate) events: u64,
}

/// Speed of a world. Differs between runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SimulationSpeed {
    /// Number of simulated events.
    pub events: u64,
    /// Wall time, in microseconds.
    pub wall_us: u64,
    /// Part of the wall time spent in machines, in microseconds.
    pub machine_us: u64,
    /// Simulated time, in milliseconds.
    pub virtual_ms: u64,
}

impl SimulationSpeed {
    pub(crate) fn new(meter: &Meter, inside: Duration, virtual_ms: u64) -> Self {
        let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let wall_us = us(meter.wall);
        let machine_us = us(inside);
        Self { events: meter.events, wall_us, machine_us, virtual_ms }
    }

    /// Simulated events per second of wall time.
    pub const fn events_per_s(&self) -> u64 {
        self.events.saturating_mul(1_000_000) / if self.wall_us == 0 { 1 } else { self.wall_us }
    }

    /// Share of the wall time spent in machines, in percent.
    pub const fn machine_percent(&self) -> u64 {
        self.machine_us.saturating_mul(100) / if self.wall_us == 0 { 1 } else { self.wall_us }
    }
}

impl fmt::Display for SimulationSpeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} events in {} ms, {} a second, {} % of it in the machine; {} virtual ms",
            self.events,
            self.wall_us / 1_000,
            self.events_per_s(),
            self.machine_percent(),
            self.virtual_ms,
        )
    }
}
