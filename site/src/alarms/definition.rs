//! JSON types of the routes below `/site/v1/alarms`, and the checks of a new rule.
//!
//! Invariant: only [`NewRule`] has secrets, and no answer contains one.

use serde::{Deserialize, Serialize};
use weft_client::host::StreamFilter;
use weft_sdk::{Error, SeriesSelector, Tags};
use weft_text::labels;
use weft_watch::{OpenAlarm, Rules};

use super::receiver::Receiver;

/// Maximum number of receivers of one rule.
const RECEIVERS_MAX: usize = 8;

/// Maximum length of the stream, the tags and the fields of a rule together.
const SELECTION_BYTES_MAX: usize = 1_024;

/// Request of `POST /alarms`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewRule {
    pub rule: Definition,
    #[serde(default)]
    pub receivers: Vec<Receiver>,
    /// Whether the rule may take the place of one with the same name.
    #[serde(default)]
    pub replace: bool,
}

/// The series of a rule, and the conditions of their alarms.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    pub name: String,
    pub stream: String,
    #[serde(default)]
    pub tags: Tags,
    #[serde(default)]
    pub fields: Vec<String>,
    pub when: Rules,
}

/// A rule with its present state.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedRule {
    pub rule: Definition,
    /// The first open alarms, of `open_count`.
    pub open: Vec<OpenAlarm>,
    pub open_count: usize,
    /// The causes for which the rule can miss an alarm.
    pub problems: Vec<String>,
    pub receivers: Vec<ListedReceiver>,
}

#[derive(Debug, Serialize, Deserialize)]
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

impl NewRule {
    pub(super) fn check(&self) -> Result<(), Error> {
        let Self { rule, receivers, .. } = self;
        let invalid = |cause: String| Error::usage(cause).next("see `weft alarm add --help`");
        labels::parse_name(&rule.name).map_err(|it| invalid(format!("invalid name: {it}")))?;
        rule.filter()?;
        rule.when.check().map_err(invalid)?;
        if rule.subject().len() > SELECTION_BYTES_MAX {
            let cause = format!("stream, tags and fields exceed {SELECTION_BYTES_MAX} bytes");
            return Err(Error::usage(cause).next("divide the fields among several rules"));
        }
        if receivers.len() > RECEIVERS_MAX {
            return Err(Error::usage(format!("a rule has at most {RECEIVERS_MAX} receivers"))
                .next("send to a mailing list or a chat"));
        }
        Ok(())
    }
}

impl Definition {
    /// Names the selected series.
    pub fn subject(&self) -> String {
        weft_watch::subject(&self.stream, &self.tags, &self.fields)
    }

    pub(super) fn filter(&self) -> Result<StreamFilter, Error> {
        crate::api::readings::parse_filter(&self.stream)
    }

    pub(super) fn selector(&self) -> SeriesSelector {
        SeriesSelector::new(self.tags.clone(), self.fields.clone())
    }
}
