//! Review: the rules of format 2, which use the order of commits and the nearby readings.
//!
//! Invariant: a report is never green when a reader who knew all of its proof would object. Leaving
//! a reading out of the proof, or adding one to the ledger later, never makes it green.

use serde::Serialize;
use weft_core::halt::GAP_MAX;
use weft_formats::{CLOCK_AHEAD_MAX, Decoded};

use crate::{
    Choices, Evidence, Figures, Period,
    figures::{Excursion, Point, Series, Subset, excursions, numbers_of, others_of, total_ms},
    log::{HALT_LEAD_MS, LATE_MS, Log, unopened},
    order::sort_by,
    text::MINUTE_MS,
};

/// Time at the start of a period that needs no evidence. A site starts a count with the first proof
/// of a stream, a minute after its first reading.
const START_SLACK_MS: u64 = 2 * MINUTE_MS;

/// The results that [`Figures`] has no place for.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Review {
    /// The readings of the period that are dated after their commit, with their stated times.
    pub ahead: Subset,
    pub largest_lead_ms: u64,
    /// The values that were committed after both of their neighbours in time.
    pub inserted: Subset,
    /// The time outside the limits without the inserted values, if these have shortened it.
    pub outside_before_insertions_ms: Option<u64>,
    /// Whether such a value is too recent to count as imported.
    pub has_retraction: bool,
    /// The time before the first reading, if the proof leaves out the reading that holds in it.
    pub unknown_start: Option<Period>,
    pub is_counted_late: bool,
    /// The readings that have the time of their commit in place of a stated time that matters.
    pub redated: Subset,
    pub other_series: OtherSeries,
    /// The end of the time on whose readings the verdict rests. That is the end of the period,
    /// unless a tolerated episode ends less than one tolerance before it, or after it.
    pub assessed_until: u64,
}

/// The numbers of the period that have a field of the report, but tags that it does not select.
#[derive(Clone, Debug, Default, Serialize)]
pub struct OtherSeries {
    pub values: usize,
    /// Number of these values that are outside the limits.
    pub outside: usize,
    /// The series of the first such value, or else of the first value.
    pub example: Option<String>,
}

/// A number of a series, of any time.
#[derive(Clone, Copy)]
struct Sample {
    point: Point,
    committed: u64,
    is_ahead: bool,
    is_late: bool,
    is_inserted: bool,
    /// Whether the sample is inserted and within the limits, after a reading outside of them.
    shortens: bool,
}

/// The samples of one series, ascending by time.
struct Timeline<'a> {
    samples: Vec<Sample>,
    period: Period,
    choices: &'a Choices,
    /// The latest time before the period at which the proof can lack a reading.
    omitted_until: Option<u64>,
}

impl Review {
    /// Also applies the value at the start and the tolerance to the excursions in `figures`.
    pub(crate) fn new(
        figures: &mut Figures,
        log: &Log,
        evidence: &Evidence,
        choices: &Choices,
    ) -> Self {
        let period = figures.period;
        let is_counted_late = evidence.counted_since > period.from.saturating_add(START_SLACK_MS);
        let mut review = Self { is_counted_late, assessed_until: period.to, ..Self::default() };
        let sealed = log.entries.iter().filter_map(unopened).filter(|it| it.from < period.from);
        let omitted_until = sealed.map(|stated| stated.to - 1).chain(evidence.earlier_until).max();
        let all = review.collect(figures, log, choices);
        for (series, samples) in figures.series.iter_mut().zip(all) {
            let timeline = Timeline::new(samples, period, choices, omitted_until);
            for sample in timeline.effective().iter().filter(|sample| sample.is_inserted) {
                review.inserted.add(sample.point.time);
            }
            if choices.has_limits() {
                review.apply_limits(series, &timeline);
            }
        }
        review
    }

    /// A clock can be ahead by as much as the ledger allows a public reading.
    pub(crate) const fn is_questionable(&self) -> bool {
        self.has_retraction || self.largest_lead_ms > CLOCK_AHEAD_MAX.as_millis()
    }

