//! State of the alarms: rules, positions and outboxes, without I/O. Its JSON is `alarms.json`.
//!
//! Invariant: monitors and outboxes are those of the stored positions, so a restart from any stored
//! state examines each later reading.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use weft_client::host::StreamOrigin;
use weft_gateway::device::DeviceProblem;
use weft_sdk::{Decoded, Error, ErrorKind};
use weft_watch::{Clock, Erasures, LedgerTime, Monitor, Report, SERIES_MAX, Sample};

use super::{
    definition::{Definition, ListedRule, NewRule},
    health::Health,
    index::RuleIndex,
    outbox::{Notification, Outboxes},
    receiver::Receiver,
};
use crate::{backup::BackupHealth, readings::follow::Positions};

/// Maximum numbers of rules, and of different receivers. A further rule is refused.
const RULES_MAX: usize = 5_000;
pub(super) const RECEIVERS_MAX: usize = 64;

/// Number of checks in all rules, from which a rule with more than its share takes no new series.
pub(super) const CHECKS_MAX: usize = 200_000;

/// Maximum number of open alarms that the list shows for one rule.
const LISTED_ALARMS_MAX: usize = 100;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct State {
    pub(super) positions: Positions,
    pub(super) health: Health,
    clock: Clock,
    /// Sorted by name.
    rules: Vec<Rule>,
    pub(super) outboxes: Outboxes,
    /// `None` after a change of the rules.
    #[serde(skip)]
    index: Option<RuleIndex>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    pub(super) definition: Definition,
    pub(super) receivers: Vec<Receiver>,
    pub(super) monitor: Monitor,
    /// Whether the monitor has had the newest readings from before the rule.
    is_started: bool,
    /// The named fields that no reading has had.
    unseen: Vec<String>,
}

impl State {
    pub(super) fn new(now: u64) -> Self {
        Self {
            positions: Positions::default(),
            health: Health::new(now),
            clock: Clock::new(LedgerTime { commit: 0, time: now }),
            rules: Vec::new(),
            outboxes: Outboxes::default(),
            index: None,
        }
    }

    pub(super) fn rules(&self) -> &[Rule] {
        &self.rules
    }

