//! Rule: one stored rule with its monitor and its open incidents, without I/O.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use weft_sdk::{Error, ErrorKind};
use weft_watch::{
    Clock, Event, Monitor, Report, SERIES_MAX, Sample, Sensor,
    incidents::{Context, Dispatch, Ending, Incidents, Log, Watch},
};

use super::{
    definition::{Definition, ListedAlarm, distinct},
    outbox::{IncidentRef, Notification, Outboxes},
    receiver::Receiver,
};
use crate::values::words::NamedStates;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    pub(super) definition: Definition,
    /// Without any, the rule sends to all general receivers, unless it is quiet.
    pub(super) receivers: Vec<Receiver>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_quiet: bool,
    /// The start of its pause, and the login that has set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) paused_at: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) paused_by: Option<String>,
    pub(super) monitor: Monitor,
    /// Whether the monitor has had the newest readings from before the rule.
    pub(super) is_started: bool,
    /// The named fields that no reading has had.
    unseen: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reminders: Option<Reminders>,
    #[serde(default, skip_serializing_if = "Incidents::is_unused")]
    pub(super) incidents: Incidents,
    #[serde(default, skip_serializing_if = "NamedStates::are_literal")]
    pub(super) named: NamedStates,
    /// The cause for which a shown word among the states cannot be translated.
    #[serde(skip)]
    pub(super) word_problem: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reminders {
    pub(super) every_ms: u64,
    /// The receivers that get the reminders besides those of the rule.
    pub(super) receivers: Vec<Receiver>,
}

/// The parts of the state that all rules share.
pub(super) struct Common<'a> {
    pub(super) now: u64,
    pub(super) clock: &'a Clock,
    pub(super) outboxes: &'a mut Outboxes,
    pub(super) log: &'a mut Log,
}

impl Rule {
    pub(super) fn new(definition: Definition) -> Self {
        let mut monitor = Monitor::default();
        monitor.watch_presence();
        Self {
            unseen: definition.fields.clone(),
            definition,
            receivers: Vec::new(),
            is_quiet: false,
            paused_at: None,
            paused_by: None,
            monitor,
            is_started: false,
            reminders: None,
            incidents: Incidents::default(),
            named: NamedStates::default(),
            word_problem: None,
        }
    }

    pub(super) const fn sends_to_all(&self) -> bool {
        self.receivers.is_empty() && !self.is_quiet
    }

    /// The receivers of its alarms.
    pub(super) fn addressees(&self, outboxes: &Outboxes) -> Vec<Receiver> {
        if self.sends_to_all() {
            outboxes.general().cloned().collect()
        } else {
            self.receivers.clone()
        }
    }

    /// Removes and adds single receivers. A rule for all general receivers names them from then on,
    /// unless nothing changes.
    pub(super) fn amend_receivers(
        &mut self,
        outboxes: &Outboxes,
        added: Vec<Receiver>,
        removed: &[String],
    ) -> Result<(), Error> {
        let before = BTreeSet::from_iter(self.addressees(outboxes));
        let mut receivers = before.clone();
        for name in removed {
            if before.iter().chain(self.all_receivers()).all(|it| it.name() != *name) {
                let cause = format!("the rule {} sends nothing to {name:?}", self.definition.name);
                return Err(Error::new(ErrorKind::NotFound, cause)
                    .next("`weft alarm list` shows its receivers"));
            }
        }
        receivers.retain(|it| !removed.contains(&it.name()));
        if let Some(reminders) = &mut self.reminders {
            reminders.receivers.retain(|it| !removed.contains(&it.name()));
        }
        for mut receiver in added {
            // A corrected password must not double the messages.
            if let Some(old) = receivers.iter().find(|it| it.has_address_of(&receiver)).cloned() {
                receivers.remove(&old);
                receiver.keep_settings_of(&old);
            }
            receivers.insert(receiver);
        }
        if receivers == before {
            return Ok(());
        }
        if receivers.is_empty() {
            return Err(Error::usage("the rule would have no receiver left")
                .next("add another one with --to, or pass --to none"));
        }
        self.receivers = distinct(receivers.into_iter())?;
        self.is_quiet = false;
        Ok(())
    }

    /// The receivers that the rule names, for its alarms or its reminders.
    pub(super) fn all_receivers(&self) -> impl Iterator<Item = &Receiver> + Clone {
        self.receivers.iter().chain(self.reminders.iter().flat_map(|it| &it.receivers))
    }

    pub(super) fn take(&mut self, sample: Sample, common: &mut Common<'_>) {
        self.unseen.retain(|field| !sample.has_field(field));
        if let Some(earlier) = self.monitor.predecessor(&sample) {
            self.change(Ending::Forgotten, common, |monitor| monitor.forget(|it| *it == earlier));
        }
        let Definition { name, when, .. } = &self.definition;
        let clock = common.clock;
        let mut context = common.context(Some(name));
        let reports = self.incidents.take(sample, &mut self.monitor, clock, when, &mut context);
        self.handle(reports, common);
    }

    /// Takes the newest reading of each series.
    pub(super) fn start(&mut self, newest: &[Sample], common: &mut Common<'_>) {
        self.is_started = true;
        self.unseen.retain(|field| !newest.iter().any(|sample| sample.has_field(field)));
        let reports = self.monitor.take_stored(newest, common.clock, &self.definition.when);
        self.handle(reports, common);
        self.expire(common);
    }

