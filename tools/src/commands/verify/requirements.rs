//! Requirements of an auditor: the choices of a report's author that the auditor does not accept.

use weft_report::{Choices, Report, text::duration};

use crate::{
    args::{rules::parse_span, series::SeriesArgs},
    failure::{Exit, Failure},
};

/// Arguments that only a report can meet.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Requirements {
    /// Require this address or label as the proved owner of the device
    #[arg(long, value_name = "ADDRESS")]
    pub(super) owner: Option<String>,
    /// Require this lower limit, or a stricter one
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    min: Option<f64>,
    /// Require this upper limit, or a stricter one
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true)]
    max: Option<f64>,
    /// Accept a tolerance up to this span, such as 15m [default with --min or --max: none]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    tolerance: Option<u64>,
    /// Require that each longer time without a reading is shown as a gap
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
        let max_gap_ms = report.figures.continuity.max_gap_ms;
        let cause = if let Some(name) = self.other_series(report)? {
            format!("the report is of another series: {name}")
        } else if let Some(laxer) = self.laxer(&report.settings.choices) {
            format!("the report has {laxer} than required: {}", report.limits())
        } else if self.max_gap.is_some_and(|required| max_gap_ms > required) {
            format!("the report shows only gaps over {}", duration(max_gap_ms))
        } else {
            return self.require_all_series(report);
        };
        Err(Failure::new(Exit::NotProven, cause).next("ask for the required report"))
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
