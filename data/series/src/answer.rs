//! Answer to a query for series, as a node and a gateway send it.

use serde::{Deserialize, Serialize};
use weft_formats::series::Tags;

use crate::Summary;

/// Page of series. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SeriesPage {
    /// The series that have numbers in the range, sorted by stream, tags and field.
    pub series: Vec<Series>,
    /// The value of `after` for the next page; null on the last page.
    pub next: Option<String>,
    /// Streams with fields that exceeded a limit of the index, and are missing.
    pub truncated: Vec<String>,
    /// Streams that are omitted, because several accounts post to them and none is selected.
    pub ambiguous: Vec<String>,
    /// Spans of the range whose readings the owner has erased.
    pub erased: Vec<TimeSpan>,
    /// Time before which readings were deleted for their age; null if all history is there.
    pub pruned_before: Option<u64>,
}

/// One quantity of one sensor. Numbers in another unit are another series.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Series {
    /// Stream name.
    pub stream: String,
    /// Field name.
    pub field: String,
    /// Names and values of the tags.
    pub tags: Tags,
    /// Unit as sent.
    pub unit: Option<String>,
    /// The intervals that have numbers, the oldest first.
    pub intervals: Vec<Interval>,
}

/// Summary of the numbers of one series in one interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Interval {
    /// Start of the interval. Without `every`: the time of the oldest number.
    pub time: u64,
    /// Number of values.
    pub count: u64,
    /// Lowest value.
    pub min: f64,
    /// Arithmetic mean; null if the sum overflows.
    pub mean: Option<f64>,
    /// Highest value.
    pub max: f64,
    /// Sum; null if it overflows.
    pub sum: Option<f64>,
    /// The oldest value.
    pub first: f64,
    /// The newest value.
    pub last: f64,
    /// Time of the oldest value.
    pub first_time: u64,
    /// Time of the newest value.
    pub last_time: u64,
}

impl Interval {
    pub(crate) fn new(time: u64, summary: &Summary) -> Self {
        let Summary { count, min, max, sum, first, last } = *summary;
        Self {
            time,
            count,
            min,
            mean: summary.mean(),
            max,
            sum: sum.is_finite().then_some(sum),
            first: first.value,
            last: last.value,
            first_time: first.id.time,
            last_time: last.id.time,
        }
    }
}

/// A span of time in one stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TimeSpan {
    /// Stream name.
    pub stream: String,
    /// Start, inclusive.
    pub since: u64,
    /// End, exclusive.
    pub until: u64,
}

impl TimeSpan {
    /// The span from `since` until before `until`.
    pub const fn new(stream: String, since: u64, until: u64) -> Self {
        Self { stream, since, until }
    }
}
