//! Incidents: turns the reports of one rule into incidents, and decides when people hear of them.
//!
//! ```text
//! Report -> Incidents -> Dispatch, for the receivers
//!                     -> Record, for the history
//! ```
//!
//! Invariants: each open alarm of the monitor has exactly one open incident. A pause delays
//! messages, and loses no incident. A receiver gets a recovery only after its alarm.

mod record;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use serde::{Deserialize, Serialize};

pub use self::record::{Acknowledgement, Action, Correction, Ending, Evidence, Facts, Log, Record};
use crate::{
    clock::Clock,
    monitor::Monitor,
    report::{AlarmCause, Event, Finding, OpenAlarm, Report},
    rules::Rules,
    sample::Sample,
    sensors::{from_pairs, to_pairs},
};

/// The open incidents of one rule, or those of the site itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Incidents {
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    open: BTreeMap<Subject, Incident>,
    pub paused_until: Option<u64>,
}

/// The thing of which at most one incident is open.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Subject {
    Series(OpenAlarm),
    Site(String),
}

/// An open incident. The monitor has its values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Incident {
    pub facts: Facts,
    /// The first one.
    pub acknowledgement: Option<Acknowledgement>,
    /// See [`Evidence::time`].
    reading: Option<u64>,
    /// The time of the last message.
    told: Option<u64>,
    /// Whether an alarm waits for the end of a pause.
    is_held: bool,
    reminders: u32,
}

/// A report for receivers.
#[derive(Clone, Debug, PartialEq)]
pub struct Dispatch {
    pub report: Report,
    pub incident: Option<Facts>,
    /// Counts the reminders of the incident from 1; 0 for each other report.
    pub reminder: u32,
    /// Whether the receivers of reminders get the report too.
    pub is_escalated: bool,
}

/// The surroundings of one change.
pub struct Context<'a> {
    /// `None` for the incidents of the site.
    pub rule: Option<&'a str>,
    /// The time of this machine.
    pub now: u64,
    pub log: &'a mut Log,
}

/// The source of the present values of open incidents.
#[derive(Clone, Copy)]
pub struct Watch<'a> {
    pub monitor: &'a Monitor,
    pub clock: &'a Clock,
    pub rules: &'a Rules,
}

impl Incidents {
    pub fn is_unused(&self) -> bool {
        self.open.is_empty() && self.paused_until.is_none()
    }

    /// The open incidents, each with its alarm if it has a sensor.
    pub fn open(&self) -> impl Iterator<Item = (Option<&OpenAlarm>, &Incident)> {
        self.open.iter().map(|(subject, incident)| (subject.alarm(), incident))
    }

    /// Passes a reading to `monitor`, and returns the reports for [`Self::handle`].
    ///
    /// A person who has acknowledged a state and seen it end must hear of its return, however soon
    /// it comes. Nobody has acknowledged the new incident, so further flapping stays quiet.
    pub fn take(
        &mut self,
        sample: Sample,
        monitor: &mut Monitor,
        clock: &Clock,
        rules: &Rules,
        context: &mut Context<'_>,
    ) -> Vec<Report> {
        let mut ended = Vec::new();
        for (field, value) in &sample.values {
            if !rules.has_states() || !rules.is_bad_state(value) {
                continue;
            }
            let alarm = OpenAlarm::new(&sample.sensor, Some(field), AlarmCause::State);
            let subject = Subject::Series(alarm.clone());
            if self.open.get(&subject).is_some_and(|it| it.acknowledgement.is_some()) {
                let recovery = monitor.confirm_recovery(&alarm, sample.time, rules);
                ended.extend(recovery.map(|recovery| (subject, recovery)));
            }
        }
        let mut reports = monitor.take(&[sample], clock, rules);
        for (subject, recovery) in ended {
            let is_return = |it: &Report| {
                it.event == Event::Alarm && Subject::of(&it.finding).as_ref() == Some(&subject)
            };
            if !reports.iter().any(is_return) {
                reports.insert(0, recovery);
            } else if let Some(incident) = self.open.remove(&subject) {
                // A recovery beside the new alarm would read as an all-clear.
                let end = incident.end_by(&recovery, context.now);
                incident.close(subject.alarm(), end, Ending::Recurred, context);
            }
        }
        reports
    }

    /// Takes a report of `monitor`, or of the site.
    pub fn handle(
        &mut self,
        report: Report,
        monitor: Option<&Monitor>,
        context: &mut Context<'_>,
    ) -> Option<Dispatch> {
        let subject = Subject::of(&report.finding);
        match (report.event, subject) {
            (Event::Alarm, Some(subject)) => self.raise(subject, report, monitor, context),
            (Event::Recovery, Some(subject)) => self.recover(&subject, report, context),
            (Event::Notice, subject) => self.note(subject.as_ref(), report, context),
            (_, None) => Some(Dispatch::new(report, None)),
        }
    }

