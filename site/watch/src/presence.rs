//! Presence: the silence of one sensor, and of each of its named fields.
//!
//! A rule either states one silence for all its sensors, or its caller gives each sensor a patience
//! of its own. The functions here take the rule's silence, if it has one.
//!
//! Invariant: fields that stop together with their sensor give one report, that of the sensor.

use std::{collections::BTreeMap, mem, ops::Not};

use serde::{Deserialize, Serialize};

use crate::{
    clock::Clock,
    report::{Event, Finding, Report, Sensor},
    sample::Sample,
    sensors::Source,
};

/// Age from which an arriving reading is part of a batch, and the time that an upload can take.
const LATE_MS: u64 = 3_600_000;
const UPLOAD_MS: u64 = 600_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Presence {
    #[serde(flatten)]
    whole: Activity,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, Activity>,
    /// Whether the last reading came without the ledger.
    #[serde(default, skip_serializing_if = "Not::not")]
    is_live: bool,
}

/// The time that has passed since the newest reading of a sensor, or of one of its named fields.
#[derive(Clone, Copy, Debug)]
pub struct Quiet<'a> {
    pub sensor: &'a Sensor,
    /// A field that has stopped while others of the sensor went on.
    pub field: Option<&'a String>,
    pub last_reading: u64,
    pub length_ms: u64,
    /// Time since a usable reading has arrived. It is short while a sensor uploads a backlog.
    pub idle_ms: u64,
    /// The time that its last upload covered, if that was a batch which reached up to the present.
    pub batch_ms: Option<u64>,
    /// Whether the sensor is known to be overdue, by an alarm or an excuse.
    pub is_overdue: bool,
    /// Whether it is overdue without an alarm, until its next reading.
    pub is_excused: bool,
}

/// The treatment of a sensor that has already exceeded the patience that it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overdue {
    Report,
    Excuse,
}

/// The newest usable reading of a sensor or a field, or else its first reading.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Activity {
    /// Observed time of the reading.
    heard: u64,
    /// Rank of the reading.
    newest: u64,
    is_silent: bool,
    /// The silence that is an alarm, under a rule that states none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    patience_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Not::not")]
    is_excused: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    batch: Option<Batch>,
    /// Observed time at which the last reading arrived, whatever time it states.
    #[serde(skip)]
    arrived: u64,
}

/// An upload of readings that a sensor has gathered.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Batch {
    /// Observed times of the upload, and of its oldest reading.
    arrived: u64,
    oldest: u64,
}

impl Presence {
    pub(crate) fn new(sample: &Sample, clock: &Clock) -> Self {
        Self { whole: Activity::of(sample, clock), fields: BTreeMap::new(), is_live: false }
    }

    /// Returns the recoveries. A reading that is older than the silence gives none.
    pub(crate) fn hear(
        &mut self,
        sample: &Sample,
        source: Source,
        clock: &Clock,
        silence_ms: Option<u64>,
    ) -> Vec<Report> {
        self.is_live = sample.arrived.is_some();
        let reading = Activity::of(sample, clock);
        for named in &sample.named {
            self.fields.entry(named.name.clone()).or_insert(reading);
        }
        if !sample.is_usable {
            return Vec::new();
        }
        let time = clock.ledger.time;
        let mut reports = Vec::new();
        if self.whole.is_silent || self.whole.is_excused {
            // The fields can return in separate messages.
            for field in self.fields.values_mut().filter(|field| !field.is_silent) {
                field.heard = field.heard.max(reading.heard);
            }
        }
        if self.whole.renew(reading, source, clock, silence_ms) {
            reports.push(self.whole.report(&sample.sensor, self.only_field(), time));
        }
        for named in sample.named.iter().filter(|named| named.is_usable) {
            if let Some(field) = self.fields.get_mut(&named.name)
                && field.renew(reading, source, clock, silence_ms)
            {
                reports.push(field.report(&sample.sensor, Some(&named.name), time));
            }
        }
        reports
    }

    /// The rank of the newest reading.
    pub(crate) const fn newest(&self) -> u64 {
        self.whole.newest
    }

    /// The observed time after which the next alarm is due.
    pub(crate) fn deadline(&self, silence_ms: Option<u64>) -> Option<u64> {
        let behind = self.fields.values().filter(|field| field.heard < self.whole.heard);
        behind.chain([&self.whole]).filter_map(|activity| activity.deadline(silence_ms)).min()
    }

    /// Returns the alarms that are due, each with its deadline.
    pub(crate) fn expire(
        &mut self,
        sensor: &Sensor,
        clock: &Clock,
        silence_ms: Option<u64>,
    ) -> Vec<(u64, Report)> {
        let mut due = Vec::new();
        for (name, field) in &mut self.fields {
            if field.heard < self.whole.heard
                && let Some(deadline) = field.expire(clock, silence_ms)
            {
                due.push((deadline, field.report(sensor, Some(name), clock.to_ledger(deadline))));
            }
        }
        if let Some(deadline) = self.whole.expire(clock, silence_ms) {
            let time = clock.to_ledger(deadline);
            due.push((deadline, self.whole.report(sensor, self.only_field(), time)));
        }
        due
    }

