//! Monitor: applies one set of rules to its sensors, and reports the readings that it cannot watch.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_formats::series::{ProbeSearch, Selector, Tags};

use crate::{
    clock::Clock,
    incidents::Correction,
    presence::{Overdue, Quiet},
    report::{Event, Finding, OpenAlarm, Peak, Report, Sensor},
    rules::Rules,
    sample::Sample,
    sensors::{NAME_BYTES_MAX, SERIES_MAX, Sensors, Source, from_pairs, to_pairs},
};

/// Maximum number of skipped series that a monitor names.
const SKIPPED_MAX: usize = 32;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Monitor {
    sensors: Sensors,
    has_no_match: bool,
    /// The series that have had a notice, and whether their last reading was skipped too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    skipped: BTreeMap<String, bool>,
    /// The sensor and the time of the last reading of those series. Releases did not store them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    skipped_readings: BTreeMap<String, (Sensor, u64)>,
    /// The sensors that can be several probes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    mixed: BTreeMap<Sensor, Mixed>,
}

/// A sensor whose readings have an id that is no tag. No gateway can mark a signed reading or one
/// of `weft post`, so the monitor searches for probes too.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Mixed {
    /// The tags of the probe that has sent last, and the time of that reading.
    last: Tags,
    time: u64,
    /// Whether the id names probes.
    is_numbered: bool,
    /// Begins again after a restart, because a file must not have the values of older readings.
    #[serde(skip)]
    search: Option<ProbeSearch>,
}

/// The readings that their owner has erased.
pub trait Erasures {
    fn contains(&self, stream: &str, time: u64) -> bool;

    /// Whether any reading can be erased of the series whose name begins with its stream.
    fn can_contain(&self, series: &str) -> bool;
}

impl Monitor {
    /// Takes readings that arrive now.
    pub fn take(&mut self, samples: &[Sample], clock: &Clock, rules: &Rules) -> Vec<Report> {
        self.handle(samples, Source::Arrived, clock, rules)
    }

    /// Takes the newest reading of each series, at the start or after a change of the rules.
    pub fn take_stored(&mut self, newest: &[Sample], clock: &Clock, rules: &Rules) -> Vec<Report> {
        // The last reading from before the id of a probe became a tag is no sensor of its own.
        let sensors = BTreeSet::from_iter(newest.iter().map(|it| &it.sensor));
        let mut current = newest.to_vec();
        current.retain(|sample| {
            let Some(tags) = sample.probe.clone() else { return true };
            !sensors.contains(&Sensor { stream: sample.sensor.stream.clone(), tags })
        });
        self.handle(&current, Source::Stored, clock, rules)
    }

    /// Whether a deadline can have passed. This is one comparison.
    pub const fn is_due(&self, clock: &Clock) -> bool {
        self.sensors.is_due(clock)
    }

    /// Returns the reports whose deadline has passed.
    pub fn expire(&mut self, clock: &Clock, rules: &Rules) -> Vec<Report> {
        self.sensors.expire(clock, rules)
    }

    /// For a clock that runs during a standstill: leaves `ms` out of the silence of each sensor
    /// whose readings need the ledger.
    pub fn excuse_standstill(&mut self, ms: u64) {
        self.sensors.excuse_standstill(ms);
    }

    /// Follows the sensors also under rules without a silence, for [`Self::set_patience`].
    pub const fn watch_presence(&mut self) {
        self.sensors.has_patience = true;
    }

    /// The time since the newest reading of each sensor.
    pub fn quiet<'a>(&'a self, clock: &'a Clock) -> impl Iterator<Item = Quiet<'a>> {
        self.sensors.quiet(clock)
    }

