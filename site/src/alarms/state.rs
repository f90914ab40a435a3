//! State of the alarms: rules, positions and outboxes, without I/O. Its JSON is `alarms.json`.
//!
//! Invariant: monitors and outboxes are those of the stored positions, so a restart from any stored
//! state examines each later reading.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_api::{StreamFilter, StreamOrigin};
use weft_gateway::device::DeviceProblem;
use weft_sdk::{Decoded, Error, ErrorKind, SeriesSelector, Tags};
use weft_watch::{
    Clock, Erasures, Event, Finding, LedgerTime, Monitor, OpenAlarm, Overdue, Quiet, Report,
    Sample, Sensor,
    incidents::{
        Acknowledgement, Context, Correction, Ending, Evidence, Facts, Incident, Incidents, Log,
    },
};

use super::{
    awaited::{ARRIVAL_PREFIX, Awaited, UPGRADE_SUBJECT},
    definition::{Definition, ListedRule, RuleChange, distinct},
    forgotten::Forgotten,
    health::Health,
    index::RuleIndex,
    outbox::{Audience, IncidentRef, Notification, Outboxes},
    problems::GUARDIANS_PREFIX,
    receiver::Receiver,
    receivers::Purpose,
    rule::{Common, Rule},
    shared,
};
use crate::{
    backup::BackupHealth, journal::Entry, readings::follow::Positions, values::words::NamedStates,
};

/// Maximum numbers of rules, and of different receivers. A further rule is refused.
const RULES_MAX: usize = 5_000;
pub(super) const RECEIVERS_MAX: usize = 64;

/// Number of checks in all rules, from which a rule with more than its share takes no new series.
pub(super) const CHECKS_MAX: usize = 200_000;

/// Maximum number of open alarms that the list shows for one rule.
const LISTED_ALARMS_MAX: usize = 100;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct State {
    pub(super) positions: Positions,
    pub(super) health: Health,
    clock: Clock,
    /// Sorted by name.
    rules: Vec<Rule>,
    pub(super) outboxes: Outboxes,
    /// The incidents of the site itself.
    #[serde(default, skip_serializing_if = "Incidents::is_unused")]
    incidents: Incidents,
    #[serde(default, skip_serializing_if = "Log::is_unused")]
    pub(super) log: Log,
    #[serde(default, skip_serializing_if = "Forgotten::is_empty")]
    forgotten: Forgotten,
    /// The entries that wait for the journal. One write stores each with its change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unsent: Vec<Entry>,
    /// The first start at which the site watched its sensors and its own problems by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) began: Option<u64>,
    /// Whether the receivers of a site from before that still lack their one summary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_upgrading: bool,
    /// The devices that have never sent, and the rules that have never seen their sensor.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) awaited: BTreeMap<String, Awaited>,
    /// The last time that a clock in doubt has shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    doubted: Option<u64>,
    /// The last stored time before this start.
    #[serde(skip)]
    stopped: u64,
    /// Whether the file lacks a change that has no report and no incident.
    #[serde(skip)]
    pub(super) is_unsaved: bool,
    /// The named receivers of the site.
    #[serde(skip)]
    named: Option<BTreeMap<String, Purpose>>,
    /// The devices whose logins are refused.
    #[serde(skip)]
    pub(super) refused: Vec<DeviceProblem>,
    /// The time of this machine at the last tick or change. Unlike the clock, it can go back.
    #[serde(skip)]
    pub(super) now: u64,
    /// `None` after a change of the rules.
    #[serde(skip)]
    index: Option<RuleIndex>,
}

/// An open incident. One about a sensor has its alarm, and the monitor of its rule.
pub(super) struct OpenIncident<'a> {
    pub(super) incident: &'a Incident,
    source: Option<(&'a OpenAlarm, &'a Monitor)>,
}

impl OpenIncident<'_> {
    pub(super) fn evidence(&self) -> Option<Evidence> {
        self.source.map(|(alarm, monitor)| self.incident.evidence(alarm, monitor))
    }
}

