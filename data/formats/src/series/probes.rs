//! Probes: sensors that share a stream, and differ only in a whole number named `id`.
//!
//! One reading does not tell whether that number names a probe or counts messages, and a counter
//! that wraps around recurs just as probes do. The values tell: a probe's reading is close to the
//! previous one with its id, and a single sensor's is close to the previous message.
//!
//! Invariant: reports depend on each result of this module, as version 2 of their rule `series`.

use std::collections::BTreeMap;

use super::{
    Field, SeriesValues, Tags,
    mark::{self, MEMBER, Mark, TAG},
    sender::{is_one_of, is_short},
};
use crate::{Decoded, NamedValue};

const ID_NAMES: [&str; 2] = ["id", "probeid"];

/// Maximum number of ids. A stream with more of them counts its messages.
const PROBES_MAX: usize = 100;

/// Maximum number of compared fields. Further ones give no evidence.
const FIELDS_MAX: usize = 16;

/// The share of a value below which a difference between two ids is noise.
const NOISE: f64 = 0.02;

/// Probes differ from each other this many times more than each changes by itself.
const CONTRAST: f64 = 4.0;

/// Number of differences between ids that are no coincidence.
const DIFFERENCES_MIN: usize = 4;

/// Rounds through all ids after which evidence fades, so that months of equal values hide no thaw.
const MEMORY_ROUNDS: f64 = 16.0;

/// A reading with a whole number that can name its probe, and that is no tag.
#[derive(Clone, Debug)]
pub struct ProbeReading {
    /// The name of that number.
    pub member: String,
    /// The tags that the reading has anyway.
    pub tags: Tags,
    id: String,
    numbers: Vec<(String, f64)>,
}

/// Decides whether the readings with one stream and one set of tags come from several probes.
#[derive(Clone, Debug, Default)]
pub struct ProbeSearch {
    is_found: bool,
    fields: Vec<Evidence>,
    /// The probe that has sent last comes last.
    probes: Vec<Probe>,
}

/// The last numbers of one id, in the order of [`ProbeSearch::fields`].
#[derive(Clone, Debug)]
struct Probe {
    id: String,
    numbers: Vec<Option<f64>>,
}

/// The steps of one field, in readings whose id has recurred after another one.
#[derive(Clone, Debug, Default)]
struct Evidence {
    field: String,
    steps: usize,
    differences: usize,
    /// The fading sums of the distances to the last value of the same id, and of the other id.
    to_own: f64,
    to_other: f64,
}

impl ProbeReading {
    /// `None` also for a reading that declares its tags itself.
    pub fn of(reading: &Decoded) -> Option<Self> {
        if !reading.values.iter().any(is_id) || reading.is_senml() {
            return None;
        }
        if reading.values.iter().any(|value| mark::text_of(value).is_some()) {
            return None;
        }
        let series = reading.series();
        let id = series.id_field()?.value;
        let mut numbers = Vec::new();
        for field in &series.fields {
            if let Some(number) = field.value.value
                && field.value.name != id.name
            {
                numbers.push((field.name.clone(), number));
            }
        }
        Some(Self { member: id.name.clone(), id: id.to_string(), tags: series.tags, numbers })
    }

    /// Whether a content can have an id. This spares most messages their decoding.
    pub fn can_be_in(content: &[u8]) -> bool {
        // Not the `id` of `humidity`. In CBOR, the head of a quoted number is a letter too.
        content.windows(3).any(|bytes| {
            matches!(bytes, [b'i' | b'I', b'd' | b'D', next] if !(b'e'..=b'z').contains(next))
        })
    }
}

impl ProbeSearch {
    /// Continues a search that has found probes.
    pub fn found() -> Self {
        Self { is_found: true, ..Self::default() }
    }

    /// Whether the id names probes. That holds until there are too many ids.
    pub const fn is_found(&self) -> bool {
        self.is_found
    }

    /// Takes the next reading.
    pub fn add(&mut self, reading: &ProbeReading) {
        let count = self.probes.len();
        let place = self.probes.iter().position(|probe| probe.id == reading.id);
        let mut own = match place {
            Some(place) => self.probes.remove(place),
            None if count < PROBES_MAX => Probe { id: reading.id.clone(), numbers: Vec::new() },
            None => {
                *self = Self::default();
                return;
            }
        };
        let has_returned = place.is_some_and(|place| place + 1 < count);
        for (field, number) in &reading.numbers {
            let Some(index) = self.index_of(field) else { continue };
            own.numbers.resize(self.fields.len(), None);
            let earlier = own.numbers.get_mut(index).and_then(|slot| slot.replace(*number));
            if has_returned
                && let Some(earlier) = earlier
                && let Some(previous) = self.probes.last()
                && let Some(Some(other)) = previous.numbers.get(index)
                && let Some(evidence) = self.fields.get_mut(index)
            {
                evidence.add(*number, earlier, *other, count);
                self.is_found |= evidence.shows_probes(count);
            }
        }
        self.probes.push(own);
    }

