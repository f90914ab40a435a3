//! Sensors of a watch: the silence of each sensor, and the triggers of its series.

use std::{collections::BTreeMap, ops::RangeInclusive};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use weft_formats::series::Selector;

use crate::{
    backlog::{Backlog, OLD_MS},
    clock::Clock,
    incidents::Correction,
    monitor::Erasures,
    presence::{Overdue, Presence, Quiet},
    report::{AlarmCause, Event, Finding, OpenAlarm, Report, Sensor, Side},
    rules::{Rules, STATE_BYTES_MAX},
    sample::Sample,
    skew::{Skew, Stamp},
    trigger::{Arrival, Change, Outcome, Point, PointValue, Trigger},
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
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(serialize_with = "to_pairs", deserialize_with = "from_pairs")]
    skews: BTreeMap<Sensor, Skew>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backlog: Option<Backlog>,
    /// Whether a limit of this module has excluded a series.
    pub(crate) has_overflow: bool,
    /// Whether the caller allows no further series.
    #[serde(skip)]
    pub(crate) is_full: bool,
    /// Whether the caller sets the patience of each sensor, unless the rules have a silence.
    #[serde(skip)]
    pub(crate) has_patience: bool,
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

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// The reading has arrived now.
    Arrived,
    /// The reading is the newest one of its series, and has arrived at an unknown time.
    Stored,
}

/// The place of a reading in time.
#[derive(Clone, Copy)]
struct Timing {
    rank: u64,
    rank_max: u64,
    is_old: bool,
    source: Source,
}

impl Sensors {
    /// Whether no reading supports a check. A presence outlasts the erasure of its reading.
    pub(crate) fn is_empty(&self, rules: &Rules) -> bool {
        (self.presence.is_empty() || rules.silence_ms.is_none()) && self.triggers.is_empty()
    }

    pub(crate) fn checks(&self) -> usize {
        self.presence.len() + self.triggers.len()
    }

