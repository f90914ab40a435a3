//! Monitor: applies one set of rules to its sensors, and reports the readings that it cannot watch.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    clock::Clock,
    report::{Event, Finding, OpenAlarm, Report, Sensor},
    rules::Rules,
    sample::Sample,
    sensors::{NAME_BYTES_MAX, Sensors},
};

/// Maximum number of skipped series that a monitor names.
const SKIPPED_MAX: usize = 32;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Monitor {
    sensors: Sensors,
    has_no_match: bool,
    /// The series that have had a notice, and whether their last reading was skipped too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    skipped: BTreeMap<String, bool>,
}

/// The readings that their owner has erased.
pub trait Erasures {
    fn contains(&self, stream: &str, time: u64) -> bool;

    /// Whether any reading can be erased of the series whose name begins with its stream.
    fn can_contain(&self, series: &str) -> bool;
}

impl Monitor {
    /// Takes readings that arrive now. The first call has the newest reading of each series.
    pub fn take(&mut self, samples: &[Sample], clock: &Clock, rules: &Rules) -> Vec<Report> {
        let time = clock.ledger.time;
        let notice = |finding| Report { event: Event::Notice, time, finding };
        let mut reports = Vec::new();
        let had_match = !self.has_no_match && !self.sensors.is_empty();
        let has_no_match = !had_match && !samples.iter().any(|sample| sample.is_usable);
        if self.has_no_match != has_no_match {
            self.has_no_match = has_no_match;
            let event = Event::of(has_no_match);
            reports.push(Report { event, time, finding: Finding::NoMatch });
        }
        let had_overflow = self.sensors.has_overflow;
        for sample in samples {
            reports.extend(self.sensors.handle(sample, clock, rules));
            if sample.named.is_empty() {
                reports.extend(self.note_use(&sample.sensor, None, sample.is_usable).map(notice));
            }
            for field in &sample.named {
                let skipped = self.note_use(&sample.sensor, Some(&field.name), field.is_usable);
                reports.extend(skipped.map(notice));
            }
        }
        if self.sensors.has_overflow && !had_overflow {
            reports.push(notice(Finding::Overflow));
        }
        reports
    }

    /// Whether a deadline can have passed. This is one comparison.
    pub const fn is_due(&self, clock: &Clock) -> bool {
        self.sensors.is_due(clock)
    }

    /// Returns the reports whose deadline has passed.
    pub fn expire(&mut self, clock: &Clock, rules: &Rules) -> Vec<Report> {
        self.sensors.expire(clock, rules)
    }

    /// For a clock that runs during a standstill: leaves `ms` out of the silence of each sensor
    /// whose readings need the ledger.
    pub fn excuse_standstill(&mut self, ms: u64) {
        self.sensors.excuse_standstill(ms);
    }

    /// Forgets the values and tags of erased readings, and their alarms without a recovery.
    /// Returns whether a series is no longer watched.
    pub fn erase(&mut self, erased: &dyn Erasures) -> bool {
        self.skipped.retain(|series, _| !erased.can_contain(series));
        let before = self.checks();
        self.sensors.erase(erased);
        self.checks() < before
    }

    /// Number of the watched silences, limits and states, which each take memory.
    pub fn checks(&self) -> usize {
        self.sensors.checks()
    }

    /// A full monitor takes no further series, and reports an overflow.
    pub const fn set_full(&mut self, is_full: bool) {
        self.sensors.is_full = is_full;
    }

    pub const fn has_no_match(&self) -> bool {
        self.has_no_match
    }

    pub const fn has_overflow(&self) -> bool {
        self.sensors.has_overflow
    }

    /// The names of the series whose last reading had no value that the rules can use.
    pub fn skipped(&self) -> impl Iterator<Item = &str> {
        self.skipped.iter().filter(|(_, is_skipped)| **is_skipped).map(|(name, _)| name.as_str())
    }

    pub fn open_alarms(&self) -> impl Iterator<Item = OpenAlarm> {
        self.sensors.open_alarms()
    }

    /// Returns a finding for the first skipped reading of a series.
    fn note_use(
        &mut self,
        sensor: &Sensor,
        field: Option<&String>,
        is_usable: bool,
    ) -> Option<Finding> {
        if is_usable && self.skipped.is_empty() {
            return None;
        }
        let name = sensor.name_with(field);
        if let Some(is_skipped) = self.skipped.get_mut(&name) {
            *is_skipped = !is_usable;
            return None;
        }
        if is_usable || self.skipped.len() >= SKIPPED_MAX || name.len() > NAME_BYTES_MAX {
            return None;
        }
        self.skipped.insert(name, true);
        Some(Finding::Skipped { sensor: sensor.clone(), field: field.cloned() })
    }
}