    /// Notes the doubtful readings. Returns the samples of each series, in ledger order.
    fn collect(&mut self, figures: &Figures, log: &Log, choices: &Choices) -> Vec<Vec<Sample>> {
        let selector = choices.selector();
        let mut all = vec![Vec::new(); figures.series.len()];
        let end = figures.period.to.saturating_add(choices.margin_ms());
        for entry in &log.entries {
            let confirmed = log.confirmed(entry.committed).as_millis();
            let rows = log.decode(entry);
            // Also before the period, where the starting value is.
            for stated in log.redated(entry, &rows) {
                if stated.time < end && selector.matches(&stated) {
                    self.redated.add(stated.time);
                }
            }
            for decoded in rows {
                let time = decoded.time;
                if !choices.tags.is_empty() && figures.period.contains(time) {
                    self.other_series.add(&decoded, &figures.series, choices);
                }
                let lead_ms = lead_ms(log, confirmed, time);
                if let Some(lead_ms) = lead_ms
                    && figures.period.contains(time)
                    && selector.matches(&decoded)
                {
                    self.ahead.add(time);
                    self.largest_lead_ms = self.largest_lead_ms.max(lead_ms);
                }
                for (index, value) in numbers_of(&decoded, &figures.series) {
                    let Some(samples) = all.get_mut(index) else { continue };
                    samples.push(Sample {
                        point: Point { time, value },
                        committed: entry.committed.as_millis(),
                        is_ahead: lead_ms.is_some(),
                        is_late: confirmed.saturating_sub(time) > LATE_MS,
                        is_inserted: false,
                        shortens: false,
                    });
                }
            }
        }
        all
    }

    fn apply_limits(&mut self, series: &mut Series, timeline: &Timeline<'_>) {
        series.held = timeline.held();
        self.unknown_start = timeline.unknown_start();
        let mut found = timeline.excursions(|_| true);
        let outside_ms = |is_kept| total_ms(&timeline.excursions(is_kept));
        let before_ms = outside_ms(|sample| !sample.shortens);
        self.outside_before_insertions_ms = (before_ms > total_ms(&found)).then_some(before_ms);
        self.has_retraction = outside_ms(|sample| !sample.retracts()) > total_ms(&found);
        let excused = timeline.excused();
        for excursion in &mut found {
            let from = excursion.period.from;
            let next = excused.get(excused.partition_point(|episode| episode.to <= from));
            let Some(episode) = next.filter(|episode| episode.contains(from)) else { continue };
            excursion.is_tolerated = true;
            // A further excursion up to then would belong to the episode.
            let closed = episode.to.saturating_add(timeline.choices.tolerance_ms.unwrap_or(0));
            self.assessed_until = self.assessed_until.max(closed);
        }
        series.set_excursions(found);
    }
}

impl OtherSeries {
    fn add(&mut self, decoded: &Decoded, shown: &[Series], choices: &Choices) {
        for other in others_of(decoded, shown) {
            if !shown.iter().any(|series| series.field == other.field) {
                continue;
            }
            let is_outside = other.points.iter().any(|it| choices.excess(it.value).is_some());
            if self.values == 0 || (is_outside && self.outside == 0) {
                self.example = Some(other.name());
            }
            self.values += 1;
            self.outside += usize::from(is_outside);
        }
    }
}

impl Sample {
    /// A late sample is often a backlog, and the verdict calls its record imported anyway.
    const fn retracts(&self) -> bool {
        self.shortens && !self.is_late
    }
}

impl<'a> Timeline<'a> {
    /// `samples` are in ledger order.
    fn new(
        mut samples: Vec<Sample>,
        period: Period,
        choices: &'a Choices,
        omitted_until: Option<u64>,
    ) -> Self {
        let mut recorded = None::<Period>;
        for commit in samples.chunk_by_mut(|a, b| a.committed == b.committed) {
            for sample in &mut *commit {
                sample.is_inserted = recorded.is_some_and(|it| it.contains(sample.point.time));
            }
            // One reading of a wrong clock must not make all later ones inserted.
            for sample in commit.iter().filter(|sample| !sample.is_ahead) {
                recorded = Some(Period::including(recorded, sample.point.time));
            }
        }
        sort_by(&mut samples, |sample| (sample.point.time, sample.is_inserted.into()));
        let mut was_outside = false;
        for moment in samples.chunk_by_mut(|a, b| a.point.time == b.point.time) {
            let is_outside = |sample: &Sample| choices.excess(sample.point.value).is_some();
            // A repeated time adds no moment, and cannot take back an excess.
            let is_inserted = moment.iter().all(|sample| sample.is_inserted);
            if !is_inserted {
                was_outside = moment.iter().any(is_outside);
            }
            for sample in moment {
                sample.is_inserted = is_inserted;
                sample.shortens = is_inserted && was_outside && !is_outside(sample);
            }
        }
        Self { samples, period, choices, omitted_until }
    }

