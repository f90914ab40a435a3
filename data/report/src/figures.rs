//! Figures of a period: extremes, excursions, gaps and delays, all by measurement time.
//!
//! Invariant: the order in which readings reached the ledger changes no extreme, excursion or gap.

use serde::Serialize;
use weft_formats::{
    Decoded, foreign,
    series::{Field, Selector, Tags},
    unit,
};

use crate::{
    Choices, Period,
    log::{LATE_MS, Log, Row, is_batch_near, unopened},
    order::{ascending, key_of, sort_by},
    settings::Method,
    text::{HOUR_MS, MINUTE_MS},
};

/// Maximum number of series with figures. [`Figures::has_more_series`] tells of further ones.
pub(crate) const SERIES_MAX: usize = 12;

/// The longest time without a reading that is no gap by default. It suits a daily reading, also on
/// the day when the clocks change.
pub(crate) const GAP_LIMIT_MS: u64 = 25 * HOUR_MS;

/// The figures of the selected readings of a period. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Figures {
    pub period: Period,
    pub readings: usize,
    /// Readings among them that have no number in a selected field.
    pub without_number: usize,
    /// Of the series with the longest gap, so that no other series fills that gap. Without any
    /// number, of all readings.
    #[serde(flatten)]
    pub continuity: Continuity,
    /// The series of numbers, in the order of their first readings on the ledger.
    pub series: Vec<Series>,
    pub has_more_series: bool,
    pub median_delay_ms: u64,
    pub largest_delay_ms: u64,
    /// The imported or late readings, with the times at which they reached the ledger.
    pub late: Subset,
    /// Sealed batches without their plaintext, of the period or the hour after it.
    pub unopened: usize,
    /// Such batches of later times.
    pub unopened_later: usize,
    /// The readings that the proof reveals before and after the period.
    pub revealed_before: Subset,
    pub revealed_after: Subset,
    /// Readings of the period with content that no chart shows.
    pub revealed_others: usize,
}

/// Some readings, and the period that contains their times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Subset {
    pub readings: usize,
    pub times: Option<Period>,
}

/// The times without a reading. The start and the end of the period count as readings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Continuity {
    /// The median time between two readings.
    pub interval_ms: Option<u64>,
    /// The first of the longest times without a reading, even if it is permitted.
    pub longest_gap: Period,
    pub max_gap_ms: u64,
    /// Each time without a reading that is longer than `max_gap_ms`.
    pub gaps: Vec<Period>,
}

/// The figures of one field of one sensor.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Series {
    pub field: String,
    pub tags: Tags,
    /// The unit that the readings state.
    pub unit: Option<String>,
    pub minimum: Point,
    pub maximum: Point,
    /// The mean of the readings, each with the same weight.
    pub mean: f64,
    /// The last reading before the period, if it holds at the start.
    pub held: Option<Point>,
    /// The time outside the limits, including tolerated excursions.
    pub outside_ms: u64,
    pub excursions: Vec<Excursion>,
    /// Ascending by time, and never empty.
    #[serde(skip)]
    pub(crate) points: Vec<Point>,
    #[serde(skip)]
    pub(crate) continuity: Continuity,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Point {
    pub time: u64,
    pub value: f64,
}

/// The time from a reading outside of the limits to the next one within them, or to the end of the
/// period. A gap does not end it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Excursion {
    #[serde(flatten)]
    pub period: Period,
    /// The value that is farthest from the limits.
    pub peak: f64,
    /// Whether the tolerance excuses the excursion.
    pub is_tolerated: bool,
}

/// Gathers the readings of a log, from which the figures follow.
struct Collector<'a> {
    choices: &'a Choices,
    method: Method,
    selector: Selector,
    figures: Figures,
    times: Vec<u64>,
    /// The stated times of unopened batches, in which gaps are unknown.
    unknown: Vec<Period>,
    delays_ms: Vec<u64>,
}

impl Figures {
    pub fn new(log: &Log, period: Period, choices: &Choices) -> Self {
        Self::by(Method::Latest, log, period, choices)
    }

    pub(crate) fn by(method: Method, log: &Log, period: Period, choices: &Choices) -> Self {
        let mut collector = Collector {
            choices,
            method,
            selector: choices.selector(),
            figures: Self { period, ..Self::default() },
            times: Vec::new(),
            unknown: Vec::new(),
            delays_ms: Vec::new(),
        };
        for entry in &log.entries {
            let committed = log.confirmed(entry.committed).as_millis();
            if let Some(stated) = unopened(entry) {
                if is_batch_near(entry, period) {
                    collector.add_unopened(stated, committed);
                } else if stated.from >= period.to {
                    collector.figures.unopened_later += 1;
                }
            }
            for decoded in log.decode(entry) {
                collector.add(&Row { decoded, committed });
            }
        }
        collector.finish()
    }

    /// The series whose gaps are those of the whole.
    pub(crate) fn least_continuous(&self) -> Option<&Series> {
        self.series.iter().rev().max_by_key(|Series { continuity, .. }| {
            (!continuity.gaps.is_empty(), continuity.longest_gap.length_ms())
        })
    }

