//! Report of a watch: an alarm, a recovery or a notice, as JSON and as text.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::json;
use weft_formats::{foreign, series::Tags};
use weft_text::format::{date, span};

use crate::{
    monitor::Erasures,
    sensors::{NAME_BYTES_MAX, SERIES_MAX},
    webhook::Content,
};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub event: Event,
    /// The time at which the reported state began, in ms since the Unix epoch.
    pub time: u64,
    #[serde(flatten)]
    pub finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Alarm,
    Recovery,
    /// A fact that no recovery follows.
    Notice,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Finding {
    Limit {
        #[serde(flatten)]
        sensor: Sensor,
        field: String,
        value: f64,
        side: Side,
        limit: f64,
        /// Of the excursion that a recovery ends.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        peak: Option<Peak>,
    },
    State {
        #[serde(flatten)]
        sensor: Sensor,
        field: String,
        state: String,
    },
    Silence {
        #[serde(flatten)]
        sensor: Sensor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        field: Option<String>,
        last_reading: u64,
    },
    /// The times that a sensor states stay far from the arrival of its readings.
    Clock {
        #[serde(flatten)]
        sensor: Sensor,
        /// Negative for a clock that is ahead.
        behind_ms: i64,
        /// The time that the newest reading states.
        last_reading: u64,
    },
    /// Readings of long ago had excursions between these times, in at least these streams.
    Backlog { since: u64, until: u64, streams: Vec<String> },
    /// A reading has no value that the rules can use.
    Skipped {
        #[serde(flatten)]
        sensor: Sensor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        field: Option<String>,
    },
    /// The watch has received no commit after the ledger time `since`.
    Outage { since: u64 },
    /// The selector matches no reading.
    NoMatch,
    /// The watch has excluded a series, because of its own limits.
    Overflow,
    /// The node has pruned or lost the readings after the ledger time `since`.
    Gap { since: u64 },
    /// The ledger of a site makes no progress.
    Standstill,
    /// The committee of a site has signed two histories.
    SecondHistory,
    /// The queue of a site fills up, or refuses readings.
    Queue { cause: String },
    /// A site has refused readings of a device, or replaced their times.
    Device { device: String, subject: String, cause: String },
    /// A site has dropped so many reports from the full outbox of a receiver.
    Dropped { count: u64 },
    /// A receiver has refused a report with this event.
    Refused { refused: Event },
    /// The rules of a site get no private readings.
    Feed,
    /// The daily backup of a site has failed, or was missed.
    Backup { cause: String },
    /// A site has another problem, such as a disk that fills up.
    Site { subject: String, cause: String },
    /// The owner of a site tests a rule.
    Test,
}

/// The value of an excursion that is farthest beyond its limit.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Peak {
    pub time: u64,
    pub value: f64,
}

const STANDSTILL: &str =
    "the ledger stands still, so only private readings are watched; run `weft doctor`";

const SEE_LIST: &str = "`weft alarm list` shows the open alarms";

/// An alarm that has had no recovery yet. Has no value, which would outlast an erasure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenAlarm {
    #[serde(flatten)]
    pub sensor: Sensor,
    pub field: Option<String>,
    pub cause: AlarmCause,
}

/// The series of a stream that have the same tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Sensor {
    pub stream: String,
    pub tags: Tags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    Above,
    Below,
}

/// The cause of an alarm or of an incident.
// Lists of alarms follow the order of the variants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum AlarmCause {
    Above,
    /// Only of an incident: readings of long ago had excursions.
    Backlog,
    Below,
    Clock,
    Silence,
    /// Only of an incident: a problem of the site.
    #[default]
    Site,
    State,
}

impl OpenAlarm {
    pub(crate) fn new(sensor: &Sensor, field: Option<&String>, cause: AlarmCause) -> Self {
        Self { sensor: sensor.clone(), field: field.cloned(), cause }
    }
}

impl fmt::Display for AlarmCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Event {
    pub const fn of(is_raised: bool) -> Self {
        if is_raised { Self::Alarm } else { Self::Recovery }
    }

    /// The `type` of a webhook.
    const fn webhook_type(self) -> &'static str {
        match self {
            Self::Alarm => "watch.alarm",
            Self::Recovery => "watch.recovery",
            Self::Notice => "watch.notice",
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Alarm => "alarm",
            Self::Recovery => "recovery",
            Self::Notice => "notice",
        }
    }
}

impl Side {
    pub(crate) fn is_beyond(self, value: f64, limit: f64) -> bool {
        match self {
            Self::Above => value > limit,
            Self::Below => value < limit,
        }
    }

    pub(crate) const fn cause(self) -> AlarmCause {
        match self {
            Self::Above => AlarmCause::Above,
            Self::Below => AlarmCause::Below,
        }
    }
}

impl Sensor {
    pub(crate) fn tag_bytes(&self) -> usize {
        self.tags.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    pub fn name_with(&self, field: Option<&String>) -> String {
        field.map_or_else(|| self.name(), |field| format!("{} {field}", self.name()))
    }

    fn name(&self) -> String {
        let Self { stream, tags } = self;
        if tags.is_empty() { stream.clone() } else { format!("{stream} {tags}") }
    }
}

/// Names a selection of series.
pub fn subject(stream: &str, tags: &Tags, fields: &[String]) -> String {
    let fields = (!fields.is_empty()).then(|| fields.join(","));
    Sensor { stream: stream.to_owned(), tags: tags.clone() }.name_with(fields.as_ref())
}

impl Report {
    /// The webhook, whose `data` is also the line of `--json`. `rule` names a rule of a site.
    pub fn content(&self, id: &str, rule: Option<&str>, subject: &str) -> Content {
        #[derive(Serialize)]
        struct Shown<'a> {
            id: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            rule: Option<&'a str>,
            #[serde(flatten)]
            report: &'a Report,
            message: String,
        }
        let data = json!(Shown { id, rule, report: self, message: self.message(subject) });
        Content { kind: self.event.webhook_type(), time_ms: self.time, data }
    }

