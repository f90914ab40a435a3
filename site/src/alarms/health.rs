//! Health of a site: the alarms about its ledger, queue, devices, feed, backups and disk.

use std::{cmp::Ordering, collections::BTreeMap};

use serde::{Deserialize, Serialize};
use weft_gateway::device::DeviceProblem;
use weft_watch::{Event, Finding, Report};

use crate::{
    backup::BackupHealth,
    disk::{self, Shortage},
    site::STALLED_MS,
};

/// Length of a standstill that is an alarm. The restart of a validator takes less.
const STANDSTILL_ALARM_MS: u64 = 300_000;

/// Time without a problem after which the queue has recovered. A full queue flaps.
const QUEUE_RECOVERY_MS: u64 = 300_000;

/// Time without its problem after which a device has recovered. A restart ends all problems, and
/// the next reading brings one back.
const DEVICE_RECOVERY_MS: u64 = 3_600_000;

/// Time for which the private feed must fail before an alarm, and work before the recovery.
const FEED_CHANGE_MS: u64 = 60_000;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Health {
    /// The time of this machine at the last commit.
    pub(super) last_commit: u64,
    /// Observed time since the last commit.
    waited_ms: u64,
    has_standstill: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_second_history: bool,
    queue: Option<QueueAlarm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    feed: Option<FeedFailure>,
    /// The reported problem of the daily backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backup: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    devices: Vec<DeviceAlarm>,
    /// The other reported problems, by their subject.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    problems: BTreeMap<String, String>,
    /// The reported lack of space. Its text is among the problems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) shortage: Option<Shortage>,
    /// The reported setting by which the node prunes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pruning: Option<String>,
}