    /// Returns the alarms that a pause has held back, and the reminders that are due.
    pub fn tick(&mut self, now: u64, remind_ms: Option<u64>, watch: Watch<'_>) -> Vec<Dispatch> {
        self.paused_until.take_if(|until| *until <= now);
        let mut due = Vec::new();
        if self.paused_until.is_some() {
            return due;
        }
        for (subject, incident) in &mut self.open {
            // The distance, because a clock that is set back must not stop the reminders.
            let waited = incident.told.map(|told| now.abs_diff(told));
            let is_overdue = waited.zip(remind_ms).is_some_and(|(waited, ms)| waited >= ms);
            if incident.acknowledgement.is_none()
                && (incident.is_held || is_overdue)
                && let Some(report) = subject.alarm().and_then(|alarm| watch.restate(alarm))
            {
                let mut reminder = 0;
                if !mem::take(&mut incident.is_held) {
                    incident.reminders = incident.reminders.saturating_add(1);
                    reminder = incident.reminders;
                }
                due.push(Dispatch { reminder, ..incident.tell(report, now) });
            }
        }
        due
    }

    /// Records an acknowledgement, if the incident `id` is open here. Returns whether it is.
    pub fn acknowledge(&mut self, id: u64, statement: &Acknowledgement, log: &mut Log) -> bool {
        let found = self.open.iter_mut().find(|(_, incident)| incident.facts.incident == id);
        let Some((subject, incident)) = found else { return false };
        incident.acknowledgement.get_or_insert_with(|| statement.clone());
        let record = incident.record(subject.alarm(), Action::Acknowledged, statement.time);
        log.push(Record { acknowledgement: Some(statement.clone()), ..record });
        true
    }

    /// Applies `change` to the monitor, and ends the incidents whose alarms it drops.
    pub fn change<T>(
        &mut self,
        monitor: &mut Monitor,
        ending: Ending,
        context: &mut Context<'_>,
        change: impl FnOnce(&mut Monitor) -> T,
    ) -> T {
        for (subject, incident) in &mut self.open {
            if let Some(peak) = subject.alarm().and_then(|alarm| monitor.peak(alarm)) {
                incident.reading = Some(peak.time);
            }
        }
        let result = change(monitor);
        self.follow(monitor, ending, context);
        result
    }

    /// Opens an incident, without a message, for each alarm that a release has raised.
    pub fn adopt(&mut self, watch: Watch<'_>, context: &mut Context<'_>) {
        self.follow(watch.monitor, Ending::Recovered, context);
        for alarm in watch.monitor.open_alarms() {
            let subject = Subject::Series(alarm.clone());
            if self.open.contains_key(&subject) {
                continue;
            }
            let mut incident = Incident::new(Some(&alarm), context);
            incident.told = Some(context.now);
            if let Some(report) = watch.restate(&alarm) {
                incident.describe(&report);
            }
            if alarm.cause != AlarmCause::Silence {
                incident.facts.start = context.now;
                incident.facts.began_earlier = true;
                let mut limits = watch.rules.limits();
                incident.facts.limit = limits.find(|it| it.0.cause() == alarm.cause).map(|it| it.1);
            }
            context.log.push(incident.record(Some(&alarm), Action::Opened, context.now));
            self.open.insert(subject, incident);
        }
    }

    /// Corrects the times of the open incidents.
    pub fn redate(&mut self, correction: Correction) {
        for Incident { facts, acknowledgement, reading, told, .. } in self.open.values_mut() {
            facts.redate(correction);
            let acknowledged = acknowledgement.as_mut().map(|it| &mut it.time);
            for time in acknowledged.into_iter().chain(reading).chain(told) {
                correction.apply(time);
            }
        }
    }

    /// Ends all incidents, because nothing watches them any more.
    pub fn abandon(&mut self, context: &mut Context<'_>) {
        for (subject, incident) in mem::take(&mut self.open) {
            incident.close(subject.alarm(), context.now, Ending::RuleRemoved, context);
        }
    }

