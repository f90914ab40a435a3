//! JSON types of the routes below `/site/v1/alarms`, and the checks of a new rule.
//!
//! Invariant: only [`NewRule`] and [`RuleChange`] have secrets, and no answer contains one.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weft_api::StreamFilter;
use weft_sdk::{Error, SeriesSelector, Tags};
use weft_text::labels;
use weft_watch::{OpenAlarm, Rules};

use super::{receiver::Receiver, rule::Reminders};

/// Maximum number of receivers of one rule.
const RECEIVERS_MAX: usize = 8;

/// Maximum length of the stream, the tags and the fields of a rule together.
const SELECTION_BYTES_MAX: usize = 1_024;

/// Shortest time between two reminders.
const REMIND_MIN_MS: u64 = 10_000;

/// Longest pause, so that none is forgotten for good.
const PAUSE_MAX_DAYS: u64 = 90;

/// Request of `POST /alarms`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewRule {
    pub rule: Definition,
    /// As in [`RuleChange`]. A new rule without them sends to all general receivers. At most 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receivers: Option<Vec<Receiver>>,
    /// Whether the rule sends its alarms to nobody.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quiet: bool,
    /// Whether the rule may take the place of one with the same name, which keeps all that the
    /// request omits.
    #[serde(default)]
    pub replace: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminders: Option<ListedReminders>,
}

/// Request of `PATCH /alarms/{name}`. Each absent member stays as it is, also inside `rule`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct RuleChange {
    pub rule: Option<Definition>,
    /// An empty list stands for all general receivers, also later ones.
    pub receivers: Option<Vec<Receiver>>,
    /// Whether the rule sends its alarms to nobody from now on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub quiet: bool,
    /// Whether the receivers without a name stay beside `receivers`. No answer has their secrets.
    pub keep_unnamed: bool,
    /// Receivers that get the alarms besides the present ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add_receivers: Vec<Receiver>,
    /// The listed names of receivers that get no further alarms and reminders.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remove_receivers: Vec<String>,
    /// With `every_ms` of 0, the reminders end.
    pub reminders: Option<ListedReminders>,
}

/// The reminders of open incidents that nobody has acknowledged.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ListedReminders {
    /// At least 10,000, or 0 for no reminders.
    pub every_ms: u64,
    /// The names of the receivers that get them besides those of the rule.
    #[serde(default)]
    pub to: Vec<String>,
}

/// Request of `POST /alarms/{name}/pause`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Pause {
    /// From 1 ms to 90 days.
    pub for_ms: u64,
}

/// Request of `POST /forgotten-sensors`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SensorSelection {
    /// A stream or a pattern.
    pub stream: String,
    #[serde(default)]
    pub tags: Tags,
}

/// The series of a rule, and the conditions of their alarms.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = AlarmRule))]
#[serde(deny_unknown_fields)]
pub struct Definition {
    pub name: String,
    /// A stream of the site, or a pattern.
    pub stream: String,
    #[serde(default)]
    pub tags: Tags,
    #[serde(default)]
    pub fields: Vec<String>,
    /// Needs a limit, a state or a silence.
    pub when: Rules,
}

/// A rule with its present state.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedRule {
    pub rule: Definition,
    /// The first open alarms, of `open_count`.
    pub open: Vec<ListedAlarm>,
    pub open_count: usize,
    /// The causes for which the rule can miss an alarm.
    pub problems: Vec<String>,
    /// The receivers that get its alarms today.
    pub receivers: Vec<ListedReceiver>,
    /// Whether the rule names no receiver, and so sends to all general ones.
    #[serde(default)]
    pub to_all: bool,
    /// Whether the rule reports an overdue sensor. At a site of 0.4.0, it needs a stated silence.
    #[serde(default)]
    pub reports_overdue: bool,
    #[serde(default)]
    pub reminders: Option<ListedReminders>,
    #[serde(default)]
    pub paused_until: Option<u64>,
}

/// An open alarm. A site of an earlier release has no incidents.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedAlarm {
    #[serde(flatten)]
    pub alarm: OpenAlarm,
    pub incident: Option<u64>,
    /// `None` for an alarm that a release without incidents has raised.
    pub start: Option<u64>,
    pub acknowledged_by: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedReceiver {
    /// The name of a named receiver. Otherwise the kind, with the e-mail address or the server.
    pub name: String,
    #[serde(default)]
    pub named: bool,
    /// Number of the reports of all rules that the receiver has not accepted yet.
    pub waiting: usize,
    /// The cause, if the last attempt failed.
    pub problem: Option<String>,
}