impl State {
    pub(super) fn new(now: u64) -> Self {
        Self {
            positions: Positions::default(),
            health: Health::new(now),
            clock: Clock::new(LedgerTime { commit: 0, time: now }),
            rules: Vec::new(),
            outboxes: Outboxes::default(),
            incidents: Incidents::default(),
            log: Log::default(),
            forgotten: Forgotten::default(),
            unsent: Vec::new(),
            began: Some(now),
            is_upgrading: false,
            awaited: BTreeMap::new(),
            doubted: None,
            stopped: now,
            is_unsaved: true,
            named: None,
            refused: Vec::new(),
            now,
            index: None,
        }
    }

    /// Prepares a state from the file. The open alarms of a release become incidents.
    pub(super) fn resume(&mut self, now: u64) {
        self.now = now;
        self.stopped = self.clock.time().min(now);
        let (rules, mut common) = self.split();
        rules.iter_mut().for_each(|rule| rule.adopt(&mut common));
    }

    /// Notes whether `now` is in doubt. If the doubt ends by a correction, the incidents follow it.
    pub(super) fn follow_doubt(&mut self, now: u64, is_in_doubt: bool) {
        if is_in_doubt {
            self.is_unsaved |= self.doubted.is_none();
            self.doubted = Some(now);
        } else if let Some(wrong) = self.doubted.take() {
            let correction = Correction { wrong, now };
            self.log.redate(correction);
            self.incidents.redate(correction);
            for rule in &mut self.rules {
                rule.incidents.redate(correction);
                rule.monitor.redate(correction);
            }
            self.is_unsaved = true;
        }
    }

    /// Migrates a file of 0.4.0 or earlier, whose rules knew their sensors only with a silence.
    pub(super) fn upgrade(&mut self) {
        if self.began.is_some() {
            return;
        }
        self.began = Some(self.now);
        self.is_upgrading = !self.rules.is_empty();
        self.is_unsaved = true;
        for rule in self.rules.iter_mut().filter(|it| it.definition.when.silence_ms.is_none()) {
            rule.is_started = false;
        }
    }

    /// Takes the named receivers of the site. A new one hears of the alarms that it has missed.
    pub(super) fn set_named(&mut self, named: BTreeMap<String, Purpose>) {
        if self.named.as_ref() == Some(&named) {
            return;
        }
        self.named = Some(named);
        self.is_unsaved = true;
        let mut added = self.outboxes.keep(self.audiences());
        added.retain(|receiver| self.outboxes.general().any(|it| it == receiver));
        if let Some(cause) = self.open_for_all()
            && !added.is_empty()
            && !self.is_upgrading
        {
            let finding = Finding::Site { subject: "open alarms".to_owned(), cause };
            let report = Report { event: Event::Notice, time: self.now, finding };
            self.outboxes.post(Notification::of_site(report), &added);
        }
    }

    /// Counts the open incidents that concern each general receiver. Has no part of a reading,
    /// because a new mailbox can be on its way into a schedule.
    pub(super) fn open_for_all(&self) -> Option<String> {
        let general = self.rules.iter().filter(|rule| rule.sends_to_all());
        let all = general.map(|rule| &rule.incidents).chain([&self.incidents]);
        let open = all.flat_map(Incidents::open).filter(|(_, it)| it.acknowledgement.is_none());
        let alarms = match open.count() {
            0 => return None,
            1 => "1 alarm is".to_owned(),
            count => format!("{count} alarms are"),
        };
        Some(format!("{alarms} open and not acknowledged; see `weft incident list --open`"))
    }

    /// Whether the state can have a part of a reading.
    pub(super) fn has_readings(&self) -> bool {
        !self.rules.is_empty() || !self.forgotten.is_empty() || self.log.waiting().next().is_some()
    }

    pub(super) fn rules(&self) -> &[Rule] {
        &self.rules
    }

    pub(super) fn rule(&self, name: &str) -> Result<&Rule, Error> {
        let found = self.position(name).ok().and_then(|position| self.rules.get(position));
        found.ok_or_else(|| unknown_rule(name))
    }