    fn raise(
        &mut self,
        subject: Subject,
        report: Report,
        monitor: Option<&Monitor>,
        context: &mut Context<'_>,
    ) -> Option<Dispatch> {
        let now = context.now;
        let alarm = subject.alarm();
        let has_wrong_clock = alarm.zip(monitor).is_some_and(|(alarm, monitor)| {
            alarm.cause != AlarmCause::Clock
                && alarm.cause != AlarmCause::Silence
                && monitor.has_wrong_clock(&alarm.sensor)
        });
        let mut incident = match self.open.remove(&subject) {
            Some(mut open) if open.acknowledgement.is_none() => {
                open.facts.repeated = Some(now);
                open.reading = Some(report.time);
                context.log.push(open.record(alarm, Action::Repeated, now));
                open
            }
            handled => {
                if let Some(handled) = handled {
                    // No reading has ended the state, so it has lasted until this one.
                    let end = handled.end_by(&report, now);
                    handled.close(alarm, end, Ending::Recurred, context);
                }
                let mut new = Incident::new(alarm, context);
                new.describe(&report);
                new.facts.start = if has_wrong_clock { now } else { new.facts.start.min(now) };
                new.facts.is_paused = self.is_paused(now);
                context.log.push(new.record(alarm, Action::Opened, now));
                new
            }
        };
        incident.is_held = self.is_paused(now);
        let dispatch = (!incident.is_held).then(|| incident.tell(report, now));
        self.open.insert(subject, incident);
        dispatch
    }

    fn recover(
        &mut self,
        subject: &Subject,
        report: Report,
        context: &mut Context<'_>,
    ) -> Option<Dispatch> {
        let open = self.open.remove(subject).or_else(|| {
            let renamed = self.open.keys().find(|open| open.is_same_silence(subject))?.clone();
            self.open.remove(&renamed)
        });
        let Some(mut incident) = open else { return Some(Dispatch::new(report, None)) };
        if let Finding::Limit { peak: Some(peak), .. } = &report.finding {
            incident.reading = Some(peak.time);
        }
        let end = incident.end_by(&report, context.now);
        let dispatch = incident.told.is_some().then(|| incident.tell(report, context.now));
        incident.close(subject.alarm(), end, Ending::Recovered, context);
        dispatch
    }

    /// An excursion that is over when its readings arrive is an incident that has ended.
    fn note(
        &self,
        subject: Option<&Subject>,
        report: Report,
        context: &mut Context<'_>,
    ) -> Option<Dispatch> {
        let is_paused = self.is_paused(context.now);
        let end = match report.finding {
            Finding::Limit { .. } | Finding::State { .. } => report.time,
            Finding::Backlog { until, .. } => until,
            _ => return Some(Dispatch::new(report, None)),
        };
        let alarm = subject.and_then(Subject::alarm);
        let mut incident = Incident::new(alarm, context);
        incident.describe(&report);
        incident.facts.is_paused = is_paused;
        let facts = incident.facts.clone();
        context.log.push(incident.record(alarm, Action::Opened, context.now));
        incident.close(alarm, end, Ending::Late, context);
        (!is_paused).then(|| Dispatch::new(report, Some(facts)))
    }

    /// Ends the incidents whose alarm the monitor lacks.
    fn follow(&mut self, monitor: &Monitor, ending: Ending, context: &mut Context<'_>) {
        let raised = BTreeSet::from_iter(monitor.open_alarms().map(Subject::Series));
        let orphans = Vec::from_iter(self.open.extract_if(.., |it, _| !raised.contains(it)));
        let mut free = Vec::from_iter(raised.into_iter().filter(|it| !self.open.contains_key(it)));
        for (subject, incident) in orphans {
            match free.iter().position(|it| it.is_same_silence(&subject)) {
                Some(position) => drop(self.open.insert(free.swap_remove(position), incident)),
                None => incident.close(subject.alarm(), context.now, ending, context),
            }
        }
    }

    fn is_paused(&self, now: u64) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }
}

impl Log {
    /// Records the acknowledgement of an incident that has ended.
    pub fn acknowledge(&mut self, facts: Facts, statement: Acknowledgement) {
        self.push(Record {
            number: 0,
            time: statement.time,
            action: Action::Acknowledged,
            facts,
            evidence: None,
            acknowledgement: Some(statement),
        });
    }
}

impl Subject {
    fn of(finding: &Finding) -> Option<Self> {
        let series = |sensor, field, cause| Self::Series(OpenAlarm::new(sensor, field, cause));
        let site = |name: &str| Self::Site(name.to_owned());
        Some(match finding {
            Finding::Limit { sensor, field, side, .. } => series(sensor, Some(field), side.cause()),
            Finding::State { sensor, field, .. } => series(sensor, Some(field), AlarmCause::State),
            Finding::Silence { sensor, field, .. } => {
                series(sensor, field.as_ref(), AlarmCause::Silence)
            }
            Finding::Clock { sensor, .. } => series(sensor, None, AlarmCause::Clock),
            Finding::Standstill => site("standstill"),
            Finding::SecondHistory => site("second history"),
            Finding::Queue { .. } => site("queue"),
            Finding::Feed => site("feed"),
            Finding::Backup { .. } => site("backup"),
            Finding::Device { device, subject, .. } => site(&format!("{subject} of {device}")),
            Finding::Site { subject, .. } => site(subject),
            _ => return None,
        })
    }