    /// Takes a reading at the present time of `clock`. `probe` is as in [`Arrival::probe`].
    pub(crate) fn handle(
        &mut self,
        sample: &Sample,
        probe: Option<&str>,
        source: Source,
        clock: &Clock,
        rules: &Rules,
    ) -> Vec<Report> {
        let arrived = clock.arrival(sample);
        let mut reports = Vec::new();
        // Neither a halt nor a wrong clock at the next start makes a reading late.
        let delay_ms = sample.stored_by.unwrap_or(arrived).saturating_sub(sample.time);
        if source == Source::Arrived && sample.is_usable && sample.stored_by.is_none() {
            let stamp = Stamp { stated: sample.time, arrived };
            if !self.is_replay(sample, rules) {
                reports.extend(self.check_clock(&sample.sensor, stamp));
            }
        }
        let mut timing = Timing {
            rank: clock.rank(sample),
            rank_max: clock.rank_max(sample),
            is_old: source == Source::Arrived && delay_ms > OLD_MS,
            source,
        };
        if !self.has_wrong_clock(&sample.sensor) {
            reports.extend(self.hear(sample, source, clock, rules));
        } else if source == Source::Arrived {
            // The freezer behind a wrong clock must still raise its alarm.
            timing = Timing { rank: arrived, is_old: false, ..timing };
            reports.extend(self.hear(
                &Sample { time: arrived, ..sample.clone() },
                source,
                clock,
                rules,
            ));
        } else {
            // The reading with the latest stated time is not the newest one.
            return reports;
        }
        reports.extend(self.check_values(sample, probe, timing, clock, rules));
        if timing.is_old
            && let Some(backlog) = &mut self.backlog
        {
            backlog.hear(clock.observed);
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
        for (sensor, presence) in &mut self.presence {
            due.extend(presence.expire(sensor, clock, rules.silence_ms));
            next = next.min(presence.deadline(rules.silence_ms).unwrap_or(u64::MAX));
        }
        for (check, trigger) in &mut self.triggers {
            if let Some(deadline) = trigger.deadline().filter(|it| *it < clock.observed) {
                due.extend(trigger.confirm().map(|it| (deadline, check.report(it, rules))));
            }
            next = next.min(trigger.deadline().unwrap_or(u64::MAX));
        }
        if let Some(backlog) = self.backlog.take_if(|it| it.deadline() < clock.observed) {
            due.push((backlog.deadline(), backlog.into_report()));
        }
        self.next_deadline = next.min(self.backlog.as_ref().map_or(u64::MAX, Backlog::deadline));
        due.sort_by_key(|(deadline, _)| *deadline);
        due.into_iter().map(|(_, report)| report).collect()
    }

    pub(crate) fn redate(&mut self, correction: Correction) {
        for trigger in self.triggers.values_mut() {
            trigger.redate(correction);
        }
    }

    /// A series stays if its newest reading does, because that reading has the same tags.
    pub(crate) fn erase(&mut self, erased: &dyn Erasures) {
        let is_erased = |sensor: &Sensor, skew: &mut Skew| {
            !sensor.tags.is_empty() && erased.contains(&sensor.stream, skew.newest())
        };
        let skews = BTreeMap::from_iter(self.skews.extract_if(.., is_erased));
        // Behind a wrong clock, no other part knows the stated time of the newest reading.
        self.forget(|sensor| skews.get(sensor).is_some_and(|skew| skew.is_raised));
        // Without tags, a presence has nothing of a reading but its time, which the ledger keeps.
        self.presence.retain(|sensor, presence| {
            sensor.tags.is_empty() || !erased.contains(&sensor.stream, presence.newest())
        });
        self.triggers.retain(|check, trigger| {
            let is_erased = |time| erased.contains(&check.sensor.stream, time);
            trigger.erase(is_erased);
            !trigger.rests_on(is_erased)
        });
    }

    pub(crate) fn forget(&mut self, is_forgotten: impl Fn(&Sensor) -> bool) {
        self.presence.retain(|sensor, _| !is_forgotten(sensor));
        self.triggers.retain(|check, _| !is_forgotten(&check.sensor));
        self.skews.retain(|sensor, _| !is_forgotten(sensor));
    }

    /// Keeps the checks that the rules `after` also have for the fields of `selector`.
    pub(crate) fn adapt(&mut self, before: &Rules, after: &Rules, selector: &Selector) {
        if before.silence_ms.is_some() && after.silence_ms.is_none() {
            self.presence.clear();
        }
        self.presence.values_mut().for_each(|presence| presence.keep_fields(&selector.fields));
        self.triggers.retain(|check, trigger| {
            trigger.adapt(check.side, before, after);
            let is_checked = check.side.map_or(after.has_states(), |it| after.limit(it).is_some());
            is_checked && selector.matches_field(&check.field)
        });
        self.has_overflow = false;
        self.next_deadline = 0;
    }

    /// The sensor of each check, with the rank of the newest reading.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Sensor, u64)> {
        let presence = self.presence.iter().map(|(sensor, it)| (sensor, it.newest()));
        presence.chain(self.triggers.iter().map(|(check, it)| (&check.sensor, it.newest)))
    }

    pub(crate) fn has_wrong_clock(&self, sensor: &Sensor) -> bool {
        self.skews.get(sensor).is_some_and(|skew| skew.is_raised)
    }

    pub(crate) fn trigger(&self, alarm: &OpenAlarm) -> Option<&Trigger> {
        self.triggers.get(&Check::of(alarm)?)
    }

    pub(crate) fn confirm_recovery(
        &mut self,
        alarm: &OpenAlarm,
        time: u64,
        rules: &Rules,
    ) -> Option<Report> {
        let check = Check::of(alarm)?;
        let change = self.triggers.get_mut(&check)?.confirm_recovery(time)?;
        Some(check.report(change, rules))
    }

    pub(crate) fn restate(
        &self,
        alarm: &OpenAlarm,
        clock: &Clock,
        rules: &Rules,
    ) -> Option<Report> {
        let sensor = &alarm.sensor;
        match alarm.cause {
            AlarmCause::Clock => Some(self.skews.get(sensor)?.alarm(sensor)),
            AlarmCause::Silence => {
                self.presence.get(sensor)?.alarm(sensor, alarm.field.as_ref(), clock.ledger.time)
            }
            _ => {
                let check = Check::of(alarm)?;
                let first = self.triggers.get(&check)?.present()?.clone();
                Some(check.report(Change { first, peak: None }, rules))
            }
        }
    }

