//! Alarms: a state machine without I/O that turns readings and the passage of time into reports.
//!
//! Invariant: the alarms and recoveries of one subject alternate, and begin with an alarm.
//!
//! Invariant: a stored and loaded machine gives the same reports as one that keeps running.

mod clock;
mod sensors;
mod trigger;

use std::mem;

use serde::{Deserialize, Serialize};

pub(super) use self::sensors::{NAME_BYTES_MAX, SERIES_MAX};
use self::{
    clock::{Clock, OUTAGE_MIN_MS},
    sensors::Sensors,
};
use super::report::{Event, Finding, Report, Sensor, Side};

/// Length of an outage that is an alarm, for a watch without `--silence`.
const OUTAGE_DEFAULT_MS: u64 = 300_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Rules {
    pub(super) above: Option<f64>,
    pub(super) below: Option<f64>,
    pub(super) silence_ms: Option<u64>,
    pub(super) raise_after_ms: u64,
    pub(super) recover_after_ms: u64,
}

/// A commit and its ledger time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LedgerTime {
    pub(super) commit: u64,
    pub(super) time: u64,
}

/// The selected numbers of one reading.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) sensor: Sensor,
    pub(super) time: u64,
    pub(super) values: Vec<(String, f64)>,
    /// The time of this machine, for a reading that did not come through the ledger.
    pub(super) arrived: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) enum Input {
    /// The newest reading of each series. Comes first, and again after a gap in the readings.
    Start(LedgerTime, Vec<Sample>),
    /// A reading of this commit.
    Reading(LedgerTime, Sample),
    /// The readings of a message that a site has acknowledged.
    Live(Vec<Sample>),
    /// No reading up to this commit is left.
    Progress(LedgerTime),
    /// So many milliseconds have passed on this machine.
    Wait(u64),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Alarms {
    /// `None` before the first start.
    clock: Option<Clock>,
    sensors: Sensors,
    has_outage: bool,
    has_no_match: bool,
}

impl Rules {
    pub(super) fn limits(&self) -> impl Iterator<Item = (Side, f64)> + use<> {
        let limits = [(Side::Above, self.above), (Side::Below, self.below)];
        limits.into_iter().filter_map(|(side, limit)| Some((side, limit?)))
    }
}

impl Alarms {
    pub(super) fn handle(&mut self, input: &Input, rules: &Rules) -> Vec<Report> {
        let mut reports = Vec::new();
        let mut clock = match (self.clock.take(), input) {
            (Some(clock), Input::Start(at, _)) => {
                let finding = Finding::Gap { since: clock.ledger.time };
                reports.push(Report { event: Event::Notice, time: at.time, finding });
                clock
            }
            (Some(clock), _) => clock,
            (None, Input::Start(at, _)) => Clock::new(*at),
            (None, _) => return reports,
        };
        match input {
            Input::Start(at, newest) => {
                // In another history, a later commit can have a lower index.
                clock.ledger.commit = clock.ledger.commit.min(at.commit);
                reports.extend(self.advance(&mut clock, *at));
                reports.extend(self.take(newest, &clock, rules));
            }
            Input::Reading(at, sample) => {
                reports.extend(self.advance(&mut clock, *at));
                reports.extend(self.sensors.expire(&clock, rules));
                reports.extend(self.take(std::slice::from_ref(sample), &clock, rules));
            }
            Input::Live(samples) if samples.is_empty() => {}
            Input::Live(samples) => reports.extend(self.take(samples, &clock, rules)),
            Input::Progress(at) if at.commit > clock.ledger.commit => {
                reports.extend(self.advance(&mut clock, *at));
            }
            Input::Progress(_) => {}
            Input::Wait(ms) => reports.extend(self.wait(&mut clock, *ms, rules)),
        }
        reports.extend(self.sensors.expire(&clock, rules));
        self.clock = Some(clock);
        reports
    }

    /// Returns the recovery from an outage.
    fn advance(&mut self, clock: &mut Clock, to: LedgerTime) -> Option<Report> {
        let recovery = mem::take(&mut self.has_outage).then(|| outage(Event::Recovery, clock));
        clock.advance(to);
        recovery
    }

    /// Returns the alarm of an outage.
    fn wait(&mut self, clock: &mut Clock, ms: u64, rules: &Rules) -> Option<Report> {
        clock.waited_ms += ms;
        let patience = rules.silence_ms.unwrap_or(OUTAGE_DEFAULT_MS).max(OUTAGE_MIN_MS);
        let is_new = clock.waited_ms > patience && !mem::replace(&mut self.has_outage, true);
        is_new.then(|| outage(Event::Alarm, clock))
    }

    fn take(&mut self, samples: &[Sample], clock: &Clock, rules: &Rules) -> Vec<Report> {
        let time = clock.ledger.time;
        let had_overflow = self.sensors.has_overflow;
        let handle = |sample| self.sensors.handle(sample, clock, rules);
        let mut reports = Vec::from_iter(samples.iter().flat_map(handle));
        if self.sensors.has_overflow && !had_overflow {
            reports.push(Report { event: Event::Notice, time, finding: Finding::Overflow });
        }
        if self.has_no_match != self.sensors.is_empty() {
            self.has_no_match = !self.has_no_match;
            let event = Event::of(self.has_no_match);
            reports.insert(0, Report { event, time, finding: Finding::NoMatch });
        }
        reports
    }
}

fn outage(event: Event, clock: &Clock) -> Report {
    let since = clock.ledger.time;
    Report {
        event,
        time: since.saturating_add(clock.waited_ms),
        finding: Finding::Outage { since },
    }
}

#[cfg(test)]
mod tests;
