//! Device problems: readings that were refused, dropped or changed, for the owner to learn of.
//!
//! A sensor cannot pass a refusal on, and MQTT 3.1.1 has none. So a site shows each problem as a
//! warning, and reports it to the receivers of alarms.
//!
//! Invariant: a problem has no part of a reading, so no erasure needs to reach it.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use weft_core::{
    address::{Address, NetworkKind},
    time::{Span, Time},
};
use weft_formats::check::ContentError;
use weft_registry::{DeviceName, InputSettings, Quota};
use weft_text::format::date;

use super::{DeviceDirectory, Sighting, Sightings};
use crate::{
    clock::Clock,
    decode::FormatError,
    hosted::plain::Exposure,
    upload::{Defect, Refusal},
};

const DAY: Span = Span::from_secs(86_400);

/// Maximum problems in memory. A further one waits for the end of another.
const PROBLEMS_MAX: usize = 4_096;

/// Pause between two writes of a problem that goes on.
const STORE_PAUSE: Span = Span::from_secs(600);

/// Maximum length of the topic in a description, in characters. The rest is omitted.
const TOPIC_CHARS_MAX: usize = 100;

/// A problem that the readings of a device have had lately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceProblem {
    /// The name of the device.
    pub device: String,
    /// A word such as `quota` or `format`. A device has at most one problem of each subject.
    pub subject: &'static str,
    /// The cause, a semicolon and the next step.
    pub text: String,
}

impl DeviceProblem {
    /// Whether the device sends without TLS from outside of the site's networks.
    pub fn is_from_outside(&self) -> bool {
        [Subject::Outside.name(), Subject::Plain.name()].contains(&self.subject)
    }
}

/// The problem of one reading.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mishap {
    /// Refused, because this part of the daily quota is used up.
    Quota(&'static str),
    /// Stored, although this part of the daily quota is used up.
    AboveQuota(&'static str),
    /// Refused for now, because the private device has no claim.
    Unclaimed,
    /// Refused for good.
    Refused(Defect),
    /// Dropped, because its topic can contain keys or PINs.
    Withheld,
    /// Stored without a value that is named like a credential.
    Masked,
    /// Refused for its time.
    TimeRefused(TimeFault),
    /// Stored with the time of its arrival.
    TimeReplaced(TimeFault),
    /// Stored with one of the two times that a local time can mean.
    TimeGuessed,
    /// Refused, because another key signs for the private device.
    OtherSigner,
    /// Stored without its signature, because the gateway has changed it.
    Unsigned,
    /// Stored in private, although it is a report for an agreement on the ledger.
    Unreported,
    /// Stored in private, and then attached to the ledger by somebody else. Has its issuer.
    Disclosed(Address, NetworkKind),
    /// Stored with its `id` as a tag, which earlier readings lack.
    Probes,
    /// Stored with the time of the reading that it repeats, because it can be a broker's replay.
    Backdated,
    /// Stored, although it can be a broker's replay of a deleted reading.
    MaybeDeleted,
    /// Refused, because it has arrived without TLS from outside of the site's networks.
    Outside(Exposure),
    /// Accepted from there, because its token is older than that rule.
    Exposed(Exposure),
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
    /// The records that differ from those in the queue store. Locked after `records`.
    changed: Mutex<BTreeSet<(Subject, DeviceName)>>,
    has_changed: Notify,
    pub(crate) sightings: Sightings,
}

/// A problem in the queue store, so that it outlasts a restart.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredProblem {
    device: DeviceName,
    subject: Subject,
    text: String,
    at: u64,
    quota: Quota,
    input: Option<InputSettings>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exposure: Option<Exposure>,
}

/// The gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Subject {
    Privacy,
    Signer,
    Owner,
    Outside,
    Quota,
    Format,
    Report,
    Plain,
    Time,
    Signature,
    Erasure,
    Replay,
    Series,
    Volume,
    Topic,
    Secret,
}

/// The last mishap of one subject, with the settings under which it happened.
struct Record {
    cause: Cause,
    /// Topic or stream of the message; empty if it is unknown.
    topic: String,
    at: Time,
    /// The time of the mishap that the queue store has.
    stored_at: Time,
    quota: Quota,
    input: Option<Arc<InputSettings>>,
    exposure: Option<Exposure>,
}

enum Cause {
    Mishap(Mishap),
    /// The description of a mishap from before the start.
    Stored(String),
}

impl DeviceProblems {
    pub(crate) fn new(devices: Arc<DeviceDirectory>, clock: Clock) -> Self {
        let has_changed = Notify::new();
        Self {
            devices,
            clock,
            records: Mutex::default(),
            changed: Mutex::default(),
            has_changed,
            sightings: Sightings::default(),
        }
    }

