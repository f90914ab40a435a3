//! Sensors of a watch: the silence of each sensor, and the triggers of its series.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    clock::Clock,
    monitor::Erasures,
    presence::Presence,
    report::{Event, Finding, OpenAlarm, Report, Sensor, Side},
    rules::{Rules, STATE_BYTES_MAX},
    sample::Sample,
    trigger::{Point, PointValue, Trigger},
};

/// Maximum number of sensors whose silence is watched, and of series for each limit.
pub const SERIES_MAX: usize = 10_000;

/// Maximum length of the tags and the field of a series together.
pub(crate) const NAME_BYTES_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sensors {
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    presence: BTreeMap<Sensor, Presence>,
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    triggers: BTreeMap<Check, Trigger>,
    /// Whether a limit of this module has excluded a series.
    pub(crate) has_overflow: bool,
    /// Whether the caller allows no further series.
    #[serde(skip)]
    pub(crate) is_full: bool,
    /// No deadline lies before this observed time.
    #[serde(skip)]
    next_deadline: u64,
}

/// One limit of one series, or its state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Check {
    sensor: Sensor,
    field: String,
    /// `None` for the state.
    side: Option<Side>,
}

impl Sensors {
    pub(crate) fn is_empty(&self) -> bool {
        self.presence.is_empty() && self.triggers.is_empty()
    }

    pub(crate) fn checks(&self) -> usize {
        self.presence.len() + self.triggers.len()
    }

    /// Takes a reading that arrives at the present time of `clock`.
    pub(crate) fn handle(&mut self, sample: &Sample, clock: &Clock, rules: &Rules) -> Vec<Report> {
        let mut reports = self.hear(sample, clock, rules);
        let time = sample.time;
        let rank = clock.rank(sample);
        let mut check = |field: &String, side, point| {
            let check = Check { sensor: sample.sensor.clone(), field: field.clone(), side };
            reports.extend(self.check(&check, point, clock.rank_max(sample), clock, rules));
        };
        for (side, limit) in rules.limits() {
            for (field, value) in &sample.values {
                let Some(number) = value.value else { continue };
                let is_beyond = side.is_beyond(number, limit);
                let value = PointValue::Number(number);
                check(field, Some(side), Point { time, rank, value, is_beyond });
            }
        }
        if rules.has_states() {
            for (field, value) in &sample.values {
                let is_beyond = rules.is_bad_state(value);
                let mut state = value.to_string();
                state.truncate(state.floor_char_boundary(STATE_BYTES_MAX));
                let value = PointValue::State(state);
                check(field, None, Point { time, rank, value, is_beyond });
            }
        }
        reports
    }

    pub(crate) const fn is_due(&self, clock: &Clock) -> bool {
        clock.observed > self.next_deadline
    }

    /// Returns the reports whose deadline has passed, in the order of their deadlines.
    pub(crate) fn expire(&mut self, clock: &Clock, rules: &Rules) -> Vec<Report> {
        if !self.is_due(clock) {
            return Vec::new();
        }
        let mut due = Vec::new();
        let mut next = u64::MAX;
        if let Some(silence_ms) = rules.silence_ms {
            for (sensor, presence) in &mut self.presence {
                due.extend(presence.expire(sensor, clock, silence_ms));
                next = next.min(presence.deadline(silence_ms).unwrap_or(u64::MAX));
            }
        }
        for (check, trigger) in &mut self.triggers {
            if let Some(deadline) = trigger.deadline().filter(|it| *it < clock.observed) {
                due.extend(trigger.confirm().map(|first| (deadline, check.change(first, rules))));
            }
            next = next.min(trigger.deadline().unwrap_or(u64::MAX));
        }
        self.next_deadline = next;
        due.sort_by_key(|(deadline, _)| *deadline);
        due.into_iter().map(|(_, report)| report).collect()
    }