    const fn alarm(&self) -> Option<&OpenAlarm> {
        match self {
            Self::Series(alarm) => Some(alarm),
            Self::Site(_) => None,
        }
    }

    /// The silence of a sensor names a field while the rule knows only one, which can change.
    fn is_same_silence(&self, other: &Self) -> bool {
        self.alarm().zip(other.alarm()).is_some_and(|(one, other)| {
            one.cause == AlarmCause::Silence
                && other.cause == AlarmCause::Silence
                && one.sensor == other.sensor
        })
    }
}

impl Incident {
    fn new(alarm: Option<&OpenAlarm>, context: &mut Context<'_>) -> Self {
        let facts = Facts {
            incident: context.log.next_id(context.now),
            rule: context.rule.map(str::to_owned),
            cause: alarm.map_or(AlarmCause::Site, |alarm| alarm.cause),
            stream: alarm.map(|alarm| alarm.sensor.stream.clone()),
            field: alarm.and_then(|alarm| alarm.field.clone()),
            ..Facts::default()
        };
        Self {
            facts,
            acknowledgement: None,
            reading: None,
            told: None,
            is_held: false,
            reminders: 0,
        }
    }

    /// The readings that show the incident so far.
    pub fn evidence(&self, alarm: &OpenAlarm, monitor: &Monitor) -> Evidence {
        let time = monitor.peak(alarm).map(|peak| peak.time).or(self.reading);
        Evidence { tags: alarm.sensor.tags.clone(), time }
    }

    fn describe(&mut self, report: &Report) {
        self.facts.start = report.time;
        match &report.finding {
            Finding::Limit { limit, .. } => {
                self.facts.limit = Some(*limit);
                self.reading = Some(report.time);
            }
            Finding::State { .. } => self.reading = Some(report.time),
            Finding::Silence { last_reading, .. } => {
                self.facts.start = *last_reading;
                self.reading = Some(*last_reading);
            }
            Finding::Clock { last_reading, .. } => {
                self.facts.text = Some(report.text());
                self.reading = Some(*last_reading);
            }
            Finding::Backlog { .. } => {
                self.facts.cause = AlarmCause::Backlog;
                self.facts.text = Some(report.text());
            }
            _ => self.facts.text = Some(lasting_text(report)),
        }
    }

    /// The time at which `report` ends the incident.
    fn end_by(&self, report: &Report, now: u64) -> u64 {
        match report.finding {
            // Its report has the time of the last commit.
            Finding::Standstill => now,
            // Behind a wrong clock, the start is a time of this machine.
            _ if report.time < self.facts.start => now,
            _ => report.time.min(now),
        }
    }

    fn tell(&mut self, report: Report, now: u64) -> Dispatch {
        self.told = Some(now);
        let incident = Some(self.facts.clone());
        Dispatch { report, incident, reminder: 0, is_escalated: self.reminders > 0 }
    }

    fn close(
        mut self,
        alarm: Option<&OpenAlarm>,
        end: u64,
        ending: Ending,
        context: &mut Context<'_>,
    ) {
        self.facts.end = Some(end.max(self.facts.start));
        self.facts.ending = Some(ending);
        context.log.push(self.record(alarm, Action::Closed, context.now));
    }

    fn record(&self, alarm: Option<&OpenAlarm>, action: Action, time: u64) -> Record {
        let evidence =
            alarm.map(|it| Evidence { tags: it.sensor.tags.clone(), time: self.reading });
        let facts = self.facts.clone();
        Record { number: 0, time, action, facts, evidence, acknowledgement: None }
    }
}

impl Dispatch {
    const fn new(report: Report, incident: Option<Facts>) -> Self {
        Self { report, incident, reminder: 0, is_escalated: false }
    }
}

impl Watch<'_> {
    fn restate(self, alarm: &OpenAlarm) -> Option<Report> {
        self.monitor.restate(alarm, self.clock, self.rules)
    }
}

/// The text of a problem of the site, without its cause. That can quote a server or a device, and
/// no erasure reaches the history.
fn lasting_text(report: &Report) -> String {
    let problem = match &report.finding {
        Finding::Queue { .. } => "the queue of readings".to_owned(),
        Finding::Backup { .. } => "the daily backup".to_owned(),
        Finding::Device { device, subject, .. } => format!("the {subject} of {device}"),
        Finding::Site { subject, .. } => format!("the {subject}"),
        _ => return report.text(),
    };
    format!("a problem with {problem}; while it lasts, `weft doctor` shows more")
}