    /// The figures of a range proof without settings.
    pub fn of_whole(log: &Log) -> Self {
        Self::new(log, log.whole_period(), &Choices::default())
    }
}

impl Collector<'_> {
    fn add_unopened(&mut self, stated: Period, committed: u64) {
        self.figures.unopened += 1;
        self.delays_ms.push(committed.saturating_sub(stated.from));
        // The batch shows that the device sent something, but not which values.
        if !self.choices.has_limits() && self.selector.is_all() {
            self.unknown.push(stated);
        }
    }

    fn add(&mut self, Row { decoded, committed }: &Row) {
        let time = decoded.time;
        if time < self.figures.period.from {
            return self.figures.revealed_before.add(time);
        }
        if time >= self.figures.period.to {
            return self.figures.revealed_after.add(time);
        }
        let mut values = decoded.series();
        values.fields.retain(|field| !repeats_time(field, time));
        let has_tags = self.selector.matches_tags(&values.tags);
        let is_selected = |field: &&Field<'_>| has_tags && self.selector.matches_field(&field.name);
        let fields = Vec::from_iter(values.fields.iter().filter(is_selected));
        let shown = fields.iter().filter(|field| field.value.value.is_some()).count();
        self.figures.revealed_others += usize::from(shown == 0 || shown < values.fields.len());
        if fields.is_empty() && !self.selector.is_all() {
            return;
        }

        for field in fields {
            if let Some(value) = field.value.value {
                self.add_point(&values.tags, field, Point { time, value });
            }
        }
        self.figures.readings += 1;
        self.figures.without_number += usize::from(shown == 0);
        self.times.push(time);
        let delay_ms = committed.saturating_sub(time);
        self.delays_ms.push(delay_ms);
        if delay_ms > LATE_MS {
            self.figures.late.add(*committed);
        }
    }

    fn add_point(&mut self, tags: &Tags, field: &Field<'_>, point: Point) {
        let all = &mut self.figures.series;
        if let Some(series) = all.iter_mut().find(|series| series.has(tags, field)) {
            series.points.push(point);
        } else if all.len() < SERIES_MAX {
            all.push(Series::new(tags, field, point));
        } else {
            self.figures.has_more_series = true;
        }
    }

    fn finish(mut self) -> Figures {
        let period = self.figures.period;
        let Self { choices, method, .. } = self;
        for series in &mut self.figures.series {
            series.summarise(period, self.choices);
            let times = series.points.iter().map(|point| point.time).collect();
            series.continuity = Continuity::new(times, &self.unknown, period, choices, method);
        }
        let continuity = match self.figures.least_continuous() {
            Some(series) => series.continuity.clone(),
            None => Continuity::new(self.times, &self.unknown, period, choices, method),
        };
        Figures {
            continuity,
            largest_delay_ms: self.delays_ms.iter().copied().max().unwrap_or(0),
            median_delay_ms: median(self.delays_ms).unwrap_or(0),
            ..self.figures
        }
    }
}

impl Subset {
    pub(crate) fn add(&mut self, time: u64) {
        self.readings += 1;
        self.times = Some(Period::including(self.times, time));
    }
}

impl Continuity {
    fn new(
        mut times: Vec<u64>,
        unknown: &[Period],
        period: Period,
        choices: &Choices,
        method: Method,
    ) -> Self {
        let firsts = ascending(unknown.iter().map(|batch| batch.from).collect());
        let lasts = ascending(unknown.iter().map(|batch| batch.to - 1).collect());
        // Each batch that has begun before such a step has ended too.
        let is_known = |step: &Period| {
            let passed = |ends: &[u64]| ends.partition_point(|time| *time <= step.from);
            passed(&firsts) == passed(&lasts)
        };
        times.extend(firsts.iter().chain(&lasts).filter(|time| period.contains(**time)));
        let mut times = ascending(times);
        times.dedup();
        let interval_ms = median(times.array_windows().map(|[from, to]| to - from).collect());
        // One lost reading is no gap, and neither is a short pause after a burst.
        let mut usual_ms = (interval_ms.unwrap_or(0).saturating_mul(5) / 2).max(MINUTE_MS);
        if method != Method::Early {
            // With few readings, the median is itself a gap.
            usual_ms = usual_ms.min(GAP_LIMIT_MS);
        }
        let max_gap_ms = choices.max_gap_ms.unwrap_or(usual_ms);
        let bounded = [&[period.from], times.as_slice(), &[period.to]].concat();
        let steps =
            || bounded.array_windows().map(|&[from, to]| Period { from, to }).filter(is_known);
        let none = Period { to: period.from, ..period };
        Self {
            interval_ms,
            longest_gap: steps().rev().max_by_key(|step| step.length_ms()).unwrap_or(none),
            max_gap_ms,
            gaps: steps().filter(|step| step.length_ms() > max_gap_ms).collect(),
        }
    }
}

