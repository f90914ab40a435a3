//! Report of a watch: an alarm, a recovery or a notice, as JSON and as text.

use serde::{Deserialize, Serialize};
use weft_client::host::content::foreign;
use weft_sdk::Tags;
use weft_text::format::date;

use super::alarms::{NAME_BYTES_MAX, SERIES_MAX};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) event: Event,
    /// The time at which the reported state began, in ms since the Unix epoch.
    pub(super) time: u64,
    #[serde(flatten)]
    pub(super) finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Event {
    Alarm,
    Recovery,
    /// A fact that no recovery follows.
    Notice,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Finding {
    Limit {
        #[serde(flatten)]
        sensor: Sensor,
        field: String,
        value: f64,
        side: Side,
        limit: f64,
    },
    Silence {
        #[serde(flatten)]
        sensor: Sensor,
        last_reading: u64,
    },
    /// The watch has received no commit after the ledger time `since`.
    Outage { since: u64 },
    /// The selector matches no reading.
    NoMatch,
    /// The watch has excluded a series, because of its own limits.
    Overflow,
    /// The node has pruned or lost the readings after the ledger time `since`.
    Gap { since: u64 },
}

/// The series of a stream that have the same tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Sensor {
    pub(super) stream: String,
    pub(super) tags: Tags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Side {
    Above,
    Below,
}

impl Event {
    pub(super) const fn of(is_raised: bool) -> Self {
        if is_raised { Self::Alarm } else { Self::Recovery }
    }

    /// The `type` of a webhook.
    pub(super) const fn webhook_type(self) -> &'static str {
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
    pub(super) fn is_beyond(self, value: f64, limit: f64) -> bool {
        match self {
            Self::Above => value > limit,
            Self::Below => value < limit,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Above => "above",
            Self::Below => "below",
        }
    }
}

impl Sensor {
    pub(super) fn tag_bytes(&self) -> usize {
        self.tags.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    pub(super) fn name(&self) -> String {
        let Self { stream, tags } = self;
        if tags.is_empty() { stream.clone() } else { format!("{stream} {tags}") }
    }
}

impl Report {
    /// The line for a terminal. `subject` names the selection of the watch.
    pub(super) fn line(&self, subject: &str) -> String {
        format!("{}  {:<8}  {}", date(self.time), self.event.name(), self.message(subject))
    }

    /// One sentence for people, without control characters.
    pub(super) fn message(&self, subject: &str) -> String {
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
            Finding::Silence { sensor, .. } if is_recovery => (sensor.name(), "sends again".into()),
            Finding::Silence { sensor, last_reading } => {
                (sensor.name(), format!("silent since {}", date(*last_reading)))
            }
            Finding::Outage { .. } if is_recovery => {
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
        };
        foreign::line(&format!("{name}: {text}")).into()
    }
}
