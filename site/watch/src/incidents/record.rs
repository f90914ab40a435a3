//! Records: the steps of incidents, on their way to a lasting history.
//!
//! Invariant: [`Facts`] has no value and no tag, because no erasure reaches that history. It names
//! the times of the readings that have them.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use weft_formats::series::Tags;

use crate::{monitor::Erasures, report::AlarmCause};

/// Maximum number of records that wait. Beyond it, the oldest one is dropped.
const WAITING_MAX: usize = 50_000;

/// Lead over the present from which a time cannot be right.
const WRONG_LEAD_MS: u64 = 60_000;

/// The lasting description of an incident. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    /// Later incidents have higher ids.
    pub incident: u64,
    /// `None` for a problem of the site.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    pub cause: AlarmCause,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<f64>,
    /// The cause in words, unless it is about the value or the silence of a sensor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    pub start: u64,
    /// Whether the alarm is older than `start`, because a release without incidents raised it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub began_earlier: bool,
    /// Whether its rule was paused at the start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
    /// The time of the last event, if the event has recurred.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeated: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
}

/// The reason for which an incident has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Recovered,
    /// The event was acknowledged, and has come again as a new incident.
    Recurred,
    /// The readings arrived after newer ones, or long after their time.
    Late,
    Forgotten,
    RuleChanged,
    RuleRemoved,
    /// The newest reading of the series is erased, has expired, or is no longer shared.
    Erased,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Opened,
    Repeated,
    Acknowledged,
    Closed,
}

/// A person's statement that an incident is in hand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Acknowledgement {
    pub time: u64,
    pub by: String,
    pub note: Option<String>,
}

/// The readings that show an incident.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    pub tags: Tags,
    /// The time of the reading that has the peak or the state, or else of the sensor's last one.
    pub time: Option<u64>,
}

/// One step of an incident.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// Counts all records of a site.
    pub number: u64,
    pub time: u64,
    pub action: Action,
    pub facts: Facts,
    /// `None` for an incident without a sensor, and after an erasure.
    pub evidence: Option<Evidence>,
    pub acknowledgement: Option<Acknowledgement>,
}

/// The records that the history has not got yet, in order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Log {
    last_id: u64,
    recorded: u64,
    waiting: VecDeque<Record>,
}

/// The correction of a clock that was days ahead.
#[derive(Clone, Copy, Debug)]
pub struct Correction {
    /// The last time of the wrong clock.
    pub wrong: u64,
    pub now: u64,
}

impl Correction {
    /// Corrects `time` if it comes from the wrong clock, and so lies far in the future.
    pub(crate) fn apply(self, time: &mut u64) {
        if time.saturating_sub(self.now) > WRONG_LEAD_MS {
            *time = self.now.saturating_sub(self.wrong.saturating_sub(*time));
        }
    }
}

impl Facts {
    /// The id stays, because receivers have it.
    pub(super) fn redate(&mut self, correction: Correction) {
        for time in [&mut self.start].into_iter().chain(&mut self.repeated).chain(&mut self.end) {
            correction.apply(time);
        }
        self.end = self.end.map(|end| end.max(self.start));
    }
}

impl Action {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Opened => "opened",
            Self::Repeated => "repeated",
            Self::Acknowledged => "acknowledged",
            Self::Closed => "closed",
        }
    }
}

impl Log {
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// The id of the newest incident.
    pub const fn last_id(&self) -> u64 {
        self.last_id
    }

    /// The number of the newest record.
    pub const fn recorded(&self) -> u64 {
        self.recorded
    }

    pub fn waiting(&self) -> impl DoubleEndedIterator<Item = &Record> {
        self.waiting.iter()
    }

    /// Drops the records up to `number`, which the history has now.
    pub fn confirm(&mut self, number: u64) {
        self.waiting.retain(|record| record.number > number);
    }

    /// Drops the tags that only an erased reading had supplied.
    pub fn erase(&mut self, erased: &dyn Erasures) {
        for Record { facts, evidence, .. } in &mut self.waiting {
            let Some(stream) = &facts.stream else { continue };
            evidence.take_if(|it| match it.time {
                Some(time) => erased.contains(stream, time),
                None => erased.can_contain(stream),
            });
        }
    }

    /// Corrects the times of the records that wait.
    pub fn redate(&mut self, correction: Correction) {
        for Record { time, facts, evidence, acknowledgement, .. } in &mut self.waiting {
            correction.apply(time);
            facts.redate(correction);
            if let Some(Evidence { time: Some(time), .. }) = evidence {
                correction.apply(time);
            }
            if let Some(acknowledgement) = acknowledgement {
                correction.apply(&mut acknowledgement.time);
            }
        }
    }

    /// Follows the clock, so that a site gives no id twice, also after a restore.
    pub(super) fn next_id(&mut self, now: u64) -> u64 {
        self.last_id = now.max(self.last_id + 1);
        self.last_id
    }

    pub(super) fn push(&mut self, record: Record) {
        self.recorded += 1;
        if self.waiting.len() == WAITING_MAX {
            self.waiting.pop_front();
        }
        self.waiting.push_back(Record { number: self.recorded, ..record });
    }
}
