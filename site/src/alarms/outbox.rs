//! Outboxes: the reports that each receiver has not accepted yet, in order.
//!
//! Invariant: a receiver that is down delays no other receiver and no reading.

use std::{
    cmp,
    collections::{BTreeMap, BTreeSet, VecDeque},
};

use serde::{Deserialize, Serialize};
use weft_watch::{Erasures, Event, Finding, Report, webhook::Content};

use super::{
    definition::ListedReceiver,
    delivery::Retries,
    quota::{Charge, Rate, Usage},
    receiver::Receiver,
};

/// Maximum number of reports for one receiver. Beyond it, one notice replaces the oldest ones.
pub(super) const ENTRIES_MAX: usize = 2_000;

/// The subject of a report that belongs to no rule.
const SITE_SUBJECT: &str = "site";

/// Sources of alarms, beside the rules. No name of a rule has brackets.
const SITE_SOURCE: &str = "(site)";
const SILENCE_SOURCE: &str = "(silence)";

/// A report with its origin, as the rules hand it over.
pub(super) struct Notification {
    pub(super) rule: Option<String>,
    /// Names the selection of the rule.
    pub(super) subject: String,
    pub(super) report: Report,
    pub(super) incident: Option<IncidentRef>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct IncidentRef {
    pub(super) id: String,
    pub(super) start: u64,
    /// Counts the reminders of the incident from 1; 0 for each other report.
    pub(super) reminder: u32,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Outboxes {
    all: Vec<Outbox>,
    /// Random text that tells the ids of this process from all others, also after a restore.
    #[serde(skip)]
    pub(super) run: String,
    /// Number of the reports of this process.
    #[serde(skip)]
    pub(super) reported: u64,
    /// Number of those reports that may be sent.
    #[serde(skip)]
    pub(super) released: u64,
}

/// The reports that a receiver gets besides those of the rules that name it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Audience {
    /// The problems of the site. The receiver has no name, and belongs to its rules.
    #[default]
    Site,
    /// The problems of the site, and the reports of each rule that names no receiver.
    All,
    /// None, because only schedules use the receiver. It can be an outsider, such as an auditor.
    Nothing,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Outbox {
    receiver: Receiver,
    #[serde(default, skip_serializing_if = "Audience::is_default")]
    audience: Audience,
    entries: VecDeque<Entry>,
    /// The cause, if the last attempt failed.
    problem: Option<String>,
    #[serde(default, skip_serializing_if = "Usage::is_empty")]
    usage: Usage,
    #[serde(skip)]
    retries: Retries,
}

/// A report on its way to a receiver.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    /// Equal for each attempt.
    pub(super) id: String,
    pub(super) rule: Option<String>,
    pub(super) subject: String,
    pub(super) report: Report,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) incident: Option<IncidentRef>,
    /// Counts from 1 in this process; 0 for an entry from the file.
    #[serde(skip)]
    number: u64,
}

impl Audience {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Notification {
    /// A report that belongs to no rule.
    pub(super) fn of_site(report: Report) -> Self {
        Self { rule: None, subject: SITE_SUBJECT.to_owned(), report, incident: None }
    }
}

impl Outboxes {
    /// Gives exactly these receivers an outbox. Returns those that had none.
    pub(super) fn keep(&mut self, mut receivers: BTreeMap<Receiver, Audience>) -> Vec<Receiver> {
        self.all.retain_mut(|outbox| {
            let Some(audience) = receivers.remove(&outbox.receiver) else { return false };
            outbox.audience = audience;
            if audience == Audience::Nothing {
                outbox.entries.clear();
            }
            true
        });
        self.all.extend(receivers.iter().map(|(receiver, audience)| Outbox {
            receiver: receiver.clone(),
            audience: *audience,
            entries: VecDeque::new(),
            problem: None,
            usage: Usage::default(),
            retries: Retries::default(),
        }));
        receivers.into_keys().collect()
    }

    /// Drops the reports of `rule`, except for the receivers that it still has. Returns the longest
    /// of the dropped backlogs, which includes the others.
    pub(super) fn withdraw(&mut self, rule: &str, remaining: &[Receiver]) -> Vec<Entry> {
        let is_of_rule = |entry: &Entry| entry.rule.as_deref() == Some(rule);
        let mut longest = Vec::new();
        for outbox in self.all.iter_mut().filter(|it| !remaining.contains(&it.receiver)) {
            let backlog =
                Vec::from_iter(outbox.entries.iter().filter(|it| is_of_rule(it)).cloned());
            longest = cmp::max_by_key(longest, backlog, Vec::len);
            outbox.entries.retain(|entry| !is_of_rule(entry));
        }
        longest
    }

