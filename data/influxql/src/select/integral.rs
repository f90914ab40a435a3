//! Integral: the area below the straight lines between the readings of a series.
//!
//! As in InfluxDB, an interval without readings has no result, and its area counts for the next
//! interval that has one. Without intervals, the result has the time 0.

use weft_series::Sample;

use super::{Point, windows::Windows};
use crate::{
    formula::Value,
    time::{self, Nanos},
};

/// Returns the area in each interval. `samples` are ascending.
pub(super) fn areas(
    samples: impl Iterator<Item = Sample>,
    unit: Nanos,
    windows: Option<&Windows>,
) -> Vec<Point> {
    let around = |time| windows.map_or(0..Nanos::MAX, |windows| windows.around(time));
    let mut corners =
        samples.map(|it| Corner { time: time::of_millis(it.id.time), height: it.value });
    let Some(mut left) = corners.next() else { return Vec::new() };
    let mut window = around(left.time);
    let mut area = 0.0;
    let mut points = Vec::new();
    for right in corners {
        if right.time >= window.end {
            let border = left.towards(right, window.end);
            points.push((window.start, Value::Number(area + left.area_to(border, unit))));
            window = around(right.time);
            area = 0.0;
            left = border;
        }
        area += left.area_to(right, unit);
        left = right;
    }
    if left.time > window.start {
        points.push((window.start, Value::Number(area)));
    }
    points
}

#[derive(Clone, Copy)]
struct Corner {
    time: Nanos,
    height: f64,
}

impl Corner {
    /// The point at `time` on the line to a later corner.
    fn towards(self, later: Self, time: Nanos) -> Self {
        let share = (time - self.time) as f64 / (later.time - self.time) as f64;
        Self { time, height: self.height + share * (later.height - self.height) }
    }

    fn area_to(self, later: Self, unit: Nanos) -> f64 {
        self.height.midpoint(later.height) * ((later.time - self.time) as f64 / unit as f64)
    }
}
