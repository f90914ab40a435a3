//! Requirements of an auditor: the choices that a report must have, and the limits that must hold.

use weft_api::content::foreign;
use weft_report::{Choices, Report, ReportError, RequiredLimits, Shortfall};

use crate::{
    args::{rules::parse_span, series::SeriesArgs},
    failure::{Exit, Failure, NOT_KEPT},
};

/// Arguments that only a report can meet.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Requirements {
    /// Require this address or label as the proved owner of the device
    #[arg(long, value_name = "ADDRESS")]
    pub(super) owner: Option<String>,
    /// Require that no value is lower, and that the report has this limit or a stricter one
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    min: Option<f64>,
    /// Require that no value is higher, and that the report has this limit or a stricter one
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    max: Option<f64>,
    /// Excuse excursions up to this span, such as 15m [default with --min or --max: none]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    tolerance: Option<u64>,
    /// Require that no time without a reading is longer [default with --min or --max: the
    /// report's own gap, up to 25h]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    max_gap: Option<u64>,
    /// Require that the report is of this field
    #[arg(long, value_name = "NAME")]
    field: Option<String>,
    /// Require that the report is of a series with this tag, such as room=freezer
    #[arg(long = "tag", value_name = "NAME=VALUE")]
    tags: Vec<String>,
}

impl Requirements {
    pub(super) fn is_used(&self) -> bool {
        let has_span = self.tolerance.or(self.max_gap).is_some();
        let has_series = self.field.is_some() || !self.tags.is_empty();
        self.owner.is_some() || self.has_limits() || has_span || has_series
    }

    pub(super) fn check(&self, report: &Report) -> Result<(), Failure> {
        if self.min.iter().chain(&self.max).any(|limit| !limit.is_finite()) {
            return Err(Failure::usage("a limit is no finite number"));
        }
        let cause = if let Some(name) = self.other_series(report)? {
            format!("the report is of another series: {name}")
        } else if let Some(laxer) = self.laxer(&report.settings.choices) {
            format!("the report has {laxer} than required: {}", report.limits())
        } else {
            return self.require_all_series(report);
        };
        Err(Failure::new(Exit::NotProven, cause).next("ask for the required report"))
    }

    /// The report under the required limits; `None` if there are none.
    pub(super) fn apply(&self, report: &Report) -> Result<Option<Report>, Failure> {
        if !self.has_limits() && self.max_gap.or(self.tolerance).is_none() {
            return Ok(None);
        }
        let Self { min, max, tolerance: tolerance_ms, max_gap: max_gap_ms, .. } = *self;
        match report.under(RequiredLimits { min, max, tolerance_ms, max_gap_ms }) {
            Ok(report) => Ok(Some(report)),
            Err(ReportError::Setting(cause)) => Err(Failure::usage(cause)),
            Err(error) => Err(Failure::new(Exit::NotProven, foreign::line(&error.to_string()))
                .next("ask for a report of each series, from a newer release")),
        }
    }

    /// The author's selection must not be narrower than the auditor's, or it can hide an excursion.
    fn require_all_series(&self, report: &Report) -> Result<(), Failure> {
        let selector = SeriesArgs::new(self.tags.clone(), self.field.clone()).selector()?;
        if selector.is_all() && !self.has_limits() && self.max_gap.is_none() {
            return Ok(());
        }
        let Some(name) = report.omitted_series(&selector) else { return Ok(()) };
        let cause = format!("the period also has the series {name}, which the report leaves out");
        Err(Failure::new(Exit::NotProven, cause)
            .next("if that series does not matter, name the required one with --field and --tag"))
    }

    const fn has_limits(&self) -> bool {
        self.min.is_some() || self.max.is_some()
    }

    /// The choice that is less strict than required.
    fn laxer(&self, choices: &Choices) -> Option<&'static str> {
        // Otherwise a tolerance would undo the required limits.
        let tolerance_ms = self.tolerance.or(self.has_limits().then_some(0));
        let keeps_limits =
            self.min.is_none_or(|required| choices.min.is_some_and(|min| min >= required))
                && self.max.is_none_or(|required| choices.max.is_some_and(|max| max <= required));
        if !keeps_limits {
            return Some("wider limits");
        }
        let is_longer = tolerance_ms.is_some_and(|ms| choices.tolerance_ms.unwrap_or(0) > ms);
        is_longer.then_some("a longer tolerance")
    }

    fn other_series(&self, report: &Report) -> Result<Option<String>, Failure> {
        let selector = SeriesArgs::new(self.tags.clone(), self.field.clone()).selector()?;
        let all = &report.figures.series;
        if all.is_empty() && !selector.is_all() {
            return Ok(Some("none".to_owned()));
        }
        let mut all = all.iter();
        let other =
            all.find(|it| !(selector.matches_field(&it.field) && selector.matches_tags(&it.tags)));
        Ok(other.map(weft_report::Series::name))
    }
}

pub(super) fn not_kept(shortfall: &Shortfall) -> Failure {
    let next = match shortfall {
        Shortfall::Exceeded(_) => "the report is genuine; see its excursions and their notes",
        Shortfall::Evidence => "see the findings, and ask for a complete report",
        Shortfall::NoNumber => "ask for the report of a working sensor",
        Shortfall::Gap(_) => "if the sensor may pause that long, permit it with --max-gap",
    };
    Failure::failed(foreign::line(&shortfall.to_string())).with_code(NOT_KEPT).next(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_and_tolerances_that_are_as_strict_are_accepted() {
        for (min, max, tolerance_ms, accepted, laxer) in [
            (Some(2.0), Some(8.0), None, None, None),
            (Some(3.0), Some(7.0), None, Some(900), None),
            (Some(2.0), Some(8.0), Some(900), Some(900), None),
            (Some(2.0), Some(8.0), Some(901), Some(900), Some("a longer tolerance")),
            (Some(2.0), Some(8.0), Some(1), None, Some("a longer tolerance")),
            (Some(1.9), Some(8.0), None, None, Some("wider limits")),
            (Some(2.0), Some(8.1), None, None, Some("wider limits")),
            (None, Some(8.0), None, None, Some("wider limits")),
            (Some(2.0), None, None, None, Some("wider limits")),
        ] {
            let choices = Choices { min, max, tolerance_ms, ..Choices::default() };
            let required = Requirements {
                min: Some(2.0),
                max: Some(8.0),
                tolerance: accepted,
                ..Requirements::default()
            };
            assert_eq!(required.laxer(&choices), laxer, "{choices:?}");
            assert_eq!(Requirements::default().laxer(&choices), None);
        }
    }
}
