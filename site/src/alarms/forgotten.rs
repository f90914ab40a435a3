//! Forgotten sensors: those that no rule may bring back from their stored readings.
//!
//! A sensor that gets a new id leaves its old series behind for good. A new reading of that series
//! still reaches the rules, so forgetting never hides a sensor that works.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_watch::{Erasures, SERIES_MAX, Sample, Sensor};

/// Beyond `SERIES_MAX` sensors, the oldest ones are dropped.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Forgotten(Vec<ForgottenSensor>);

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ForgottenSensor {
    sensor: Sensor,
    /// The time of its newest reading, which has supplied the tags.
    newest: u64,
    forgotten: u64,
}

impl Forgotten {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes sensors with the times of their newest readings.
    pub(super) fn extend(&mut self, sensors: BTreeMap<Sensor, u64>, now: u64) {
        self.0.retain(|it| !sensors.contains_key(&it.sensor));
        let new = |(sensor, newest)| ForgottenSensor { sensor, newest, forgotten: now };
        self.0.extend(sensors.into_iter().map(new));
        self.0.drain(..self.0.len().saturating_sub(SERIES_MAX));
    }

    /// Drops the samples that a sensor had sent before it was forgotten.
    pub(super) fn filter(&self, samples: &mut Vec<Sample>) {
        let times = BTreeMap::from_iter(self.0.iter().map(|it| (&it.sensor, it.forgotten)));
        samples.retain(|sample| times.get(&sample.sensor).is_none_or(|at| sample.time > *at));
    }

    pub(super) fn erase(&mut self, erased: &dyn Erasures) {
        self.0.retain(|it| {
            it.sensor.tags.is_empty() || !erased.contains(&it.sensor.stream, it.newest)
        });
    }
}
