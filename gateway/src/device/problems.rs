//! Device problems: readings that were refused or got another time, for the owner to learn of.
//!
//! A sensor cannot pass a refusal on, and MQTT 3.1.1 has none. So a site shows each problem as a
//! warning, and reports it to the receivers of alarms.
//!
//! Invariant: a problem has no part of a reading, so no erasure needs to reach it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use weft_core::time::{Span, Time};
use weft_text::format::date;

use super::{DeviceDirectory, DeviceName, InputSettings, Quota};
use crate::{clock::Clock, lock::lock};

const DAY: Span = Span::from_secs(86_400);

/// Maximum problems in memory. A further one waits for the end of another.
const PROBLEMS_MAX: usize = 4_096;

/// A problem that the readings of a device have had lately.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceProblem {
    pub device: String,
    /// `quota`, `format` or `time`. A device has at most one problem of each subject.
    pub subject: &'static str,
    /// The cause, a semicolon and the next step.
    pub text: String,
}

/// The problem of one reading.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mishap {
    /// Refused, because this part of the daily quota is used up.
    Quota(&'static str),
    /// Refused for its content, without an answer that says so.
    Dropped,
    /// Refused for its time.
    TimeRefused(TimeFault),
    /// Stored with the time of its arrival.
    TimeReplaced(TimeFault),
    /// Stored with one of the two times that a local time can mean.
    TimeGuessed,
}

/// Why a stated time is unusable.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TimeFault {
    /// With the next step.
    Unreadable(&'static str),
    WrongClock,
}

/// The problems of all devices. They last for a day, or until the owner changes their setting.
pub(crate) struct DeviceProblems {
    devices: Arc<DeviceDirectory>,
    clock: Clock,
    records: Mutex<BTreeMap<(Subject, DeviceName), Record>>,
}

/// The gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Quota,
    Format,
    Time,
}

/// The last mishap of one subject, with the settings under which it happened.
struct Record {
    mishap: Mishap,
    at: Time,
    quota: Quota,
    input: Option<Arc<InputSettings>>,
}

impl DeviceProblems {
    pub(crate) fn new(devices: Arc<DeviceDirectory>, clock: Clock) -> Self {
        Self { devices, clock, records: Mutex::default() }
    }

    /// Notes a mishap, and logs the first one of its problem.
    pub(crate) fn note(&self, device: &DeviceName, mishap: Mishap) {
        let Some(settings) = self.devices.device(device) else { return };
        let input = self.devices.input(device);
        let record = Record { mishap, at: self.clock.now(), quota: settings.quota, input };
        let key = (mishap.subject(), device.clone());
        let mut records = lock(&self.records);
        if !records.contains_key(&key) {
            if records.len() == PROBLEMS_MAX {
                return;
            }
            tracing::warn!("{}", self.describe(device, &record));
        }
        records.insert(key, record);
    }

    /// Returns the present problems, the gravest first.
    pub(crate) fn list(&self) -> Vec<DeviceProblem> {
        let now = self.clock.now();
        let mut records = lock(&self.records);
        records.retain(|(_, device), record| self.lasts(device, record, now));
        let problems = records.iter().map(|((subject, device), record)| DeviceProblem {
            device: device.to_string(),
            subject: subject.name(),
            text: self.describe(device, record),
        });
        problems.collect()
    }

    fn lasts(&self, device: &DeviceName, record: &Record, now: Time) -> bool {
        let Some(settings) = self.devices.device(device).filter(|it| it.enabled) else {
            return false;
        };
        let day = |time: Time| time.as_millis() / DAY.as_millis();
        match record.mishap.subject() {
            Subject::Quota => day(now) == day(record.at) && settings.quota == record.quota,
            Subject::Format | Subject::Time => {
                now < record.at + DAY && self.devices.input(device) == record.input
            }
        }
    }

    fn describe(&self, device: &DeviceName, record: &Record) -> String {
        let last = date(self.clock.date(record.at).as_millis());
        let (effect, fault) = match record.mishap {
            Mishap::Quota(what) => {
                return format!(
                    "{device} has used up its daily quota of {what}, so its readings are refused \
                     and raise no alarms until midnight UTC; raise the quota with `weft device set \
                     {device} --{what} NUMBER`"
                );
            }
            Mishap::Dropped => {
                return format!(
                    "a message of {device} was invalid or too long, and was dropped at {last}; the \
                     log has its topic and the cause"
                );
            }
            Mishap::TimeGuessed => {
                return format!(
                    "a reading that {device} sent at {last} can be an hour off, because the clocks \
                     changed at its local time; let the device send UTC"
                );
            }
            Mishap::TimeRefused(fault) => ("was refused", fault),
            Mishap::TimeReplaced(fault) => ("got the time of its arrival", fault),
        };
        let (cause, next) = match fault {
            TimeFault::Unreadable(next) => ("cannot be read", next),
            TimeFault::WrongClock => (
                "is over an hour ahead, or from a clock that was never set",
                "check the clocks of the device and of this machine",
            ),
        };
        let next = next.replace("NAME", device.as_str());
        format!("a reading of {device} {effect} at {last}, because its own time {cause}; {next}")
    }
}

impl Mishap {
    const fn subject(self) -> Subject {
        match self {
            Self::Quota(_) => Subject::Quota,
            Self::Dropped => Subject::Format,
            Self::TimeRefused(_) | Self::TimeReplaced(_) | Self::TimeGuessed => Subject::Time,
        }
    }
}

impl Subject {
    const fn name(self) -> &'static str {
        match self {
            Self::Quota => "quota",
            Self::Format => "format",
            Self::Time => "time",
        }
    }
}