impl From<NewRule> for RuleChange {
    fn from(NewRule { rule, receivers, quiet, reminders, .. }: NewRule) -> Self {
        Self { rule: Some(rule), receivers, quiet, reminders, ..Self::default() }
    }
}

impl ListedRule {
    /// Fills in what the JSON of a [`NewRule`] or a [`RuleChange`] omits of its rule and its
    /// reminders. Their types cannot tell an omitted member from one that is `null` or empty.
    pub(super) fn complete(&self, request: &mut Value) {
        if let Some(Value::Object(when)) = request.pointer_mut("/rule/when") {
            // A rule names either the bad states or the good ones.
            for (named, other) in [("is", "is_not"), ("is_not", "is")] {
                if when.get(named).and_then(Value::as_array).is_some_and(|it| !it.is_empty()) {
                    when.entry(other).or_insert(json!([]));
                }
            }
        }
        let mut parts = vec![("/rule/when", json!(self.rule.when)), ("/rule", json!(self.rule))];
        if request.pointer("/reminders/every_ms").and_then(Value::as_u64) != Some(0) {
            parts.push(("/reminders", json!(self.reminders)));
        }
        for (path, present) in parts {
            if let (Some(Value::Object(members)), Value::Object(present)) =
                (request.pointer_mut(path), present)
            {
                for (name, value) in present {
                    members.entry(name).or_insert(value);
                }
            }
        }
    }
}

impl ListedReminders {
    pub(super) fn checked(self) -> Result<Option<Reminders>, Error> {
        let Self { every_ms, to } = self;
        if every_ms == 0 && to.is_empty() {
            return Ok(None);
        }
        if every_ms < REMIND_MIN_MS {
            return Err(Error::usage("reminders need an interval of at least 10 s")
                .next("pass one such as --remind-every 15m"));
        }
        let receivers = distinct(to.into_iter().map(|name| Receiver::Named { name }))?;
        Ok(Some(Reminders { every_ms, receivers }))
    }
}

impl From<&Reminders> for ListedReminders {
    fn from(Reminders { every_ms, receivers }: &Reminders) -> Self {
        let to = receivers.iter().filter_map(|receiver| match receiver {
            Receiver::Named { name } => Some(name.clone()),
            _ => None,
        });
        Self { every_ms: *every_ms, to: to.collect() }
    }
}

impl Pause {
    pub(super) fn end(&self, now: u64) -> Result<u64, Error> {
        if !(1..=PAUSE_MAX_DAYS * 86_400_000).contains(&self.for_ms) {
            return Err(Error::usage(format!(
                "a pause needs a length of up to {PAUSE_MAX_DAYS} days"
            ))
            .next("select a span such as 2h, or remove the rule"));
        }
        Ok(now + self.for_ms)
    }
}

/// The receivers of a rule or of its reminders, each one once.
pub(super) fn distinct(receivers: impl Iterator<Item = Receiver>) -> Result<Vec<Receiver>, Error> {
    let receivers = std::collections::BTreeSet::from_iter(receivers);
    if receivers.len() > RECEIVERS_MAX {
        return Err(Error::usage(format!("a rule has at most {RECEIVERS_MAX} receivers"))
            .next("send to a mailing list or a chat"));
    }
    Ok(receivers.into_iter().collect())
}

impl Definition {
    pub(super) fn check(&self) -> Result<(), Error> {
        let invalid = |cause: String| Error::usage(cause).next("see `weft alarm add --help`");
        labels::parse_name(&self.name).map_err(|it| invalid(format!("invalid name: {it}")))?;
        self.filter()?;
        self.when.check().map_err(invalid)?;
        if self.subject().len() > SELECTION_BYTES_MAX {
            let cause = format!("stream, tags and fields exceed {SELECTION_BYTES_MAX} bytes");
            return Err(Error::usage(cause).next("divide the fields among several rules"));
        }
        Ok(())
    }

    /// Names the selected series.
    pub fn subject(&self) -> String {
        weft_watch::subject(&self.stream, &self.tags, &self.fields)
    }

    /// The bad states of the rule, or else its good ones.
    pub(super) fn states(&self) -> &[String] {
        if self.when.is.is_empty() { &self.when.is_not } else { &self.when.is }
    }

    pub(super) fn filter(&self) -> Result<StreamFilter, Error> {
        crate::api::readings::parse_filter(&self.stream)
    }

    pub(super) fn selector(&self) -> SeriesSelector {
        SeriesSelector::new(self.tags.clone(), self.fields.clone())
    }
}