    /// Adds a rule without receivers, unless it may replace one. The first rule begins at `ends`.
    pub(super) fn admit(
        &mut self,
        definition: &Definition,
        may_replace: bool,
        ends: Positions,
    ) -> Result<(), Error> {
        let name = &definition.name;
        let position = match self.position(name) {
            Ok(_) if may_replace => return Ok(()),
            Ok(_) => {
                return Err(Error::new(ErrorKind::Refused, format!("the rule {name} exists"))
                    .next("select another name, or change the rule with --replace"));
            }
            Err(position) => position,
        };
        if self.rules.is_empty() {
            self.positions = ends;
        }
        self.rules.insert(position, Rule::new(definition.clone()));
        self.index = None;
        Ok(())
    }

    /// Changes a rule, and keeps the open incidents that it still checks. `exists` tells the
    /// sensors of present devices. After an error, the caller must discard the state.
    pub(super) fn edit(
        &mut self,
        name: &str,
        change: RuleChange,
        exists: impl Fn(&Sensor) -> bool,
    ) -> Result<(), Error> {
        let RuleChange { rule: definition, receivers, quiet, keep_unnamed, reminders, .. } = change;
        let mut earlier = self.rule(name)?.addressees(&self.outboxes);
        let (rule, mut common) = self.rule_mut(name)?;
        earlier.extend(rule.all_receivers().cloned());
        if quiet {
            if receivers.is_some_and(|receivers| !receivers.is_empty()) {
                return Err(Error::usage("a rule that sends to nobody has no receiver")
                    .next("pass either --to none or receivers"));
            }
            rule.receivers.clear();
            rule.is_quiet = true;
        } else if let Some(receivers) = receivers {
            rule.is_quiet = false;
            let is_kept = |it: &Receiver| keep_unnamed && !matches!(it, Receiver::Named { .. });
            rule.receivers = distinct(rule.receivers.drain(..).filter(is_kept).chain(receivers))?;
        }
        if let Some(reminders) = reminders {
            rule.reminders = reminders.checked()?;
        }
        rule.amend_receivers(common.outboxes, change.add_receivers, &change.remove_receivers)?;
        // Also without a new definition, because a reminder needs the newest value.
        rule.redefine(definition.unwrap_or_else(|| rule.definition.clone()), exists, &mut common);
        let mut own = rule.receivers.clone();
        let mut all = Vec::from_iter(rule.all_receivers().cloned());
        let sends_to_all = rule.sends_to_all();
        let receivers = BTreeSet::from_iter(self.rules.iter().flat_map(Rule::all_receivers));
        if self.rules.len() > RULES_MAX || receivers.len() > RECEIVERS_MAX {
            let cause =
                format!("a site has at most {RULES_MAX} rules and {RECEIVERS_MAX} receivers");
            return Err(Error::usage(cause).next("remove a rule; one pattern covers many sensors"));
        }
        let audiences = self.audiences();
        if sends_to_all {
            let general = audiences.iter().filter(|(_, audience)| **audience == Audience::All);
            own.extend(general.map(|(receiver, _)| receiver.clone()));
            all.extend_from_slice(&own);
        }
        let backlog = self.outboxes.withdraw(name, &all);
        self.outboxes.keep(audiences);
        // A corrected password or URL makes a new receiver, which gets the reports that wait.
        for entry in &backlog {
            self.outboxes.push(entry, |it| own.contains(it) && !earlier.contains(it));
        }
        self.index = None;
        Ok(())
    }

    /// Removes a rule with its waiting reports, and ends its incidents.
    pub(super) fn remove(&mut self, name: &str) -> Result<(), Error> {
        let (rule, mut common) = self.rule_mut(name)?;
        rule.incidents.abandon(&mut common.context(Some(name)));
        self.rules.retain(|rule| rule.definition.name != name);
        self.outboxes.withdraw(name, &[]);
        self.outboxes.keep(self.audiences());
        self.index = None;
        Ok(())
    }

