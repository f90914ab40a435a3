//! Profile observer: finds fields, units, rate and start of a stream in its readings.

use std::collections::VecDeque;

use weft_core::market::batch::Reading;

use super::{Profile, ProfileField};
use crate::{decode, unit};

/// Maximum number of fields. The first ones stay.
const FIELDS_MAX: usize = 24;

/// Maximum length of a name or a unit, in bytes.
const NAME_BYTES_MAX: usize = 48;

/// The first so many readings are decoded, and then one in so many.
const DECODED: u64 = 64;

/// Pause after which each reading is decoded, in ms.
const SLOW_PAUSE_MS: u64 = 10_000;

/// Number of recent pauses between readings, whose median is the interval.
const PAUSES_MAX: usize = 33;

/// Observes the readings of one stream.
#[derive(Debug, Default)]
pub struct ProfileObserver {
    profile: Profile,
    count: u64,
    last_ms: Option<u64>,
    pauses_ms: VecDeque<u64>,
}

impl ProfileObserver {
    /// Continues the observations of an earlier run.
    pub fn new(profile: Profile) -> Self {
        Self { profile, ..Self::default() }
    }

    /// The observations so far.
    pub const fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Returns whether the reading has changed the profile: by a new field or unit, a first or
    /// earlier start, or an interval that differs by more than a factor of two.
    pub fn observe(&mut self, stream: &str, reading: &Reading) -> bool {
        let time_ms = reading.time.as_millis();
        let mut has_changed = self.profile.since.is_none_or(|since| time_ms < since);
        if has_changed {
            self.profile.since = Some(time_ms);
        }
        let pause = self.last_ms.replace(time_ms).map(|last| last.abs_diff(time_ms));
        self.pauses_ms.extend(pause.filter(|ms| *ms > 0));
        if self.pauses_ms.len() > PAUSES_MAX {
            self.pauses_ms.pop_front();
        }
        self.count += 1;
        // The next decoded reading of a slow sensor can be days away.
        let is_slow = pause.is_some_and(|ms| ms >= SLOW_PAUSE_MS);
        if is_slow || self.count <= DECODED || self.count.is_multiple_of(DECODED) {
            has_changed |= self.update_interval();
            for row in decode(stream, reading.content_type, &reading.bytes, time_ms) {
                for field in row.series().fields.iter().filter(|it| it.value.value.is_some()) {
                    let unit = field.value.unit.as_deref().or_else(|| unit::of_name(&field.name));
                    has_changed |= self.add_field(&field.name, unit);
                }
            }
        }
        has_changed
    }

    /// A few pauses give a first interval, but replace none of an earlier run.
    fn update_interval(&mut self) -> bool {
        let mut pauses = Vec::from(self.pauses_ms.clone());
        pauses.sort_unstable();
        let Some(median) = pauses.get(pauses.len() / 2).copied() else { return false };
        let differs = |known: u64| known / 2 > median || median / 2 > known;
        let is_new =
            self.profile.interval_ms.is_none_or(|known| differs(known) && pauses.len() > 4);
        if is_new {
            self.profile.interval_ms = Some(median);
        }
        is_new
    }

    fn add_field(&mut self, name: &str, unit: Option<&str>) -> bool {
        let unit = unit.filter(|unit| unit.len() <= NAME_BYTES_MAX).map(str::to_owned);
        let field = ProfileField { name: name.to_owned(), unit };
        let fields = &mut self.profile.fields;
        let is_new = !fields.contains(&field) && fields.len() < FIELDS_MAX;
        let is_new = is_new && name.len() <= NAME_BYTES_MAX;
        fields.extend(is_new.then_some(field));
        is_new
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{time::Time, tx::ContentType};

    use super::*;

    #[test]
    fn a_backlog_that_comes_newest_first_has_its_rate_and_then_changes_nothing() {
        let mut observer = ProfileObserver::default();
        let mut observe = |minute: u64| {
            let bytes = br#"{"temp_degC": 4.5, "door": "open"}"#.to_vec();
            let time = Time::from_millis(minute * 60_000);
            observer.observe("a", &Reading { time, content_type: ContentType::JSON, bytes })
        };
        assert!((1..100).rev().all(&mut observe));
        // The outage is no change of the rate.
        assert!(!(5_000..5_200).any(&mut observe));
        let Profile { fields, interval_ms, since, .. } = observer.profile;
        let expected = ProfileField { name: "temp_degC".into(), unit: Some("degC".into()) };
        assert_eq!((fields, interval_ms, since), (vec![expected], Some(60_000), Some(60_000)));
    }

    #[test]
    fn the_rate_of_a_burst_gives_way_to_that_of_a_slow_sensor() {
        let mut observer = ProfileObserver::default();
        let burst = (0..DECODED).map(|index| index * 42);
        for ms in burst.chain((1..=17).map(|hour| hour * 3_600_000)) {
            let time = Time::from_millis(ms);
            let bytes = b"1".to_vec();
            observer.observe("a", &Reading { time, content_type: ContentType::JSON, bytes });
        }
        assert!(observer.profile.interval_ms > Some(3_000_000));
    }
}
