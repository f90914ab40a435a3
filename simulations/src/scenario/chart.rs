//! Turns samples into figures.
//!
//! Invariant: samples are processed in the order of points and seeds, so the result does not depend
//! on which machine made a sample, or when.

use std::collections::BTreeSet;

use crate::{
    report::figures::{
        Axis, Bar, Caption, Curve, Figure, Figures, Point, Shape, Style, USE_OF, Value,
    },
    scenario::{
        claims,
        config::{FigureSpec, View},
        heading,
        metrics::{self, METRICS, Metric},
        notes::UNCALIBRATED,
        plan::{Plan, plain},
        sample::Sample,
        selector,
        statistics::{Mean, mean},
    },
};

/// Maximum number of lines per plot that can be distinguished.
const LINES_MAX: usize = 6;

/// The figures of `samples`. `reproduce` is the command that creates them again.
pub fn figures(plan: &Plan, samples: &[Sample], reproduce: &str) -> Figures {
    let found = PlanSamples::new(plan, samples);
    let head = &plan.scenario.scenario;
    Figures {
        title: head.name.clone(),
        purpose: heading::purpose(&plan.scenario),
        notes: found.notes(),
        values: found.values(),
        figures: plan.scenario.figures.iter().map(|spec| found.figure(spec, reproduce)).collect(),
        expectations: found.expectations(),
        dag: found.samples.iter().find_map(|sample| sample.dag.clone()),
    }
}

/// Samples of a plan, ordered by point and seed.
pub(super) struct PlanSamples<'a> {
    pub(super) plan: &'a Plan,
    pub(super) samples: Vec<&'a Sample>,
}

impl<'a> PlanSamples<'a> {
    pub(super) fn new(plan: &'a Plan, samples: &'a [Sample]) -> Self {
        let mut samples = Vec::from_iter(samples);
        samples.sort_by_key(|sample| (sample.point, sample.seed));
        Self { plan, samples }
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = &'static Metric> {
        let engine = self.plan.scenario.scenario.engine;
        METRICS.iter().filter(move |metric| metric.engine == engine)
    }

    pub(super) fn at(&self, point: usize) -> impl Iterator<Item = &Sample> {
        self.samples.iter().copied().filter(move |sample| sample.point == point)
    }

    /// The mean of a value at a point.
    pub(super) fn mean(&self, point: usize, name: &str) -> Option<Mean> {
        let values: Vec<f64> =
            self.at(point).filter_map(|sample| sample.values.get(name).copied()).collect();
        mean(&values)
    }

    fn values(&self) -> Vec<Value> {
        let mut values = Vec::new();
        for (point, place) in self.plan.points.iter().enumerate() {
            for metric in self.metrics().filter(|metric| metric.kind == metrics::Kind::Value) {
                let Some(found) = self.mean(point, metric.name) else { continue };
                values.push(Value {
                    point: place.name(),
                    name: metric.name.to_owned(),
                    unit: metric.unit.to_owned(),
                    mean: found.mean,
                    interval: found.interval,
                    runs: found.runs,
                });
            }
            if self.is_overloaded(point) {
                let runs = self.at(point).count();
                values.extend(self.bars_at(point, "resource_use").into_iter().map(|bar| Value {
                    point: place.name(),
                    name: format!("{USE_OF}{}", bar.name),
                    unit: "%".to_owned(),
                    mean: bar.value,
                    interval: bar.interval,
                    runs,
                }));
            }
        }
        values
    }

