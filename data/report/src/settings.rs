//! Settings of a report: the choices of its author, which no proof covers.
//!
//! Invariant: the document shows each setting that selects or assesses readings.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_formats::{
    Rules,
    series::{Selector, Tags},
};

use crate::{
    Format, ReportError,
    text::{Clock, DAY_MS, duration},
};

/// Maximum lengths, in characters.
const TITLE_CHARS_MAX: usize = 120;
const SELECTION_CHARS_MAX: usize = 300;
const UNIT_CHARS_MAX: usize = 16;

/// Maximum tolerance. A longer one would only hide the limits.
pub(crate) const TOLERANCE_MAX_MS: u64 = DAY_MS;

/// The time from `from` up to, but without, `to`, in ms since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    pub from: u64,
    pub to: u64,
}

/// The series of a report, and its requirements.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Choices {
    /// The heading.
    pub title: Option<String>,
    /// Empty for all fields.
    pub fields: Vec<String>,
    pub tags: Tags,
    /// The unit of values that state none.
    pub unit: Option<String>,
    /// The lowest and the highest permitted value.
    pub min: Option<f64>,
    pub max: Option<f64>,
    /// The longest time without a reading that is no gap. The default follows from the readings.
    pub max_gap_ms: Option<u64>,
    /// The longest excursion that is excused, such as that of a defrost.
    pub tolerance_ms: Option<u64>,
    /// The author's names for the owner of the device, and for the only series.
    pub company: Option<String>,
    pub value_name: Option<String>,
}

/// The wishes for a report, besides the stream and the times of its query.
#[derive(Clone, Debug)]
pub struct ReportOptions {
    pub choices: Choices,
    /// The ledger time at which the proof ends. The default follows the last entry of the period.
    pub cut_off: Option<String>,
    /// The WebAssembly module with which the file checks itself.
    pub verifier: &'static [u8],
    /// The time to wait for a certified state.
    pub patience: Duration,
}

/// All that a report depends on besides its proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    /// In measurement time.
    pub period: Period,
    pub clock: Clock,
    pub choices: Choices,
    /// Whether the author states that the device is of another company.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_partner: bool,
    /// The version of the decoding rules.
    rules: u16,
    /// Format 1 states none, and uses version 1 of series and units.
    versions: Option<Versions>,
}

/// The versions of the other rules on which a file depends.
///
/// A release that changes the result of a rule gives the new rule the next number, and keeps the
/// old rule for the files that state its number. The samples in `testing/compat` detect a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Versions {
    /// The division of a reading into tags and fields.
    series: u16,
    /// The spellings of units.
    units: u16,
    /// Figures, findings and their words.
    findings: u16,
    /// The entries of the journal.
    journal: u16,
    /// The list of time stamps.
    stamps: u16,
}

impl Versions {
    const LATEST: Self = Self { series: 2, findings: 3, ..Self::OF_RELEASE_0_4 };
    const OF_RELEASE_0_4: Self = Self { series: 1, units: 1, findings: 2, journal: 1, stamps: 1 };
}

/// The rules that differ between the versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    /// Pages of 0.3.0 and 0.4.0: the default gap has no limit, and probes share a series.
    Early,
    /// The latest findings on the series of such a page. No file has this method.
    Updated,
    Latest,
}

impl Period {
    pub const fn length_ms(self) -> u64 {
        self.to.saturating_sub(self.from)
    }

    pub const fn contains(self, time: u64) -> bool {
        self.from <= time && time < self.to
    }

    /// The shortest period that contains `earlier` and `time`.
    pub(crate) fn including(earlier: Option<Self>, time: u64) -> Self {
        let own = Self { from: time, to: time.saturating_add(1) };
        let earlier = earlier.unwrap_or(own);
        Self { from: earlier.from.min(own.from), to: earlier.to.max(own.to) }
    }
}

