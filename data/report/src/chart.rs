//! Chart of a series: SVG without a script, which fits each width and keeps the size of its text.
//!
//! Invariant: each extreme, gap and excursion is visible, however short it is.
//!
//! Left out on purpose: logarithms and powers, whose last digit differs between machines.

use crate::{
    Period, Report, Settings,
    element::{Element, element},
    figures::{Point, Series, extremes},
    text::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS, number},
};

/// Width and height of the drawing. Each column shows its lowest and its highest value.
const SIZE: u64 = 1_000;

/// Maximum steps of the time axis. A narrow screen labels every other one.
const TIME_STEPS_MAX: u64 = 8;

/// The axis of values ends here, so that no difference overflows.
const VALUE_MAX: f64 = 1e300;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

struct Chart<'a> {
    series: &'a Series,
    settings: &'a Settings,
    /// The values at the lower and the upper edge.
    bottom: f64,
    top: f64,
}

pub(crate) fn draw(series: &Series, name: &str, report: &Report) -> Element {
    let settings = &report.settings;
    let chart = Chart::new(series, settings);
    let values = chart.value_ticks();
    let times = chart.time_ticks();
    let level = |value: &f64| format!("M0 {:.0}H{SIZE}", chart.row(*value));
    let mut grid = String::from_iter(values.iter().map(level));
    grid.extend(times.iter().map(|(time, _)| format!("M{} 0V{SIZE}", chart.column(*time))));
    let limits = settings.choices.min.iter().chain(&settings.choices.max);
    let excursions = Vec::from_iter(series.excursions.iter().map(|one| one.period));
    let (line, dots) = if report.review.is_some() { chart.steps() } else { chart.slopes() };
    let paths = [
        ("grid", grid),
        ("gap", chart.bands(&series.continuity.gaps)),
        ("excursion", chart.bands(&excursions)),
        ("limit", limits.map(level).collect()),
        ("curve", line),
        ("curve dots", dots),
        ("frame", format!("M0 0H{SIZE}V{SIZE}H0Z")),
    ];
    let drawing = element("svg")
        .with("viewBox", &format!("0 0 {SIZE} {SIZE}"))
        .with("preserveAspectRatio", "none")
        .children(paths.map(|(class, path)| element("path").class(class).with("d", &path)));

    let percent = |place: f64| format!("{:.1}%", place * 100.0 / SIZE as f64);
    let value_labels = values.iter().map(|value| {
        let label = element("text").class("value").with("x", "-6").with("dy", "4");
        label.with("y", &percent(chart.row(*value))).text(&number(*value))
    });
    let time_labels = times.iter().zip(["time", "time minor"].iter().cycle());
    let time_labels = time_labels.map(|((time, text), class)| {
        let label = element("text").class(class).with("y", "100%").with("dy", "16");
        label.with("x", &percent(chart.column(*time) as f64)).text(text)
    });
    let has_long_labels = values.iter().any(|value| number(*value).len() > 5);
    let picture = element("svg")
        .with("role", "img")
        .with("aria-label", &format!("Chart of {name} over the period"))
        .child(drawing)
        .children(value_labels.chain(time_labels));
    element("div").class(if has_long_labels { "chart indented" } else { "chart" }).child(picture)
}

impl<'a> Chart<'a> {
    fn new(series: &'a Series, settings: &'a Settings) -> Self {
        let held = series.held.map(|point| point.value);
        let levels = || [settings.choices.min, settings.choices.max, held].into_iter().flatten();
        let lowest = levels().fold(series.minimum.value, f64::min).clamp(-VALUE_MAX, VALUE_MAX);
        let highest = levels().fold(series.maximum.value, f64::max).clamp(-VALUE_MAX, VALUE_MAX);
        let margin = if highest > lowest { (highest - lowest) / 10.0 } else { 1.0 };
        let margin = margin.max(highest.abs() * 1e-9).max(1.0 / VALUE_MAX);
        Self { series, settings, bottom: lowest - margin, top: highest + margin }
    }

    fn column(&self, time: u64) -> u128 {
        let period = self.settings.period;
        let elapsed = u128::from(time.saturating_sub(period.from));
        elapsed * u128::from(SIZE) / u128::from(period.length_ms().max(1))
    }

    fn row(&self, value: f64) -> f64 {
        ((self.top - value) / (self.top - self.bottom)).clamp(0.0, 1.0) * SIZE as f64
    }

    fn precedes_gap(&self, point: &Point) -> bool {
        self.series.continuity.gaps.binary_search_by_key(&point.time, |gap| gap.from).is_ok()
    }

    fn is_in_column(&self, a: &Point, b: &Point) -> bool {
        self.column(a.time) == self.column(b.time)
    }

    /// The readings between two gaps.
    fn runs(&self) -> impl Iterator<Item = &[Point]> {
        self.series.points.chunk_by(|a, b| !self.precedes_gap(a) || self.is_in_column(a, b))
    }

