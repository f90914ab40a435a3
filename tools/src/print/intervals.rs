//! Intervals of series as rows, for `weft read` and `weft export`.

use serde::Serialize;
use weft_api::series::{Interval, Series, Tags};

/// The note for a result without series.
pub(crate) const NO_NUMBERS: &str =
    "note: no numbers in this range; `weft streams --series` lists the tags and fields";

/// Note for a selection of tags and fields that matches no reading.
pub(crate) const NO_SUCH_READINGS: &str =
    "note: no such readings in this range; `weft streams --series` lists tags and fields";

/// One interval of one series.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct IntervalRow<'a> {
    pub(crate) stream: &'a str,
    pub(crate) tags: &'a Tags,
    pub(crate) field: &'a str,
    pub(crate) unit: Option<&'a str>,
    #[serde(flatten)]
    pub(crate) interval: &'a Interval,
}

/// All intervals, sorted by time and then in the order of `series`.
pub(crate) fn rows(series: &[Series]) -> Vec<IntervalRow<'_>> {
    let mut rows = Vec::new();
    for Series { stream, tags, field, unit, intervals, .. } in series {
        let row = |interval| IntervalRow { stream, tags, field, unit: unit.as_deref(), interval };
        rows.extend(intervals.iter().map(row));
    }
    rows.sort_by_key(|row| row.interval.time);
    rows
}

impl IntervalRow<'_> {
    /// The field, and its unit unless the name of the field ends with it.
    pub(crate) fn field_with_unit(&self) -> String {
        match self.unit.map(|unit| format!(" ({unit})")) {
            Some(unit) if !self.field.ends_with(&unit) => format!("{}{unit}", self.field),
            _ => self.field.to_owned(),
        }
    }
}

/// A number for people, with 14 digits, which hide the rounding error of a usual sum.
pub(crate) fn rounded(number: f64) -> String {
    format!("{number:.13e}").parse().unwrap_or(number).to_string()
}
