//! Clock skew: finds a sensor whose stated times stay far from the arrival of its readings.
//!
//! The times of a backlog are far from their arrival too, but they advance much faster than the
//! arrivals do. The times of a wrong clock keep pace with them, or stand still.

use serde::{Deserialize, Serialize};

use crate::report::{Event, Finding, Report, Sensor};

/// Distance from which a clock is wrong, which catches a wrong time zone, and the distance below
/// which it is right again. The gap keeps a drifting clock from flapping.
const WRONG_MS: u64 = 45 * 60_000;
const RIGHT_MS: u64 = 30 * 60_000;

/// A clock stays wrong if so many messages, over at least this time, show it.
const MESSAGES_MIN: u32 = 3;
const LASTING_MS: u64 = 10_000;

/// Readings that arrive within this time count as one message. Stated times can also be rounded.
const MESSAGE_MS: u64 = 2_000;

/// A run of readings with wrong times.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Skew {
    pub(crate) is_raised: bool,
    first: Stamp,
    last: Stamp,
    /// Arrival of the last counted message.
    counted: u64,
    messages: u32,
}

/// The time that a reading states, and the time of its arrival.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) stated: u64,
    pub(crate) arrived: u64,
}

impl Stamp {
    pub(crate) const fn is_wrong(self) -> bool {
        self.stated.abs_diff(self.arrived) > WRONG_MS
    }
}

impl Skew {
    pub(crate) const fn new(first: Stamp) -> Self {
        Self { is_raised: false, first, last: first, counted: first.arrived, messages: 1 }
    }

    /// Whether the run is over with this reading.
    pub(crate) const fn ends_with(&self, stamp: Stamp) -> bool {
        stamp.stated.abs_diff(stamp.arrived) <= if self.is_raised { RIGHT_MS } else { WRONG_MS }
    }

    /// Takes a further reading of the run. Returns whether it raises the alarm.
    pub(crate) const fn extend(&mut self, stamp: Stamp) -> bool {
        self.last = stamp;
        if self.is_raised {
            return false;
        }
        let passed = stamp.arrived.saturating_sub(self.first.arrived);
        if stamp.stated.abs_diff(self.first.stated) > passed + passed / 2 + MESSAGE_MS {
            *self = Self::new(stamp);
        } else if stamp.arrived.saturating_sub(self.counted) >= MESSAGE_MS {
            self.counted = stamp.arrived;
            self.messages += 1;
            self.is_raised = self.messages >= MESSAGES_MIN && passed >= LASTING_MS;
        }
        self.is_raised
    }

    /// The time that the newest reading states.
    pub(crate) const fn newest(&self) -> u64 {
        self.last.stated
    }

    pub(crate) fn alarm(&self, sensor: &Sensor) -> Report {
        Report { event: Event::Alarm, time: self.first.arrived, finding: self.last.finding(sensor) }
    }
}

impl Stamp {
    pub(crate) fn recovery(self, sensor: &Sensor) -> Report {
        Report { event: Event::Recovery, time: self.arrived, finding: self.finding(sensor) }
    }

    fn finding(self, sensor: &Sensor) -> Finding {
        let behind_ms = self.arrived.wrapping_sub(self.stated).cast_signed();
        Finding::Clock { sensor: sensor.clone(), behind_ms, last_reading: self.stated }
    }
}