    /// Under rules without a silence: gives each sensor the silence that is an alarm, if any is.
    pub fn set_patience(
        &mut self,
        clock: &Clock,
        overdue: Overdue,
        patience_of: &impl Fn(Quiet<'_>) -> Option<u64>,
    ) {
        self.sensors.set_patience(clock, overdue, patience_of);
    }

    /// Forgets the values and tags of erased readings, and their alarms without a recovery.
    /// Returns whether a series is no longer watched.
    pub fn erase(&mut self, erased: &dyn Erasures) -> bool {
        self.keep_skipped(|name, reading| match reading {
            Some((sensor, time)) => !erased.contains(&sensor.stream, *time),
            None => !erased.can_contain(name),
        });
        self.mixed.retain(|sensor, mixed| !erased.contains(&sensor.stream, mixed.time));
        let before = self.checks();
        self.sensors.erase(erased);
        self.checks() < before
    }

    /// Corrects the times of the excursions that have not ended.
    pub fn redate(&mut self, correction: Correction) {
        self.sensors.redate(correction);
    }

    /// Stops watching sensors until their next reading. Their alarms end without a recovery.
    pub fn forget(&mut self, is_forgotten: impl Fn(&Sensor) -> bool) {
        self.keep_skipped(|_, reading| reading.is_some_and(|(sensor, _)| !is_forgotten(sensor)));
        self.mixed.retain(|sensor, _| !is_forgotten(sensor));
        self.sensors.forget(is_forgotten);
    }

    /// The sensor that `sample` continues, now that the id of its probe is a tag. The caller
    /// forgets it, or it would stay silent and keep its alarms for ever.
    pub fn predecessor(&self, sample: &Sample) -> Option<Sensor> {
        let Sensor { stream, tags } = &sample.sensor;
        let first = Sensor { stream: stream.clone(), tags: Tags::default() };
        let mut own = self.mixed.range(first..).take_while(|(sensor, _)| sensor.stream == *stream);
        let (sensor, _) = own.find(|(_, mixed)| mixed.last == *tags)?;
        Some(sensor.clone())
    }

    /// Continues under other rules and another selection. The alarms that those also check stay
    /// open. The caller then passes the newest readings again.
    pub fn adapt(&mut self, before: &Rules, after: &Rules, selector: &Selector) {
        self.forget(|sensor| !selector.matches_tags(&sensor.tags));
        self.sensors.adapt(before, after, selector);
        // The newest readings show again which series are still skipped.
        self.skipped.values_mut().for_each(|is_skipped| *is_skipped = false);
    }

    /// Each known sensor with the time of a reading. The highest of those times is its newest one.
    pub fn sensors(&self) -> impl Iterator<Item = (&Sensor, u64)> {
        let skipped = self.skipped_readings.values().map(|(sensor, time)| (sensor, *time));
        self.sensors.all().chain(skipped)
    }

    /// Number of the watched silences, limits and states, which each take memory.
    pub fn checks(&self) -> usize {
        self.sensors.checks()
    }

    /// A full monitor takes no further series, and reports an overflow.
    pub const fn set_full(&mut self, is_full: bool) {
        self.sensors.is_full = is_full;
    }

    pub const fn has_no_match(&self) -> bool {
        self.has_no_match
    }

    pub const fn has_overflow(&self) -> bool {
        self.sensors.has_overflow
    }

    /// The names of the series whose last reading had no value that the rules can use.
    pub fn skipped(&self) -> impl Iterator<Item = &str> {
        self.skipped.iter().filter(|(_, is_skipped)| **is_skipped).map(|(name, _)| name.as_str())
    }

    pub fn open_alarms(&self) -> impl Iterator<Item = OpenAlarm> {
        self.sensors.open_alarms()
    }

    /// The peak of an open alarm so far.
    pub fn peak(&self, alarm: &OpenAlarm) -> Option<Peak> {
        self.sensors.trigger(alarm)?.peak
    }

    /// Whether the value of an open alarm is good again, but not for long enough yet.
    pub fn is_recovering(&self, alarm: &OpenAlarm) -> bool {
        self.sensors.trigger(alarm).is_some_and(|trigger| trigger.deadline().is_some())
    }

    /// Ends an alarm at once whose value was good again by `time`.
    pub(crate) fn confirm_recovery(
        &mut self,
        alarm: &OpenAlarm,
        time: u64,
        rules: &Rules,
    ) -> Option<Report> {
        self.sensors.confirm_recovery(alarm, time, rules)
    }

    /// An open alarm as a report with the newest value. `None` while that value is no cause of it.
    pub(crate) fn restate(
        &self,
        alarm: &OpenAlarm,
        clock: &Clock,
        rules: &Rules,
    ) -> Option<Report> {
        self.sensors.restate(alarm, clock, rules)
    }

    pub(crate) fn has_wrong_clock(&self, sensor: &Sensor) -> bool {
        self.sensors.has_wrong_clock(sensor)
    }

    fn handle(
        &mut self,
        samples: &[Sample],
        source: Source,
        clock: &Clock,
        rules: &Rules,
    ) -> Vec<Report> {
        let time = clock.ledger.time;
        let notice = |finding| Report { event: Event::Notice, time, finding };
        let mut reports = Vec::new();
        let had_match = !self.has_no_match && !self.sensors.is_empty(rules);
        let has_no_match = !had_match && !samples.iter().any(|sample| sample.is_usable);
        if self.has_no_match != has_no_match {
            self.has_no_match = has_no_match;
            let event = Event::of(has_no_match);
            reports.push(Report { event, time, finding: Finding::NoMatch });
        }
        let had_overflow = self.sensors.has_overflow;
        for sample in samples {
            self.note_probe(sample);
            let probe = self.probe_of(sample);
            reports.extend(self.sensors.handle(sample, probe.as_deref(), source, clock, rules));
            if sample.named.is_empty() {
                reports.extend(self.note_use(sample, None, sample.is_usable).map(notice));
            }
            for field in &sample.named {
                let skipped = self.note_use(sample, Some(&field.name), field.is_usable);
                reports.extend(skipped.map(notice));
            }
        }
        if self.sensors.has_overflow && !had_overflow {
            reports.push(notice(Finding::Overflow));
        }
        reports
    }

    fn note_probe(&mut self, sample: &Sample) {
        let Some(probe) = &sample.probe else { return };
        let sensor = &sample.sensor;
        let has_room = self.mixed.len() < SERIES_MAX && sensor.tag_bytes() <= NAME_BYTES_MAX;
        if !has_room && !self.mixed.contains_key(sensor) {
            return;
        }
        let mixed = self.mixed.entry(sensor.clone()).or_default();
        mixed.last.clone_from(probe);
        mixed.time = sample.time;
        if let Some(reading) = &sample.evidence {
            let begin = if mixed.is_numbered { ProbeSearch::found } else { ProbeSearch::default };
            let search = mixed.search.get_or_insert_with(begin);
            search.add(reading);
            mixed.is_numbered = search.is_found();
        }
    }

    /// The name of the probe, if the sensor has several. A probe without an id has the empty name.
    fn probe_of(&self, sample: &Sample) -> Option<String> {
        if !self.mixed.get(&sample.sensor)?.is_numbered {
            return None;
        }
        Some(sample.probe.as_ref().map(Tags::to_string).unwrap_or_default())
    }

    /// Returns a finding for the first skipped reading of a series.
    fn note_use(
        &mut self,
        sample: &Sample,
        field: Option<&String>,
        is_usable: bool,
    ) -> Option<Finding> {
        if is_usable && self.skipped.is_empty() {
            return None;
        }
        let sensor = &sample.sensor;
        let name = sensor.name_with(field);
        let is_known = self.skipped.contains_key(&name);
        let has_room = self.skipped.len() < SKIPPED_MAX && name.len() <= NAME_BYTES_MAX;
        if !is_known && (is_usable || !has_room) {
            return None;
        }
        self.skipped.insert(name.clone(), !is_usable);
        self.skipped_readings.insert(name, (sensor.clone(), sample.time));
        (!is_known).then(|| Finding::Skipped { sensor: sensor.clone(), field: field.cloned() })
    }

    /// Keeps the skipped series for whose name and last reading `is_kept` holds.
    fn keep_skipped(&mut self, is_kept: impl Fn(&str, Option<&(Sensor, u64)>) -> bool) {
        self.skipped.retain(|name, _| is_kept(name, self.skipped_readings.get(name)));
        self.skipped_readings.retain(|name, _| self.skipped.contains_key(name));
    }
}