    /// The samples that hold in the period: its own, and those that hold at its start.
    fn effective(&self) -> &[Sample] {
        let before = |time| self.samples.partition_point(|sample| sample.point.time < time);
        let start = self.held().map_or(self.period.from, |held| held.time);
        self.samples.get(before(start)..before(self.period.to)).unwrap_or_default()
    }

    fn held(&self) -> Option<Point> {
        let points = self.samples.iter().map(|sample| sample.point);
        holding(points, self.period.from, self.choices).filter(|held| held.time < self.period.from)
    }

    fn unknown_start(&self) -> Option<Period> {
        let omitted_until = self.omitted_until?;
        let mut times = self.samples.iter().map(|sample| sample.point.time);
        let lead = Period { to: times.find(|time| *time >= self.period.from)?, ..self.period };
        let is_known = self.held().is_some_and(|held| held.time > omitted_until);
        (!is_known && lead.length_ms() > START_SLACK_MS).then_some(lead)
    }

    fn points(&self, is_kept: fn(&Sample) -> bool) -> impl Iterator<Item = Point> {
        self.samples.iter().filter(move |sample| is_kept(sample)).map(|sample| sample.point)
    }

    /// The excursions in the period, by the kept samples.
    fn excursions(&self, is_kept: fn(&Sample) -> bool) -> Vec<Excursion> {
        let Self { period, choices, .. } = *self;
        let start = holding(self.points(is_kept), period.from, choices);
        let start = start.map(|held| Point { time: period.from, ..held });
        let own = self.points(is_kept).filter(|point| period.contains(point.time));
        excursions(&Vec::from_iter(start.into_iter().chain(own)), period, choices)
    }

    /// The ascending periods in which the tolerance excuses each excursion.
    ///
    /// An episode has its whole length, also outside of the period. Short returns to the limits do
    /// not end it, or a freezer could be warm nearly all the time.
    fn excused(&self) -> Vec<Period> {
        let Some(tolerance_ms) = self.choices.tolerance_ms else { return Vec::new() };
        let points = Vec::from_iter(self.points(|sample| !sample.retracts()));
        let mut times = points.iter().map(|point| point.time);
        let first_known = times.find(|time| Some(*time) > self.omitted_until).unwrap_or(u64::MAX);
        let all = excursions(&points, Period { from: 0, to: u64::MAX }, self.choices);
        let episodes = all.chunk_by(|a, b| b.period.from - a.period.to < tolerance_ms);
        let episodes = episodes.filter_map(|episode| {
            Some(Period { from: episode.first()?.period.from, to: episode.last()?.period.to })
        });
        episodes.filter(|it| it.from > first_known && it.length_ms() <= tolerance_ms).collect()
    }
}

/// The last of ascending points up to `time`. Among points of one time, the worst counts.
fn holding(points: impl Iterator<Item = Point>, time: u64, choices: &Choices) -> Option<Point> {
    points.take_while(|point| point.time <= time).reduce(|held, next| {
        if next.time > held.time {
            next
        } else {
            Point { value: choices.worse(held.value, next.value), ..held }
        }
    })
}

/// The time by which a reading is dated after its commit, unless the ledger's clock explains it.
fn lead_ms(log: &Log, confirmed: u64, time: u64) -> Option<u64> {
    let lag_ms = GAP_MAX.as_millis();
    let lead_ms = time.checked_sub(confirmed).filter(|ms| *ms > lag_ms)?;
    // The first commits after a halt can have a time from shortly before it.
    let follows_halt = log.next_halt(confirmed).is_some_and(|halt| {
        let start = halt.from.as_millis();
        let end = halt.to.as_millis();
        (start.saturating_sub(HALT_LEAD_MS)..=start).contains(&confirmed)
            && (end.saturating_sub(LATE_MS)..=end.saturating_add(lag_ms)).contains(&time)
    });
    (!follows_halt).then_some(lead_ms)
}