    pub(crate) fn quiet<'a>(&'a self, clock: &'a Clock) -> impl Iterator<Item = Quiet<'a>> {
        self.presence.iter().flat_map(move |(sensor, presence)| presence.quiet(sensor, clock))
    }

    pub(crate) fn set_patience(
        &mut self,
        clock: &Clock,
        overdue: Overdue,
        patience_of: &impl Fn(Quiet<'_>) -> Option<u64>,
    ) {
        for (sensor, presence) in &mut self.presence {
            presence.set_patience(sensor, clock, overdue, patience_of);
        }
        self.next_deadline = 0;
    }

    pub(crate) fn excuse_standstill(&mut self, ms: u64) {
        self.presence.values_mut().for_each(|presence| presence.excuse_standstill(ms));
    }

    pub(crate) fn open_alarms(&self) -> impl Iterator<Item = OpenAlarm> {
        let raised = self.triggers.iter().filter(|(_, trigger)| trigger.is_raised);
        let raised = raised.map(|(check, _)| {
            let cause = check.side.map_or(AlarmCause::State, Side::cause);
            OpenAlarm::new(&check.sensor, Some(&check.field), cause)
        });
        let silent = self.presence.iter().flat_map(|(sensor, presence)| {
            presence.silent().map(move |field| OpenAlarm::new(sensor, field, AlarmCause::Silence))
        });
        let skewed = self.skews.iter().filter(|(_, skew)| skew.is_raised);
        raised
            .chain(silent)
            .chain(skewed.map(|(sensor, _)| OpenAlarm::new(sensor, None, AlarmCause::Clock)))
    }

    /// Whether a reading has the time of the newest one, as a broker's replay has. A clock that has
    /// stopped looks alike, so a value that needs an alarm is taken for that.
    fn is_replay(&self, sample: &Sample, rules: &Rules) -> bool {
        let is_beyond = |number| rules.limits().any(|(side, limit)| side.is_beyond(number, limit));
        let is_restated =
            self.presence.get(&sample.sensor).map(Presence::newest) == Some(sample.time);
        is_restated
            && !self.skews.contains_key(&sample.sensor)
            && !sample.values.iter().any(|(_, value)| {
                value.value.is_some_and(is_beyond)
                    || (rules.has_states() && rules.is_bad_state(value))
            })
    }

    fn check_clock(&mut self, sensor: &Sensor, stamp: Stamp) -> Option<Report> {
        let Some(skew) = self.skews.get_mut(sensor) else {
            let has_room = self.skews.len() < SERIES_MAX && sensor.tag_bytes() <= NAME_BYTES_MAX;
            if stamp.is_wrong() && has_room && !self.is_full {
                self.skews.insert(sensor.clone(), Skew::new(stamp));
            }
            return None;
        };
        if skew.ends_with(stamp) {
            return self.skews.remove(sensor)?.is_raised.then(|| stamp.recovery(sensor));
        }
        skew.extend(stamp).then(|| skew.alarm(sensor))
    }

    /// Returns the recoveries from silence.
    fn hear(
        &mut self,
        sample: &Sample,
        source: Source,
        clock: &Clock,
        rules: &Rules,
    ) -> Vec<Report> {
        let silence_ms = rules.silence_ms;
        if silence_ms.is_none() && !self.has_patience {
            return Vec::new();
        }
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
        let recoveries = presence.hear(sample, source, clock, silence_ms);
        let deadline = presence.deadline(silence_ms).unwrap_or(u64::MAX);
        self.next_deadline = self.next_deadline.min(deadline);
        recoveries
    }

    fn check_values(
        &mut self,
        sample: &Sample,
        probe: Option<&str>,
        timing: Timing,
        clock: &Clock,
        rules: &Rules,
    ) -> Vec<Report> {
        let mut reports = Vec::new();
        let mut check = |field: &String, side, value, is_beyond| {
            let check = Check { sensor: sample.sensor.clone(), field: field.clone(), side };
            let point = Point { time: sample.time, rank: timing.rank, value, is_beyond };
            let arrival =
                Arrival { now: clock.observed, rules, side, is_old: timing.is_old, probe };
            reports.extend(self.check(&check, point, timing, arrival));
        };
        for (side, limit) in rules.limits() {
            for (field, value) in &sample.values {
                let Some(number) = value.value else { continue };
                check(field, Some(side), PointValue::Number(number), side.is_beyond(number, limit));
            }
        }
        if rules.has_states() {
            for (field, value) in &sample.values {
                let mut state = value.to_string();
                state.truncate(state.floor_char_boundary(STATE_BYTES_MAX));
                check(field, None, PointValue::State(state), rules.is_bad_state(value));
            }
        }
        // The recovery from one limit must not follow the later alarm of the other one.
        reports.sort_by_key(|report: &Report| report.time);
        reports
    }

    fn check(
        &mut self,
        check: &Check,
        point: Point,
        timing: Timing,
        arrival: Arrival<'_>,
    ) -> Vec<Report> {
        let Arrival { now, rules, .. } = arrival;
        let is_full = self.is_full
            || self.triggers.len() >= SERIES_MAX * rules.checks()
            || check.sensor.tag_bytes() + check.field.len() > NAME_BYTES_MAX;
        if is_full && !self.triggers.contains_key(check) {
            self.has_overflow = true;
            return Vec::new();
        }
        let trigger = self.triggers.entry(check.clone()).or_default();
        let mut reports = Vec::new();
        if !trigger.is_late(&point, arrival.probe, timing.rank_max) {
            let outcomes = trigger.handle_newest(point, arrival);
            self.next_deadline = self.next_deadline.min(trigger.deadline().unwrap_or(u64::MAX));
            for outcome in outcomes {
                match outcome {
                    Outcome::Change(change) => reports.push(check.report(change, rules)),
                    Outcome::Old(times) => self.note_old(check, &times, now),
                }
            }
        } else if arrival.is_old {
            if point.is_beyond {
                self.note_old(check, &(point.time..=point.time), now);
            }
        } else if timing.source == Source::Arrived && trigger.handle_late(&point, now) {
            let change = Change { first: point, peak: None };
            reports.push(Report { event: Event::Notice, ..check.report(change, rules) });
        }
        reports
    }

    fn note_old(&mut self, check: &Check, times: &RangeInclusive<u64>, now: u64) {
        let backlog = self.backlog.get_or_insert_with(|| Backlog::new(now));
        backlog.add(&check.sensor.stream, times);
        self.next_deadline = self.next_deadline.min(backlog.deadline());
    }
}

impl Check {
    fn of(alarm: &OpenAlarm) -> Option<Self> {
        let side = [Side::Above, Side::Below].into_iter().find(|side| side.cause() == alarm.cause);
        if side.is_none() && alarm.cause != AlarmCause::State {
            return None;
        }
        Some(Self { sensor: alarm.sensor.clone(), field: alarm.field.clone()?, side })
    }

    fn report(&self, Change { first, peak }: Change, rules: &Rules) -> Report {
        let Self { sensor, field, side } = self.clone();
        let finding = match first.value {
            PointValue::State(state) => Finding::State { sensor, field, state },
            PointValue::Number(value) => {
                let side = side.unwrap_or(Side::Above);
                let limit = rules.limit(side).unwrap_or_default();
                Finding::Limit { sensor, field, value, side, limit, peak }
            }
        };
        Report { event: Event::of(first.is_beyond), time: first.time, finding }
    }
}

/// JSON has only texts as keys, so a map is stored as a list of pairs.
pub(crate) fn to_pairs<K: Serialize, V: Serialize, S: Serializer>(
    map: &BTreeMap<K, V>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(map)
}

pub(crate) fn from_pairs<'a, K: Deserialize<'a> + Ord, V: Deserialize<'a>, D: Deserializer<'a>>(
    deserializer: D,
) -> Result<BTreeMap<K, V>, D::Error> {
    Vec::<(K, V)>::deserialize(deserializer).map(BTreeMap::from_iter)
}
