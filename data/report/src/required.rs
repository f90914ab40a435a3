//! Required limits: whether a verified report shows that the limits of an auditor were kept.
//!
//! Invariant: the answer follows from the proof under the latest rules. Neither the age of the file
//! nor a choice of its author can excuse an excursion or a gap.

use crate::{
    Choices, Report, ReportError,
    figures::GAP_LIMIT_MS,
    settings::{Method, TOLERANCE_MAX_MS},
    text::{HOUR_MS, duration},
};

/// A gap up to this length only warns, unless somebody has stated a shorter one. Most months have a
/// few lost readings.
const GAP_EXCUSED_MS: u64 = HOUR_MS;

/// The limits of an auditor. The report's apply where there is none, but no gap of days.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequiredLimits {
    pub min: Option<f64>,
    pub max: Option<f64>,
    pub tolerance_ms: Option<u64>,
    pub max_gap_ms: Option<u64>,
}

/// The reason why a report does not show that its limits were kept.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    #[error("the readings exceed the limits ({0})")]
    Exceeded(String),
    #[error("the evidence is incomplete or questionable")]
    Evidence,
    #[error("the period has no number to compare with the limits")]
    NoNumber,
    #[error("the record has a gap of {}", duration(*.0))]
    Gap(u64),
}

impl Report {
    /// The report of the same proof and series under `required`.
    pub fn under(&self, required: RequiredLimits) -> Result<Self, ReportError> {
        let stated = &self.settings.choices;
        let own_gap_ms = self.figures.continuity.max_gap_ms.max(GAP_EXCUSED_MS);
        let own_gap_ms = stated.max_gap_ms.unwrap_or(own_gap_ms).min(GAP_LIMIT_MS);
        let mut choices = Choices {
            min: required.min.or(stated.min),
            max: required.max.or(stated.max),
            max_gap_ms: Some(required.max_gap_ms.unwrap_or(own_gap_ms)),
            ..stated.clone()
        };
        if let Some(ms) = required.tolerance_ms
            && choices.has_limits()
        {
            choices.tolerance_ms = if ms == 0 { None } else { Some(ms.min(TOLERANCE_MAX_MS)) };
        }
        self.clone().reassessed(self.settings.with_choices(choices), Method::Latest)
    }

    pub fn shortfall(&self) -> Option<Shortfall> {
        let continuity = &self.figures.continuity;
        if self.exceeds_limits() {
            Some(Shortfall::Exceeded(self.limits()))
        } else if !self.complete || self.is_questionable() {
            Some(Shortfall::Evidence)
        } else if self.settings.choices.has_limits() && self.figures.series.is_empty() {
            Some(Shortfall::NoNumber)
        } else if continuity.gaps.is_empty() {
            None
        } else {
            Some(Shortfall::Gap(continuity.longest_gap.length_ms()))
        }
    }
}