/// A reported problem of a device.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DeviceAlarm {
    device: String,
    subject: String,
    cause: String,
    /// The time at which the gateway last listed the problem.
    listed: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FeedFailure {
    cause: String,
    /// Observed time from the first failure to the last one, and since the last one.
    failing_ms: u64,
    healthy_ms: u64,
    is_reported: bool,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct QueueAlarm {
    cause: String,
    /// Observed time since the queue last had a problem.
    healthy_ms: u64,
}

impl Health {
    pub(super) const fn new(now: u64) -> Self {
        Self {
            last_commit: now,
            waited_ms: 0,
            has_standstill: false,
            has_second_history: false,
            queue: None,
            feed: None,
            backup: None,
            devices: Vec::new(),
            problems: BTreeMap::new(),
            shortage: None,
            pruning: None,
        }
    }

    pub(super) const fn handle_commit(&mut self, now: u64) {
        self.last_commit = now;
        self.waited_ms = 0;
    }

    pub(super) const fn is_stalled(&self) -> bool {
        self.waited_ms > STALLED_MS
    }

    /// Keeps a standstill from becoming an alarm while another alarm names its cause.
    pub(super) fn explain_standstill(&mut self) {
        if !self.has_standstill {
            self.waited_ms = self.waited_ms.min(STANDSTILL_ALARM_MS / 2);
        }
    }

    pub(super) fn check_ledger(&mut self, passed_ms: u64) -> Option<Report> {
        self.waited_ms += passed_ms;
        if self.is_disk_full() {
            self.explain_standstill();
        }
        let has_standstill = self.waited_ms > STANDSTILL_ALARM_MS;
        if self.has_standstill == has_standstill {
            return None;
        }
        self.has_standstill = has_standstill;
        let time = self.last_commit;
        Some(Report { event: Event::of(has_standstill), time, finding: Finding::Standstill })
    }

    pub(super) fn check_history(&mut self, now: u64, has_second: bool) -> Option<Report> {
        let had_second = std::mem::replace(&mut self.has_second_history, has_second);
        let finding = Finding::SecondHistory;
        (had_second != has_second).then(|| Report {
            event: Event::of(has_second),
            time: now,
            finding,
        })
    }

    pub(super) fn check_backups(&mut self, now: u64, backups: BackupHealth) -> Option<Report> {
        let report = |event, cause| Report { event, time: now, finding: Finding::Backup { cause } };
        match backups {
            BackupHealth::Problem(cause) => {
                let earlier = self.backup.replace(cause.clone());
                earlier.is_none().then(|| report(Event::Alarm, cause))
            }
            BackupHealth::Pending => None,
            BackupHealth::Fine => self.backup.take().map(|cause| report(Event::Recovery, cause)),
        }
    }

    pub(super) fn check_problem(
        &mut self,
        now: u64,
        subject: &str,
        health: BackupHealth,
    ) -> Option<Report> {
        let (event, cause) = match health {
            BackupHealth::Problem(cause) => {
                let earlier = self.problems.insert(subject.to_owned(), cause.clone());
                earlier.is_none().then_some((Event::Alarm, cause))?
            }
            BackupHealth::Pending => return None,
            BackupHealth::Fine => (Event::Recovery, self.problems.remove(subject)?),
        };
        let finding = Finding::Site { subject: subject.to_owned(), cause };
        Some(Report { event, time: now, finding })
    }

    /// A worse shortage repeats the alarm, and a milder one is a notice.
    pub(super) fn check_disk(
        &mut self,
        now: u64,
        found: Option<(Shortage, String)>,
    ) -> Option<Report> {
        let Some((shortage, cause)) = found else {
            self.shortage = None;
            return self.check_problem(now, disk::SUBJECT, BackupHealth::Fine);
        };
        // A site of 0.4.0 has stored the problem alone.
        let before = self.shortage.replace(shortage).unwrap_or(Shortage::Filling);
        let is_new = self.problems.insert(disk::SUBJECT.to_owned(), cause.clone()).is_none();
        let event = match shortage.cmp(&before) {
            Ordering::Less => Event::Notice,
            Ordering::Equal if !is_new => return None,
            Ordering::Equal | Ordering::Greater => Event::Alarm,
        };
        let finding = Finding::Site { subject: disk::SUBJECT.to_owned(), cause };
        Some(Report { event, time: now, finding })
    }

    /// Whether the alarm of the disk explains each failure of ledger, queue and feed.
    fn is_disk_full(&self) -> bool {
        self.shortage == Some(Shortage::NotRecording)
    }

    /// The subjects of the reported problems that begin with `prefix`.
    pub(super) fn subjects(&self, prefix: &str) -> Vec<String> {
        self.problems.keys().filter(|subject| subject.starts_with(prefix)).cloned().collect()
    }

    /// The causes of those problems.
    pub(super) fn causes<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = String> + 'a {
        let problems = self.problems.iter().filter(move |(subject, _)| subject.starts_with(prefix));
        problems.map(|(_, cause)| cause.clone())
    }

    /// The owner has chosen this loss, so it gets one notice and is no incident.
    pub(super) fn check_pruning(&mut self, now: u64, warning: Option<String>) -> Option<Report> {
        if self.pruning == warning {
            return None;
        }
        self.pruning.clone_from(&warning);
        let finding = Finding::Site { subject: "pruning".to_owned(), cause: warning? };
        Some(Report { event: Event::Notice, time: now, finding })
    }

    pub(super) fn check_devices(&mut self, now: u64, problems: Vec<DeviceProblem>) -> Vec<Report> {
        let mut reports = Vec::new();
        for DeviceProblem { device, subject, text } in problems {
            let is_same = |it: &&mut DeviceAlarm| it.device == device && it.subject == subject;
            if let Some(alarm) = self.devices.iter_mut().find(is_same) {
                alarm.listed = now;
            } else {
                let alarm =
                    DeviceAlarm { device, subject: subject.to_owned(), cause: text, listed: now };
                reports.push(alarm.report(Event::Alarm, now));
                self.devices.push(alarm);
            }
        }
        let ended = self.devices.extract_if(.., |alarm| now > alarm.listed + DEVICE_RECOVERY_MS);
        reports.extend(ended.map(|alarm| alarm.report(Event::Recovery, now)));
        reports
    }

    pub(super) fn handle_feed_failure(&mut self, cause: &str) {
        if self.is_disk_full() && self.feed.is_none() {
            return;
        }
        let failure = self.feed.get_or_insert_default();
        cause.clone_into(&mut failure.cause);
        failure.failing_ms += std::mem::take(&mut failure.healthy_ms);
    }

    pub(super) fn feed_problem(&self) -> Option<String> {
        let cause = self.feed.as_ref().filter(|it| it.is_reported)?.cause.replace(';', ",");
        Some(format!("alarm rules get no private readings ({cause}); see the site's log"))
    }

    pub(super) fn check_feed(&mut self, now: u64, passed_ms: u64) -> Option<Report> {
        let report = |event| Report { event, time: now, finding: Finding::Feed };
        let failure = self.feed.as_mut()?;
        failure.healthy_ms += passed_ms;
        if !failure.is_reported && failure.failing_ms > FEED_CHANGE_MS {
            failure.is_reported = true;
            return Some(report(Event::Alarm));
        }
        let ended = self.feed.take_if(|failure| failure.healthy_ms > FEED_CHANGE_MS)?;
        ended.is_reported.then(|| report(Event::Recovery))
    }

    pub(super) fn check_queue(
        &mut self,
        now: u64,
        passed_ms: u64,
        problem: Option<String>,
    ) -> Option<Report> {
        let report = |event, cause| Report { event, time: now, finding: Finding::Queue { cause } };
        if self.is_disk_full() && self.queue.is_none() {
            return None;
        }
        if let Some(cause) = problem {
            let earlier = self.queue.replace(QueueAlarm { cause: cause.clone(), healthy_ms: 0 });
            return earlier.is_none().then(|| report(Event::Alarm, cause));
        }
        self.queue.as_mut()?.healthy_ms += passed_ms;
        let ended = self.queue.take_if(|alarm| alarm.healthy_ms > QUEUE_RECOVERY_MS)?;
        Some(report(Event::Recovery, ended.cause))
    }
}

impl DeviceAlarm {
    fn report(&self, event: Event, time: u64) -> Report {
        let finding = Finding::Device {
            device: self.device.clone(),
            subject: self.subject.clone(),
            cause: self.cause.clone(),
        };
        Report { event, time, finding }
    }
}