    pub(super) fn rule(&self, name: &str) -> Result<&Rule, Error> {
        self.position(name).ok().and_then(|position| self.rules.get(position)).ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("the site has no alarm rule {name:?}"))
                .next("`weft alarm list` shows the names")
        })
    }

    /// Refuses a rule that does not fit beside the others. The first rule begins at `ends`.
    pub(super) fn admit(&mut self, new: NewRule, ends: Positions, now: u64) -> Result<Rule, Error> {
        let NewRule { rule: definition, mut receivers, replace } = new;
        let name = &definition.name;
        if !replace && self.position(name).is_ok() {
            return Err(Error::new(ErrorKind::Refused, format!("the rule {name} exists"))
                .next("select another name, or change the rule with --replace"));
        }
        receivers.sort();
        receivers.dedup();
        let others = self.rules.iter().filter(|rule| rule.definition.name != *name);
        let all = others.clone().flat_map(|rule| &rule.receivers).chain(&receivers);
        if others.count() >= RULES_MAX || BTreeSet::from_iter(all).len() > RECEIVERS_MAX {
            let cause =
                format!("a site has at most {RULES_MAX} rules and {RECEIVERS_MAX} receivers");
            return Err(Error::usage(cause).next("remove a rule; one pattern covers many sensors"));
        }
        if self.rules.is_empty() {
            let outboxes = std::mem::take(&mut self.outboxes);
            *self = Self { positions: ends, outboxes, ..Self::new(now) };
        }
        let unseen = definition.fields.clone();
        Ok(Rule { definition, receivers, monitor: Monitor::default(), is_started: false, unseen })
    }

    /// Sets or removes the rule `name`, and returns the earlier one.
    pub(super) fn exchange(&mut self, name: &str, rule: Option<Rule>) -> Option<Rule> {
        let receivers = rule.as_ref().map(|rule| rule.receivers.clone()).unwrap_or_default();
        let backlog = self.outboxes.withdraw(name, &receivers);
        let found = self.position(name);
        let earlier = found.ok().map(|position| self.rules.remove(position));
        if let Some(rule) = rule {
            self.rules.insert(found.unwrap_or_else(|position| position), rule);
        }
        self.outboxes.keep(self.rules.iter().flat_map(Rule::all_receivers).collect());
        // A corrected password or URL makes a new receiver, which gets the reports that wait.
        let known = earlier.as_ref().map_or(&[][..], |rule| &rule.receivers);
        for entry in &backlog {
            self.outboxes.push(entry, |it| receivers.contains(it) && !known.contains(it));
        }
        self.index = None;
        earlier
    }

    pub(super) fn unstarted(&self) -> Vec<Definition> {
        let unstarted = self.rules.iter().filter(|rule| !rule.is_started);
        unstarted.map(|rule| rule.definition.clone()).collect()
    }

    /// Passes the newest reading of each series to a new rule.
    pub(super) fn start(&mut self, definition: &Definition, newest: &[Sample]) {
        let is_waiting = |rule: &&mut Rule| !rule.is_started && rule.definition == *definition;
        if let Some(rule) = self.rules.iter_mut().find(is_waiting) {
            rule.is_started = true;
            rule.take(newest, &self.clock, &mut self.outboxes);
            rule.expire(&self.clock, &mut self.outboxes);
        }
    }

    /// Takes one message. `arrived` is the time of this machine for a private one.
    pub(super) fn handle_message(
        &mut self,
        stream: &str,
        arrived: Option<u64>,
        decode: impl FnOnce() -> Vec<Decoded>,
    ) {
        self.route(stream, arrived, decode, |_| true);
    }

    /// Takes one message of a shared device, for the rules that name its partner.
    pub(super) fn handle_shared_message(
        &mut self,
        stream: &str,
        arrived: u64,
        decode: impl FnOnce() -> Vec<Decoded>,
    ) {
        self.route(stream, Some(arrived), decode, |rule| {
            StreamOrigin::Shared.is_selectable_by(&rule.stream, stream)
        });
    }

    fn route(
        &mut self,
        stream: &str,
        arrived: Option<u64>,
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
        for decoded in decode() {
            let series = decoded.series();
            for selection in &selections {
                let Some(rule) = self.rules.get_mut(selection.rule) else { continue };
                let when = &rule.definition.when;
                let sample = Sample::new(stream, decoded.time, &series, &selection.selector, when);
                if let Some(mut sample) = sample {
                    sample.arrived = arrived;
                    rule.take(&[sample], &self.clock, &mut self.outboxes);
                }
            }
        }
    }

    /// Lets about a second pass.
    pub(super) fn handle_tick(&mut self, now: u64, queue_problem: Option<String>) {
        let passed_ms = self.clock.tick(now);
        let ledger = self.health.check_ledger(passed_ms);
        let queue = self.health.check_queue(now, passed_ms, queue_problem);
        let feed = self.health.check_feed(now, passed_ms);
        [ledger, queue, feed].into_iter().flatten().for_each(|report| self.report_to_all(report));
        let is_stalled = self.health.is_stalled();
        let checks: usize = self.rules.iter().map(|rule| rule.monitor.checks()).sum();
        let share = CHECKS_MAX / self.rules.len().max(1);
        for rule in &mut self.rules {
            rule.monitor.set_full(checks >= CHECKS_MAX && rule.monitor.checks() >= share);
            if is_stalled {
                rule.monitor.excuse_standstill(passed_ms);
            }
            rule.expire(&self.clock, &mut self.outboxes);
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

    /// Forgets all that erased readings have supplied. A rule that loses a series begins again
    /// with the newest remaining readings, so that a sensor which then falls silent is reported.
    pub(super) fn erase(&mut self, erased: &dyn Erasures) {
        for rule in &mut self.rules {
            if rule.monitor.erase(erased) {
                rule.is_started = false;
            }
        }
        self.outboxes.erase(erased);
    }

    pub(super) fn report_to_all(&mut self, report: Report) {
        self.outboxes.post_to_all(Notification::of_site(report));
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
        ListedRule {
            rule: rule.definition.clone(),
            open: rule.monitor.open_alarms().take(LISTED_ALARMS_MAX).collect(),
            open_count: rule.monitor.open_alarms().count(),
            problems,
            receivers: rule.receivers.iter().filter_map(|it| self.outboxes.listed(it)).collect(),
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings =
            Vec::from_iter(self.outboxes.warnings().chain(self.health.feed_problem()));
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

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.rules.binary_search_by(|rule| rule.definition.name.as_str().cmp(name))
    }
}

impl Rule {
    pub(super) fn all_receivers(&self) -> impl Iterator<Item = &Receiver> {
        self.receivers.iter()
    }

    fn take(&mut self, samples: &[Sample], clock: &Clock, outboxes: &mut Outboxes) {
        self.unseen.retain(|field| !samples.iter().any(|sample| sample.has_field(field)));
        let reports = self.monitor.take(samples, clock, &self.definition.when);
        self.post(reports, outboxes);
    }

    fn expire(&mut self, clock: &Clock, outboxes: &mut Outboxes) {
        if self.monitor.is_due(clock) {
            let reports = self.monitor.expire(clock, &self.definition.when);
            self.post(reports, outboxes);
        }
    }

    fn post(&self, reports: Vec<Report>, outboxes: &mut Outboxes) {
        let definition = &self.definition;
        for report in reports {
            let rule = Some(definition.name.clone());
            let subject = definition.subject();
            outboxes.post(Notification { rule, subject, report, incident: None }, &self.receivers);
        }
    }

    fn problems(&self) -> Vec<String> {
        let advice = "`weft read STREAM` shows tags and fields";
        let mut problems = Vec::new();
        if !self.is_started {
            problems.push("earlier readings are not examined yet; see the site's log".to_owned());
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
}