    /// Drops the reports about erased readings.
    pub(super) fn erase(&mut self, erased: &dyn Erasures) {
        for outbox in &mut self.all {
            outbox.entries.retain(|entry| !entry.report.is_erased(erased));
        }
    }

    /// Drops the waiting reminders of an incident that needs none any more.
    pub(super) fn withdraw_reminders(&mut self, incident: &str) {
        let is_its = |entry: &Entry| entry.incident.as_ref().is_some_and(|it| it.id == incident);
        for outbox in &mut self.all {
            outbox.entries.retain(|entry| !(entry.is_reminder() && is_its(entry)));
        }
    }

    pub(super) fn post(&mut self, notification: Notification, to: &[Receiver]) {
        let entry = self.new_entry(notification);
        self.push(&entry, |receiver| to.contains(receiver));
    }

    /// Posts a problem of the site.
    pub(super) fn post_to_all(&mut self, notification: Notification) {
        let entry = self.new_entry(notification);
        for outbox in self.all.iter_mut().filter(|it| it.audience != Audience::Nothing) {
            outbox.push(entry.clone());
        }
    }

    pub(super) fn new_entry(&mut self, notification: Notification) -> Entry {
        let Notification { rule, subject, report, incident } = notification;
        self.reported += 1;
        let id = format!("alarm_{}_{}", self.run, self.reported);
        Entry { id, rule, subject, report, incident, number: self.reported }
    }

    pub(super) fn push(&mut self, entry: &Entry, is_addressed: impl Fn(&Receiver) -> bool) {
        for outbox in self.all.iter_mut().filter(|outbox| is_addressed(&outbox.receiver)) {
            outbox.push(entry.clone());
        }
    }

    /// The receivers of a rule that names none.
    pub(super) fn general(&self) -> impl Iterator<Item = &Receiver> {
        self.all.iter().filter(|it| it.audience == Audience::All).map(|it| &it.receiver)
    }

    /// Whether any receiver gets the problems of the site.
    pub(super) fn has_listener(&self) -> bool {
        self.all.iter().any(|outbox| outbox.audience != Audience::Nothing)
    }

    /// The names of the receivers that do not accept the reports that wait for them.
    pub(super) fn failing(&self) -> Vec<String> {
        let failing = self.all.iter().filter(|it| it.problem.is_some() && !it.entries.is_empty());
        failing.map(|outbox| outbox.receiver.name()).collect()
    }

    /// The receivers for which reports wait.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Receiver> {
        self.all.iter().filter(|outbox| !outbox.entries.is_empty()).map(|outbox| &outbox.receiver)
    }

    /// The first `count` released reports for `receiver`.
    pub(super) fn oldest(&self, receiver: &Receiver, count: usize) -> Vec<Entry> {
        self.released_for(receiver).take(count).cloned().collect()
    }

    /// The charge for a message with those reports, or `None` if no such message may leave now.
    pub(super) fn admit(
        &mut self,
        receiver: &Receiver,
        count: usize,
        rate: Rate,
        now: u64,
    ) -> Option<Charge> {
        self.find_mut(receiver)?.usage.is_pooled = rate.daily.is_some_and(|it| it.is_pooled);
        let own = self.find(receiver)?;
        self.released_for(receiver).next()?;
        if own.usage.is_in_gap(rate, now) {
            return None;
        }
        let Some(daily) = rate.daily else { return Some(Charge::Routine) };
        let pool = match daily.is_pooled {
            true => Vec::from_iter(self.all.iter().filter(|outbox| outbox.usage.is_pooled)),
            false => vec![own],
        };
        let usages = Vec::from_iter(pool.iter().map(|outbox| &outbox.usage));
        let sources = self.released_for(receiver).take(count).filter_map(Entry::source);
        let charge = daily.admit(&usages, &Vec::from_iter(BTreeSet::from_iter(sources)), now)?;
        // The receivers of a pool take turns, or a busy one would get each refill.
        let is_ahead = |other: &&Outbox| {
            other.problem.is_none()
                && !other.entries.is_empty()
                && other.usage.last_time() < own.usage.last_time()
        };
        if charge == Charge::Routine && pool.iter().any(is_ahead) {
            return None;
        }
        Some(charge)
    }

    /// Counts an accepted message towards the quota of `receiver`.
    pub(super) fn charge(&mut self, receiver: &Receiver, rate: Rate, charge: Charge, now: u64) {
        if let Some(outbox) = self.find_mut(receiver) {
            outbox.usage.record(rate, charge, now);
        }
    }

    pub(super) fn retries(&mut self, receiver: &Receiver) -> Option<&mut Retries> {
        self.find_mut(receiver).map(|outbox| &mut outbox.retries)
    }