    fn index_of(&mut self, field: &str) -> Option<usize> {
        let known = self.fields.iter().position(|evidence| evidence.field == field);
        if known.is_some() || self.fields.len() >= FIELDS_MAX {
            return known;
        }
        self.fields.push(Evidence { field: field.to_owned(), ..Evidence::default() });
        Some(self.fields.len() - 1)
    }
}

impl Evidence {
    fn add(&mut self, number: f64, own: f64, other: f64, probes: usize) {
        let kept = 1.0 - 1.0 / (MEMORY_ROUNDS * probes as f64);
        self.steps = self.steps.saturating_add(1);
        self.to_own = self.to_own * kept + (number - own).abs();
        self.to_other *= kept;
        let distance = (number - other).abs();
        if distance > NOISE * number.abs() {
            self.differences = self.differences.saturating_add(1);
            self.to_other += distance;
        }
    }

    fn shows_probes(&self, probes: usize) -> bool {
        self.steps >= 2 * probes
            && self.differences >= DIFFERENCES_MIN
            && self.to_other > CONTRAST * self.to_own
    }
}

impl SeriesValues<'_> {
    /// The tags that the reading would have if its id named a probe.
    #[doc(hidden)]
    pub fn probe_tags(&self) -> Option<Tags> {
        let id = self.id_field()?.value;
        let mut tags = self.tags.clone();
        tags.insert(&id.name, &id.to_string());
        Some(tags)
    }

    fn id_field(&self) -> Option<&Field<'_>> {
        if self.fields.len() < 2 {
            return None;
        }
        self.fields.iter().find(|field| is_id(field.value))
    }
}

impl Decoded {
    /// Whether the mark of the reading makes its id a tag.
    #[doc(hidden)]
    pub fn has_declared_probe(&self) -> bool {
        Mark::of(&self.values).tags.iter().any(|name| is_one_of(name, &ID_NAMES))
    }

    /// Makes the id a tag, as a mark in the content would.
    #[doc(hidden)]
    pub fn declare_probe(&mut self) {
        if let Some(reading) = ProbeReading::of(self) {
            self.values.push(NamedValue::text(MEMBER, &format!("{TAG}{}", reading.member)));
        }
    }
}

/// Takes the newest row of each series of a stream. Drops a row from before its id became a tag,
/// if that probe has sent since.
pub fn drop_outdated_probes<T>(rows: &mut Vec<T>, decoded: impl Fn(&T) -> &Decoded) {
    let mut declared = BTreeMap::new();
    for reading in rows.iter().map(&decoded).filter(|it| it.has_declared_probe()) {
        declared.insert(reading.series().tags, reading.time);
    }
    if declared.is_empty() {
        return;
    }
    rows.retain(|row| {
        let reading = decoded(row);
        let Some(tags) = reading.series().probe_tags() else { return true };
        declared.get(&tags).is_none_or(|time| *time < reading.time)
    });
}