    /// The quiet of the sensor, and that of each field that is behind it.
    pub(crate) fn quiet<'a>(
        &'a self,
        sensor: &'a Sensor,
        clock: &'a Clock,
    ) -> impl Iterator<Item = Quiet<'a>> {
        let behind = self.fields.iter().filter(|(_, field)| field.heard < self.whole.heard);
        let all = behind.map(|(name, field)| (Some(name), field)).chain([(None, &self.whole)]);
        all.map(move |(field, activity)| activity.quiet(sensor, field, clock))
    }

    /// An alarm that the new patience does not justify ends without a recovery.
    pub(crate) fn set_patience(
        &mut self,
        sensor: &Sensor,
        clock: &Clock,
        overdue: Overdue,
        patience_of: &impl Fn(Quiet<'_>) -> Option<u64>,
    ) {
        let heard = self.whole.heard;
        let behind = self.fields.iter_mut().filter(|(_, field)| field.heard < heard);
        let all = behind.map(|(name, field)| (Some(name), field)).chain([(None, &mut self.whole)]);
        for (field, activity) in all {
            let quiet = activity.quiet(sensor, field, clock);
            activity.patience_ms = patience_of(quiet);
            if activity.patience_ms.is_none_or(|ms| quiet.length_ms <= ms) {
                activity.is_silent = false;
                activity.is_excused = false;
            } else if overdue == Overdue::Excuse && !activity.is_silent {
                activity.is_excused = true;
            }
        }
    }

    /// Leaves `ms` out of the silence, if the readings of the sensor need the ledger.
    pub(crate) fn excuse_standstill(&mut self, ms: u64) {
        if !self.is_live {
            for activity in self.fields.values_mut().chain([&mut self.whole]) {
                activity.heard = activity.heard.saturating_add(ms);
            }
        }
    }

    /// The field of each open alarm; `None` stands for the whole sensor.
    pub(crate) fn silent(&self) -> impl Iterator<Item = Option<&String>> {
        let fields = self.fields.iter().filter(|(_, field)| field.is_silent);
        let whole = self.whole.is_silent.then(|| self.only_field());
        fields.map(|(name, _)| Some(name)).chain(whole)
    }

    /// The open alarm of `field`, as a report of the ledger time `time`.
    pub(crate) fn alarm(
        &self,
        sensor: &Sensor,
        field: Option<&String>,
        time: u64,
    ) -> Option<Report> {
        let own = field.and_then(|name| self.fields.get(name)).filter(|it| it.is_silent);
        let activity = own.unwrap_or(&self.whole);
        activity.is_silent.then(|| activity.report(sensor, field, time))
    }

    /// Stops watching the fields that the user no longer names.
    pub(crate) fn keep_fields(&mut self, named: &[String]) {
        self.fields.retain(|name, _| named.contains(name));
    }

    /// With one named field, the silence of the sensor says nothing about its other fields.
    fn only_field(&self) -> Option<&String> {
        if self.fields.len() == 1 { self.fields.keys().next() } else { None }
    }
}

impl Activity {
    fn of(sample: &Sample, clock: &Clock) -> Self {
        Self {
            heard: clock.to_observed(sample.time),
            newest: clock.rank(sample),
            is_silent: false,
            patience_ms: None,
            is_excused: false,
            batch: None,
            arrived: clock.observed,
        }
    }

    /// Returns whether a silence has ended, which needs a reading that is not overdue itself.
    fn renew(
        &mut self,
        reading: Self,
        source: Source,
        clock: &Clock,
        silence_ms: Option<u64>,
    ) -> bool {
        if source == Source::Arrived {
            self.note_arrival(reading.heard, clock.observed);
        }
        self.heard = self.heard.max(reading.heard);
        self.newest = self.newest.max(reading.newest);
        let age_ms = clock.observed.saturating_sub(self.heard);
        if silence_ms.or(self.patience_ms).is_some_and(|ms| age_ms > ms) {
            return false;
        }
        self.is_excused = false;
        mem::take(&mut self.is_silent)
    }

    /// Forgets a batch once the sensor sends at once again, as it does after an outage.
    fn note_arrival(&mut self, heard: u64, now: u64) {
        self.arrived = now;
        self.batch.take_if(|batch| now.saturating_sub(batch.arrived) > UPLOAD_MS);
        if now.saturating_sub(heard) > LATE_MS {
            let oldest = self.batch.map_or(heard, |batch| batch.oldest.min(heard));
            self.batch = Some(Batch { arrived: now, oldest });
        }
    }

    fn deadline(&self, silence_ms: Option<u64>) -> Option<u64> {
        if self.is_silent || (self.is_excused && silence_ms.is_none()) {
            return None;
        }
        Some(self.heard.saturating_add(silence_ms.or(self.patience_ms)?))
    }

    fn quiet<'a>(&self, sensor: &'a Sensor, field: Option<&'a String>, clock: &Clock) -> Quiet<'a> {
        let batch = self.batch.filter(|batch| batch.arrived.saturating_sub(self.heard) <= LATE_MS);
        Quiet {
            sensor,
            field,
            last_reading: self.newest,
            length_ms: clock.observed.saturating_sub(self.heard),
            idle_ms: clock.observed.saturating_sub(self.arrived),
            batch_ms: batch.map(|batch| batch.arrived.saturating_sub(batch.oldest)),
            is_overdue: self.is_silent || self.is_excused,
            is_excused: self.is_excused,
        }
    }

    /// Begins the silence if its deadline has passed, and returns that deadline.
    fn expire(&mut self, clock: &Clock, silence_ms: Option<u64>) -> Option<u64> {
        let deadline = self.deadline(silence_ms).filter(|deadline| *deadline < clock.observed)?;
        self.is_silent = true;
        Some(deadline)
    }

    fn report(&self, sensor: &Sensor, field: Option<&String>, time: u64) -> Report {
        let sensor = sensor.clone();
        let finding = Finding::Silence { sensor, field: field.cloned(), last_reading: self.newest };
        Report { event: Event::of(self.is_silent), time, finding }
    }
}
