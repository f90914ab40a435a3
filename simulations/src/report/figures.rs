//! Contents of a report as plain data: values, curves, bars and a DAG excerpt.
//!
//! Invariant: the data does not depend on the time, machine or number of threads of a run. Left out
//! on purpose: all formatting.

use std::collections::BTreeSet;

use crate::report::dag::Dag;

/// Start of the name of a value that is the use of a resource, in percent.
pub(crate) const USE_OF: &str = "use of ";

/// Contents of one report.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    /// Name of the scenario.
    pub title: String,
    /// Purpose of the scenario, in one sentence.
    pub purpose: String,
    /// The modelled costs, shown under every figure, and then verdicts for the head of the page.
    pub notes: Vec<String>,
    /// Named values, in order of display.
    pub values: Vec<Value>,
    /// Figures, in order of display.
    pub figures: Vec<Figure>,
    /// Results of the expectations.
    pub expectations: Vec<ExpectationResult>,
    /// DAG excerpt of the first run.
    pub dag: Option<Dag>,
}

impl Figures {
    /// The points at which a run was overloaded.
    pub(crate) fn overloaded_points(&self) -> BTreeSet<&str> {
        let overloaded = self.values.iter().filter(|it| it.name == "overloaded" && it.mean > 0.0);
        overloaded.map(|value| value.point.as_str()).collect()
    }

    /// Whether the load saturated the network on purpose.
    pub(crate) fn is_saturated(&self) -> bool {
        self.values.iter().any(|value| value.name == "steady")
    }
}

/// One named value at one point of a sweep.
#[derive(Clone, Debug, PartialEq)]
pub struct Value {
    /// Point of the sweep, as `load.tps=200`; empty without a sweep.
    pub point: String,
    /// Name, as in `[expect]`.
    pub name: String,
    /// Unit; empty for a count or a share.
    pub unit: String,
    /// Mean over the runs.
    pub mean: f64,
    /// 95 % confidence interval of the mean; `None` for a single run.
    pub interval: Option<[f64; 2]>,
    /// Number of runs.
    pub runs: usize,
}

impl Value {
    /// The unit, with a mark for a time at one of the `overloaded` points.
    pub(crate) fn marked_unit(&self, overloaded: &BTreeSet<&str>) -> &str {
        let is_marked = self.unit == "ms" && overloaded.contains(self.point.as_str());
        if is_marked { "ms, uncalibrated" } else { &self.unit }
    }
}

/// Result of one expectation at one point of a sweep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectationResult {
    /// The expectation, as `finality_p99_ms <2500`, and the point.
    pub text: String,
    /// The actual value.
    pub found: String,
    /// Whether the expectation was met.
    pub is_met: bool,
}

/// One plot.
#[derive(Clone, Debug)]
pub struct Figure {
    /// Id of the plot, used in file names and links: letters, digits and dashes.
    pub id: String,
    /// Title.
    pub title: String,
    /// Horizontal axis.
    pub x: Axis,
    /// Vertical axis.
    pub y: Axis,
    /// Plotted data.
    pub shape: Shape,
    /// Caption.
    pub caption: Caption,
}

/// One axis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Axis {
    /// Label with the unit.
    pub label: String,
    /// Whether the axis is logarithmic. Values of 0 and below are then omitted.
    pub log: bool,
}

/// Plotted data.
#[derive(Clone, Debug)]
pub enum Shape {
    /// Lines. Latencies are plotted as the share that took longer.
    Curves(Vec<Curve>),
    /// One bar per name.
    Bars(Vec<Bar>),
}

/// Style of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Simulated: a solid line, with markers if there are few points.
    Simulated,
    /// Given by a formula: a dashed line.
    Theory,
    /// Measured on real processes: markers only.
    Measured,
}

/// One line.
#[derive(Clone, Debug)]
pub struct Curve {
    /// Name in the table, unique within the plot.
    pub name: String,
    /// Label in the legend. Lines of the same style and label share one entry.
    pub label: String,
    /// Style.
    pub style: Style,
    /// Points, from left to right.
    pub points: Vec<Point>,
}

/// One point of a line.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Point {
    /// Horizontal coordinate.
    pub x: f64,
    /// Vertical coordinate: the mean over the runs.
    pub y: f64,
    /// 95 % confidence interval of the mean.
    pub interval: Option<[f64; 2]>,
}

/// One bar.
#[derive(Clone, Debug)]
pub struct Bar {
    /// Name below the bar.
    pub name: String,
    /// Height.
    pub value: f64,
    /// 95 % confidence interval.
    pub interval: Option<[f64; 2]>,
}

/// Caption of a plot.
#[derive(Clone, Debug, Default)]
pub struct Caption {
    /// Explanation in one or two sentences.
    pub meaning: String,
    /// Parameters, on one line.
    pub parameters: String,
    /// Seeds, and the number of runs.
    pub seeds: String,
    /// Command that reproduces the plot.
    pub reproduce: String,
}