fn is_id(value: &NamedValue) -> bool {
    value.value.is_some() && is_one_of(&value.name, &ID_NAMES) && is_short(value)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::tx::ContentType;

    use super::*;

    fn decode(payload: &str, time: u64) -> Decoded {
        crate::decode("a/air", ContentType::TEXT, payload.as_bytes(), time).remove(0)
    }

    /// Whether the search holds the id for a tag, after each message.
    fn search(messages: impl IntoIterator<Item = (u64, f64)>) -> Vec<bool> {
        let mut search = ProbeSearch::default();
        let mut results = Vec::new();
        for (id, temp) in messages {
            let reading = decode(&format!(r#"{{"id":{id},"temp":{temp}}}"#), 0);
            search.add(&ProbeReading::of(&reading).unwrap());
            results.push(search.is_found());
        }
        results
    }

    /// A fixed sequence of numbers below `end` that looks random.
    fn scatter(index: u64, end: u32) -> u32 {
        let mixed = index.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        u32::try_from(mixed >> 32).unwrap() % end
    }

    #[test]
    fn only_a_whole_number_that_is_no_tag_can_name_a_probe() {
        for (payload, tags) in [
            (r#"{"id":1,"temp":2}"#, Some("id=1")),
            (r#"{"ID":"7","room":"a","temp":2}"#, Some("ID=7,room=a")),
            ("temp=2&probe_id=3", Some("probe_id=3")),
            (r#"{"id":1.5,"temp":2}"#, None),
            (r#"{"id":1}"#, None),
            (r#"{"id":1,"model":"Thermo","temp":2}"#, None),
            (r#"{"radio":{"id":1},"temp":2}"#, None),
            (r#"{"id":1,"no":2,"temp":2,"_weft":"tag:no"}"#, None),
        ] {
            let mut reading = decode(payload, 0);
            let before = reading.series().tags;
            assert_eq!(ProbeReading::of(&reading).is_some(), tags.is_some(), "{payload}");
            assert!(ProbeReading::can_be_in(payload.as_bytes()), "{payload}");
            reading.declare_probe();
            assert_eq!(reading.series().tags, tags.map_or(before, |it| it.parse().unwrap()));
        }
        assert!(!ProbeReading::can_be_in(br#"{"humidity":50}"#));
    }

    #[test]
    fn two_probes_that_differ_are_found_in_their_third_round() {
        let results = search([(1, -18.0), (2, -19.0)].repeat(3));
        assert_eq!(results, [false, false, false, false, false, true]);
    }

    #[test]
    fn a_counter_or_a_random_id_splits_no_sensor() {
        let sensors: [fn(u64) -> f64; 5] = [
            |_| -18.0,
            |at| if at < 300 { -18.0 } else { -2.0 },
            |at| -18.0 + f64::from(scatter(at, 30)) / 10.0,
            |at| -18.0 + (at % 2) as f64 / 10.0,
            |at| -18.0 + (at % 37) as f64,
        ];
        for end in [4, 8, 16, 100, 256, 1_000, u32::MAX] {
            for (kind, sensor) in sensors.iter().enumerate() {
                let counted = (0..1_000).map(|at| (at % u64::from(end), sensor(at)));
                assert!(!search(counted).contains(&true), "counter {end}, sensor {kind}");
                let random = (0..1_000).map(|at| (scatter(at + 5_000, end).into(), sensor(at)));
                assert!(!search(random).contains(&true), "random {end}, sensor {kind}");
            }
        }
    }

    #[test]
    fn an_id_that_runs_away_is_a_counter_after_all() {
        let resets = [(1, 5.0), (2, 9.0)].repeat(3);
        let results = search(resets.into_iter().chain((3..200).map(|id| (id, 9.0))));
        assert_eq!(results.iter().filter(|is_found| **is_found).count(), PROBES_MAX - 1);
        assert_eq!(results.last(), Some(&false));
    }

    #[test]
    fn an_untagged_row_stays_until_its_probe_has_sent_again() {
        let times = |payloads: &[&str]| {
            let mut rows = Vec::from_iter((0..).zip(payloads).map(|(at, it)| decode(it, at)));
            drop_outdated_probes(&mut rows, |row| row);
            Vec::from_iter(rows.iter().map(|row| row.time))
        };
        let early = r#"{"id":1,"t":0}"#;
        let first = r#"{"id":1,"t":0,"_weft":"tag:id"}"#;
        let second = r#"{"id":2,"t":0,"_weft":"tag:id"}"#;
        assert_eq!(times(&[early, second]), [0, 1]);
        assert_eq!(times(&[early, second, first]), [1, 2]);
        assert_eq!(times(&[first, early]), [0, 1]);
        assert_eq!(times(&[r#"{"t":0}"#, first]), [0, 1]);
    }

    proptest! {
        #[test]
        fn a_probe_that_thaws_is_found_however_long_all_were_equal(
            count in 2..12_u64,
            equal_rounds in 0..200_u64,
            warm in 0..2_u64,
            seed in 0..1_000_000_u64,
        ) {
            let messages = (0..(equal_rounds + 15) * count).map(|at| {
                let is_warm = at % count == warm && at / count >= equal_rounds;
                let noise = f64::from(scatter(seed + at, 4)) / 10.0;
                (4_000 + at % count, if is_warm { -2.0 } else { -18.0 } + noise)
            });
            prop_assert_eq!(search(messages).pop(), Some(true));
        }
    }
}