    /// Notes a mishap, and logs the first one of its problem.
    pub(crate) fn note(&self, device: &DeviceName, mishap: Mishap) {
        self.note_at(device, "", mishap);
    }

    /// Remembers a sighting. Returns whether it is the first, so that the owner hears of it once.
    pub(crate) fn remember(&self, device: &DeviceName, kind: Sighting, topic: &str) -> bool {
        let is_first = self.sightings.add(device, kind, topic);
        if is_first {
            self.has_changed.notify_one();
        }
        is_first
    }

    /// As [`Self::note`], for a message at `topic`, which must not contain the device's token.
    pub(crate) fn note_at(&self, device: &DeviceName, topic: &str, mishap: Mishap) {
        let Some(settings) = self.devices.device(device) else { return };
        let at = self.clock.now();
        let input = self.devices.input(device);
        let cause = Cause::Mishap(mishap);
        // The first semicolon of a description ends its cause.
        let topic = format!("{topic:.TOPIC_CHARS_MAX$}").replace(';', ",");
        let quota = settings.quota;
        let exposure = mishap.exposure();
        let mut record = Record { cause, topic, at, stored_at: at, quota, input, exposure };
        let key = (mishap.subject(), device.clone());
        let mut records = self.records.lock();
        let earlier = records.get(&key);
        if earlier.is_none() && records.len() >= PROBLEMS_MAX {
            return;
        }
        let lasting = earlier.filter(|earlier| self.lasts(&key, earlier, at));
        // A drop or a mask is noted once for each topic, and the log names them all.
        if lasting.is_none() || matches!(mishap, Mishap::Withheld | Mishap::Masked) {
            tracing::warn!("{}", self.describe(device, &record));
        }
        match lasting.filter(|earlier| at < earlier.stored_at + STORE_PAUSE) {
            Some(earlier) => record.stored_at = earlier.stored_at,
            None => self.mark_changed(key.clone()),
        }
        records.insert(key, record);
    }

    /// Returns the present problems, the gravest first.
    pub(crate) fn list(&self) -> Vec<DeviceProblem> {
        let mut records = self.records.lock();
        self.remove_ended(&mut records);
        let problems = records.iter().map(|((subject, device), record)| DeviceProblem {
            device: device.to_string(),
            subject: subject.name(),
            text: self.describe(device, record),
        });
        problems.collect()
    }

    /// Continues the problems from before the start.
    pub(crate) fn restore(&self, stored: Vec<StoredProblem>) {
        let mut records = self.records.lock();
        for StoredProblem { device, subject, text, at, quota, input, exposure } in stored {
            let at = Time::from_millis(at);
            let input = input.map(Arc::new);
            let record = Record {
                cause: Cause::Stored(text),
                topic: String::new(),
                at,
                stored_at: at,
                quota,
                input,
                exposure,
            };
            records.insert((subject, device), record);
        }
        self.remove_ended(&mut records);
    }

    /// Waits until [`Self::take_changes`] can have a change, for one caller.
    pub(crate) async fn await_change(&self) {
        self.has_changed.notified().await;
    }

    /// Returns the name of each problem that has changed since the last call, with `None` for one
    /// that has ended.
    pub(crate) fn take_changes(&self) -> Vec<(String, Option<StoredProblem>)> {
        let changed = mem::take(&mut *self.changed.lock());
        let to_stored = |key: (Subject, DeviceName)| {
            let (subject, device) = &key;
            let stored = self.records.lock().get(&key).map(|record| StoredProblem {
                device: device.clone(),
                subject: *subject,
                text: self.describe(device, record),
                at: record.at.as_millis(),
                quota: record.quota,
                input: record.input.as_deref().cloned(),
                exposure: record.exposure,
            });
            (format!("{device}/{}", subject.name()), stored)
        };
        changed.into_iter().map(to_stored).collect()
    }

    fn remove_ended(&self, records: &mut BTreeMap<(Subject, DeviceName), Record>) {
        let now = self.clock.now();
        let ended = records.extract_if(.., |key, record| !self.lasts(key, record, now));
        ended.for_each(|(key, _)| self.mark_changed(key));
    }

    fn mark_changed(&self, key: (Subject, DeviceName)) {
        self.changed.lock().insert(key);
        self.has_changed.notify_one();
    }

