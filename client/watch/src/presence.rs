//! Presence: the silence of one sensor, and of each of its named fields.
//!
//! Invariant: fields that stop together with their sensor give one report, that of the sensor.

use std::{collections::BTreeMap, mem, ops::Not};

use serde::{Deserialize, Serialize};

use crate::{
    clock::Clock,
    report::{Event, Finding, Report, Sensor},
    sample::Sample,
};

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

/// The newest usable reading of a sensor or a field, or else its first reading.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Activity {
    /// Observed time of the reading.
    heard: u64,
    /// Rank of the reading.
    newest: u64,
    is_silent: bool,
}

impl Presence {
    pub(crate) fn new(sample: &Sample, clock: &Clock) -> Self {
        Self { whole: Activity::of(sample, clock), fields: BTreeMap::new(), is_live: false }
    }

    /// Returns the recoveries. A reading that is older than the silence gives none.
    pub(crate) fn hear(&mut self, sample: &Sample, clock: &Clock, silence_ms: u64) -> Vec<Report> {
        self.is_live = sample.arrived.is_some();
        let reading = Activity::of(sample, clock);
        for named in &sample.named {
            self.fields.entry(named.name.clone()).or_insert(reading);
        }
        if !sample.is_usable {
            return Vec::new();
        }
        let oldest = clock.observed.saturating_sub(silence_ms);
        let time = clock.ledger.time;
        let mut reports = Vec::new();
        if self.whole.is_silent {
            // The fields can return in separate messages.
            for field in self.fields.values_mut().filter(|field| !field.is_silent) {
                field.heard = field.heard.max(reading.heard);
            }
        }
        if self.whole.renew(reading, oldest) {
            reports.push(self.whole.report(&sample.sensor, self.only_field(), time));
        }
        for named in sample.named.iter().filter(|named| named.is_usable) {
            if let Some(field) = self.fields.get_mut(&named.name)
                && field.renew(reading, oldest)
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
    pub(crate) fn deadline(&self, silence_ms: u64) -> Option<u64> {
        let behind = self.fields.values().filter(|field| field.heard < self.whole.heard);
        behind.chain([&self.whole]).filter_map(|activity| activity.deadline(silence_ms)).min()
    }

    /// Returns the alarms that are due, each with its deadline.
    pub(crate) fn expire(
        &mut self,
        sensor: &Sensor,
        clock: &Clock,
        silence_ms: u64,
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
        Self { heard: clock.to_observed(sample.time), newest: clock.rank(sample), is_silent: false }
    }

    /// Returns whether a silence has ended, which needs a reading from the time `oldest` on.
    fn renew(&mut self, reading: Self, oldest: u64) -> bool {
        self.heard = self.heard.max(reading.heard);
        self.newest = self.newest.max(reading.newest);
        self.heard >= oldest && mem::take(&mut self.is_silent)
    }

    fn deadline(&self, silence_ms: u64) -> Option<u64> {
        (!self.is_silent).then(|| self.heard.saturating_add(silence_ms))
    }

    /// Begins the silence if its deadline has passed, and returns that deadline.
    fn expire(&mut self, clock: &Clock, silence_ms: u64) -> Option<u64> {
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