    fn figure(&self, spec: &FigureSpec, reproduce: &str) -> Figure {
        let engine = self.plan.scenario.scenario.engine;
        let unit = |name: &String| metrics::find(name, engine).map_or("", |metric| metric.unit);
        let units: BTreeSet<&str> =
            spec.y.iter().map(unit).filter(|unit| !unit.is_empty()).collect();
        let unit = units.first().copied().unwrap_or_default();
        let name = spec.y.first().map_or("", String::as_str).replace('_', " ");
        let up = if unit.is_empty() { name } else { unit.to_owned() };
        let time = match engine {
            crate::scenario::config::Engine::Node => "s",
            crate::scenario::config::Engine::Tangle => "h",
        };
        let (mut shape, x, y) = match spec.view {
            View::Sweep => (Shape::Curves(self.swept(spec)), spec.x.clone(), up),
            View::Time => (Shape::Curves(self.over_time(spec)), time.into(), up),
            View::Tail => {
                (Shape::Curves(self.tails(spec)), up, "share that took longer".to_owned())
            }
            View::Bars => (Shape::Bars(self.bars(spec)), String::new(), up),
        };
        let mut meaning = self.meaning(spec, &mut shape);
        if unit == "ms" && self.has_overload() {
            meaning = format!("{meaning} {UNCALIBRATED}");
        }
        let log = |axis: &str| spec.log.iter().any(|log| log == axis);
        Figure {
            id: spec.id.clone(),
            title: spec.title.clone(),
            x: Axis { label: x, log: log("x") },
            y: Axis { label: y, log: log("y") || spec.view == View::Tail },
            shape,
            caption: Caption {
                meaning,
                parameters: self.parameters(),
                seeds: self.seeds(),
                reproduce: reproduce.to_owned(),
            },
        }
    }

    /// The meaning with the verdicts of its claims. Also limits the lines of `shape`, and says what
    /// the plot leaves out.
    fn meaning(&self, spec: &FigureSpec, shape: &mut Shape) -> String {
        let meaning = heading::render(&self.plan.scenario, &spec.meaning);
        let mut parts = vec![claims::render(&meaning, |key| self.verdict(key))];
        parts.extend(self.measured_verdict(&spec.id));
        let is_empty = match shape {
            Shape::Curves(curves) => curves.is_empty(),
            Shape::Bars(bars) => bars.is_empty(),
        };
        match (shape, self.plan.points.as_slice()) {
            _ if is_empty => parts.push("No run has data for this figure.".into()),
            (Shape::Bars(_), [first, _, ..]) => {
                parts.push(format!("The bars show only {}.", first.name()));
            }
            (Shape::Curves(curves), _) if spec.view != View::Sweep => {
                if curves.len() > LINES_MAX {
                    parts.push(format!("The plot shows {LINES_MAX} of {} lines.", curves.len()));
                    curves.truncate(LINES_MAX);
                }
                if spec.view == View::Time {
                    self.level(spec, curves);
                }
            }
            _ => {}
        }
        parts.retain(|part| !part.is_empty());
        parts.join(" ")
    }

    /// The most important parameters, on one line.
    fn parameters(&self) -> String {
        let scenario = &self.plan.scenario;
        let fixed =
            |path: &str, value: &dyn std::fmt::Display| match selector::swept(scenario, path) {
                Ok(_) => heading::render(scenario, &format!("{{{path}}}")),
                Err(_) => value.to_string(),
            };
        let mut parts = Vec::new();
        if let (Some(nodes), Some(load)) = (&scenario.nodes, &scenario.load) {
            let validators = fixed("nodes.validators", &nodes.validators);
            parts.push(format!("{validators} validators, {} followers", nodes.followers));
            let tps = fixed("load.tps", &load.tps);
            let bytes = fixed("load.bytes", &load.bytes);
            let posters = fixed("load.posters", &load.posters);
            parts.push(match &scenario.fleet {
                Some(fleet) => format!(
                    "{} sensors with {} B every {} at {} gateways",
                    fixed("fleet.sensors", &fleet.sensors),
                    fixed("fleet.bytes", &fleet.bytes),
                    fixed("fleet.interval", &fleet.interval),
                    fixed("fleet.gateways", &fleet.gateways),
                ),
                None if load.saturate => {
                    format!("{posters} issuers, one reading of {bytes} B per transaction")
                }
                None => format!("{posters} issuers, {tps} tx/s of {bytes} B in all"),
            });
        }
        if let Some(net) = &scenario.net {
            let [low, high] = net.delay_ms;
            let delay = if net.rtt.is_empty() {
                format!("{} ms one way", fixed("net.delay_ms", &format!("{low} to {high}")))
            } else {
                format!("round trips of {}", net.rtt)
            };
            let jitter = fixed("net.jitter_ms", &net.jitter_ms);
            let loss = fixed("net.loss", &net.loss);
            parts.push(format!("{delay}, jitter {jitter} ms, loss {loss}"));
            let uplink = Some(net.uplink_bytes_per_ms).filter(|rate| *rate > 0);
            for (name, rate) in [("link", net.link_bytes_per_ms), ("uplink", uplink)] {
                let rate = rate.map(|rate| fixed(&format!("net.{name}_bytes_per_ms"), &rate));
                parts.extend(rate.map(|rate| format!("{name}s of {rate} B/ms")));
            }
        }
        if let Some(time) = scenario.times() {
            parts.push(format!("{} with {} warm-up", time.duration, time.warmup));
        }
        if let Some(model) = &scenario.tangle {
            let rate = fixed("tangle.rate", &model.rate);
            let parents = fixed("tangle.parents", &model.parents);
            parts.push(format!(
                "{} transactions, rate {rate} per h, k = {parents}",
                model.transactions
            ));
        }
        for (path, values) in &scenario.sweep {
            let values: Vec<String> = values.iter().map(plain).collect();
            parts.push(format!("{path} = {}", values.join(", ")));
        }
        parts.join("; ")
    }