impl Series {
    fn new(tags: &Tags, field: &Field<'_>, first: Point) -> Self {
        Self {
            field: field.name.clone(),
            tags: tags.clone(),
            unit: field.value.unit.as_deref().map(|unit| unit_symbol(unit).to_owned()),
            points: vec![first],
            ..Self::default()
        }
    }

    /// The field with its unit and tags, such as `temp in °C (room=a)`.
    pub fn name(&self) -> String {
        foreign::name(&self.raw_name())
    }

    /// The name as format 1 shows it, with invisible characters.
    pub(crate) fn raw_name(&self) -> String {
        let mut name = self.field.replace("(Cel)", "(°C)");
        if let Some(unit) = &self.unit
            && !name.ends_with([')', ']'])
        {
            name += &format!(" in {unit}");
        }
        if self.tags.is_empty() { name } else { format!("{name} ({})", self.tags) }
    }

    fn has(&self, tags: &Tags, field: &Field<'_>) -> bool {
        let unit = field.value.unit.as_deref().map(unit_symbol);
        self.field == field.name && self.tags == *tags && self.unit.as_deref() == unit
    }

    pub(crate) fn set_excursions(&mut self, excursions: Vec<Excursion>) {
        self.outside_ms = total_ms(&excursions);
        self.excursions = excursions;
    }

    fn summarise(&mut self, period: Period, choices: &Choices) {
        sort_by(&mut self.points, |point| (point.time, key_of(point.value)));
        let points = &self.points;
        (self.minimum, self.maximum) = extremes(points);
        // The sum of the values themselves can overflow.
        let mean: f64 = points.iter().map(|point| point.value / points.len() as f64).sum();
        self.mean = mean.max(self.minimum.value).min(self.maximum.value);
        self.set_excursions(excursions(points, period, choices));
    }
}

/// The numbers of a reading, each with the index of its series in `all`.
pub(crate) fn numbers_of(decoded: &Decoded, all: &[Series]) -> Vec<(usize, f64)> {
    let values = decoded.series();
    let fields = values.fields.iter().filter(|field| !repeats_time(field, decoded.time));
    let numbers = fields.filter_map(|field| {
        all.iter().position(|series| series.has(&values.tags, field)).zip(field.value.value)
    });
    numbers.collect()
}

/// The numbers of a reading that no series of `all` has, each as a series of one point.
pub(crate) fn others_of(decoded: &Decoded, all: &[Series]) -> Vec<Series> {
    let time = decoded.time;
    let values = decoded.series();
    let mut others = Vec::new();
    for field in &values.fields {
        if let Some(value) = field.value.value
            && !repeats_time(field, time)
            && !all.iter().any(|series| series.has(&values.tags, field))
        {
            others.push(Series::new(&values.tags, field, Point { time, value }));
        }
    }
    others
}

pub(crate) fn total_ms<'a>(excursions: impl IntoIterator<Item = &'a Excursion>) -> u64 {
    excursions.into_iter().map(|one| one.period.length_ms()).sum()
}

/// The first of the lowest points, and the first of the highest.
pub(crate) fn extremes(points: &[Point]) -> (Point, Point) {
    let lowest = points.iter().copied().min_by(|a, b| a.value.total_cmp(&b.value));
    let highest = points.iter().copied().min_by(|a, b| b.value.total_cmp(&a.value));
    lowest.zip(highest).unwrap_or_default()
}

/// One spelling for each known unit.
pub(crate) fn unit_symbol(text: &str) -> &str {
    match unit::describe(text).map_or(text, |(name, _)| name) {
        "Cel" => "°C",
        "degF" => "°F",
        other => other,
    }
}

/// Whether a field is the Unix time of its own reading, as the time column of an import is.
fn repeats_time(field: &Field<'_>, time: u64) -> bool {
    let is_time = |ms: f64| (ms - time as f64).abs() < 1.0;
    field.value.value.is_some_and(|value| is_time(value) || is_time(value * 1_000.0))
}

/// The excursions of ascending points.
pub(crate) fn excursions(points: &[Point], period: Period, choices: &Choices) -> Vec<Excursion> {
    let mut all = Vec::new();
    let mut open: Option<Excursion> = None;
    // A second reading with the same time cannot take back an excess.
    for moment in points.chunk_by(|a, b| a.time == b.time) {
        let (lowest, highest) = extremes(moment);
        let time = lowest.time;
        let peak = choices.worse(lowest.value, highest.value);
        if choices.excess(peak).is_some() {
            let period = Period { from: time, ..period };
            let excursion = open.get_or_insert(Excursion { period, peak, is_tolerated: false });
            excursion.peak = choices.worse(excursion.peak, peak);
        } else if let Some(mut ended) = open.take() {
            ended.period.to = time;
            all.push(ended);
        }
    }
    all.extend(open);
    all
}

/// The lower one of two middle values.
fn median(values: Vec<u64>) -> Option<u64> {
    let values = ascending(values);
    values.get(values.len().checked_sub(1)? / 2).copied()
}