    /// Holds back the messages of a rule until a time, or with `None` no longer.
    pub(super) fn pause(
        &mut self,
        name: &str,
        until: Option<u64>,
        by: Option<String>,
    ) -> Result<(), Error> {
        let (rule, Common { now, .. }) = self.rule_mut(name)?;
        rule.incidents.paused_until = until;
        rule.paused_at = until.map(|_| now);
        rule.paused_by = by;
        Ok(())
    }

    /// Ends the pauses that these logins have set, and returns the names of those rules.
    pub(super) fn end_pauses(&mut self, logins: &BTreeSet<String>) -> Vec<String> {
        let mut resumed = Vec::new();
        for rule in &mut self.rules {
            if rule.paused_by.take_if(|login| logins.contains(login)).is_some()
                && rule.incidents.paused_until.take().is_some()
            {
                resumed.push(rule.definition.name.clone());
                self.is_unsaved = true;
            }
        }
        resumed
    }

    /// The time since the newest reading of each sensor, in the rules that state no silence.
    pub(super) fn quiet(&self) -> impl Iterator<Item = (&Definition, Quiet<'_>)> {
        let rules = self.rules.iter().filter(|rule| rule.definition.when.silence_ms.is_none());
        rules.flat_map(|rule| rule.monitor.quiet(&self.clock).map(|it| (&rule.definition, it)))
    }

    /// Gives each of those sensors the silence from which it is overdue.
    pub(super) fn set_patience(
        &mut self,
        patience_of: impl Fn(&Definition, Quiet<'_>) -> Option<u64>,
    ) {
        let overdue = if self.is_upgrading { Overdue::Excuse } else { Overdue::Report };
        let (rules, mut common) = self.split();
        let clock = common.clock;
        for rule in rules.iter_mut().filter(|rule| rule.definition.when.silence_ms.is_none()) {
            let definition = rule.definition.clone();
            rule.change(Ending::RuleChanged, &mut common, |monitor| {
                monitor.set_patience(clock, overdue, &|quiet| patience_of(&definition, quiet));
            });
        }
    }

    /// Stops watching the sensors of `filter` that have exactly `tags`, or else at least those.
    /// If there is one, the journal gets `entry`.
    pub(super) fn forget(
        &mut self,
        filter: &StreamFilter,
        tags: &Tags,
        entry: Entry,
    ) -> Vec<Sensor> {
        let selector = SeriesSelector::new(tags.clone(), Vec::new());
        let mut found = BTreeMap::<Sensor, u64>::new();
        for (sensor, time) in self.rules.iter().flat_map(|rule| rule.monitor.sensors()) {
            if filter.matches(&sensor.stream) && selector.matches_tags(&sensor.tags) {
                let newest = found.entry(sensor.clone()).or_default();
                *newest = time.max(*newest);
            }
        }
        if !filter.has_wildcard() && found.keys().any(|sensor| sensor.tags == *tags) {
            found.retain(|sensor, _| sensor.tags == *tags);
        }
        let (rules, mut common) = self.split();
        for rule in rules {
            let forget = |monitor: &mut Monitor| monitor.forget(|it| found.contains_key(it));
            rule.change(Ending::Forgotten, &mut common, forget);
        }
        let sensors = Vec::from_iter(found.keys().cloned());
        self.unsent.extend((!sensors.is_empty()).then_some(entry));
        self.forgotten.extend(found, self.now);
        sensors
    }

    pub(super) fn open_incidents(&self) -> impl Iterator<Item = OpenIncident<'_>> {
        let of_rules = self.rules.iter().flat_map(|rule| {
            let open = rule.incidents.open();
            open.map(|(alarm, incident)| (alarm.zip(Some(&rule.monitor)), incident))
        });
        let of_site = self.incidents.open().map(|(_, incident)| (None, incident));
        of_rules.chain(of_site).map(|(source, incident)| OpenIncident { incident, source })
    }