    fn seeds(&self) -> String {
        let seeds: BTreeSet<u64> = self.samples.iter().map(|sample| sample.seed).collect();
        let planned = self.plan.jobs.len();
        let missing = match planned - self.samples.len().min(planned) {
            0 => String::new(),
            missing => format!(", {missing} of {planned} runs missing"),
        };
        match (seeds.first(), seeds.last()) {
            (Some(first), Some(last)) if first < last => {
                format!("{first} to {last}; mean and 95 % interval{missing}")
            }
            (Some(only), _) => format!("{only}; a single run per point{missing}"),
            _ => format!("no run{missing}"),
        }
    }

    /// Values over one parameter; each combination of the other parameters gets a line of its own.
    fn swept(&self, spec: &FigureSpec) -> Vec<Curve> {
        let mut curves: Vec<Curve> = Vec::new();
        let Ok((horizontal, _)) = selector::swept(&self.plan.scenario, &spec.x) else {
            return curves;
        };
        let named = spec.y.iter().map(|name| (name, Style::Simulated));
        for (name, style) in named.chain(spec.theory.iter().map(|name| (name, Style::Theory))) {
            for (point, place) in self.plan.points.iter().enumerate() {
                let mut x = None;
                let mut rest = Vec::new();
                for (path, value) in &place.set {
                    if path == horizontal {
                        x = selector::coordinate(value);
                    } else {
                        rest.push(format!("{}={}", last(path), plain(value)));
                    }
                }
                let (Some(x), Some(found)) = (x, self.mean(point, name)) else { continue };
                let rest = rest.join(" ");
                let mut others = place.clone();
                others.set.retain(|(path, _)| path != horizontal);
                let label = match style {
                    Style::Theory => THEORY.to_owned(),
                    _ => label(spec, name, &heading::place(self.plan, &others)),
                };
                let name = format!("{name} {rest}").trim_end().to_owned();
                let points = vec![Point { x, y: found.mean, interval: found.interval }];
                add(&mut curves, Curve { name, label, style, points });
            }
        }
        for measured in &self.plan.scenario.measured {
            if measured.figure == spec.id {
                let points = vec![Point { x: measured.x, y: measured.y, interval: None }];
                let name = measured.name.clone();
                let label = measured.name.clone();
                add(&mut curves, Curve { name, label, style: Style::Measured, points });
            }
        }
        for curve in &mut curves {
            curve.points.sort_by(|a, b| a.x.total_cmp(&b.x));
        }
        curves
    }

    /// A line for one name at one point.
    fn line(&self, spec: &FigureSpec, name: &str, point: usize, points: Vec<Point>) -> Curve {
        let set = self.plan.points.get(point).map(|place| place.set.as_slice());
        let parts = set.unwrap_or_default().iter();
        let parts: Vec<String> =
            parts.map(|(path, value)| format!("{}={}", last(path), plain(value))).collect();
        let place = parts.join(" ");
        let legend = self.plan.points.get(point).map(|point| heading::place(self.plan, point));
        Curve {
            name: format!("{name} {place}").trim_end().to_owned(),
            label: label(spec, name, &legend.unwrap_or_default()),
            style: Style::Simulated,
            points,
        }
    }

