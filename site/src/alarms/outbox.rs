//! Outboxes: the reports that each receiver has not accepted yet, in order.
//!
//! Invariant: a receiver that is down delays no other receiver and no reading.

use std::{
    cmp,
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use weft_watch::{Erasures, Event, Finding, Report, webhook::Content};

use super::{definition::ListedReceiver, receiver::Receiver};

/// Maximum number of reports for one receiver. Beyond it, one notice replaces the oldest ones.
pub(super) const ENTRIES_MAX: usize = 2_000;

/// Token bucket of e-mails, which keeps a flapping sensor within the daily quota of a provider.
const MAIL_INTERVAL: Duration = Duration::from_secs(300);
const MAIL_BURST: u32 = 20;

/// The subject of a report that belongs to no rule.
pub(super) const SITE_SUBJECT: &str = "site";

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

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Outbox {
    receiver: Receiver,
    entries: VecDeque<Entry>,
    /// The cause, if the last attempt failed.
    problem: Option<String>,
    /// The time at which the bucket of e-mails is full again.
    #[serde(skip)]
    refilled_at: Option<Instant>,
}

/// A report on its way to a receiver.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    /// Equal for each attempt.
    pub(super) id: String,
    rule: Option<String>,
    subject: String,
    report: Report,
    /// Counts from 1 in this process; 0 for an entry from the file.
    #[serde(skip)]
    number: u64,
}

impl Outboxes {
    /// Gives exactly these receivers an outbox.
    pub(super) fn keep(&mut self, mut receivers: BTreeSet<&Receiver>) {
        self.all.retain(|outbox| receivers.remove(&outbox.receiver));
        self.all.extend(receivers.into_iter().map(|receiver| Outbox {
            receiver: receiver.clone(),
            entries: VecDeque::new(),
            problem: None,
            refilled_at: None,
        }));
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

    pub(super) fn new_entry(&mut self, rule: Option<&str>, subject: &str, report: Report) -> Entry {
        self.reported += 1;
        Entry {
            id: format!("alarm_{}_{}", self.run, self.reported),
            rule: rule.map(str::to_owned),
            subject: subject.to_owned(),
            report,
            number: self.reported,
        }
    }

    pub(super) fn push(&mut self, entry: &Entry, is_addressed: impl Fn(&Receiver) -> bool) {
        for outbox in self.all.iter_mut().filter(|outbox| is_addressed(&outbox.receiver)) {
            outbox.push(entry.clone());
        }
    }

    /// The receivers for which reports wait.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Receiver> {
        self.all.iter().filter(|outbox| !outbox.entries.is_empty()).map(|outbox| &outbox.receiver)
    }

    /// The first `count` released reports for `receiver`.
    pub(super) fn oldest(&self, receiver: &Receiver, count: usize) -> Vec<Entry> {
        let entries = self.find(receiver).into_iter().flat_map(|outbox| &outbox.entries);
        let released = entries.take_while(|entry| entry.number <= self.released);
        released.take(count).cloned().collect()
    }

    /// The earliest time of the next message, if the rate of `receiver` has a limit.
    pub(super) fn allowed_at(&self, receiver: &Receiver) -> Option<Instant> {
        self.find(receiver)?.refilled_at?.checked_sub(MAIL_INTERVAL * (MAIL_BURST - 1))
    }

    /// Counts an accepted message towards that limit.
    pub(super) fn charge(&mut self, receiver: &Receiver, now: Instant) {
        if let Receiver::Email(_) = receiver
            && let Some(outbox) = self.all.iter_mut().find(|it| it.receiver == *receiver)
        {
            outbox.refilled_at = Some(outbox.refilled_at.unwrap_or(now).max(now) + MAIL_INTERVAL);
        }
    }

    /// Records an attempt to send `entries`. Returns whether its outcome differs from the last one.
    pub(super) fn handle_attempt(
        &mut self,
        receiver: &Receiver,
        entries: &[Entry],
        problem: Option<&str>,
    ) -> bool {
        let Some(outbox) = self.all.iter_mut().find(|it| it.receiver == *receiver) else {
            return false;
        };
        if problem.is_none() {
            let waiting = outbox.entries.len();
            // By id, because the outbox can have dropped some of them meanwhile.
            outbox.entries.retain(|entry| entries.iter().all(|sent| sent.id != entry.id));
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
            waiting: outbox.entries.len(),
            problem: outbox.problem.clone(),
        })
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.all.iter().filter_map(|Outbox { receiver, problem, .. }| {
            Some(format!(
                "alarms do not arrive ({}: {}); correct the receiver, then run \
                 `weft alarm test NAME`",
                receiver.name(),
                problem.as_ref()?.replace(';', ",")
            ))
        })
    }

    fn find(&self, receiver: &Receiver) -> Option<&Outbox> {
        self.all.iter().find(|outbox| outbox.receiver == *receiver)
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
                number: next.number,
            };
        }
    }
}

impl Entry {
    pub(super) fn content(&self) -> Content {
        self.report.content(&self.id, self.rule.as_deref(), &self.subject)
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
}