    /// Sends all that is due by the clock.
    pub(super) fn expire(&mut self, common: &mut Common<'_>) {
        // A pause that a wrong clock has dated keeps its length when the clock is set back.
        if let Some(at) = self.paused_at.as_mut().filter(|at| **at > common.now)
            && let Some(until) = &mut self.incidents.paused_until
        {
            *until = until.saturating_sub(*at - common.now);
            *at = common.now;
        }
        if self.monitor.is_due(common.clock) {
            let reports = self.monitor.expire(common.clock, &self.definition.when);
            self.handle(reports, common);
        }
        let remind_ms = self.reminders.as_ref().map(|it| it.every_ms);
        let watch =
            Watch { monitor: &self.monitor, clock: common.clock, rules: &self.definition.when };
        for dispatch in self.incidents.tick(common.now, remind_ms, watch) {
            self.post(dispatch, common.outboxes);
        }
    }

    /// Continues under `definition`, with the sensors that it selects and for which `exists` holds.
    pub(super) fn redefine(
        &mut self,
        definition: Definition,
        exists: impl Fn(&Sensor) -> bool,
        common: &mut Common<'_>,
    ) {
        let before = self.definition.when.clone();
        let filter = definition.filter().ok();
        self.change(Ending::RuleChanged, common, |monitor| {
            let is_selected = |it: &Sensor| filter.as_ref().is_some_and(|f| f.matches(&it.stream));
            monitor.forget(|sensor| !is_selected(sensor) || !exists(sensor));
            monitor.adapt(&before, &definition.when, &definition.selector());
        });
        self.unseen.clone_from(&definition.fields);
        if definition != self.definition {
            self.word_problem = None;
        }
        self.definition = definition;
        self.is_started = false;
    }

    /// Applies `change` to the monitor, and ends the incidents whose alarms it drops.
    pub(super) fn change<T>(
        &mut self,
        ending: Ending,
        common: &mut Common<'_>,
        change: impl FnOnce(&mut Monitor) -> T,
    ) -> T {
        let before = common.log.recorded();
        let mut context = common.context(Some(&self.definition.name));
        let result = self.incidents.change(&mut self.monitor, ending, &mut context, change);
        for closed in common.log.waiting().rev().take_while(|record| record.number > before) {
            common.outboxes.withdraw_reminders(&closed.facts.incident.to_string());
        }
        result
    }

    /// Prepares a rule from the file. The open alarms of a release get their incidents.
    pub(super) fn adopt(&mut self, common: &mut Common<'_>) {
        self.monitor.watch_presence();
        let watch =
            Watch { monitor: &self.monitor, clock: common.clock, rules: &self.definition.when };
        self.incidents.adopt(watch, &mut common.context(Some(&self.definition.name)));
    }

    pub(super) fn open_alarms(&self) -> impl Iterator<Item = ListedAlarm> {
        self.incidents.open().filter_map(|(alarm, incident)| {
            Some(ListedAlarm {
                alarm: alarm?.clone(),
                incident: Some(incident.facts.incident),
                start: (!incident.facts.began_earlier).then_some(incident.facts.start),
                acknowledged_by: incident.acknowledgement.as_ref().map(|it| it.by.clone()),
            })
        })
    }

    /// Whether no reading matches, or none has had one of the named fields.
    pub(super) const fn is_blind(&self) -> bool {
        self.monitor.has_no_match() || !self.unseen.is_empty()
    }

    pub(super) fn problems(&self) -> Vec<String> {
        let advice = "`weft read STREAM` shows tags and fields";
        let mut problems = Vec::from_iter(self.word_problem.clone());
        if !self.is_started {
            problems.push(
                "examining the earlier readings; if this lasts, see the site's log".to_owned(),
            );
        } else if self.monitor.has_no_match() {
            problems.push(format!("no reading matches; {advice}"));
        } else {
            let unseen = self.unseen.iter();
            problems.extend(unseen.map(|it| format!("no reading has the field {it}; {advice}")));
        }
        problems.extend(self.monitor.skipped().map(|series| {
            format!("{series} has no usable value; a limit needs a number, and --is a word")
        }));
        if self.monitor.has_overflow() {
            problems.push(format!(
                "some series are beyond the first {SERIES_MAX} or the limit of the site, or have \
                 too long names; narrow the selection"
            ));
        }
        problems
    }

    fn handle(&mut self, reports: Vec<Report>, common: &mut Common<'_>) {
        for report in reports {
            let mut context = common.context(Some(&self.definition.name));
            if let Some(dispatch) = self.incidents.handle(report, Some(&self.monitor), &mut context)
            {
                self.post(dispatch, common.outboxes);
            }
        }
    }

    fn post(&self, dispatch: Dispatch, outboxes: &mut Outboxes) {
        let Dispatch { report, reminder, is_escalated, .. } = dispatch.clone();
        let incident = IncidentRef::of(&dispatch);
        // A receiver that is down needs only the newest reminder, and none after the recovery.
        if let Some(incident) = &incident
            && is_escalated
            && (reminder > 0 || report.event == Event::Recovery)
        {
            outboxes.withdraw_reminders(&incident.id);
        }
        let mut receivers = self.addressees(outboxes);
        if is_escalated {
            receivers.extend(self.all_receivers().cloned());
        }
        let rule = Some(self.definition.name.clone());
        let subject = self.definition.subject();
        outboxes.post(Notification { rule, subject, report, incident }, &receivers);
    }
}

impl Common<'_> {
    pub(super) const fn context<'b>(&'b mut self, rule: Option<&'b str>) -> Context<'b> {
        Context { rule, now: self.now, log: self.log }
    }
}

impl IncidentRef {
    pub(super) fn of(dispatch: &Dispatch) -> Option<Self> {
        let facts = dispatch.incident.as_ref()?;
        Some(Self {
            id: facts.incident.to_string(),
            start: facts.start,
            reminder: dispatch.reminder,
        })
    }
}