impl Choices {
    pub fn check(&self) -> Result<(), ReportError> {
        let chars = |text: &Option<String>| text.as_ref().map_or(0, |text| text.chars().count());
        let cause = if self.min.iter().chain(&self.max).any(|limit| !limit.is_finite()) {
            "a limit is no finite number".to_owned()
        } else if let Some((min, max)) = self.min.zip(self.max).filter(|(min, max)| min > max) {
            format!("the lower limit {min} is above the upper limit {max}; swap them")
        } else if chars(&self.title) > TITLE_CHARS_MAX {
            format!("the title has more than {TITLE_CHARS_MAX} characters; shorten it")
        } else if chars(&self.company).max(chars(&self.value_name)) > TITLE_CHARS_MAX {
            format!("a name has more than {TITLE_CHARS_MAX} characters; shorten it")
        } else if chars(&self.unit) > UNIT_CHARS_MAX {
            format!("the unit has more than {UNIT_CHARS_MAX} characters; use its symbol")
        } else if chars(&self.selection()) > SELECTION_CHARS_MAX {
            format!("fields and tags have more than {SELECTION_CHARS_MAX} characters; select fewer")
        } else if self.has_limits() && self.fields.len() > 1 {
            "limits apply to one field; make a report for each".to_owned()
        } else if self.max_gap_ms == Some(0) {
            "the longest permitted gap is 0; use a span such as 30m".to_owned()
        } else if self.tolerance_ms.is_some() && !self.has_limits() {
            "a tolerance needs a limit; state one, or omit the tolerance".to_owned()
        } else if self.tolerance_ms.is_some_and(|ms| ms == 0 || ms > TOLERANCE_MAX_MS) {
            let max = duration(TOLERANCE_MAX_MS);
            format!("a tolerance is above 0 and at most {max}; use a span such as 15m")
        } else {
            return Ok(());
        };
        Err(ReportError::Setting(cause))
    }

    pub const fn has_limits(&self) -> bool {
        self.min.is_some() || self.max.is_some()
    }

    /// The time before and after the period whose readings can decide whether an excursion of the
    /// period is tolerated: the length of its episode, and the pause that ends an episode.
    pub fn margin_ms(&self) -> u64 {
        self.tolerance_ms.unwrap_or(0).saturating_mul(2)
    }

    /// The selected fields and tags as text, unless the report has all.
    pub fn selection(&self) -> Option<String> {
        let mut parts = Vec::from_iter(self.fields.iter().map(|field| format!("field {field}")));
        parts.extend(self.tags.iter().map(|(name, value)| format!("tag {name}={value}")));
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    pub fn selector(&self) -> Selector {
        Selector::new(self.tags.clone(), self.fields.clone())
    }

    /// The value that is farther outside of the limits, or else the first one.
    pub(crate) fn worse(&self, first: f64, second: f64) -> f64 {
        if self.excess(second) > self.excess(first) { second } else { first }
    }

    /// The distance from `value` to the limit that it exceeds. A limit itself is permitted.
    pub(crate) fn excess(&self, value: f64) -> Option<f64> {
        let below = self.min.filter(|min| value < *min).map(|min| min - value);
        below.or(self.max.filter(|max| value > *max).map(|max| value - max))
    }
}

impl Settings {
    pub const fn new(period: Period, clock: Clock, choices: Choices) -> Self {
        let versions = Some(Versions::LATEST);
        Self { period, clock, choices, by_partner: false, rules: Rules::LATEST.number(), versions }
    }

    /// Reads the attachment of a file.
    pub(crate) fn read(json: &[u8], format: Format) -> Result<Self, ReportError> {
        let damaged = || ReportError::Attachment("settings");
        let mut settings: Self = serde_json::from_slice(json).map_err(|_| damaged())?;
        match format {
            // The page of format 1 would not show these choices, so they must have no effect.
            Format::V1 => {
                settings.choices.tolerance_ms = None;
                settings.choices.company = None;
                settings.choices.value_name = None;
                settings.by_partner = false;
                settings.versions = None;
            }
            Format::V2 if settings.versions.is_none() => return Err(damaged()),
            Format::V2 => {}
        }
        Ok(settings)
    }

    /// The same settings, with other choices.
    pub(crate) fn with_choices(&self, choices: Choices) -> Self {
        Self { choices, ..self.clone() }
    }

    /// The method of the page.
    pub(crate) fn method(&self) -> Method {
        if self.versions == Some(Versions::LATEST) { Method::Latest } else { Method::Early }
    }

    /// The period with its length and its offsets from UTC.
    pub fn period_text(&self) -> String {
        let Self { period, clock, .. } = self;
        format!("{} ({}; {})", clock.period(*period), duration(period.length_ms()), clock.name())
    }

    /// Checks the values, and returns the decoding rules.
    pub(crate) fn check(&self) -> Result<Rules, ReportError> {
        self.choices.check()?;
        self.clock.check()?;
        if self.period.to < self.period.from {
            return Err(ReportError::Setting("the period ends before its start".to_owned()));
        }
        if !matches!(self.versions, None | Some(Versions::OF_RELEASE_0_4 | Versions::LATEST)) {
            return Err(ReportError::Format);
        }
        // Earlier rules overlook units and numbers, and no report was written with them.
        Rules::from_number(self.rules)
            .filter(|rules| *rules >= Rules::V3)
            .ok_or(ReportError::Format)
    }
}