    /// Whether the report has a value or a tag of an erased reading.
    pub fn is_erased(&self, erased: &dyn Erasures) -> bool {
        match &self.finding {
            Finding::Limit { sensor, peak, .. } => {
                erased.contains(&sensor.stream, self.time)
                    || peak.is_some_and(|peak| erased.contains(&sensor.stream, peak.time))
            }
            Finding::State { sensor, .. } => erased.contains(&sensor.stream, self.time),
            Finding::Silence { sensor, last_reading, .. }
            | Finding::Clock { sensor, last_reading, .. } => {
                !sensor.tags.is_empty() && erased.contains(&sensor.stream, *last_reading)
            }
            // The notice lacks the time of its reading.
            Finding::Skipped { sensor, .. } => {
                erased.can_contain(&sensor.stream) || erased.contains(&sensor.stream, self.time)
            }
            _ => false,
        }
    }

    /// The line for a terminal. `subject` names the selection of the watch.
    pub fn line(&self, subject: &str) -> String {
        format!("{}  {:<8}  {}", date(self.time), self.event.name(), self.message(subject))
    }

    /// One sentence for people, without control characters.
    pub fn message(&self, subject: &str) -> String {
        let name = match &self.finding {
            Finding::Limit { sensor, .. }
            | Finding::State { sensor, .. }
            | Finding::Clock { sensor, .. } => sensor.name(),
            Finding::Silence { sensor, field, .. } | Finding::Skipped { sensor, field } => {
                sensor.name_with(field.as_ref())
            }
            _ => subject.to_owned(),
        };
        foreign::line(&format!("{name}: {}", self.text())).into()
    }

    /// The message without its subject.
    pub fn text(&self) -> String {
        let recovery = if self.event == Event::Recovery { self.recovery_text() } else { None };
        recovery.unwrap_or_else(|| self.finding_text())
    }

    fn recovery_text(&self) -> Option<String> {
        Some(match &self.finding {
            Finding::Limit { field, value, side, limit, .. } => {
                format!("{field}={value} is no longer {} {limit}", side.cause())
            }
            Finding::State { field, state, .. } => format!("{field} is now \"{state}\""),
            Finding::Silence { .. } => "sends again".into(),
            Finding::Clock { .. } => "its clock is right again".into(),
            Finding::Outage { .. } | Finding::Standstill => "commits arrive again".into(),
            Finding::NoMatch => "a reading matches now".into(),
            Finding::SecondHistory => "the site follows the history of its network again".into(),
            Finding::Queue { .. } => "the queue of readings has room again".into(),
            Finding::Feed => "private readings are watched again".into(),
            Finding::Backup { .. } => "no daily backup is missing any more".into(),
            Finding::Device { device, subject, .. } => {
                format!("the warning about the {subject} of {device} has ended")
            }
            Finding::Site { subject, .. } => format!("the warning about the {subject} has ended"),
            _ => return None,
        })
    }

    fn finding_text(&self) -> String {
        let verb = if self.event == Event::Notice { "arrived late, and was" } else { "is" };
        match &self.finding {
            Finding::Limit { field, value, side, limit, .. } => {
                format!("{field}={value} {verb} {} {limit}", side.cause())
            }
            Finding::State { field, state, .. } => format!("{field} {verb} \"{state}\""),
            Finding::Silence { last_reading, .. } => {
                format!("silent since {}", date(*last_reading))
            }
            Finding::Clock { behind_ms, .. } => format!(
                "its clock is {} {}, so its readings are stored under wrong times; set the clock",
                span(behind_ms.unsigned_abs()),
                if *behind_ms < 0 { "ahead" } else { "behind" }
            ),
            Finding::Backlog { since, until, streams } => format!(
                "readings that arrived more than a day late had excursions from {} to {}, in {}",
                date(*since),
                date(*until),
                streams.join(", ")
            ),
            Finding::Skipped { .. } => {
                "skipped a reading without a usable value; a limit needs a number, and --is \
                 reports a state in words"
                    .into()
            }
            Finding::Outage { since } => {
                format!("no commit since {}; check the node, and your token or Grant", date(*since))
            }
            Finding::NoMatch => {
                "no reading matches; `weft streams --series` lists tags and fields".into()
            }
            Finding::Overflow => format!(
                "some series are not watched: the limits are {SERIES_MAX} series, and \
                 {NAME_BYTES_MAX} bytes of tags and field; narrow the selection"
            ),
            Finding::Gap { since } => format!(
                "the node has pruned readings after {}, or lost them in a restore; continuing \
                 with the newest readings",
                date(*since)
            ),
            Finding::Standstill => STANDSTILL.into(),
            Finding::SecondHistory => {
                "the validators have signed a second history; run `weft doctor`".into()
            }
            Finding::Dropped { count } => {
                format!("{count} older reports were dropped from a full outbox; {SEE_LIST}")
            }
            Finding::Refused { refused } => {
                format!("this receiver has refused the text of one {}; {SEE_LIST}", refused.name())
            }
            Finding::Feed => "private readings are not watched; run `weft doctor`".into(),
            Finding::Queue { cause }
            | Finding::Backup { cause }
            | Finding::Device { cause, .. }
            | Finding::Site { cause, .. } => cause.clone(),
            Finding::Test => "this is a test; alarms will arrive here".into(),
        }
    }
}