    /// The line, which holds each value until the next one as the assessment does. Each gap
    /// interrupts it, and the readings that stand alone get dots.
    fn steps(&self) -> (String, String) {
        let row = |value| format!("{:.0}", self.row(value));
        let mut line = String::new();
        let mut dots = String::new();
        let mut held = self.series.held;
        for run in self.runs() {
            let Some((first, last)) = run.first().zip(run.last()) else { continue };
            let (left, start) =
                held.take().map_or((self.column(first.time), *first), |held| (0, held));
            let mut level = row(start.value);
            let origin = format!("M{left} {level}");
            let mut path = String::new();
            for column in run.chunk_by(|a, b| self.is_in_column(a, b)) {
                let (low, high) = extremes(column);
                let mut across = format!("H{}", self.column(low.time));
                for next in [low.value, high.value, self.last_value(column)].map(row) {
                    if next != level {
                        path += &format!("{}V{next}", std::mem::take(&mut across));
                        level = next;
                    }
                }
            }
            let right = if self.precedes_gap(last) { self.column(last.time) } else { SIZE.into() };
            if path.is_empty() && right == left {
                dots += &format!("{origin}h0");
            } else {
                line += &format!("{origin}{path}H{right}");
            }
        }
        (line, dots)
    }

    /// The value that holds after ascending points. Among points of one time, the worst counts.
    fn last_value(&self, points: &[Point]) -> f64 {
        let moment = points.chunk_by(|a, b| a.time == b.time).next_back().unwrap_or_default();
        let values = moment.iter().map(|point| point.value);
        values.reduce(|a, b| self.settings.choices.worse(a, b)).unwrap_or_default()
    }

    /// The same for format 1, whose line leads straight from one reading to the next.
    fn slopes(&self) -> (String, String) {
        let mut line = String::new();
        let mut dots = String::new();
        for run in self.runs() {
            let mut corners = Vec::new();
            for column in run.chunk_by(|a, b| self.is_in_column(a, b)) {
                let (low, high) = extremes(column);
                for point in if low.time <= high.time { [low, high] } else { [high, low] } {
                    corners.push(format!(
                        "{} {:.0}",
                        self.column(point.time),
                        self.row(point.value)
                    ));
                }
            }
            corners.dedup();
            match corners.as_slice() {
                [only] => dots += &format!("M{only}h0"),
                _ => line += &format!("M{}", corners.join(" ")),
            }
        }
        (line, dots)
    }

    /// A band for each of the ascending periods. Bands that touch are one.
    fn bands(&self, periods: &[Period]) -> String {
        let mut path = String::new();
        for band in periods.chunk_by(|a, b| self.column(b.from) <= self.column(a.to)) {
            if let Some((first, last)) = band.first().zip(band.last()) {
                let left = self.column(first.from);
                path += &format!("M{left} 0H{}V{SIZE}H{left}Z", self.column(last.to));
            }
        }
        path
    }

    /// The multiples of 1, 2 or 5 times a power of ten, at most eight.
    fn value_ticks(&self) -> Vec<f64> {
        let least_step = (self.top - self.bottom) / 7.0;
        let scientific = format!("{least_step:e}");
        let exponent = scientific.rsplit('e').next().unwrap_or_default();
        let scaled = |digits: f64| format!("{digits}e{exponent}").parse().unwrap_or(f64::NAN);
        let step = [1.0, 2.0, 5.0].into_iter().find(|step| scaled(*step) >= least_step);
        let step = step.unwrap_or(10.0);
        let first = (self.bottom / scaled(step)).ceil();
        let ticks = (0..8).map(|index| scaled((first + f64::from(index)) * step));
        ticks.filter(|value| *value <= self.top).collect()
    }

    /// Round local times, with their labels.
    fn time_ticks(&self) -> Vec<(u64, String)> {
        let Settings { period, clock, .. } = self.settings;
        let least_step = period.length_ms().div_ceil(TIME_STEPS_MAX);
        let steps = [
            [1, 2, 5, 10, 30].map(|count| count * SECOND_MS),
            [1, 2, 5, 10, 30].map(|count| count * MINUTE_MS),
            [1, 2, 3, 6, 12].map(|count| count * HOUR_MS),
        ];
        let step = steps.into_iter().flatten().find(|step| *step >= least_step);
        let step = step.unwrap_or(least_step.next_multiple_of(DAY_MS));
        let offset = clock.offset_ms(period.from);
        let start = period.from.saturating_add_signed(offset);
        let first = start.checked_next_multiple_of(step.min(DAY_MS)).unwrap_or(start);
        let times = (0..=TIME_STEPS_MAX).map(|index| {
            let local = first.saturating_add(index.saturating_mul(step));
            let time = local.saturating_add_signed(-offset);
            // Midnight stays midnight after a change of the offset.
            if step > HOUR_MS { local.saturating_add_signed(-clock.offset_ms(time)) } else { time }
        });
        let label = |time| {
            let local = clock.local(time);
            let month = MONTHS.get(usize::from(local.month().unsigned_abs()) - 1).unwrap_or(&"");
            match clock.time_of_day(time) {
                _ if period.length_ms() > 366 * DAY_MS => clock.day(time),
                text if text == "00:00" => format!("{} {month}", local.day()),
                text => text,
            }
        };
        times.filter(|time| period.contains(*time)).map(|time| (time, label(time))).collect()
    }
}