    /// A series stays if its newest reading does, because that reading has the same tags.
    pub(crate) fn erase(&mut self, erased: &dyn Erasures) {
        // Without tags, a presence has nothing of a reading but its time, which the ledger keeps.
        self.presence.retain(|sensor, presence| {
            sensor.tags.is_empty() || !erased.contains(&sensor.stream, presence.newest())
        });
        self.triggers.retain(|check, trigger| {
            !trigger.rests_on(|time| erased.contains(&check.sensor.stream, time))
        });
    }

    pub(crate) fn excuse_standstill(&mut self, ms: u64) {
        self.presence.values_mut().for_each(|presence| presence.excuse_standstill(ms));
    }

    pub(crate) fn open_alarms(&self) -> impl Iterator<Item = OpenAlarm> {
        let open = |sensor: &Sensor, field: Option<&String>, cause: &str| OpenAlarm {
            sensor: sensor.clone(),
            field: field.cloned(),
            cause: cause.to_owned(),
        };
        let raised = self.triggers.iter().filter(|(_, trigger)| trigger.is_raised);
        let raised = raised.map(move |(check, _)| {
            open(&check.sensor, Some(&check.field), check.side.map_or("state", Side::name))
        });
        let silent = self.presence.iter().flat_map(move |(sensor, presence)| {
            presence.silent().map(move |field| open(sensor, field, "silence"))
        });
        raised.chain(silent)
    }

    /// Returns the recoveries from silence.
    fn hear(&mut self, sample: &Sample, clock: &Clock, rules: &Rules) -> Vec<Report> {
        let Some(silence_ms) = rules.silence_ms else { return Vec::new() };
        // A named field that has never had a value is a dead probe. A stream of texts is none.
        if !sample.is_usable && sample.named.is_empty() {
            return Vec::new();
        }
        let sensor = &sample.sensor;
        let is_full = self.is_full
            || self.presence.len() >= SERIES_MAX
            || sensor.tag_bytes() > NAME_BYTES_MAX;
        if is_full && !self.presence.contains_key(sensor) {
            self.has_overflow = true;
            return Vec::new();
        }
        let presence = self.presence.entry(sensor.clone());
        let presence = presence.or_insert_with(|| Presence::new(sample, clock));
        let recoveries = presence.hear(sample, clock, silence_ms);
        let deadline = presence.deadline(silence_ms).unwrap_or(u64::MAX);
        self.next_deadline = self.next_deadline.min(deadline);
        recoveries
    }

    fn check(
        &mut self,
        check: &Check,
        point: Point,
        rank_max: u64,
        clock: &Clock,
        rules: &Rules,
    ) -> Vec<Report> {
        let is_full = self.is_full
            || self.triggers.len() >= SERIES_MAX * rules.checks()
            || check.sensor.tag_bytes() + check.field.len() > NAME_BYTES_MAX;
        if is_full && !self.triggers.contains_key(check) {
            self.has_overflow = true;
            return Vec::new();
        }
        let trigger = self.triggers.entry(check.clone()).or_default();
        if trigger.is_late(&point, rank_max) {
            let is_news = trigger.handle_late(&point, clock.observed);
            let notice = || Report { event: Event::Notice, ..check.change(point, rules) };
            return Vec::from_iter(is_news.then(notice));
        }
        let changes = trigger.handle_newest(point, clock.observed, rules);
        self.next_deadline = self.next_deadline.min(trigger.deadline().unwrap_or(u64::MAX));
        changes.into_iter().map(|first| check.change(first, rules)).collect()
    }
}

impl Check {
    fn change(&self, first: Point, rules: &Rules) -> Report {
        let Self { sensor, field, side } = self.clone();
        let finding = match first.value {
            PointValue::State(state) => Finding::State { sensor, field, state },
            PointValue::Number(value) => {
                let side = side.unwrap_or(Side::Above);
                let limit = rules.limit(side).unwrap_or_default();
                Finding::Limit { sensor, field, value, side, limit }
            }
        };
        Report { event: Event::of(first.is_beyond), time: first.time, finding }
    }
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