    fn lasts(&self, key: &(Subject, DeviceName), record: &Record, now: Time) -> bool {
        let (subject, device) = key;
        let Some(settings) = self.devices.device(device).filter(|it| it.enabled) else {
            return false;
        };
        let day = |time: Time| time.as_millis() / DAY.as_millis();
        match subject {
            Subject::Owner => now < record.at + DAY && self.devices.claim_entry(device).is_none(),
            Subject::Quota | Subject::Volume => {
                day(now) == day(record.at) && settings.quota == record.quota
            }
            Subject::Privacy
            | Subject::Signer
            | Subject::Report
            | Subject::Signature
            | Subject::Erasure
            | Subject::Replay
            | Subject::Secret => now < record.at + DAY,
            Subject::Outside => now < record.at + DAY && self.is_exposed(device, record),
            // An MQTT session logs in once, so a day without a login proves nothing.
            Subject::Plain => self.is_exposed(device, record),
            Subject::Format | Subject::Time | Subject::Series | Subject::Topic => {
                now < record.at + DAY && self.devices.input(device) == record.input
            }
        }
    }

    /// Whether the token of `record` is still valid, and its address still counts as outside.
    fn is_exposed(&self, device: &DeviceName, record: &Record) -> bool {
        record.exposure.is_some_and(|Exposure { address, token }| {
            self.devices.accepts(device, &token) && !self.devices.plain.takes_device_tokens(address)
        })
    }

    fn describe(&self, device: &DeviceName, record: &Record) -> String {
        let mishap = match &record.cause {
            Cause::Mishap(mishap) => *mishap,
            Cause::Stored(text) => return text.clone(),
        };
        let last = date(self.clock.date(record.at).as_millis());
        let topic = record.topic.escape_debug();
        match mishap {
            Mishap::Quota(what) => format!(
                "{device} has used up its daily quota of {what}, so its readings are refused and \
                 raise no alarms until midnight UTC; raise the quota with `weft device set \
                 {device} --{what} NUMBER`"
            ),
            Mishap::AboveQuota(what) => format!(
                "{device} is above its daily quota of {what}, so its readings are stored only \
                 while the disk has room; check the device, or raise the quota with `weft device \
                 set {device} --{what} NUMBER`"
            ),
            Mishap::Unclaimed => format!(
                "the readings of {device} are refused, because claimed.toml does not name its \
                 owner; restore that file, or run `weft device claim {device} --plain`"
            ),
            Mishap::Refused(defect) => describe_refusal(device, &record.topic, &last, defect),
            Mishap::Withheld => format!(
                "the messages of {device} at \"{topic}\" and similar topics are dropped, because \
                 they can contain keys or PINs; if one is a reading, keep it with `weft device set \
                 {device} --topic TOPIC=STREAM`"
            ),
            Mishap::Masked => format!(
                "a value of {topic} is masked or removed, because it is named like a password or \
                 a PIN; if it is a reading, rename its field at the device"
            ),
            Mishap::TimeGuessed => format!(
                "a reading that {device} sent at {last} can be an hour off, because the clocks \
                 changed at its local time; let the device send UTC"
            ),
            Mishap::OtherSigner => format!(
                "a message for {device} was refused at {last}, because another key has signed its \
                 earlier ones; whether the board is new or the token has leaked, run `weft device \
                 token {device}`, and give the new token to your sensor"
            ),
            Mishap::Unsigned => format!(
                "a message of {device} lost its signature at {last}, because the gateway had to \
                 mask a value, or to change its stream name or content type; rename the field or \
                 shorten the name at the device"
            ),
            Mishap::Unreported => format!(
                "a report that {device} sent at {last} has not reached its agreement, because the \
                 device is private; its readings are stored, but only a public device can report \
                 by itself, so run `weft device set {device} --public`"
            ),
            Mishap::Disclosed(issuer, kind) => format!(
                "private readings of {device} are public for good, because somebody attached a \
                 signed message to the ledger, as found at {last}; let the sensor use TLS, and see \
                 them with `weft read '{device}/#' --issuer {}`. If the device has been public, \
                 queries can count them twice",
                issuer.text(kind)
            ),
            Mishap::Backdated => format!(
                "the broker of {device} has sent repeats of retained values after an outage, such \
                 as at \"{topic}\", which can be replays and so keep the time of the earlier \
                 reading; that needs no action, but publish events without RETAIN"
            ),
            Mishap::MaybeDeleted => format!(
                "the retained message that the broker of {device} sent to \"{topic}\" at {last} is \
                 stored, but can be a reading that was deleted here; if it is, clear it at the \
                 broker with an empty retained message, and erase it again"
            ),
            Mishap::Outside(it) => describe_exposure(device, it, "its readings are refused"),
            Mishap::Exposed(it) => describe_exposure(device, it, "others can read its readings"),
            Mishap::Probes => describe_probes(device, &last),
            Mishap::TimeRefused(fault) => describe_time(device, "was refused", &last, fault),
            Mishap::TimeReplaced(fault) => {
                describe_time(device, "got the time of its arrival", &last, fault)
            }
        }
    }
}

