//! Alarms: a state machine without I/O that turns readings and the passage of time into reports.
//!
//! Invariant: the alarms and recoveries of one subject alternate, and begin with an alarm. Only an
//! event that recurs is a further alarm.
//!
//! Invariant: a stored and loaded machine gives the same reports as one that keeps running. Only
//! a search for probes that has no result yet begins again.

use std::mem;

use serde::{Deserialize, Serialize};

use crate::{
    clock::{COMMIT_INTERVAL_MAX_MS, Clock, LedgerTime, OUTAGE_MIN_MS, RESTING_INTERVAL_MAX_MS},
    monitor::Monitor,
    report::{Event, Finding, Report},
    rules::Rules,
    sample::Sample,
};

/// Length of an outage that is an alarm, for a watch without `--silence`.
const OUTAGE_DEFAULT_MS: u64 = 300_000;

#[derive(Clone, Debug)]
pub enum Input {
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
pub struct Alarms {
    /// `None` before the first start.
    clock: Option<Clock>,
    #[serde(flatten)]
    monitor: Monitor,
    has_outage: bool,
    #[serde(skip)]
    follows_site: bool,
}

impl Alarms {
    /// Counts the rests of a site as time in which readings could arrive. A watch meets them in the
    /// commits from before its start, because a running watch keeps the site awake.
    pub const fn follow_site(&mut self) {
        self.follows_site = true;
    }

    pub fn handle(&mut self, input: &Input, rules: &Rules) -> Vec<Report> {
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
                reports.extend(self.monitor.take_stored(newest, &clock, rules));
            }
            Input::Reading(at, sample) => {
                reports.extend(self.advance(&mut clock, *at));
                reports.extend(self.monitor.expire(&clock, rules));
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
        reports.extend(self.monitor.expire(&clock, rules));
        self.clock = Some(clock);
        reports
    }

    fn take(&mut self, samples: &[Sample], clock: &Clock, rules: &Rules) -> Vec<Report> {
        for sample in samples {
            if let Some(earlier) = self.monitor.predecessor(sample) {
                self.monitor.forget(|sensor| *sensor == earlier);
            }
        }
        self.monitor.take(samples, clock, rules)
    }

    /// Returns the recovery from an outage.
    fn advance(&mut self, clock: &mut Clock, to: LedgerTime) -> Option<Report> {
        let recovery = mem::take(&mut self.has_outage).then(|| outage(Event::Recovery, clock));
        let interval_max_ms =
            if self.follows_site { RESTING_INTERVAL_MAX_MS } else { COMMIT_INTERVAL_MAX_MS };
        clock.advance(to, interval_max_ms);
        recovery
    }

    /// Returns the alarm of an outage.
    fn wait(&mut self, clock: &mut Clock, ms: u64, rules: &Rules) -> Option<Report> {
        clock.waited_ms += ms;
        let patience = rules.silence_ms.unwrap_or(OUTAGE_DEFAULT_MS).max(OUTAGE_MIN_MS);
        let is_new = clock.waited_ms > patience && !mem::replace(&mut self.has_outage, true);
        is_new.then(|| outage(Event::Alarm, clock))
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