    fn over_time(&self, spec: &FigureSpec) -> Vec<Curve> {
        let mut curves = Vec::new();
        for name in &spec.y {
            for point in 0..self.plan.points.len() {
                let all: Vec<&Vec<[f64; 2]>> =
                    self.at(point).filter_map(|sample| sample.series.get(name)).collect();
                curves.push(self.line(spec, name, point, means(&all)));
            }
        }
        curves.retain(|curve| !curve.points.is_empty());
        curves
    }

    /// A formula with a single value is drawn as a horizontal line over time.
    fn level(&self, spec: &FigureSpec, curves: &mut Vec<Curve>) {
        let shown = curves.len();
        let ends = |curve: &Curve| Some([curve.points.first()?.x, curve.points.last()?.x]);
        let Some([first, last]) = curves.first().and_then(ends) else { return };
        for name in &spec.theory {
            for point in 0..self.plan.points.len().min(shown) {
                let Some(found) = self.mean(point, name) else { continue };
                let points = [first, last].map(|x| Point { x, y: found.mean, interval: None });
                let line = self.line(spec, name, point, points.to_vec());
                curves.push(Curve { label: THEORY.to_owned(), style: Style::Theory, ..line });
            }
        }
    }

    fn tails(&self, spec: &FigureSpec) -> Vec<Curve> {
        let mut curves = Vec::new();
        for name in &spec.y {
            for point in 0..self.plan.points.len() {
                let all: Vec<&Vec<[f64; 2]>> =
                    self.at(point).filter_map(|sample| sample.tails.get(name)).collect();
                // Swaps the axes: the share is vertical, the latency horizontal.
                let swapped = means(&all).into_iter();
                let points: Vec<Point> =
                    swapped.map(|point| Point { x: point.y, y: point.x, interval: None }).collect();
                curves.push(self.line(spec, name, point, points));
            }
        }
        curves.retain(|curve| !curve.points.is_empty());
        curves
    }

    /// The bars of the first point.
    fn bars(&self, spec: &FigureSpec) -> Vec<Bar> {
        spec.y.iter().flat_map(|name| self.bars_at(0, name)).collect()
    }

    fn bars_at(&self, point: usize, name: &str) -> Vec<Bar> {
        let all = Vec::from_iter(self.at(point).filter_map(|sample| sample.bars.get(name)));
        let mut bars = Vec::new();
        for (bar, _) in all.first().copied().into_iter().flatten() {
            let of_bar = |list: &&Vec<(String, f64)>| {
                list.iter().find(|(name, _)| name == bar).map(|(_, value)| *value)
            };
            let values: Vec<f64> = all.iter().filter_map(of_bar).collect();
            if let Some(found) = mean(&values) {
                bars.push(Bar { name: bar.clone(), value: found.mean, interval: found.interval });
            }
        }
        bars
    }
}

/// The last part of a path.
pub(super) fn last(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// The mean of several series, point by point, up to the shortest one.
fn means(all: &[&Vec<[f64; 2]>]) -> Vec<Point> {
    let shortest = all.iter().map(|list| list.len()).min().unwrap_or(0);
    let at = |place: usize| {
        let of_place: Vec<[f64; 2]> =
            all.iter().filter_map(|list| list.get(place).copied()).collect();
        let [x, _] = of_place.first().copied()?;
        let ys: Vec<f64> = of_place.iter().map(|[_, y]| *y).collect();
        let found = mean(&ys)?;
        Some(Point { x, y: found.mean, interval: found.interval })
    };
    (0..shortest).filter_map(at).collect()
}

/// Legend label of all formulas.
const THEORY: &str = "theory";

/// The legend label of a line. If the plot shows a single name, only the parameters.
fn label(spec: &FigureSpec, name: &str, place: &str) -> String {
    match (place.is_empty(), spec.y.len() > 1) {
        (true, _) => name.to_owned(),
        (false, true) => format!("{name} {place}"),
        (false, false) => place.to_owned(),
    }
}

/// Adds a line, or adds its points to the line with the same name.
fn add(curves: &mut Vec<Curve>, curve: Curve) {
    let same = |known: &&mut Curve| known.name == curve.name && known.style == curve.style;
    match curves.iter_mut().find(same) {
        Some(known) => known.points.extend(curve.points),
        None => curves.push(curve),
    }
}