    /// Returns whether the incident `id` exists. The journal supplies the facts of an `ended` one.
    pub(super) fn acknowledge(
        &mut self,
        id: u64,
        statement: &Acknowledgement,
        ended: Option<&Facts>,
    ) -> bool {
        let of_rules = self.rules.iter_mut().map(|rule| &mut rule.incidents);
        let mut all = of_rules.chain([&mut self.incidents]);
        if all.any(|incidents| incidents.acknowledge(id, statement, &mut self.log)) {
            self.outboxes.withdraw_reminders(&id.to_string());
            return true;
        }
        // The incident can have ended after the caller has seen it open.
        let recent = self.log.waiting().map(|record| &record.facts).rfind(|it| it.incident == id);
        let Some(facts) = recent.or(ended).cloned() else { return false };
        self.log.acknowledge(facts, statement.clone());
        true
    }

    /// Applies the translation of the shown words of `before`, unless the rule has changed since.
    pub(super) fn translate(
        &mut self,
        before: &Definition,
        after: Result<(Definition, NamedStates), String>,
    ) {
        let Ok((rule, mut common)) = self.rule_mut(&before.name) else { return };
        if rule.definition != *before {
            return;
        }
        rule.word_problem = after.as_ref().err().cloned();
        let Ok((definition, named)) = after else { return };
        rule.named = named;
        if definition != *before {
            rule.redefine(definition, |_| true, &mut common);
        }
    }

    pub(super) fn name_states(&mut self, name: &str, named: NamedStates) -> Result<(), Error> {
        self.rule_mut(name)?.0.named = named;
        Ok(())
    }

    pub(super) fn unstarted(&self) -> Vec<Definition> {
        let unstarted = self.rules.iter().filter(|rule| !rule.is_started);
        unstarted.map(|rule| rule.definition.clone()).collect()
    }

    /// Lets the rules that select one of these shared streams examine the newest readings again.
    pub(super) fn restart_rules_of_shared(&mut self, streams: &BTreeSet<String>) {
        if streams.is_empty() {
            return;
        }
        for rule in &mut self.rules {
            if shared::selects_any(&rule.definition, streams) {
                rule.is_started = false;
            }
        }
    }

    /// Passes the newest reading of each series to a new rule.
    pub(super) fn start(&mut self, definition: &Definition, mut newest: Vec<Sample>) {
        self.forgotten.filter(&mut newest);
        if let Ok((rule, mut common)) = self.rule_mut(&definition.name)
            && !rule.is_started
            && rule.definition == *definition
        {
            rule.start(&newest, &mut common);
        }
    }

    /// Takes one message. `arrived` is the time of this machine for a private one.
    pub(super) fn handle_message(
        &mut self,
        stream: &str,
        arrived: Option<u64>,
        decode: impl FnOnce() -> Vec<Decoded>,
    ) {
        self.route(stream, arrived, None, decode, |_| true);
    }

    /// Takes a private message that was stored before this start.
    pub(super) fn handle_earlier_message(
        &mut self,
        stream: &str,
        now: u64,
        decode: impl FnOnce() -> Vec<Decoded>,
    ) {
        self.route(stream, Some(now), Some(self.stopped), decode, |_| true);
    }

    /// Takes one message of a shared device, for the rules that name its partner.
    pub(super) fn handle_shared_message(
        &mut self,
        stream: &str,
        arrived: u64,
        decode: impl FnOnce() -> Vec<Decoded>,
    ) {
        self.route(stream, Some(arrived), None, decode, |rule| {
            StreamOrigin::Shared.is_selectable_by(&rule.stream, stream)
        });
    }