fn describe_exposure(device: &DeviceName, exposure: Exposure, effect: &str) -> String {
    format!(
        "{device} sends without TLS from {}, outside of the site's networks, so {effect}; move it \
         to HTTPS or MQTTS and run `weft device token {device}`, or allow plain text: stop the \
         site, and run `weft up --set access.plain=devices`",
        exposure.address
    )
}

fn describe_probes(device: &DeviceName, since: &str) -> String {
    format!(
        "several probes share a topic of {device}, so each id has had its own series since \
         {since}; that needs no action, but if the id only counts messages, run `weft device set \
         {device} --tag-field ''`"
    )
}

fn describe_refusal(device: &DeviceName, topic: &str, last: &str, defect: Defect) -> String {
    let place = match topic {
        "" => String::new(),
        topic => format!(" to \"{}\"", topic.escape_debug()),
    };
    let cause = match defect {
        Defect::TooLong(limit) => &format!(
            "it is too long for the limit of {} KiB; let the device split it, or drop the topic \
             with `weft device set {device} --ignore TOPIC`",
            limit / 1_024
        ),
        Defect::Invalid(cause) => cause,
    };
    format!("a message of {device}{place} was refused and dropped at {last}, because {cause}")
}

fn describe_time(device: &DeviceName, effect: &str, last: &str, fault: TimeFault) -> String {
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

impl Mishap {
    /// Returns what the owner must learn of the refusal of a reading.
    pub(crate) fn of(refusal: &Refusal) -> Option<Self> {
        match refusal {
            Refusal::Quota { what, .. } => Some(Self::Quota(what)),
            Refusal::Unclaimed(_) => Some(Self::Unclaimed),
            // A broker states at such a topic that its bridge is connected.
            Refusal::NotAllowed { topic, .. } if topic.starts_with("$SYS/") => None,
            Refusal::NotAllowed { .. } => Some(Self::Refused(Defect::Invalid(
                "that topic is reserved, or belongs to another device; correct topic or user",
            ))),
            // These have the subject `time`, which is noted where the time is read.
            Refusal::Format(
                FormatError::Time { .. } | FormatError::Content(ContentError::SenmlTime(_)),
            ) => None,
            Refusal::Format(error) => Some(Self::Refused(error.defect())),
            Refusal::Signed(rejection) if rejection.is_of_other_signer() => Some(Self::OtherSigner),
            // A signing device corrects itself by the receipt, queue and disk have their own
            // alarms, and the others concern no reading.
            Refusal::Signed(_)
            | Refusal::Full { .. }
            | Refusal::DiskFull
            | Refusal::Storage
            | Refusal::Login
            | Refusal::Insecure
            | Refusal::Control(_) => None,
        }
    }

    const fn exposure(self) -> Option<Exposure> {
        match self {
            Self::Outside(exposure) | Self::Exposed(exposure) => Some(exposure),
            _ => None,
        }
    }

    const fn subject(self) -> Subject {
        match self {
            Self::Outside(_) => Subject::Outside,
            Self::Exposed(_) => Subject::Plain,
            Self::Quota(_) => Subject::Quota,
            Self::AboveQuota(_) => Subject::Volume,
            Self::Unclaimed => Subject::Owner,
            Self::Refused(_) => Subject::Format,
            Self::Withheld => Subject::Topic,
            Self::Masked => Subject::Secret,
            Self::OtherSigner => Subject::Signer,
            Self::Unsigned => Subject::Signature,
            Self::Unreported => Subject::Report,
            Self::Disclosed(..) => Subject::Privacy,
            Self::Probes => Subject::Series,
            Self::Backdated => Subject::Replay,
            Self::MaybeDeleted => Subject::Erasure,
            Self::TimeRefused(_) | Self::TimeReplaced(_) | Self::TimeGuessed => Subject::Time,
        }
    }
}

impl Subject {
    const fn name(self) -> &'static str {
        match self {
            Self::Quota => "quota",
            Self::Volume => "volume",
            Self::Owner => "owner",
            Self::Outside => "connection",
            Self::Plain => "encryption",
            Self::Topic => "topic",
            Self::Secret => "secret",
            Self::Format => "format",
            Self::Time => "time",
            Self::Privacy => "privacy",
            Self::Signer => "signer",
            Self::Report => "report",
            Self::Signature => "signature",
            Self::Series => "series",
            Self::Replay => "replay",
            Self::Erasure => "erasure",
        }
    }
}
