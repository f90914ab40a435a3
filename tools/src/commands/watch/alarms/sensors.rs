//! Sensors of a watch: the silence of each sensor, and the triggers of its series.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    Rules, Sample,
    clock::Clock,
    trigger::{Point, Trigger},
};
use crate::commands::watch::report::{Event, Finding, Report, Sensor, Side};

/// Maximum number of sensors whose silence is watched, and of series for each limit.
pub(in crate::commands::watch) const SERIES_MAX: usize = 10_000;

/// Maximum length of the tags and the field of a series together.
pub(in crate::commands::watch) const NAME_BYTES_MAX: usize = 1_024;

/// Time by which a reading can be ahead of the ledger, which lags the clocks.
const AHEAD_MAX_MS: u64 = 5_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sensors {
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    presence: BTreeMap<Sensor, Presence>,
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    triggers: BTreeMap<Check, Trigger>,
    /// Whether a limit of this module has excluded a series.
    pub(super) has_overflow: bool,
    /// No deadline lies before this observed time.
    #[serde(skip)]
    next_deadline: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Presence {
    /// Observed time of the newest reading.
    heard: u64,
    /// Rank of the newest reading.
    newest: u64,
    is_silent: bool,
}

/// One limit of one series.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Check {
    sensor: Sensor,
    field: String,
    side: Side,
}

impl Sensors {
    pub(super) fn is_empty(&self) -> bool {
        self.presence.is_empty() && self.triggers.is_empty()
    }

    /// Takes a reading that arrives at the present time of `clock`.
    pub(super) fn handle(&mut self, sample: &Sample, clock: &Clock, rules: &Rules) -> Vec<Report> {
        let mut reports = Vec::from_iter(self.hear(sample, clock, rules));
        let time = sample.time;
        let rank = rank(sample, clock);
        for (side, limit) in rules.limits() {
            for (field, value) in &sample.values {
                let is_beyond = side.is_beyond(*value, limit);
                let point = Point { time, rank, value: *value, is_beyond };
                let check = Check { sensor: sample.sensor.clone(), field: field.clone(), side };
                reports.extend(self.check(&check, point, clock.observed, rules));
            }
        }
        reports
    }

    /// Returns the reports whose deadline has passed, in the order of their deadlines.
    pub(super) fn expire(&mut self, clock: &Clock, rules: &Rules) -> Vec<Report> {
        if clock.observed <= self.next_deadline {
            return Vec::new();
        }
        let mut due = Vec::new();
        let mut next = u64::MAX;
        let mut has_passed = |deadline: &u64| {
            if *deadline >= clock.observed {
                next = next.min(*deadline);
            }
            *deadline < clock.observed
        };
        for (sensor, presence) in &mut self.presence {
            if let Some(deadline) = presence.deadline(rules).filter(&mut has_passed) {
                presence.is_silent = true;
                due.push((deadline, presence.report(sensor, clock.to_ledger(deadline))));
            }
        }
        for (check, trigger) in &mut self.triggers {
            if let Some(deadline) = trigger.deadline().filter(&mut has_passed) {
                due.extend(trigger.confirm().map(|first| (deadline, check.change(first, rules))));
            }
        }
        self.next_deadline = next;
        due.sort_by_key(|(deadline, _)| *deadline);
        due.into_iter().map(|(_, report)| report).collect()
    }

    /// Returns the recovery of a silent sensor, unless the reading is older than the silence.
    fn hear(&mut self, sample: &Sample, clock: &Clock, rules: &Rules) -> Option<Report> {
        let silence_ms = rules.silence_ms?;
        let Sample { sensor, time, .. } = sample;
        let is_full = self.presence.len() >= SERIES_MAX || sensor.tag_bytes() > NAME_BYTES_MAX;
        if is_full && !self.presence.contains_key(sensor) {
            self.has_overflow = true;
            return None;
        }
        let new = Presence { heard: 0, newest: 0, is_silent: false };
        let presence = self.presence.entry(sensor.clone()).or_insert(new);
        presence.heard = presence.heard.max(clock.to_observed(*time));
        presence.newest = presence.newest.max(rank(sample, clock));
        let deadline = presence.heard.saturating_add(silence_ms);
        if presence.is_silent && deadline < clock.observed {
            return None;
        }
        self.next_deadline = self.next_deadline.min(deadline);
        let was_silent = std::mem::take(&mut presence.is_silent);
        was_silent.then(|| presence.report(sensor, clock.ledger.time))
    }

    fn check(&mut self, check: &Check, point: Point, now: u64, rules: &Rules) -> Vec<Report> {
        let is_full = self.triggers.len() >= SERIES_MAX * rules.limits().count()
            || check.sensor.tag_bytes() + check.field.len() > NAME_BYTES_MAX;
        if is_full && !self.triggers.contains_key(check) {
            self.has_overflow = true;
            return Vec::new();
        }
        let trigger = self.triggers.entry(check.clone()).or_default();
        if trigger.is_late(point) {
            let notice = || Report { event: Event::Notice, ..check.change(point, rules) };
            return Vec::from_iter(trigger.handle_late(point, now).then(notice));
        }
        let changes = trigger.handle_newest(point, now, rules);
        self.next_deadline = self.next_deadline.min(trigger.deadline().unwrap_or(u64::MAX));
        changes.into_iter().map(|first| check.change(first, rules)).collect()
    }
}

impl Presence {
    fn deadline(&self, rules: &Rules) -> Option<u64> {
        rules.silence_ms.filter(|_| !self.is_silent).map(|span| self.heard.saturating_add(span))
    }

    fn report(&self, sensor: &Sensor, time: u64) -> Report {
        let finding = Finding::Silence { sensor: sensor.clone(), last_reading: self.newest };
        Report { event: Event::of(self.is_silent), time, finding }
    }
}

impl Check {
    fn change(&self, first: Point, rules: &Rules) -> Report {
        let Self { sensor, field, side } = self.clone();
        let limit = rules.limits().find(|(one, _)| *one == side).map_or(0.0, |(_, limit)| limit);
        let finding = Finding::Limit { sensor, field, value: first.value, side, limit };
        Report { event: Event::of(first.is_beyond), time: first.time, finding }
    }
}

/// The time of a reading, or of its arrival if its clock is ahead. A wrong clock must not make the
/// following readings late.
fn rank(sample: &Sample, clock: &Clock) -> u64 {
    let now = clock.ledger.time.max(sample.arrived.unwrap_or(0));
    if sample.time > now.saturating_add(AHEAD_MAX_MS) { now } else { sample.time }
}

/// JSON has only texts as keys, so a map is stored as a list of pairs.
fn to_pairs<K: Serialize, V: Serialize, S: Serializer>(
    map: &BTreeMap<K, V>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(map)
}

fn from_pairs<'a, K: Deserialize<'a> + Ord, V: Deserialize<'a>, D: Deserializer<'a>>(
    deserializer: D,
) -> Result<BTreeMap<K, V>, D::Error> {
    Vec::<(K, V)>::deserialize(deserializer).map(BTreeMap::from_iter)
}