    fn route(
        &mut self,
        stream: &str,
        arrived: Option<u64>,
        stored_by: Option<u64>,
        decode: impl FnOnce() -> Vec<Decoded>,
        covers: impl Fn(&Definition) -> bool,
    ) {
        let definitions = self.rules.iter().map(|rule| &rule.definition);
        let index = self.index.get_or_insert_with(|| RuleIndex::new(definitions));
        let mut selections = index.find(stream);
        selections.retain(|it| self.rules.get(it.rule).is_some_and(|it| covers(&it.definition)));
        if selections.is_empty() {
            return;
        }
        let Self { now, clock, outboxes, log, .. } = self;
        let now = arrived.unwrap_or(*now);
        let mut common = Common { now, clock, outboxes, log };
        for decoded in decode() {
            let series = decoded.series();
            for selection in &selections {
                let Some(rule) = self.rules.get_mut(selection.rule) else { continue };
                let when = &rule.definition.when;
                let sample = Sample::new(stream, decoded.time, &series, &selection.selector, when);
                if let Some(mut sample) = sample {
                    sample.arrived = arrived;
                    sample.stored_by = stored_by;
                    rule.take(sample.with_evidence(&decoded), &mut common);
                }
            }
        }
    }

    /// Lets about a second pass.
    pub(super) fn handle_tick(&mut self, now: u64, queue_problem: Option<String>) {
        self.now = now;
        let passed_ms = self.clock.tick(now);
        let ledger = self.health.check_ledger(passed_ms);
        let queue = self.health.check_queue(now, passed_ms, queue_problem);
        let feed = self.health.check_feed(now, passed_ms);
        [ledger, queue, feed].into_iter().flatten().for_each(|report| self.report_to_all(report));
        let is_stalled = self.health.is_stalled();
        let checks: usize = self.rules.iter().map(|rule| rule.monitor.checks()).sum();
        let share = CHECKS_MAX / self.rules.len().max(1);
        let (rules, mut common) = self.split();
        for rule in rules {
            rule.monitor.set_full(checks >= CHECKS_MAX && rule.monitor.checks() >= share);
            if is_stalled {
                rule.monitor.excuse_standstill(passed_ms);
            }
            rule.expire(&mut common);
        }
    }

    /// Reports the discovery of a second history, and the end of the rejoin after it.
    pub(super) fn handle_history(&mut self, now: u64, has_second: bool) {
        if let Some(report) = self.health.check_history(now, has_second) {
            self.report_to_all(report);
        }
    }

    pub(super) fn handle_devices(&mut self, now: u64, problems: Vec<DeviceProblem>) {
        for report in self.health.check_devices(now, problems) {
            self.report_to_all(report);
        }
    }

    pub(super) fn handle_backups(&mut self, now: u64, backups: BackupHealth) {
        if let Some(report) = self.health.check_backups(now, backups) {
            self.report_to_all(report);
        }
    }

    pub(super) fn handle_problem(&mut self, now: u64, subject: &str, health: BackupHealth) {
        if let Some(report) = self.health.check_problem(now, subject, health) {
            self.report_to_all(report);
        }
    }

    /// Takes all subjects that begin with `prefix`. The problem of a missing one has ended.
    pub(super) fn handle_problems(
        &mut self,
        now: u64,
        prefix: &str,
        mut subjects: BTreeMap<String, BackupHealth>,
    ) {
        for reported in self.health.subjects(prefix) {
            subjects.entry(reported).or_insert(BackupHealth::Fine);
        }
        for (subject, health) in subjects {
            self.handle_problem(now, &subject, health);
        }
    }

    pub(super) fn handle_pruning(&mut self, now: u64, warning: Option<String>) {
        if let Some(report) = self.health.check_pruning(now, warning) {
            self.report_to_all(report);
        }
    }

    /// Forgets all that erased readings have supplied. A rule that loses a series begins again
    /// with the newest remaining readings, so that a sensor which then falls silent is reported.
    pub(super) fn erase(&mut self, erased: &dyn Erasures) {
        let (rules, mut common) = self.split();
        for rule in rules {
            if rule.change(Ending::Erased, &mut common, |monitor| monitor.erase(erased)) {
                rule.is_started = false;
            }
        }
        self.outboxes.erase(erased);
        self.log.erase(erased);
        self.forgotten.erase(erased);
    }

