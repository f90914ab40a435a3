//! Report of a watch: an alarm, a recovery or a notice, as JSON and as text.

use serde::{Deserialize, Serialize};
use serde_json::json;
use weft_formats::{foreign, series::Tags};
use weft_text::format::date;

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
    /// The owner of a site tests a rule.
    Test,
}

const STANDSTILL: &str =
    "the ledger stands still, so only private readings are watched; run `weft doctor`";

const SEE_LIST: &str = "`weft alarm list` shows the open alarms";

/// An alarm that has had no recovery yet. Has no value, which would outlast an erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenAlarm {
    #[serde(flatten)]
    pub sensor: Sensor,
    pub field: Option<String>,
    /// `above`, `below`, `state` or `silence`.
    pub cause: String,
}

/// The series of a stream that have the same tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Above => "above",
            Self::Below => "below",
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
            Finding::Limit { sensor, .. } | Finding::State { sensor, .. } => {
                erased.contains(&sensor.stream, self.time)
            }
            Finding::Silence { sensor, last_reading, .. } => {
                !sensor.tags.is_empty() && erased.contains(&sensor.stream, *last_reading)
            }
            // The notice lacks the time of its reading.
            Finding::Skipped { sensor, .. } => erased.can_contain(&sensor.stream),
            _ => false,
        }
    }

    /// The line for a terminal. `subject` names the selection of the watch.
    pub fn line(&self, subject: &str) -> String {
        format!("{}  {:<8}  {}", date(self.time), self.event.name(), self.message(subject))
    }

    /// One sentence for people, without control characters.
    pub fn message(&self, subject: &str) -> String {
        let is_recovery = self.event == Event::Recovery;
        let (name, text) = match &self.finding {
            Finding::Limit { sensor, field, value, side, limit } => {
                let verb = match self.event {
                    Event::Alarm => "is",
                    Event::Recovery => "is no longer",
                    Event::Notice => "arrived late, and was",
                };
                (sensor.name(), format!("{field}={value} {verb} {} {limit}", side.name()))
            }
            Finding::State { sensor, field, state } => {
                let verb = match self.event {
                    Event::Alarm => "is",
                    Event::Recovery => "is now",
                    Event::Notice => "arrived late, and was",
                };
                (sensor.name(), format!("{field} {verb} \"{state}\""))
            }
            Finding::Silence { sensor, field, .. } if is_recovery => {
                (sensor.name_with(field.as_ref()), "sends again".into())
            }
            Finding::Silence { sensor, field, last_reading } => {
                (sensor.name_with(field.as_ref()), format!("silent since {}", date(*last_reading)))
            }
            Finding::Skipped { sensor, field } => {
                let text = "skipped a reading without a usable value; a limit needs a number, and \
                            --is reports a state in words";
                (sensor.name_with(field.as_ref()), text.into())
            }
            Finding::Outage { .. } | Finding::Standstill if is_recovery => {
                (subject.into(), "commits arrive again".into())
            }
            Finding::Outage { since } => {
                let next = "check the node, and your token or Grant";
                (subject.into(), format!("no commit since {}; {next}", date(*since)))
            }
            Finding::NoMatch if is_recovery => (subject.into(), "a reading matches now".into()),
            Finding::NoMatch => {
                let text = "no reading matches; `weft streams --series` lists tags and fields";
                (subject.into(), text.into())
            }
            Finding::Overflow => {
                let text = format!(
                    "some series are not watched: the limits are {SERIES_MAX} series, and \
                     {NAME_BYTES_MAX} bytes of tags and field; narrow the selection"
                );
                (subject.into(), text)
            }
            Finding::Gap { since } => {
                let text = format!(
                    "the node has pruned readings after {}, or lost them in a restore; \
                     continuing with the newest readings",
                    date(*since)
                );
                (subject.into(), text)
            }
            Finding::Standstill => (subject.into(), STANDSTILL.into()),
            Finding::SecondHistory if is_recovery => {
                (subject.into(), "the site follows the history of its network again".into())
            }
            Finding::SecondHistory => {
                let text = "the validators have signed a second history; run `weft doctor`";
                (subject.into(), text.into())
            }
            Finding::Queue { .. } if is_recovery => {
                (subject.into(), "the queue of readings has room again".into())
            }
            Finding::Dropped { count } => {
                let text =
                    format!("{count} older reports were dropped from a full outbox; {SEE_LIST}");
                (subject.into(), text)
            }
            Finding::Refused { refused } => {
                let event = refused.name();
                let text = format!("this receiver has refused the text of one {event}; {SEE_LIST}");
                (subject.into(), text)
            }
            Finding::Feed if is_recovery => {
                (subject.into(), "private readings are watched again".into())
            }
            Finding::Feed => {
                (subject.into(), "private readings are not watched; run `weft doctor`".into())
            }
            Finding::Backup { .. } if is_recovery => {
                (subject.into(), "no daily backup is missing any more".into())
            }
            Finding::Device { device, subject: problem, .. } if is_recovery => {
                (subject.into(), format!("the warning about the {problem} of {device} has ended"))
            }
            Finding::Queue { cause }
            | Finding::Backup { cause }
            | Finding::Device { cause, .. } => (subject.into(), cause.clone()),
            Finding::Test => (subject.into(), "this is a test; alarms will arrive here".into()),
        };
        foreign::line(&format!("{name}: {text}")).into()
    }
}