    /// Forgets the failures of a receiver that the owner has corrected.
    pub(super) fn resume(&mut self, receiver: &Receiver) {
        if let Some(outbox) = self.find_mut(receiver) {
            outbox.problem = None;
            outbox.retries = Retries::default();
        }
    }

    /// Records an attempt to send `entries`. Returns whether its outcome differs from the last one.
    pub(super) fn handle_attempt(
        &mut self,
        receiver: &Receiver,
        entries: &[Entry],
        problem: Option<&str>,
    ) -> bool {
        let Some(outbox) = self.find_mut(receiver) else { return false };
        if problem.is_none() {
            let waiting = outbox.entries.len();
            // By id, because the outbox can have dropped some of them meanwhile.
            let sent = BTreeSet::from_iter(entries.iter().map(|entry| &entry.id));
            outbox.entries.retain(|entry| !sent.contains(&entry.id));
            // A receiver can accept a test, and still refuse the report that waits.
            if waiting > 0 && outbox.entries.len() == waiting {
                return false;
            }
        }
        let is_news = outbox.problem.is_some() != problem.is_some();
        outbox.problem = problem.map(str::to_owned);
        is_news
    }

    pub(super) fn listed(&self, receiver: &Receiver) -> Option<ListedReceiver> {
        self.find(receiver).map(|outbox| ListedReceiver {
            name: receiver.name(),
            named: matches!(receiver, Receiver::Named { .. }),
            waiting: outbox.entries.len(),
            problem: outbox.problem.clone(),
        })
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.all.iter().filter_map(|Outbox { receiver, problem, .. }| {
            let test = match receiver {
                Receiver::Named { name } => format!("weft receiver test {name}"),
                _ => "weft alarm test NAME".to_owned(),
            };
            Some(format!(
                "alarms do not arrive ({}: {}); correct the receiver, then run `{test}`",
                receiver.name(),
                problem.as_ref()?.replace(';', ",")
            ))
        })
    }

    fn released_for(&self, receiver: &Receiver) -> impl Iterator<Item = &Entry> {
        let entries = self.find(receiver).into_iter().flat_map(|outbox| &outbox.entries);
        entries.take_while(|entry| entry.number <= self.released)
    }

    fn find(&self, receiver: &Receiver) -> Option<&Outbox> {
        self.all.iter().find(|outbox| outbox.receiver == *receiver)
    }

    fn find_mut(&mut self, receiver: &Receiver) -> Option<&mut Outbox> {
        self.all.iter_mut().find(|outbox| outbox.receiver == *receiver)
    }
}

impl Outbox {
    fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if self.entries.len() > ENTRIES_MAX
            && let Some(oldest) = self.entries.pop_front()
            && let Some(next) = self.entries.front_mut()
        {
            let before =
                if let Finding::Dropped { count } = oldest.report.finding { count } else { 1 };
            let finding = Finding::Dropped { count: before + 1 };
            *next = Entry {
                id: format!("{}_dropped", next.id),
                rule: None,
                subject: SITE_SUBJECT.to_owned(),
                report: Report { event: Event::Notice, time: oldest.report.time, finding },
                incident: None,
                number: next.number,
            };
        }
    }
}

impl Entry {
    pub(super) fn content(&self) -> Content {
        let mut content = self.report.content(&self.id, self.rule.as_deref(), &self.subject);
        if let Some(incident) = &self.incident {
            content.insert("incident", incident.id.as_str());
            content.insert("incident_start", incident.start);
            if incident.reminder > 0 {
                content.insert("reminder", incident.reminder);
            }
        }
        content
    }

    /// The notice that the receiver has refused this report.
    pub(super) fn refusal_notice(&self) -> Self {
        let finding = Finding::Refused { refused: self.report.event };
        let report = Report { event: Event::Notice, time: self.report.time, finding };
        Self { id: format!("{}_refused", self.id), report, ..self.clone() }
    }

    pub(super) fn is_notice(&self) -> bool {
        self.report.event == Event::Notice
    }

    pub(super) fn is_alarm(&self) -> bool {
        self.report.event == Event::Alarm
    }

    pub(super) fn is_reminder(&self) -> bool {
        self.incident.as_ref().is_some_and(|incident| incident.reminder > 0)
    }

    pub(super) const fn is_silence(&self) -> bool {
        matches!(self.report.finding, Finding::Silence { .. })
    }

    /// The source that can pay for this report from the reserve of a quota.
    fn source(&self) -> Option<&str> {
        if !self.is_alarm() || self.is_reminder() {
            return None;
        }
        // One power cut silences the sensors of all rules.
        if self.is_silence() {
            return Some(SILENCE_SOURCE);
        }
        Some(self.rule.as_deref().unwrap_or(SITE_SOURCE))
    }
}