    pub(super) fn report_to_all(&mut self, report: Report) {
        let mut context = Context { rule: None, now: self.now, log: &mut self.log };
        if let Some(dispatch) = self.incidents.handle(report, None, &mut context) {
            let incident = IncidentRef::of(&dispatch);
            let notification = Notification { incident, ..Notification::of_site(dispatch.report) };
            self.outboxes.post_to_all(notification);
        }
    }

    pub(super) fn listed(&self, rule: &Rule) -> ListedRule {
        let mut problems = Vec::from_iter(self.health.feed_problem());
        problems.extend(rule.problems());
        if let Ok(position) = self.position(&rule.definition.name)
            && let Some(stream) = self.index.as_ref().and_then(|index| index.missed_by(position))
        {
            problems.push(format!(
                "{stream} has a shortened name, and is not watched; write + for each level with ~"
            ));
        }
        let receivers = rule.addressees(&self.outboxes);
        ListedRule {
            reports_overdue: true,
            rule: rule.definition.clone(),
            open: rule.open_alarms().take(LISTED_ALARMS_MAX).collect(),
            open_count: rule.incidents.open().count(),
            problems,
            receivers: receivers.iter().filter_map(|it| self.outboxes.listed(it)).collect(),
            to_all: rule.sends_to_all(),
            reminders: rule.reminders.as_ref().map(Into::into),
            paused_until: rule.incidents.paused_until,
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings =
            Vec::from_iter(self.outboxes.warnings().chain(self.health.feed_problem()));
        for prefix in [GUARDIANS_PREFIX, ARRIVAL_PREFIX, UPGRADE_SUBJECT] {
            warnings.extend(self.health.causes(prefix));
        }
        let has_named = self.named.as_ref().is_some_and(|named| !named.is_empty());
        let is_needed = !self.outboxes.has_listener() || self.rules.iter().any(Rule::sends_to_all);
        if has_named && is_needed && self.outboxes.general().next().is_none() {
            warnings.push(
                "alarms reach nobody, because each receiver is one of scheduled reports; add one \
                 for alarms with `weft receiver add`, also with the same address"
                    .to_owned(),
            );
        }
        let mut unmatched = self.rules.iter().filter(|rule| rule.monitor.has_no_match());
        if let Some(first) = unmatched.next() {
            let name = &first.definition.name;
            let rules = match unmatched.count() {
                0 => format!("rule {name}"),
                further => format!("rules {name} and {further} more"),
            };
            warnings.push(format!("no reading matches the alarm {rules}; see `weft alarm list`"));
        }
        warnings
    }

    /// Each receiver of the site or of a rule.
    fn audiences(&self) -> BTreeMap<Receiver, Audience> {
        let of_rules = self.rules.iter().flat_map(Rule::all_receivers);
        let mut all = BTreeMap::from_iter(of_rules.map(|it| (it.clone(), Audience::Site)));
        for (name, purpose) in self.named.iter().flatten() {
            let receiver = Receiver::Named { name: name.clone() };
            let is_general = *purpose == Purpose::Alarms || all.contains_key(&receiver);
            all.insert(receiver, if is_general { Audience::All } else { Audience::Nothing });
        }
        all
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.rules.binary_search_by(|rule| rule.definition.name.as_str().cmp(name))
    }

    fn split(&mut self) -> (&mut [Rule], Common<'_>) {
        let Self { rules, now, clock, outboxes, log, .. } = self;
        (rules, Common { now: *now, clock, outboxes, log })
    }

    fn rule_mut(&mut self, name: &str) -> Result<(&mut Rule, Common<'_>), Error> {
        let position = self.position(name).ok();
        let (rules, common) = self.split();
        let rule = position.and_then(|position| rules.get_mut(position));
        Ok((rule.ok_or_else(|| unknown_rule(name))?, common))
    }
}

fn unknown_rule(name: &str) -> Error {
    Error::new(ErrorKind::NotFound, format!("the site has no alarm rule {name:?}"))
        .next("`weft alarm list` shows the names")
}
